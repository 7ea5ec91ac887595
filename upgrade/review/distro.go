package review

import (
	"fmt"
	"iter"
	"strings"

	"go.yaml.in/yaml/v3"

	"theseus/internal/finding"
	"theseus/internal/lazy"
)

// What installs Kubernetes, or etcd by itself, has settings of etcd in files of its own. The
// rest of them it makes up: what is not there is not missing.

// distro reads the files of what installs etcd.
type distro struct{ *sheet }

// in is one of its readers as the table of documents has them.
func in(read func(distro, node)) func(*sheet, node) {
	return func(s *sheet, top node) { read(distro{s}, top) }
}

// given reads settings that are written as a mapping, as names and values, or as words.
func (l *launch) given(n node, from source) {
	for k, v := range n.pairs() {
		l.settings = append(l.settings, setting{name: strings.TrimLeft(k.Value, "-"), value: v.text(), line: k.Line, from: from})
	}
	for _, e := range n.list() {
		if e.Kind == yaml.MappingNode {
			l.settings = append(l.settings, setting{name: e.at("name").text(), value: e.at("value").text(), line: e.line(), from: from})
		} else if name, value, _ := strings.Cut(strings.TrimLeft(e.text(), "-"), "="); name != "" {
			l.settings = append(l.settings, setting{name: name, value: value, line: e.line(), from: from})
		}
	}
}

// tagged is an image of etcd, if its version is there.
func (l *launch) tagged(tag node) {
	if tag.text() != "" {
		l.image, l.imageLine = "etcd:"+tag.text(), tag.line()
	}
}

func (s *sheet) judgePart(l *launch) {
	l.part = true
	if l.line = max(l.line, 1); len(l.settings) > 0 || l.image != "" {
		s.judge(l)
	}
}

// kubeadm reads what its ClusterConfiguration says of etcd.
func (s distro) kubeadm(top node) {
	etcd := top.at("etcd", "local")
	l := &launch{line: etcd.line()}
	l.tagged(etcd.at("imageTag"))
	l.given(etcd.at("extraArgs"), byFlag)
	if dir := etcd.at("dataDir"); dir.text() != "" {
		judge(s).volatile(l, dir.text(), dir.line())
	}
	for _, e := range etcd.at("extraEnvs").list() {
		l.env(e.at("name").text(), e.at("value").text(), e.line())
	}
	s.judgePart(l)
}

// kops reads the clusters of etcd in its Cluster.
func (s distro) kops(top node) {
	for _, c := range top.at("spec", "etcdClusters").list() {
		l := &launch{line: c.line()}
		l.tagged(c.at("version"))
		s.members(len(c.at("etcdMembers").list()), c.line())
		s.judgePart(l)
	}
}

// operator reads the clusters that operators make.
func (s distro) operator(top node) {
	spec := top.at("spec")
	l := &launch{line: spec.line()}
	l.tagged(spec.at("version"))
	for _, options := range []node{spec.any("options", "etcdOptions"), spec.at("etcd", "extraArgs")} {
		l.given(options, byFlag)
	}
	if n := spec.any("size", "replicas"); n.text() == "2" || n.text() == "4" || n.text() == "6" {
		s.add(finding.EvenMembers, n.line(), n.text()+" members is an even number", "")
	}
	s.judgePart(l)
}

// k0s reads its ClusterConfig.
func (s distro) k0s(top node) {
	l := &launch{line: top.at("spec", "storage", "etcd").line()}
	l.given(top.at("spec", "storage", "etcd", "extraArgs"), byFlag)
	s.judgePart(l)
}

// members says when a number of them is even.
func (s distro) members(n, line int) {
	if n > 0 && n%2 == 0 {
		s.add(finding.EvenMembers, line, fmt.Sprintf("%d members is an even number", n), "")
	}
}

// rke reads the first Rancher Kubernetes Engine's cluster.yml.
func (s distro) rke(top node) {
	etcd, voters := top.at("services", "etcd"), 0
	for _, n := range top.at("nodes").list() {
		for _, role := range n.at("role").words() {
			if role.text == "etcd" {
				voters++
			}
		}
	}
	s.members(voters, top.at("nodes").line())
	l := &launch{line: etcd.line(), image: etcd.at("image").text(), imageLine: etcd.at("image").line()}
	if image := top.at("system_images", "etcd"); l.image == "" {
		l.image, l.imageLine = image.text(), image.line()
	}
	l.given(etcd.at("extra_args"), byFlag)
	if b := etcd.at("backup_config", "enabled"); b.text() == "false" {
		s.addAs(finding.BackupNone, Warn, b.line(), "scheduled snapshots are disabled", "set enabled: true, or save a snapshot before each change")
	}
	s.judgePart(l)
}

// talos reads the part about etcd of a machine's configuration.
func (s distro) talos(top node) {
	etcd := top.at("cluster", "etcd")
	l := &launch{line: etcd.line(), image: etcd.at("image").text(), imageLine: etcd.at("image").line()}
	l.given(etcd.at("extraArgs"), byFlag)
	s.judgePart(l)
}

var k3sKeys = lazy.Regexp(`^(etcd-.*|cluster-init|cluster-reset.*|datastore-.*|write-kubeconfig.*|tls-san\+?|kubelet-arg\+?|kube-.*-arg\+?|flannel-.*|node-(ip|name|label|taint)\+?|cluster-cidr|service-cidr|cni|server)$`)

func k3sConfig(top node) bool {
	for k := range top.pairs() {
		if k3sKeys().MatchString(k.Value) {
			return true
		}
	}
	return false
}

// k3s reads the configuration of K3s and RKE2.
func (s distro) k3s(top node) {
	l := &launch{line: top.line()}
	l.given(top.at("etcd-arg"), byFlag)
	l.given(top.at("etcd-arg+"), byFlag)
	if r := top.at("cluster-reset"); r.text() == "true" {
		s.add(finding.ForceNew, r.line(), "cluster-reset turns this server into a one-member cluster at every start", "")
	}
	if b := top.at("etcd-disable-snapshots"); b.text() == "true" {
		s.addAs(finding.BackupNone, Warn, b.line(), "scheduled snapshots are disabled", "remove this setting, or save a snapshot before each change")
	}
	s.judgePart(l)
}

// etcdConfig says that a document is etcd's own configuration.
func etcdConfig(top node) bool {
	known, all := 0, 0
	for i := 0; top.shape() == yaml.MappingNode && i+1 < len(top.Content); i += 2 {
		key := top.Content[i].Value
		if all++; Flags()[key].Name != "" {
			known++
		}
		if etcdKeys().MatchString(key+":") && key != "data-dir" {
			return true
		}
	}
	return known > 0 && known*2 > all
}

// helmValues says that a document is the values of a chart with an etcd in it.
func helmValues(top node) bool {
	etcd := top.at("etcd")
	return strings.Contains(top.at("image", "repository").text(), "etcd") || top.is("initialClusterState") || etcd.shape() == yaml.MappingNode &&
		etcd.any("image", "enabled", "replicaCount", "replicas", "persistence", "auth", "extraEnvVars", "extraArgs", "storage").Node != nil
}

// chartKeys are the keys that only the values of a chart have.
var chartKeys = []string{"replicaCount", "persistence", "extraEnvVars", "initialClusterState"}

// etcdChart finds the values of an etcd subchart, also below those of another subchart.
func etcdChart(n node, depth int) node {
	if etcd := n.at("etcd"); etcd.any(chartKeys...).Node != nil {
		return etcd
	}
	for _, v := range n.pairs() {
		if depth > 0 {
			if etcd := etcdChart(v, depth-1); etcd.Node != nil {
				return etcd
			}
		}
	}
	return node{}
}

// deepestChart bounds the subcharts within subcharts that are searched.
const deepestChart = 1

// surelyHelm says that a document is a chart's values, whichever other format its keys resemble:
// a chart may name them services, jobs or server.
func surelyHelm(top node) bool {
	return etcdChart(top, deepestChart).Node != nil || top.any(chartKeys...).Node != nil && helmValues(top)
}

// camel are the values whose names are etcd's flags, in the way of charts.
var camel = lazy.Regexp(`[A-Z]`)

// helm reads the values of charts, foremost of Bitnami's.
func (s distro) helm(top node) {
	v := top
	if sub := top.at("etcd"); !top.is("initialClusterState") && sub.shape() == yaml.MappingNode {
		v = sub
	}
	if sub := etcdChart(top, deepestChart); sub.Node != nil && !top.is("initialClusterState") {
		v = sub
	}
	if v.Node != top.Node && v.at("enabled").off() {
		return
	}
	l := &launch{line: v.line()}
	if image := v.at("image"); image.shape() == yaml.MappingNode {
		if tag := image.at("tag"); tag.text() != "" {
			l.image, l.imageLine = "etcd:"+tag.text(), tag.line()
		}
	} else {
		l.image, l.imageLine = image.text(), image.line()
	}
	for k, value := range v.pairs() {
		if name := strings.ToLower(camel().ReplaceAllString(k.Value, "-$0")); Flags()[name].Name != "" && value.text() != "" && name != "name" && name != "metrics" {
			l.settings = append(l.settings, setting{name: name, value: value.text(), line: k.Line, from: byEnv})
		}
	}
	for _, e := range v.any("extraEnvVars", "extraEnv", "env").list() {
		l.env(e.at("name").text(), e.at("value").text(), e.line())
	}
	l.given(v.at("extraArgs"), byFlag)
	if p := v.at("persistence", "enabled"); p.off() {
		s.add(finding.DataUnmounted, p.line(), "without persistence, the data is lost when the pod is deleted", "set persistence.enabled: true")
	}
	if p := v.at("podManagementPolicy"); p.text() == "Parallel" {
		s.addAs(finding.Parallel, Info, p.line(), "members start in parallel; a chart update still replaces them one at a time", "confirm that the pods are replaced one at a time")
	}
	if n := v.any("replicaCount", "replicas"); n.text() == "2" || n.text() == "4" || n.text() == "6" {
		s.add(finding.EvenMembers, n.line(), n.text()+" members is an even number", "")
	}
	if c := v.at("configuration"); c.text() != "" {
		s.file("etcd.conf.yaml", c)
	}
	s.judgePart(l)
}

// variables says that a document is settings of a playbook, a role, a pillar or the like.
func variables(top node) bool {
	for range etcdVariables(top) {
		return true
	}
	return false
}

// etcdVariables are those about etcd, without their prefix: of etcd_data_dir, etcd::data_dir,
// and of what stands below etcd.
func etcdVariables(top node) iter.Seq2[word, node] {
	return func(yield func(word, node) bool) {
		for k, v := range top.pairs() {
			name, ours := strings.CutPrefix(strings.Replace(k.Value, "::", "_", 1), "etcd_")
			if ours && !yield(word{name, k.Line}, v) {
				return
			}
			for key, value := range v.pairs() {
				if k.Value == "etcd" && !yield(word{key.Value, key.Line}, value) {
					return
				}
			}
		}
	}
}

// variables reads those of them that are named as flags of etcd are.
func (s distro) variables(top node) {
	l := &launch{line: top.line()}
	for k, v := range etcdVariables(top) {
		switch name := flagOf(k.text); {
		case k.text == "version":
			l.tagged(v)
		case v.text() != "" && name != "" && name != "metrics":
			l.settings = append(l.settings, setting{name: name, value: v.text(), line: k.line, from: bySetting})
		}
	}
	s.judgePart(l)
}

// pipeline reads the commands of a CI's file, each job as a script of its own.
func (s distro) pipeline(top node) {
	jobs := top.at("jobs")
	if jobs.Node == nil {
		jobs = top
	}
	for _, job := range jobs.pairs() {
		r := s.script(&launch{script: true}, nil)
		var texts []word
		for _, key := range []string{"before_script", "script", "after_script"} {
			texts = append(texts, job.at(key).words()...)
		}
		for _, step := range job.at("steps").list() {
			texts = append(texts, step.at("run").words()...)
		}
		for _, t := range texts {
			r.shell(t)
		}
		r.judgeAll()
	}
}

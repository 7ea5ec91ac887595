package review

import (
	"errors"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"theseus/internal/finding"
	"theseus/internal/lazy"
	"theseus/internal/textfile"
)

// reader is for one kind of YAML document: how it is known, and who reads it.
type reader struct {
	is   func(top node) bool
	read func(s *sheet, top node)
}

func kindIs(kinds ...string) func(node) bool {
	return func(top node) bool { return slices.Contains(kinds, top.at("kind").text()) }
}

// holds says that a document has one of some keys.
func holds(keys ...string) func(node) bool {
	return func(top node) bool { return top.any(keys...).Node != nil }
}

// forms are those that are read, the first that fits. A function, since lists hold documents.
func forms() []reader {
	return []reader{
		{kindIs("Pod"), func(s *sheet, top node) { s.pod(top.at("spec"), nil) }},
		{kindIs("ConfigMap", "Secret"), (*sheet).configMap},
		{kindIs("ClusterConfiguration"), in(distro.kubeadm)},
		{func(top node) bool { return top.at("spec", "etcdClusters").Node != nil }, in(distro.kops)},
		{kindIs("EtcdCluster", "Etcd"), in(distro.operator)},
		{func(top node) bool { return top.at("spec", "storage", "etcd").Node != nil }, in(distro.k0s)},
		{kindIs("MachineConfig"), func(s *sheet, top node) { s.ignition(top.at("spec", "config")) }},
		{func(top node) bool { return top.at("spec", "jobTemplate", "spec", "template", "spec").Node != nil }, func(s *sheet, top node) { s.pod(top.at("spec", "jobTemplate", "spec", "template", "spec"), nil) }},
		{func(top node) bool { return top.at("spec", "template", "spec").Node != nil }, func(s *sheet, top node) { s.set(top.at("spec")) }},
		{kindIs(quiet...), func(*sheet, node) {}},
		{surelyHelm, in(distro.helm)},
		{func(top node) bool { return len(top.at("nodes").list()) > 0 && top.at("services", "etcd").Node != nil }, in(distro.rke)},
		{func(top node) bool { return top.is("services") && !top.is("kind") || composeOld(top) }, (*sheet).compose},
		{func(top node) bool { return top.shape() == yaml.SequenceNode && playbook(top) }, (*sheet).playbook},
		{states, (*sheet).salt},
		{holds("write_files", "runcmd", "bootcmd", "coreos", "cloud_final_modules"), (*sheet).cloudInit},
		{func(top node) bool {
			return top.is("ignition") || top.is("variant") || top.is("systemd") || top.is("storage") && top.is("passwd")
		}, (*sheet).ignition},
		{func(top node) bool {
			return top.is("machine") && top.is("cluster") || top.at("cluster", "etcd").Node != nil
		}, in(distro.talos)},
		{func(top node) bool { return etcdConfig(top) }, func(s *sheet, top node) {
			l := &launch{line: top.line()}
			l.file(s, top)
			s.judge(l)
		}},
		{holds("jobs", "runs", "stages", "before_script"), in(distro.pipeline)},
		{func(top node) bool { return k3sConfig(top) }, in(distro.k3s)},
		{func(top node) bool { return helmValues(top) }, in(distro.helm)},
		{func(top node) bool { return variables(top) }, in(distro.variables)},
	}
}

// quiet are objects by which no member is started or stopped.
var quiet = strings.Fields(`Service ServiceAccount Namespace Role RoleBinding ClusterRole ClusterRoleBinding PodDisruptionBudget NetworkPolicy PersistentVolume PersistentVolumeClaim StorageClass
	Ingress Endpoints EndpointSlice ServiceMonitor PrometheusRule PodMonitor LimitRange ResourceQuota PriorityClass CustomResourceDefinition Certificate Issuer ClusterIssuer InitConfiguration
	JoinConfiguration KubeletConfiguration KubeProxyConfiguration Kustomization HorizontalPodAutoscaler`)

// yaml reviews every document of a YAML file.
func (s *sheet) yaml() {
	dec := yaml.NewDecoder(strings.NewReader(s.openUp(s.text, alone(), func(string) string { return "" })))
	for read := s.before; ; { // the last line of the documents so far
		var doc yaml.Node
		err := dec.Decode(&doc)
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			s.add(finding.NotUnderstood, s.before+lineOf(err), "this document and the rest of the file were not analyzed: "+textfile.YAMLError([]byte(s.text), err).Error(), "")
			s.skipped(read+1, s.before+2+strings.Count(s.text, "\n"))
			return
		}
		if len(doc.Content) == 0 {
			continue
		}
		top := node{doc.Content[0]}
		top.shift(s.before)
		read = top.end()
		s.document(top, 0)
	}
}

// alone are lines that envsubst or Terraform puts whole blocks in place of.
var alone = lazy.Regexp(`(?m)^\$\{?\w+\}?$`)

var errorLine = lazy.Regexp(`line (\d+)`)

// lineOf is the line that an error of the parser tells, or the first.
func lineOf(err error) int {
	n := 0
	if m := errorLine().FindStringSubmatch(err.Error()); m != nil {
		for _, c := range m[1] {
			n = min(n*10+int(c-'0'), mostLines)
		}
	}
	return max(n, 1)
}

// tree is the first document of a paper.
func (s *sheet) tree(p *paper) (node, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(p.text), &doc); err != nil || len(doc.Content) == 0 {
		return node{}, err
	}
	top := node{doc.Content[0]}
	top.shift(p.before)
	return top, nil
}

// maxDepth bounds lists in lists.
const maxDepth = 4

// document reviews one document of a YAML file, or one item of a list in it.
func (s *sheet) document(top node, depth int) {
	if items := top.at("items").list(); strings.HasSuffix(top.at("kind").text(), "List") && len(items) > 0 && depth < maxDepth { // an alias may lead back here
		for _, item := range items {
			s.document(item, depth+1)
		}
		return
	}
	for _, f := range forms() {
		if f.is(top) {
			f.read(s, top)
			return
		}
	}
	s.anyTree(top)
}

func (s *sheet) set(spec node) {
	if p := spec.at("podManagementPolicy"); p.text() == "Parallel" {
		s.addAs(finding.Parallel, Warn, p.line(), "members are started and removed in parallel; a template change still replaces them one at a time", "use podManagementPolicy: OrderedReady, or change only the template")
	}
	var claims []string
	for _, c := range spec.at("volumeClaimTemplates").list() {
		claims = append(claims, c.at("metadata", "name").text())
	}
	s.pod(spec.at("template", "spec"), claims)
}

func (s *sheet) pod(spec node, claims []string) {
	volumes := map[string]mount{}
	for _, c := range claims {
		volumes[c] = mount{}
	}
	for _, v := range spec.at("volumes").list() {
		if slices.Contains(claims, v.at("name").text()) { // charts have both, for a choice
			continue
		}
		volumes[v.at("name").text()] = mount{host: v.at("hostPath", "path").text(), ephemeral: slices.ContainsFunc(v.Content, func(c *yaml.Node) bool { return c.Value == "emptyDir" || c.Value == "ephemeral" })}
	}
	for _, c := range append(spec.at("initContainers").list(), spec.at("containers").list()...) {
		l := &launch{line: c.line(), image: c.at("image").text(), imageLine: c.at("image").line(), container: true, home: c.at("workingDir").text()}
		for _, m := range c.at("volumeMounts").list() {
			if v, ok := volumes[m.at("name").text()]; ok || !known(m.at("name").text()) {
				v.inside, v.line, v.readOnly = m.at("mountPath").text(), m.line(), m.at("readOnly").text() == "true"
				l.mounts = append(l.mounts, v)
			}
		}
		vars := map[string]string{}
		for _, e := range c.at("env").list() {
			name, value := e.at("name").text(), e.at("value").text()
			if !e.is("value") {
				value = s.hole("$(" + name + ")")
			}
			vars[name] = s.expand(value, vars)
			l.env(name, vars[name], e.line())
		}
		l.part = len(c.at("envFrom").list()) > 0
		if started := s.start(l, s.expanded(append(c.at("command").words(), c.at("args").words()...), vars), vars); started != nil {
			s.probes(c, started)
		}
		for _, hook := range []string{"preStop", "postStart"} {
			s.hook(c.at("lifecycle", hook), l)
		}
	}
}

var reference = lazy.Regexp(`\$\((\w+)\)`)

// expand fills in what the kubelet does, $(NAME), and makes holes of the rest.
func (s *sheet) expand(text string, vars map[string]string) string {
	return reference().ReplaceAllStringFunc(text, func(m string) string {
		if v, ok := vars[m[2:len(m)-1]]; ok {
			return v
		}
		return s.hole(m)
	})
}

func (s *sheet) expanded(ws []word, vars map[string]string) []word {
	for i := range ws {
		ws[i].text = s.expand(ws[i].text, vars)
	}
	return ws
}

// hook reviews a command that the kubelet runs in the container.
func (s *sheet) hook(h node, around *launch) {
	if h.Node == nil || h.any("httpGet", "tcpSocket", "sleep").Node != nil {
		return
	}
	if ws := h.at("exec", "command").words(); len(ws) > 0 {
		s.hooked(ws, around)
	} else {
		s.add(finding.NotUnderstood, h.line(), "this hook has no command that could be analyzed", "")
	}
}

func (s *sheet) hooked(ws []word, around *launch) {
	r := s.script(around, nil)
	r.service = true
	r.takeWords(command{words: ws, line: ws[0].line, around: around}, ws, 0)
	r.judgeAll()
}

// start reads what a container runs: etcd by its command, by its image, or by a script. It
// returns the start, if there is one.
func (s *sheet) start(l *launch, ws []word, vars map[string]string) *launch {
	if len(ws) == 0 || strings.HasPrefix(ws[0].text, "-") || !ws[0].known() {
		if !etcdImage(l.image) && (len(ws) > 0 || !l.own()) {
			return nil
		}
		l.args(s, ws)
		s.judge(l)
		return l
	}
	if !s.concerns(l.image, ws) && !l.own() {
		return nil
	}
	r := s.script(l, vars)
	r.service = true
	r.takeWords(command{words: ws, line: ws[0].line, around: l}, ws, 0)
	r.judgeAll()
	if len(r.launches) == 0 {
		if l.own() {
			s.judgePart(l)
			return l
		}
		if etcdImage(l.image) && r.changed == 0 && r.backup == 0 && r.health == 0 {
			s.add(finding.NotUnderstood, ws[0].line, "this does not start etcd directly", "")
		}
		return nil
	}
	return r.launches[0]
}

// own says that variables of etcd alone are set, whatever image they are for.
func (l *launch) own() bool {
	return slices.ContainsFunc(l.settings, func(st setting) bool { return ownFlags().MatchString("--" + st.name) })
}

// concerns says that a container may run etcd, or touch it: others are none of ours.
func (s *sheet) concerns(image string, ws []word) bool {
	return etcdImage(image) || len(ws) > 0 && (isEtcd(ws[0].text) || new(script).knows(ws[0].text))
}

func (s *sheet) probes(c node, l *launch) {
	if l.part {
		return
	}
	for _, p := range []string{"livenessProbe", "readinessProbe", "startupProbe"} {
		get := c.at(p, "httpGet")
		port := get.at("port").text()
		if get.Node == nil || port == "" || strings.Trim(port, "0123456789") != "" {
			continue
		}
		scheme, served := strings.ToLower(get.at("scheme").text()), false
		if scheme == "" {
			scheme = "http"
		}
		for _, name := range []string{"listen-metrics-urls", "listen-client-urls", "listen-client-http-urls"} {
			st, ok := l.get(name)
			if !ok && name == "listen-client-urls" {
				st.value = "http://localhost:2379"
			}
			for _, u := range strings.Split(st.value, ",") {
				_, up, us := splitURL(u)
				served = served || up == port && us == scheme || !known(u)
			}
		}
		if !served {
			s.add(finding.ProbeUnserved, get.line(), p+" uses "+scheme+" on port "+port+", which no listener of this member serves", "")
		}
	}
}

// configMap puts the files that an object holds on the desk. Members and jobs name them.
func (s *sheet) configMap(top node) {
	variables := &launch{line: top.line()}
	for _, key := range []string{"data", "stringData", "binaryData"} {
		encoded := key == "binaryData" || key == "data" && top.at("kind").text() == "Secret"
		for k, v := range top.at(key).pairs() {
			switch {
			case strings.HasPrefix(k.Value, "ETCD_") && !encoded:
				variables.env(k.Value, v.text(), k.Line)
			case !encoded:
				s.encoded(k.Value, v, "")
			case strings.HasPrefix(k.Value, "ETCD_"):
				s.add(finding.NotUnderstood, k.Line, k.Value+" is encoded, so its value was not analyzed", "")
			case kindOf(k.Value, "") != kindUnknown && kindOf(k.Value, "") != kindOther:
				s.encoded(k.Value, v, "base64")
			}
		}
	}
	s.judgePart(variables)
}

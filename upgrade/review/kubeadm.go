package review

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/finding"
	"theseus/internal/lazy"
	"theseus/internal/parse"
	"theseus/version"
)

// kubeFacts is what the options and all the files of a review say about a Kubernetes cluster.
type kubeFacts struct {
	running  version.Version // of the control plane; zero if unknown
	source   string          // where running is from
	external bool            // kubeadm does not manage etcd
	pinned   bool            // kubeadm's own image for etcd is Theseus
	keeps    bool            // an UpgradeConfiguration turns the etcd upgrade off
}

var (
	runningKube  = lazy.Regexp(`(?m)kube-apiserver(?:-\w+)?:v(1\.\d+\.\d+)|^\s*"?kubernetesVersion"?:\s*["']?v?(1\.\d+(?:\.\d+)?)`)
	externalEtcd = lazy.Regexp(`(?m)^\s*etcd:\s*(\{\s*)?(#.*\s+)*external:`)
	pinnedEtcd   = lazy.Regexp(`(?m)^\s*image(Repository|Tag):.*theseus`)
	keptEtcd     = lazy.Regexp(`(?m)^\s*etcdUpgrade:\s*false`)
)

func (d *desk) kubeFacts() *kubeFacts {
	if d.kube != nil {
		return d.kube
	}
	k := &kubeFacts{running: d.opt.Kubernetes, source: "--kubernetes-version"}
	for _, p := range d.papers {
		if strings.Contains(p.text, "ClusterConfiguration") {
			k.external = k.external || externalEtcd().MatchString(p.text)
			k.pinned = k.pinned || pinnedEtcd().MatchString(p.text)
		}
		k.keeps = k.keeps || strings.Contains(p.text, "UpgradeConfiguration") && keptEtcd().MatchString(p.text)
		if p.kind != kindYAML || !d.opt.Kubernetes.IsZero() {
			continue
		}
		for _, m := range runningKube().FindAllStringSubmatch(p.text, -1) { // a newer one may be the target
			if v, err := parse.Version(m[1] + m[2]); err == nil && (k.running.IsZero() || v.Less(k.running)) {
				k.running, k.source = v, d.page(p.before+1).name
			}
		}
	}
	d.kube = k
	return k
}

// controlPlane follows the Kubernetes versions through the commands of one script.
type controlPlane struct {
	*script
	plane, kubelet, kubeadm version.Version // as far as the script has come; zero if unknown
	source                  string          // where plane is from
	applied                 bool            // the script upgrades the control plane to a known version
	newest                  *command        // that installs the newest kubelet
}

// judgeControlPlane applies the rules about an upgrade of Kubernetes itself.
func (r *script) judgeControlPlane() {
	if !slices.ContainsFunc(r.commands, func(c command) bool {
		return strings.Contains(c.raw, "kube") || c.name() == "oc" || c.name() == "kubectl"
	}) {
		return
	}
	facts := r.kubeFacts()
	p := &controlPlane{script: r, plane: facts.running, kubelet: facts.running, source: facts.source}
	var out []*command // the drains and cordons that still stand
	for i := range r.commands {
		switch c := &r.commands[i]; {
		case dryRun(c):
		case c.name() == "kubeadm":
			p.kubeadmCommand(c)
		case c.has("kubectl", "oc") || c.name() == "kubectl":
			out = cordons(out, c)
		case slices.Contains(installers, c.name()):
			p.installs(c)
		}
	}
	if p.applied && p.newest != nil && p.plane.Trunc().Less(p.kubelet.Trunc()) {
		p.add(finding.KubeVersionJump, p.newest.line, fmt.Sprintf("kubelet %s is newer than the control plane, which this script upgrades only to %s", p.kubelet.MinorString(), p.plane.MinorString()), "")
	}
	if len(out) > 0 && !p.uncordonsElsewhere() {
		for _, c := range out {
			p.add(finding.KubeCordoned, c.line, "", "")
		}
	}
}

func dryRun(c *command) bool {
	return slices.ContainsFunc(c.words, func(w word) bool {
		return strings.HasPrefix(w.text, "--dry-run") && w.text != "--dry-run=none" && w.text != "--dry-run=false" || w.text == "--help"
	})
}

// option returns the value of a long option, and whether it is there.
func (c *command) option(name string) (string, bool) {
	for i, w := range c.words {
		if value, ok := strings.CutPrefix(w.text, name+"="); ok {
			return value, true
		}
		if w.text == name && i+1 < len(c.words) {
			return c.words[i+1].text, true
		}
	}
	return "", c.has(name)
}

// spellings returns a word once for each value of the loop variable that it holds.
func (p *controlPlane) spellings(c *command, text string) []string {
	text = p.plain(text)
	for _, l := range c.loops {
		var all []string
		for _, value := range l.values {
			if filled := strings.NewReplacer("${"+l.variable+"}", value, "$"+l.variable, value).Replace(text); filled != text {
				all = append(all, filled)
			}
		}
		if len(all) > 0 {
			return all
		}
	}
	return []string{text}
}

var kubeVersion = lazy.Regexp(`^(?:--kubernetes-version=)?(?:v|stable-)?(1\.\d+)(\.|$)`)

// versions are the Kubernetes versions that a kubeadm command names.
func (p *controlPlane) versions(c *command) (all []version.Version) {
	for _, w := range c.words {
		for _, text := range p.spellings(c, w.text) {
			if m := kubeVersion().FindStringSubmatch(text); m != nil {
				if v, err := parse.Version(m[1]); err == nil {
					all = append(all, v)
				}
			}
		}
	}
	return all
}

func (p *controlPlane) kubeadmCommand(c *command) {
	named := p.versions(c)
	switch {
	case c.has("init") && c.has("phase") && c.has("etcd") && c.has("local"):
		p.etcdImage(c)
	case c.has("init") && !c.has("phase") && len(named) > 0:
		p.plane, p.kubelet, p.source = named[0], named[0], p.at(c)
	case c.has("upgrade") && c.has("apply", "node") && (!c.has("phase") || c.has("control-plane")):
		p.etcdImage(c)
		if len(named) == 0 && !p.kubeadm.IsZero() { // kubeadm installs its own minor version
			named = append(named, p.kubeadm)
		}
		for _, v := range named {
			p.upgrade(c, v)
		}
	}
}

func (p *controlPlane) at(c *command) string {
	return fmt.Sprintf("line %d", c.line-p.page(c.line).before)
}

func (p *controlPlane) upgrade(c *command, to version.Version) {
	switch {
	case p.plane.IsZero():
		p.addAs(finding.VersionUnchecked, Info, c.line, "the running Kubernetes version is unknown, so this upgrade to "+to.MinorString()+" was not checked for a skipped minor version", "pass --kubernetes-version")
	case to.Minor > p.plane.Minor+1:
		p.add(finding.KubeVersionJump, c.line, fmt.Sprintf("Kubernetes %s (from %s) to %s skips a minor version, which kubeadm does not support", p.plane.MinorString(), p.source, to.MinorString()), "")
	}
	p.plane, p.source, p.applied = to, p.at(c), true
}

// etcdImage reports a kubeadm command that writes etcd's static pod manifest.
func (p *controlPlane) etcdImage(c *command) {
	facts := p.kubeFacts()
	skipped, _ := c.option("--skip-phases")
	_, configured := c.option("--config")
	_, patched := c.option("--patches")
	off := slices.ContainsFunc(c.words, func(w word) bool {
		value, ok := strings.CutPrefix(w.text, "--etcd-upgrade=")
		return ok && isFalse(value)
	})
	if !p.opt.theseus() || p.opt.NewCluster || facts.external || facts.pinned || off || configured && facts.keeps || slices.Contains(strings.Split(skipped, ","), "control-plane") {
		return
	}
	const why = "kubeadm writes etcd's manifest again, with its own etcd image in place of Theseus"
	open := slices.ContainsFunc(c.words, func(w word) bool { return !w.known() && strings.HasPrefix(w.text, "--etcd-upgrade") })
	switch {
	case patched:
		p.addAs(finding.KubeEtcdImage, Info, c.line, why+", unless one of the patches sets the image", "confirm that the patch for etcd is in that directory on every node")
	case configured || open:
		p.addAs(finding.KubeEtcdImage, Warn, c.line, why+", unless settings that were not reviewed prevent it", "")
	case c.has("node"):
		p.addAs(finding.KubeEtcdImage, Warn, c.line, "on a control-plane node, "+why, "")
	default:
		p.add(finding.KubeEtcdImage, c.line, why, "")
	}
}

var (
	installers   = strings.Fields("apt apt-get yum dnf tdnf zypper apk rpm dpkg curl wget")
	kubePackage  = lazy.Regexp(`(?:^|[ /])(kubelet|kubeadm)[=_-]v?(1\.\d+)\b`)
	kubeDownload = lazy.Regexp(`/v(1\.\d+)\.\d+/bin/.*/(\{.*)?\b(kubelet|kubeadm)\b`)
)

// installs notes the kubelet and kubeadm that a command installs or downloads.
func (p *controlPlane) installs(c *command) {
	if c.has("remove", "purge", "erase", "list", "search", "info") {
		return
	}
	for _, w := range c.words[1:] {
		for _, text := range p.spellings(c, w.text) {
			for _, m := range kubePackage().FindAllStringSubmatch(text, -1) {
				p.install(c, m[1], m[2])
			}
			if m := kubeDownload().FindStringSubmatch(text); m != nil {
				p.install(c, m[3], m[1])
			}
		}
	}
}

func (p *controlPlane) install(c *command, program, minor string) {
	v, err := parse.Version(minor)
	if err != nil {
		return
	}
	if program == "kubeadm" {
		p.kubeadm = v
		return
	}
	if from := cmp.Or(p.kubelet, p.plane); !from.IsZero() && v.Minor > from.Minor+1 {
		why := fmt.Sprintf("the kubelet goes from %s to %s, which skips a minor version", from.MinorString(), v.MinorString())
		// Kubernetes lets a kubelet lag behind the control plane, and then catch up in one step.
		judge{p.sheet}.soften(p.applied && v.Minor <= p.plane.Minor, finding.KubeVersionJump, c.line, why, "")
		p.kubelet, p.newest = v, nil
		return
	}
	p.kubelet, p.newest = v, c
}

// cordons adds a drain or cordon to out, or removes those that c undoes.
func cordons(out []*command, c *command) []*command {
	switch {
	case c.has("drain", "cordon") && len(out) < mostTexts:
		return append(out, c)
	case c.has("uncordon"), c.has("delete") && c.has("node", "nodes"):
		name := nodeOf(c)
		return slices.DeleteFunc(out, func(d *command) bool { return name == "" || nodeOf(d) == "" || nodeOf(d) == name })
	}
	return out
}

// nodeOf is the one node that a kubectl command names, or "" if that is not certain.
func nodeOf(c *command) string {
	i := slices.IndexFunc(c.words, func(w word) bool {
		return slices.Contains([]string{"drain", "cordon", "uncordon", "node", "nodes"}, w.text)
	})
	options := wrapper{form: inOption, values: kubeValues + " --timeout --grace-period -l --selector --pod-selector --chunk-size --skip-wait-for-delete-timeout"}
	rest := options.after(c.words[i+1:])
	if len(rest) == 0 || !rest[0].known() || len(options.after(rest[1:])) > 0 {
		return ""
	}
	return strings.TrimPrefix(rest[0].text, "node/")
}

// uncordonsElsewhere reports an uncordon whose place in the order is unknown: in a trap, a
// function, or another task file of the same role.
func (p *controlPlane) uncordonsElsewhere() bool {
	return slices.ContainsFunc(p.commands, func(c command) bool {
		return (c.name() == "trap" || c.function != "") && strings.Contains(c.raw, "uncordon")
	}) || p.kind == kindYAML && slices.ContainsFunc(p.papers, func(other *paper) bool {
		return other != p.paper && other.kind == kindYAML && strings.Contains(other.text, "uncordon")
	})
}

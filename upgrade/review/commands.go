package review

import (
	"path"
	"slices"
	"strings"

	"theseus/internal/finding"
	"theseus/internal/lazy"
	"theseus/internal/parse"
)

var nameKill = lazy.Regexp(`(pgrep|pidof|ps .*grep).*etcd`)

// command applies the rules about one command that is not a start of etcd.
func (r *script) command(c *command) {
	etcd := strings.Contains(c.raw, "etcd")
	r.program(c)
	switch name := c.name(); name {
	case "rm", "shred", "mv", "find", "mkfs", "unlink":
		r.removal(c)
	case "cp", "tar", "rsync", "scp":
		r.copied(c)
	case "kill", "pkill", "killall":
		r.killed(c)
	case "docker", "podman", "nerdctl", "docker-compose", "ctr", "crictl":
		r.docker(c, c.words[1:])
	case "systemctl", "service", "rc-service", "supervisorctl", "monit", "initctl", "snap":
		if etcd && c.has("stop", "restart", "kill", "try-restart", "reload-or-restart", "condrestart") {
			r.stopped(c)
		}
		r.down = r.down && !(etcd && c.has("start", "restart"))
	case "etcdctl", "etcdutl":
		r.etcdctl(c, c.words[1:])
	case "kubectl", "oc", "helm", "kubeadm", "k3s", "rke2":
		r.kubernetes(c)
	case "curl", "wget", "http":
		if strings.Contains(c.raw, "/health") || strings.Contains(c.raw, "/readyz") {
			r.health, r.gated = c.order, r.gated || c.cond || c.strict
		}
	case "apt", "apt-get", "yum", "dnf", "zypper", "apk", "rpm", "dpkg":
		if etcd && c.has("install", "upgrade", "update", "remove", "purge", "-i", "-U", "-Uvh", "add") {
			r.change(c.order)
		}
	default:
		r.other(c)
	}
	r.documents(c)
}

// harmless are commands that change no member whatever their arguments are.
var harmless = strings.Fields(`: true false [ [[ test echo printf set shift exit return sleep mkdir cd pwd cat grep egrep fgrep pgrep pidof head tail sort date hostname id wait trap
	read ls chmod chown chgrp chcon restorecon tee exec sed tr awk gawk cut wc uniq tac rev paste join xxd od base64 md5sum sha256sum sha512sum touch ln readlink realpath dirname basename
	stat file which type command hash getent getopt getopts let expr bc seq yes env export unset local declare typeset readonly alias unalias umask ulimit time nproc uname whoami who groups
	useradd groupadd adduser addgroup usermod userdel loginctl df du free mount umount sync lsblk blkid fallocate truncate install gzip gunzip zcat bzip2 xz unxz zstd unzip zip openssl cfssl
	cfssljson keytool ssh-keygen ssh-keyscan gpg jq yq diff cmp comm less more clear tput stty logger journalctl ps top pstree lsof ss netstat nc ncat telnet ping dig nslookup host ip ifconfig
	iptables ip6tables ufw firewall-cmd sysctl modprobe swapoff setenforce timedatectl chronyc ntpdate update-ca-certificates update-ca-trust aws gsutil gcloud az s3cmd rclone mc restic
	apt-mark apt-cache git go pip pip3 break continue popd pushd fg bg jobs disown crontab chkconfig update-rc.d rc-update systemd-detect-virt hostnamectl usleep mktemp split shuf factor tsort column fold fmt nl pr
	mapfile readarray source_env success failure log_daemon_msg log_end_msg log_failure_msg log_success_msg log_progress_msg vagrant multipass lxc incus limactl minikube machinectl juju status status_of_proc pidofproc checkpath ebegin eend einfo need use after provide depend`)

var interpreters = strings.Fields("python python2 python3 ruby perl node php")

func (r *script) other(c *command) {
	name := c.name()
	switch {
	case isEtcd(name):
	case c.cond && strings.HasPrefix(c.raw, "$(") && len(c.words) == 1: // what is run there says yes or no
	case strings.Contains(c.words[0].text, "=") && !known(c.words[0].text): // an assignment to a name that is open
	case slices.Contains(interpreters, name) && len(c.arguments()) > 0 && len(r.find(c.arguments()[0].text)) > 0: // that file is read by itself
	case r.functions[c.words[0].text]:
		if within := r.healthIn(name); within != nil {
			r.health, r.gated = c.order, r.gated || within.cond || within.strict
		}
	case name == "source" || name == "." || name == "eval":
		r.add(finding.RemoteCode, c.line, name+" runs inline code, which was not analyzed", "")
	case !known(name) && slices.ContainsFunc(c.words, func(w word) bool { return ownFlags().MatchString(w.text) }): // etcd, by whatever name
	case !known(name):
		r.add(finding.NotUnderstood, c.line, "the command name is known only at run time", "")
	case !slices.Contains(harmless, name):
		r.add(finding.NotUnderstood, c.line, "the command "+c.words[0].text+" is unknown, so it was not analyzed", "")
	}
}

var (
	release  = lazy.Regexp(`etcd-v?(\d+\.\d+\.\d+)`)
	programs = lazy.Regexp(`^etcd(\*|\{.*)?$`)
)

// program notes the release that a script fetches, and tells when it takes the place of the
// one that runs.
func (r *script) program(c *command) {
	ws := c.arguments()
	for _, w := range ws {
		if m := release().FindStringSubmatch(w.text); m != nil {
			r.release = m[1]
		}
	}
	if name := c.name(); name != "mv" && name != "cp" && name != "install" || len(ws) < 2 || r.opt.NewCluster {
		return
	}
	to := ws[len(ws)-1].text
	if !programPlace(to) || path.Base(path.Clean(to)) != "bin" && !isEtcd(to) || !slices.ContainsFunc(ws[:len(ws)-1], func(w word) bool { return programs().MatchString(path.Base(w.text)) || isEtcd(to) }) {
		return
	}
	v, err := parse.Version(r.release)
	asked := func(d command) bool { return d.order < c.order && isEtcd(d.words[0].text) && d.has("--version") }
	switch {
	case slices.ContainsFunc(r.commands, asked):
	case !r.opt.From.IsZero() && err == nil && v.Major == 3:
		judge{r.sheet}.jump(c.line, r.opt.From, v)
	case r.opt.From.IsZero():
		r.add(finding.VersionUnchecked, c.line, strings.TrimSpace("etcd "+r.release)+" replaces the running binary without a check of the running version", "check the running version first (pass --from-version), and keep the old binary for a rollback")
	}
}

// programPlace says that what is put there is a program.
func programPlace(to string) bool {
	return path.Base(path.Clean(to)) == "bin" || strings.HasSuffix(path.Dir(to), "bin") && (isEtcd(to) || strings.HasPrefix(path.Base(to), "etcd"))
}

func (r *script) killed(c *command) {
	name := c.name()
	switch {
	case name == "kill" && strings.Contains(c.in, "etcd"):
		r.add(finding.KillHard, c.line, "", "")
	case name == "kill" && nameKill().MatchString(c.raw), name != "kill" && strings.Contains(c.raw, "etcd"):
		if r.service && name == "kill" {
			return
		}
		r.add(finding.KillBroad, c.line, "this kills every process with a matching name, etcd or not, and does not transfer leadership first", "")
	default:
		return
	}
	r.change(c.order)
}

// stopped is a member that a script stops or starts anew.
func (r *script) stopped(c *command) {
	if r.service {
		return
	}
	if r.down && !c.has("stop") { // it starts what is down already
		r.change(c.order)
		return
	}
	if r.backup == 0 && r.health == 0 && !r.has(finding.StopUnguarded) {
		r.add(finding.StopUnguarded, c.line, "", "")
	}
	r.down = c.has("stop")
	r.change(c.order)
	r.looped(c)
}

var (
	dataName   = lazy.Regexp(`^etcd\d?([-_.]?(data|events|main|store|storage|db|cluster))?$`)
	dataInside = lazy.Regexp(`^(data|storage|member|wal|snap|db|default|\*|\{.*|.*\.etcd)$`)
	// dataByName is a variable that says what it holds, as ETCD_DATA_DIR does.
	dataByName = lazy.Regexp(`(?i)etcd\d?[-_.]?(data|wal)([-_.]?(dir|path|root)\w*)?\b|(?i)\bdata[-_]?dir\b`)
)

// kept are places for copies, not for the data of a member that runs.
var kept = lazy.Regexp(`(?i)backup|snapshot|archive|/bak/`)

// knownData says that a path's name is that of etcd data wherever it is used.
func (d *desk) knownData(p string) bool {
	if !known(p) {
		if whole := d.plain(p); dataByName().MatchString(whole) && !strings.Contains(strings.ToLower(whole), "backup") {
			return true
		}
	}
	p = path.Clean(p)
	if strings.HasSuffix(p, ".etcd") || strings.Contains(p, "member/wal") || strings.Contains(p, "member/snap") || strings.Contains(p, "server/db/etcd") {
		return true
	}
	if !path.IsAbs(p) || kept().MatchString(p) || within(p, "/var/log", "/var/run", "/run", "/etc", "/bin", "/tmp", "/var/cache") {
		return false
	}
	programs := within(p, "/usr", "/opt", "/home", "/root")
	parts := strings.Split(p[1:], "/")
	for i, part := range parts {
		rest := parts[i+1:]
		if dataName().MatchString(part) && (len(rest) > 0 || !programs) && !slices.ContainsFunc(rest, func(x string) bool { return !dataInside().MatchString(x) }) {
			return true
		}
	}
	return false
}

// holdsData says that a path is or holds a member's data, or lies in it.
func (r *script) holdsData(c *command, p string) bool {
	p = strings.TrimSuffix(strings.TrimSuffix(p, "*"), "/")
	data := r.data
	if c.in != "" || c.around.container {
		data = slices.Concat(data, r.inside)
	}
	if p == "" || !strings.ContainsAny(p, "/.") && known(p) {
		return false
	}
	for _, p := range append(c.around.outside(p), p) {
		if r.knownData(p) || slices.ContainsFunc(data, func(d string) bool { return within(d, p+"/") && path.IsAbs(p) || within(p, d) && path.Ext(p) != ".db" }) {
			return true
		}
	}
	return false
}

// arguments are the words of a command that are no options.
func (c *command) arguments() (out []word) {
	for _, w := range c.words[1:] {
		if !strings.HasPrefix(w.text, "-") && w.text != "" {
			out = append(out, w)
		} else if c.name() == "find" {
			break // then come its tests
		}
	}
	return out
}

// passingName is a variable whose name says that it holds nothing that lasts.
var passingName = lazy.Regexp(`(?i)te?mp|backup|restore|snap|log|pid|lock|work|download|cache|tar|archive|old|cert|file|out`)

func (r *script) removal(c *command) {
	ws := c.arguments()
	switch {
	case c.name() == "find" && !strings.Contains(c.raw, "-delete") && !strings.Contains(c.raw, "rm"):
		return
	case c.name() == "mv" && len(ws) > 1 && programPlace(ws[len(ws)-1].text):
		return
	case c.name() == "mv" && len(ws) > 1:
		to := ws[len(ws)-1]
		r.down = r.down && !staticPods(to.text)
		file := func(w word) bool { return path.Ext(w.text) != "" && !strings.HasSuffix(w.text, ".etcd") }
		if ws = ws[:len(ws)-1]; !slices.ContainsFunc(ws, func(w word) bool { return r.holdsData(c, w.text) || file(w) }) && r.holdsData(c, to.text) && r.wiped == 0 {
			r.wipe(c, to.text+" is the member's data directory, and this command replaces it")
			return
		}
	}
	deep := c.name() != "rm" || slices.ContainsFunc(c.words[1:], func(w word) bool { return strings.HasPrefix(w.text, "-") && strings.ContainsAny(w.text, "rR") })
	for _, w := range ws {
		switch {
		case staticPods(w.text):
			r.stopped(c) // the kubelet ends a pod whose manifest goes
			r.down = true
		case r.holdsData(c, w.text):
			r.wipe(c, w.text+" contains the member's data directory")
			return
		case !w.known() && deep && (!passingName().MatchString(r.plain(w.text))):
			r.add(finding.NotUnderstood, c.line, "this removes or moves "+w.text+", a path that is known only at run time", "")
		}
	}
}

// staticPods says that a path is the manifest of etcd that a kubelet runs, or all of them.
func staticPods(p string) bool {
	dir, base := path.Split(path.Clean(p))
	return path.Clean(p) == "/etc/kubernetes/manifests" || strings.Contains(dir, "manifests") && (strings.Contains(base, "etcd") || strings.Contains(base, "*") && !within(p, "/tmp", "/root", "/home"))
}

func (r *script) wipe(c *command, why string) {
	r.change(c.order)
	if r.replacesMember(c) {
		r.addAs(finding.DataRemoved, Warn, c.line, why+"; that is safe only if it belongs to the member that this script removes from the cluster", "check that this runs on the host of the removed member")
		return
	}
	r.add(finding.DataRemoved, c.line, why, "")
	r.wiped, r.grave = c.order, true
}

// whole are the options by which a copy takes the place of what is there.
var whole = lazy.Regexp(`^(cp|scp)\b.* (-\w*[raR]\w*|--recursive|--archive)\b|^rsync\b.*--delete`)

// copied judges copies of data, and into it.
func (r *script) copied(c *command) {
	ws := c.arguments()
	if len(ws) > 1 && programPlace(ws[len(ws)-1].text) {
		return
	}
	if c.name() == "tar" {
		for i, w := range c.words[1:] {
			unpacks := i == 0 && strings.Contains(w.text, "x") || w.text == "--extract" || w.text == "-x"
			if unpacks {
				return
			}
		}
	} else if len(ws) > 1 {
		to := ws[len(ws)-1]
		if ws = ws[:len(ws)-1]; !slices.ContainsFunc(ws, func(w word) bool { return r.holdsData(c, w.text) }) && r.holdsData(c, to.text) && whole().MatchString(c.raw) && r.wiped == 0 {
			r.wipe(c, to.text+" is the member's data directory, and this command copies files into it")
			return
		}
	}
	for _, w := range ws {
		switch held := r.holdsData(c, w.text) && !strings.Contains(w.text, "snapshot"); {
		case held && r.down && r.backup == 0: // a copy of a member that is stopped is a backup
			r.backup = max(r.changed, 1)
		case held && !r.down:
			r.add(finding.BackupCP, c.line, w.text+" is copied while the member may be writing", "")
			return
		}
	}
}

func (r *script) docker(c *command, ws []word) {
	etcd := strings.Contains(c.raw, "etcd")
	has := func(t ...string) bool { return c.has(t...) }
	switch {
	case has("volume") && has("rm", "prune") && (etcd || has("prune")), has("down") && has("-v", "--volumes"), has("system") && has("prune") && has("--volumes"):
		r.wipe(c, "this removes a volume, which may contain the data directory")
	case has("rm") && etcd && !has("image", "network", "volume", "images", "i") && !r.service:
		if slices.ContainsFunc(ws, func(w word) bool { return w.text == "-f" || w.text == "--force" || w.text == "-fv" }) && !r.down {
			r.add(finding.ContainerForced, c.line, "", "")
		} else {
			r.add(finding.ContainerRemoved, c.line, "", "")
		}
		r.change(c.order)
		r.grave = true
	case has("kill") && etcd && !r.service:
		r.add(finding.KillHard, c.line, "", "")
		r.change(c.order)
	case has("stop", "restart") && etcd && !r.service:
		r.down = has("stop")
		r.change(c.order)
		r.looped(c)
	case has("service") && has("update", "rm") && etcd, has("up", "deploy") && (etcd || has("stack")):
		r.change(c.order)
	}
}

var oldCommands = strings.Fields("mk mkdir set setdir update updatedir ls rmdir exec-watch import")

func (r *script) etcdctl(c *command, ws []word) {
	text := " "
	for _, w := range ws {
		text += w.text + " "
	}
	has := func(t string) bool { return strings.Contains(text, " "+t+" ") || strings.Contains(text, " "+t+"=") }
	v2 := Warn
	if r.opt.theseus() && strings.Contains(c.raw, "ETCDCTL_API=2") { // Theseus serves the v2 API
		v2 = Info
	}
	if ws := c.arguments(); len(ws) > 0 && slices.Contains(oldCommands, ws[0].text) {
		r.addAs(finding.EtcdctlV2, v2, c.line, ws[0].text+" is a v2 etcdctl command and works only on the v2 store", "use the v3 commands: put, get, del, watch")
	}
	if has("--ca-file") {
		r.addAs(finding.EtcdctlV2, v2, c.line, "--ca-file is a v2 etcdctl flag; the v3 etcdctl uses --cacert", "use --cacert")
	}
	switch {
	case has("cluster-health"):
		r.addAs(finding.EtcdctlV2, v2, c.line, "cluster-health is a v2 command: etcdctl 3.4 and 3.5 need ETCDCTL_API=2 for it, and 3.6 removed it", "use etcdctl endpoint health --cluster")
	case has("snapshot") && has("save"):
		if r.backup == 0 {
			r.backup = c.order
		}
		if i := slices.IndexFunc(ws, func(w word) bool { return strings.HasPrefix(path.Clean(w.text), "/var/lib/etcd/") }); i >= 0 {
			r.add(finding.BackupInside, ws[i].line, "", "")
		}
	case has("backup"):
		r.old = c.line
	case has("snapshot") && (has("restore") || has("status")):
		if c.name() == "etcdctl" {
			r.add(finding.EtcdctlMoved, c.line, "etcdctl 3.6 removed snapshot restore and snapshot status", "use etcdutl snapshot restore or etcdutl snapshot status")
		}
		if has("restore") && !r.opt.NewCluster {
			r.add(finding.DataRestored, c.line, "", "")
			r.change(c.order)
		}
	case has("migrate"):
		r.add(finding.EtcdctlV2, c.line, "etcdctl 3.5 removed migrate", "")
	case has("del") && (has("--prefix") || has("--from-key") || has("--range")), has("rm") && has("--recursive"):
		r.add(finding.KeysDeleted, c.line, "", "")
		r.change(c.order)
	case has("member") && has("remove"):
		r.add(finding.MemberRemoved, c.line, "", "")
		r.change(c.order)
	case has("defrag") && has("--cluster"):
		r.add(finding.DefragAll, c.line, "", "")
	}
	if has("cluster-health") || has("endpoint") && (has("health") || has("status")) {
		r.health, r.gated = c.order, r.gated || c.cond || c.strict
	}
}

// kubernetes judges what the tools of Kubernetes do to its etcd.
func (r *script) kubernetes(c *command) {
	etcd := strings.Contains(c.raw, "etcd")
	switch {
	case c.name() == "helm" && etcd && strings.Contains(c.raw, "persistence.enabled=false"):
		r.add(finding.DataUnmounted, c.line, "without persistence, the data is lost when the pod is deleted", "set persistence.enabled=true")
		r.change(c.order)
	case c.has("reset") && c.name() == "kubeadm", strings.Contains(c.raw, "--cluster-reset"):
		r.wipe(c, c.name()+" reset removes the member and its data from this host")
	case c.has("delete") && etcd && strings.Contains(c.raw, "pvc"), c.has("delete") && etcd && strings.Contains(c.raw, "persistentvolumeclaim"):
		r.wipe(c, "this deletes a member's PersistentVolumeClaim and its data")
	case c.has("save") && c.has("etcd-snapshot"):
		if r.backup == 0 {
			r.backup = c.order
		}
	case c.has("upgrade") && (etcd || c.name() == "kubeadm") && c.has("apply", "node", "upgrade") && !c.has("plan"),
		c.has("delete", "scale", "patch", "replace", "uninstall", "restart", "edit", "set") && etcd:
		r.change(c.order)
	}
}

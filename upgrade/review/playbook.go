package review

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"theseus/internal/finding"
	"theseus/internal/lazy"
)

// tasks reads the plays, tasks and handlers of Ansible into the commands that they come to, so
// that the same rules judge them as judge a script.
type tasks struct {
	*script
	on    []*loop // the hosts that they run on; nil where that is not known or one
	depth int
	last  bool // these are handlers
}

// keywords are the keys of a task that are no module.
var keywords = strings.Fields(`name when register tags become become_user become_method notify loop with_items with_list with_dict with_fileglob with_sequence with_subelements with_nested loop_control args
	environment vars changed_when failed_when ignore_errors until retries delay delegate_to delegate_facts run_once check_mode no_log listen async poll throttle any_errors_fatal diff module_defaults
	remote_user connection ignore_unreachable timeout collections first_available_file sudo sudo_user action local_action`)

// playbook says that a list is one of plays or tasks.
func playbook(top node) bool {
	items := top.list()
	for _, item := range items {
		if item.shape() != yaml.MappingNode || item.any("hosts", "name", "import_playbook", "include", "block", "include_tasks", "import_tasks", "when", "tags", "become").Node == nil && moduleOf(item) == "" {
			return false
		}
	}
	return len(items) > 0
}

// moduleOf is the name of a task's module, without its collection.
func moduleOf(task node) string {
	for k := range task.pairs() {
		if !slices.Contains(keywords, k.Value) && !strings.HasPrefix(k.Value, "with_") {
			return k.Value
		}
	}
	return ""
}

func (s *sheet) playbook(top node) {
	t := &tasks{script: s.script(&launch{script: true}, nil)}
	whole, any := false, []*loop{{line: top.line(), together: true, unsure: true, hosts: true}}
	for _, item := range top.list() {
		if whole = whole || item.is("hosts"); item.is("hosts") {
			t.play(item)
		} else {
			t.on = any
			t.task(item)
		}
	}
	t.judgeAll()
	if whole { // a role's tasks are a part of something
		t.tail()
	}
}

var (
	oneHost = lazy.Regexp(`^(localhost|[\d.]+|[\w-]+\[-?\d+\])$|\[0\]`)
	// hostName matches a pattern that is more likely one host than a group.
	hostName = lazy.Regexp(`^[\w-]+(\d|-[a-z]|(\.[\w-]+)+)$`)

	thisHost = `(?:inventory_hostname(?:_short)?|ansible_(?:hostname|host|fqdn|nodename)|ansible_facts(?:\.hostname|\[.hostname.\]))`
	// onlyHost matches a comparison of the current host with one other, which it captures.
	onlyHost = lazy.Regexp(`^` + thisHost + `\s*(?:==(.+)|in\s*\[([^,]+)\])$|^(.+)==\s*` + thisHost + `$`)
	perHost  = lazy.Regexp(thisHost + `|ansible_(default|facts)`)
)

// single reports whether a task, block, role or include runs on one host at a time.
func (t *tasks) single(item node) bool {
	if item.at("run_once").on() || item.at("throttle").text() == "1" {
		return true
	}
	for _, w := range item.at("when").words() { // all of them must hold
		condition := strings.Join(strings.Fields(t.plain(w.text)), " ")
		if strings.Contains(condition, " or ") {
			continue
		}
		for part := range strings.SplitSeq(condition, " and ") {
			if m := onlyHost().FindStringSubmatch(strings.Trim(part, "() ")); m != nil && !strings.HasPrefix(part, "not ") && !perHost().MatchString(m[1]+m[2]+m[3]) {
				return true
			}
		}
	}
	return false
}

// limit applies what single says of item to the tasks below it, until the result is called.
func (t *tasks) limit(item node) (restore func()) {
	on := t.on
	if t.single(item) {
		t.on = nil
	}
	return func() { t.on = on }
}

// play reads one play: its handlers run last.
func (t *tasks) play(p node) {
	hosts := p.at("hosts").text()
	if serial := p.at("serial"); !oneHost().MatchString(hosts) && !p.at("run_once").on() {
		if ws := serial.words(); len(ws) > 0 && ws[0].text != "1" && strings.Contains(hosts, "etcd") && p.is("roles") {
			t.addAs(finding.Parallel, Warn, ws[0].line, "this play runs on "+ws[0].text+" of the hosts at the same time", "set serial: 1, and add a task that waits until the member is healthy")
		}
		t.on = []*loop{{line: p.line(), hosts: true, unsure: (!known(hosts) || hostName().MatchString(hosts)) && serial.Node == nil, together: serial.Node == nil || len(serial.words()) > 0 && serial.words()[0].text != "1"}}
	}
	for _, part := range []string{"pre_tasks", "roles", "tasks", "post_tasks", "handlers"} {
		t.last = part == "handlers"
		for _, item := range p.at(part).list() {
			if part == "roles" {
				t.role(item)
			} else {
				t.task(item)
			}
		}
	}
	t.on, t.last = nil, false
}

func (t *tasks) role(item node) {
	defer t.limit(item)()
	name := item.text()
	if name == "" {
		name = item.any("role", "name").text()
	}
	t.include(name+"/tasks/main.yml", item.line())
	t.last = true
	t.include(name+"/handlers/main.yml", 0)
	t.last = false
}

// include reads the tasks of another file; line 0 says that it may be missing.
func (t *tasks) include(name string, line int) {
	files := t.find(name)
	if t.depth++; t.depth < deepest {
		for _, p := range files {
			if top, err := t.tree(p); err == nil && p != t.paper && playbook(top) {
				p.read = true
				for _, item := range top.list() {
					t.task(item)
				}
			}
		}
	}
	t.depth--
	if len(files) == 0 && line > 0 && strings.Contains(strings.ToLower(t.plain(name)), "etcd") {
		t.add(finding.NotUnderstood, line, name+" was not found, so its tasks were not analyzed", "add that file to the review")
	}
}

// task reads one task, once for each item of its loop if those are written out.
func (t *tasks) task(item node) {
	defer t.limit(item)()
	for _, part := range []string{"block", "rescue", "always"} {
		for _, inner := range item.at(part).list() {
			if t.depth++; t.depth < deepest {
				t.task(inner)
			}
			t.depth--
		}
	}
	c := command{line: item.line(), around: t.around, strict: true, cond: item.is("until"), handler: t.last, loops: slices.Clone(t.on)}
	one := t.single(item) || item.is("delegate_to") || item.is("local_action")
	if one {
		c.loops = nil
	}
	items := item.any("loop", "with_items", "with_list")
	if items.Node != nil && one {
		c.loops = []*loop{{line: items.line()}}
	}
	module := moduleOf(item)
	given := item.at(module)
	if action := item.any("action", "local_action"); module == "" && action.Node != nil {
		module, given = actionOf(action)
	}
	if module == "" {
		return
	}
	if given.Node == nil {
		given = item.at("args")
	}
	each := []string{""}
	if words := items.words(); len(words) > 0 && items.shape() == yaml.SequenceNode {
		each = nil
		for _, w := range words {
			each = append(each, w.text)
		}
	}
	for _, x := range each {
		if argv := given.at("argv"); len(argv.list()) > 0 { // its words pass through no shell
			words := argv.words()
			for i := range words {
				words[i].text = t.itemized(words[i].text, x)
			}
			t.takeWords(c, words, 0)
			continue
		}
		t.module(c, module[strings.LastIndexByte(module, '.')+1:], t.params(given, x))
	}
}

// actionOf reads the older form of a task, "action: MODULE ARGUMENTS".
func actionOf(action node) (module string, given node) {
	if action.text() == "" {
		return action.at("module").text(), action
	}
	arguments := *action.Node
	module, arguments.Value, _ = strings.Cut(strings.TrimSpace(action.text()), " ")
	return module, node{&arguments}
}

// params are what a module is given: by name, and a free text under "".
type params map[string]word

func (t *tasks) params(n node, item string) params {
	out := params{}
	set := func(name string, w word) { out[name] = word{t.itemized(w.text, item), w.line} }
	for k, v := range n.pairs() {
		var all []string
		line := v.line()
		for _, w := range v.words() {
			all, line = append(all, w.text), v.words()[0].line
		}
		for name, value := range v.pairs() {
			all = append(all, name.Value+"="+value.text())
		}
		if len(all) > 0 {
			set(k.Value, word{strings.Join(all, " "), line})
		}
	}
	if n.text() != "" {
		set("", n.word())
		for _, part := range split(out[""].text, ' ') {
			if k, v, ok := strings.Cut(part, "="); ok && !strings.ContainsAny(k, "/-$ ") {
				set(k, word{strings.Trim(v, `"'`), n.word().line})
			}
		}
	}
	return out
}

// itemized fills in the place of a loop's item.
func (t *tasks) itemized(text, item string) string {
	var b strings.Builder
	for _, r := range text {
		if item != "" && isHole(r) && strings.Trim(t.plain(string(r)), "{} ") == "item" {
			b.WriteString(item)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

func (p params) first(names ...string) word {
	for _, n := range names {
		if w := p[n]; w.text != "" {
			return w
		}
	}
	return word{}
}

// do puts the words of a command into the order.
func (t *tasks) do(c command, line int, words ...string) {
	if c.words = nil; line > 0 {
		c.line = line
	}
	for _, w := range words {
		c.words = append(c.words, word{w, c.line})
	}
	t.takeWords(c, c.words, 0)
}

// idle are modules that change no member.
var idle = strings.Fields(`debug set_fact assert fail stat slurp fetch find pause meta setup ping user group hostname get_url unarchive openssl_privatekey openssl_csr openssl_certificate x509_certificate
	openssl_dhparam openssl_pkcs12 include_vars add_host group_by gather_facts service_facts package_facts wait_for wait_for_connection sysctl modprobe apt_key apt_repository yum_repository rpm_key
	selinux seboolean firewalld iptables ufw filesystem lvol lvg parted tempfile git pip cron ini_file getent timezone acl authorized_key known_hosts
	docker_image docker_login docker_network docker_host_info docker_container_info k8s_info validate_argument_spec import_role set_stats async_status reboot`)

// forcesNew matches a line of any format that turns force-new-cluster on.
var forcesNew = lazy.Regexp(`(?im)^[^#\n]*(force[-_]new[-_]cluster\s*[=:]\s*["']?(true|yes|1)|--force-new-cluster(\s|"|$))`)

// newest is why a package that is always to be the newest matters.
const newest = "every run replaces the installed package with the newest one"

// module is what one task comes to.
func (t *tasks) module(c command, name string, p params) {
	switch name {
	case "shell", "command", "raw", "win_shell", "script":
		if w := p.first("cmd", "argv", ""); w.text != "" {
			if name == "command" { // it has no shell that would end a command at a line's end
				w.text = strings.ReplaceAll(strings.TrimSpace(w.text), "\n", " \\\n")
			}
			c.line, c.words, c.raw = w.line, []word{{"sh", w.line}}, t.plain(w.text)
			t.takeText(c, w, 0)
		}
	case "file":
		if w := p.first("path", "dest", "name"); p["state"].text == "absent" {
			t.do(c, w.line, "rm", "-rf", w.text)
		}
	case "service", "systemd", "systemd_service", "sysvinit", "supervisorctl":
		if verb := map[string]string{"stopped": "stop", "restarted": "restart", "reloaded": "reload", "started": "start"}[p["state"].text]; verb != "" {
			t.do(c, p.first("state", "").line, "systemctl", verb, p.first("name", "service").text)
		}
	case "copy", "template", "synchronize":
		t.placed(c, p)
	case "docker_container":
		t.container(c, p)
	case "k8s_drain":
		t.do(c, p["name"].line, "kubectl", cmp.Or(p["state"].text, "drain"), p["name"].text)
	case "mount":
		t.do(c, 0, "mount", "-t", p["fstype"].text, p.first("path", "name").text)
	case "lineinfile", "blockinfile", "replace":
		if w := p.first("line", "block", "replace"); forcesNew().MatchString(w.text) && p["state"].text != "absent" && !t.opt.NewCluster {
			t.add(finding.ForceNew, w.line, "", "")
		}
	case "uri":
		t.do(c, p["url"].line, "curl", p["url"].text)
	case "apt", "yum", "dnf", "package", "zypper", "apk", "pacman":
		if w := p.first("name", "pkg", "package", "deb"); strings.Contains(w.text, "etcd") || strings.Contains(w.text, "kube") && p["state"].text != "absent" {
			if p["state"].text == "latest" && strings.Contains(w.text, "etcd") {
				t.add(finding.VersionUnchecked, w.line, newest, "")
			}
			t.do(c, w.line, "yum", "install", w.text)
		}
	case "include_tasks", "import_tasks", "include":
		name, _, _ := strings.Cut(strings.TrimSpace(p.first("file", "").text), " ")
		t.include(name, c.line)
	case "include_role", "import_role":
		t.include(p["name"].text+"/tasks/"+map[bool]string{true: "main.yml", false: p["tasks_from"].text}[p["tasks_from"].text == ""], c.line)
	default:
		all := ""
		for _, w := range p {
			all += w.text
		}
		if !slices.Contains(idle, name) && strings.Contains(strings.ToLower(t.plain(all)+name), "etcd") {
			t.add(finding.NotUnderstood, c.line, "the module "+name+" is unknown, so it was not analyzed", "")
		}
	}
}

// placed is a file that a task puts on the hosts: its text is here, or in a file beside.
func (t *tasks) placed(c command, p params) {
	dest, src := p.first("dest", "path"), p["src"]
	switch content := p["content"]; {
	case programPlace(dest.text) && (isEtcd(dest.text) || programs().MatchString(path.Base(src.text))):
		t.do(c, dest.line, "cp", src.text, dest.text)
	case t.holdsData(&command{around: t.around}, dest.text) && src.text != "":
		t.do(c, dest.line, "cp", "-r", src.text, dest.text)
	case content.text != "" && kindOf(dest.text, content.text) != kindUnknown:
		t.put(dest.text, content.text, content.line-1)
	case src.text != "" && strings.Contains(strings.ToLower(t.plain(src.text+dest.text)), "etcd") && !passing(plainName(src.text)) && !passing(dest.text) && src.known():
		if len(t.find(src.text)) == 0 {
			t.add(finding.NotUnderstood, src.line, src.text+" was not found, so the file that this task installs was not analyzed", "add that file to the review")
		}
	}
}

// container is docker_container, said as docker says it.
func (t *tasks) container(c command, p params) {
	name := p["name"].text
	switch state := p["state"].text; state {
	case "absent":
		t.do(c, p["name"].line, "docker", "rm", "-f", name)
		return
	case "stopped":
		t.do(c, p["name"].line, "docker", "stop", name)
		return
	}
	words := []string{"docker", "run", "-d"}
	for _, v := range strings.Fields(p["volumes"].text) {
		words = append(words, "-v", v)
	}
	for _, e := range strings.Fields(p["env"].text) {
		words = append(words, "-e", e)
	}
	if r := p["restart_policy"].text; r != "" {
		words = append(words, "--restart", r)
	}
	words = append(words, p["image"].text)
	t.do(c, p["image"].line, append(words, strings.Fields(p["command"].text)...)...)
}

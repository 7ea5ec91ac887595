package review

import (
	"path"
	"slices"
	"strings"

	"theseus/internal/finding"
	"theseus/internal/lazy"
)

// form says where a wrapper holds the command that it runs.
type form int

const (
	asWords  form = iota // the words after its own, as they are
	asText               // the words after its own, joined and read by a shell
	inOption             // the value of an option, read by a shell
	asShell              // a shell: the text after -c, or standard input
)

// wrapper is a program that runs another command, here or elsewhere.
type wrapper struct {
	form   form
	values string // its options whose value is the next word
	skip   int    // positional arguments before the command
	text   string // options whose value is the text
	stdin  bool   // with no command it reads one from standard input
	many   bool   // runs the command again and again, for several hosts or arguments
	fed    bool   // the command gets further arguments that nobody sees here
	user   string // an option after which the words, and not a text, are the command
}

const (
	dockerValues  = "-H --host -c --context --config -l --log-level --tlscacert --tlscert --tlskey"
	execValues    = "-e --env -u --user -w --workdir --detach-keys --env-file --index"
	composeValues = "-f --file -p --project-name --profile --project-directory --env-file --ansi --parallel --progress"
	kubeValues    = "-n --namespace -c --container --context --kubeconfig -s --server --as --as-group --token --user --cluster --pod-running-timeout --request-timeout -v"
)

var wrapped = map[string]wrapper{
	"sudo":    {values: "-u -g -h -p -C -r -t -T -U -D -R --user --group --host --prompt --chdir --chroot --role --type --close-from --other-user --command-timeout", stdin: true},
	"doas":    {values: "-u -C", stdin: true},
	"nice":    {values: "-n --adjustment"},
	"ionice":  {values: "-c -n -p -P -u --class --classdata"},
	"nohup":   {},
	"exec":    {values: "-a"},
	"command": {},
	"builtin": {},
	"env":     {values: "-u -C --unset --chdir"},
	"time":    {values: "-f -o --format --output"},
	"timeout": {values: "-s -k --signal --kill-after", skip: 1},
	"setsid":  {},
	"stdbuf":  {values: "-i -o -e --input --output --error"},

	// What starts a service as another user, on some processors, or as the first process.
	"gosu": {skip: 1}, "su-exec": {skip: 1}, "setuidgid": {skip: 1}, "s6-setuidgid": {skip: 1}, "s6-envuidgid": {skip: 1}, "envdir": {skip: 1}, "s6-envdir": {skip: 1},
	"setpriv":        {values: "--reuid --regid --groups --inh-caps --ambient-caps --bounding-set --securebits --selinux-label --apparmor-profile --pdeathsig"},
	"chpst":          {values: "-u -U -b -/ -C -n -l -L -m -d -o -p -f -c -r -t -e"},
	"softlimit":      {values: "-a -c -d -f -l -m -o -p -r -s -t"},
	"tini":           {values: "-p -e"},
	"dumb-init":      {values: "-r --rewrite"},
	"catatonit":      {},
	"numactl":        {values: "-i -N -m -C -p -w --interleave --cpunodebind --membind --physcpubind --preferred --weighted-interleave"},
	"chrt":           {values: "-T -P -D --sched-runtime --sched-period --sched-deadline", skip: 1},
	"taskset":        {skip: 1},
	"prlimit":        {values: "-p --pid -o --output"},
	"systemd-run":    {values: "-u -p -E -H -M --unit --property --description --slice --uid --gid --nice --working-directory --setenv --on-active --on-calendar"},
	"systemd-cat":    {values: "-t -p --identifier --priority"},
	"unshare":        {},
	"cgexec":         {values: "-g"},
	"flock":          {values: "-w -E --timeout", skip: 1},
	"strace":         {values: "-e -o -p -s -u"},
	"daemon":         {values: "--user --pidfile --check -n -u"},
	"daemonize":      {values: "-a -c -e -E -o -p -l -u"},
	"runsvdir-start": {}, "unbuffer": {}, "fakeroot": {}, "with-contenv": {}, "firejail": {}, "setarch": {skip: 1}, "linux64": {}, "caffeinate": {},
	"chroot":   {skip: 1, stdin: true},
	"nsenter":  {values: "-t -S -G --target --setuid --setgid", stdin: true},
	"ssh":      {form: asText, values: "-B -b -c -D -E -e -F -I -i -J -L -l -m -O -o -P -p -Q -R -S -W -w", skip: 1, stdin: true},
	"watch":    {form: asText, values: "-n --interval -q --equexit"},
	"pdsh":     {form: asText, values: "-w -x -f -l -t -u -g -X -R", many: true, stdin: true},
	"clush":    {form: asText, values: "-w -x -g -X -f -l -t -u -o -O --user --fanout", many: true, stdin: true},
	"parallel": {form: asText, values: "-j --jobs -a --arg-file -S --sshlogin -I -n -N -P -L -d --joblog --results --delay --retries --timeout", many: true, fed: true, stdin: true},
	"xargs":    {values: "-I -n -P -L -d -E -s -a --max-args --max-procs --max-lines --max-chars --delimiter --arg-file", many: true, fed: true},
	"su":       {form: inOption, text: "-c --command", stdin: true},
	"runuser":  {form: inOption, text: "-c --command", stdin: true, user: "-u"},
	"ansible":  {form: inOption, text: "-a --args", many: true},
	"bash":     {form: asShell, values: "-o +o -O +O --rcfile --init-file"},
	"sh":       {form: asShell, values: "-o +o"},
	"dash":     {form: asShell, values: "-o +o"},
	"ksh":      {form: asShell, values: "-o +o"},
	"zsh":      {form: asShell, values: "-o +o"},
}

// judged are the commands that have rules of their own.
var judged = strings.Fields("rm shred mv find rsync mkfs kill pkill killall docker podman nerdctl docker-compose kubectl systemctl service etcdctl etcdutl cp tar curl etcd")

// Commands within commands are read so deep, and so many texts of them: a text
// that holds another in several places multiplies.
const (
	deepest   = 12
	mostTexts = 500
)

// takesValue says whether an option's value is the word after it.
func takesValue(values []string, t string) bool {
	if strings.HasPrefix(t, "--") || len(t) < 2 {
		return slices.Contains(values, t)
	}
	for i := 1; i < len(t); i++ { // -nu NAME has it in the next word, -p22 in this one
		if slices.Contains(values, t[:1]+t[i:i+1]) {
			return i == len(t)-1
		}
	}
	return false
}

// after drops a wrapper's own options, its assignments and its positional arguments.
func (w wrapper) after(ws []word) []word {
	values, skip, ended := strings.Fields(w.values), w.skip, false
	for len(ws) > 0 {
		t := ws[0].text
		option := !ended && len(t) > 1 && (t[0] == '-' || t[0] == '+' && w.form == asShell)
		switch {
		case t == "--" && !ended:
			ended = true
		case option:
			if takesValue(values, t) && len(ws) > 1 {
				ws = ws[1:]
			}
		case skip > 0:
			skip--
		case w.form == asWords && skip == 0 && assigns(t):
		default:
			return ws
		}
		ws = ws[1:]
	}
	return nil
}

// assigns says that a word before a command is an assignment, as env and sudo take it.
func assigns(t string) bool {
	name, _, ok := strings.Cut(t, "=")
	return ok && !strings.ContainsAny(name, "/ ${}")
}

// unwrap drops the wrappers that run their words as they are.
func unwrap(ws []word) []word {
	for len(ws) > 1 {
		w, ok := wrapped[path.Base(ws[0].text)]
		if !ok || w.form != asWords || w.fed {
			break
		}
		rest := w.after(ws[1:])
		if len(rest) == 0 {
			break
		}
		ws = rest
	}
	return ws
}

// plainEngine drops a container engine's own options, so that its command is the second word.
func plainEngine(ws []word) []word {
	if len(ws) < 2 || !slices.Contains([]string{"docker", "podman", "nerdctl"}, path.Base(ws[0].text)) {
		return ws
	}
	rest := wrapper{values: dockerValues, form: inOption}.after(ws[1:])
	if len(rest) > 1 && rest[0].text == "container" {
		rest = rest[1:]
	}
	return append([]word{ws[0]}, rest...)
}

// execOf finds what a container engine or kubectl runs in a container, and in which.
func execOf(name string, ws []word) (rest []word, in string, ok bool) {
	values := execValues
	switch name {
	case "docker", "podman", "nerdctl":
		if len(ws) > 1 && ws[0].text == "compose" {
			ws = wrapper{values: composeValues, form: inOption}.after(ws[1:])
		}
	case "docker-compose":
		ws = wrapper{values: composeValues, form: inOption}.after(ws)
	case "kubectl", "oc", "crictl":
		values = kubeValues
		ws = wrapper{values: values, form: inOption}.after(ws)
	default:
		return nil, "", false
	}
	if len(ws) == 0 || ws[0].text != "exec" {
		return nil, "", false
	}
	ws = wrapper{values: values, form: inOption}.after(ws[1:])
	if len(ws) == 0 {
		return nil, "", false
	}
	in, ws = ws[0].text, ws[1:]
	if name == "kubectl" || name == "oc" {
		ws = wrapper{values: values, form: inOption}.after(ws)
	}
	return ws, in, len(ws) > 0
}

// join makes one text of words, each on the line where it stands.
func join(ws []word) word {
	out := word{line: ws[0].line}
	var b strings.Builder
	line := out.line
	for i, w := range ws {
		if i > 0 {
			b.WriteByte(' ')
		}
		for ; line < w.line; line++ {
			b.WriteString("\\\n")
		}
		b.WriteString(w.text)
		line += strings.Count(w.text, "\n")
	}
	out.text = b.String()
	return out
}

// readAll takes in the commands of a text, in their order, as what the command
// around it runs.
func (r *script) readAll(sh *shell, around *command, depth int) {
	for name := range sh.functions {
		r.functions[name] = true
	}
	writes := sh.writes
	noted := func(before int) {
		for len(writes) > 0 && writes[0].before <= before {
			w := writes[0]
			writes, r.order = writes[1:], r.order+1
			w.order = r.order
			r.writes = append(r.writes, w)
		}
	}
	for i, c := range sh.commands {
		noted(i)
		c.strict = sh.strict
		c.around = r.around
		if around != nil {
			c.inherit(around)
		}
		r.take(c, depth)
	}
	noted(len(sh.commands))
}

// inherit gives an inner command what holds for the one that runs it.
func (c *command) inherit(around *command) {
	c.loops = append(slices.Clone(around.loops), c.loops...)
	c.cond = c.cond || around.cond
	c.background = c.background || around.background
	c.strict = c.strict || around.strict
	c.around = around.around
	if around.in != "" {
		c.in = around.in
	}
	if len(c.docs) > 0 {
		return
	}
	c.docs = slices.Clone(around.docs)
	for i := range c.docs {
		if ws := unwrap(c.words); c.docs[i].name == "" && path.Base(ws[0].text) == "tee" {
			c.docs[i].name = ws[len(ws)-1].text
		}
	}
}

// take puts a command in the script's order; in place of a wrapper what it runs.
func (r *script) take(c command, depth int) {
	c.words = plainEngine(c.words)
	if strings.HasPrefix(c.words[0].text, "/etc/init.d/") && len(c.words) > 1 {
		c.words = append([]word{{"service", c.line}, {c.name(), c.line}}, c.words[1:]...)
	}
	if program := r.meant(c.words[0].text); program != "" {
		c.words = append([]word{{program, c.words[0].line}}, c.words[1:]...)
	}
	name := c.name()
	w, isWrapper := wrapped[name]
	rest, in, isExec := execOf(name, c.words[1:])
	if r.functions[name] {
		isWrapper = false
	}
	switch {
	case depth >= deepest:
		r.add(finding.NotUnderstood, c.line, "commands are nested too deeply; the innermost were not analyzed", "")
	case isExec:
		c.in = in
		r.takeWords(c, rest, depth)
	case name == "start-stop-daemon":
		r.takeDaemon(c, depth)
	case (name == "docker" || name == "podman" || name == "nerdctl" || name == "ctr") && len(c.words) > 2 && (c.words[1].text == "run" || c.words[1].text == "create"):
		r.takeContainer(c, depth)
	case name == "env" && c.has("-S", "--split-string"):
		if i := slices.IndexFunc(c.words, func(x word) bool { return x.text == "-S" || x.text == "--split-string" }); i+1 < len(c.words) {
			r.takeText(c, join(c.words[i+1:]), depth)
		}
	case slices.Contains(far, name) && c.has("ssh", "exec", "shell", "run"):
		r.takeFar(c, depth)
	case isWrapper:
		r.takeWrapped(c, w, depth)
	case r.takeFile(c, depth):
	default:
		r.place(c)
		// What stands before a command may be empty, an option or sudo.
		if next := c.words[1:]; !c.words[0].known() && len(next) > 0 && next[0].known() && r.knows(next[0].text) {
			r.takeWords(c, next, depth)
		}
	}
}

// far are tools that reach into machines, with the command behind --, in an option, or on
// standard input.
var far = strings.Fields("vagrant gcloud multipass lxc incus limactl minikube machinectl juju docker-machine")

func (r *script) takeFar(c command, depth int) {
	for i, w := range c.words[:len(c.words)-1] {
		if w.text == "--" || w.text == "-c" || w.text == "--command" {
			r.takeText(c, join(c.words[i+1:]), depth)
			return
		}
		if text, ok := strings.CutPrefix(w.text, "--command="); ok {
			r.takeText(c, word{text, w.line}, depth)
			return
		}
	}
	if len(c.docs) > 0 {
		r.takeInput(c, depth)
	} else {
		r.place(c)
	}
}

// takeWrapped takes what a wrapper runs.
func (r *script) takeWrapped(c command, w wrapper, depth int) {
	if w.many {
		c.loops = append(slices.Clone(c.loops), &loop{line: c.line})
	}
	if w.fed {
		r.add(finding.NotUnderstood, c.line, "the arguments that "+c.name()+" adds to its command are known only at run time", "")
	}
	rest := w.after(c.words[1:])
	if c.name() == "exec" { // the script becomes the member: it is what starts it at every time
		around := *c.around
		around.script, c.around = false, &around
	}
	switch {
	case w.form == asShell:
		r.takeShell(c, w, depth)
	case w.form == inOption && w.user != "" && c.has(w.user) && len(rest) > 0:
		r.takeWords(c, wrapper{values: "-u"}.after(c.words[1:]), depth)
	case w.form == inOption:
		r.takeOption(c, w, depth)
	case len(rest) == 0 && w.stdin:
		r.takeInput(c, depth)
	case len(rest) == 0:
		r.place(c)
	case w.form == asText:
		if i := slices.IndexFunc(rest, func(x word) bool { return strings.HasPrefix(x.text, ":::") }); i > 0 {
			rest = rest[:i]
		}
		r.takeText(c, join(rest), depth)
	default:
		r.takeWords(c, rest, depth)
	}
}

// meant is the program that a variable is named after, as in $ETCDCTL or ${DOCKER_BIN}.
func (r *script) meant(text string) string {
	if known(path.Base(text)) {
		return ""
	}
	name := strings.ToLower(strings.Trim(r.plain(text), "${} "))
	for _, ending := range []string{"_bin", "_cmd", "_path", "bin", "cmd"} {
		name = strings.TrimSuffix(name, ending)
	}
	if r.knows(name) {
		return name
	}
	return ""
}

func (r *script) knows(name string) bool {
	_, ok := wrapped[path.Base(name)]
	return ok || slices.Contains(judged, path.Base(name))
}

func (r *script) place(c command) {
	r.order++
	c.order = r.order
	r.commands = append(r.commands, c)
}

// takeWords takes words that are run as a command with no shell between.
func (r *script) takeWords(c command, ws []word, depth int) {
	if len(ws) == 0 {
		return
	}
	c.words, c.line = ws, ws[0].line
	texts := make([]string, len(ws))
	for i, w := range ws {
		texts[i] = w.text
	}
	c.raw = r.plain(strings.Join(texts, " "))
	r.take(c, depth+1)
}

// takeText takes a text that another shell reads.
func (r *script) takeText(c command, text word, depth int) {
	if r.texts++; r.texts > mostTexts {
		r.add(finding.NotUnderstood, text.line, "commands are nested too deeply; this one was not analyzed", "")
		return
	}
	sh, err := r.parse(text.text, text.line-1, r.vars)
	r.broken(text, err)
	if !text.known() && len(sh.commands) == 1 && len(sh.commands[0].words) == 1 && !sh.commands[0].words[0].known() {
		r.notRead(c)
		return
	}
	r.readAll(sh, &c, depth+1)
}

func (r *script) notRead(c command) {
	r.add(finding.RemoteCode, c.line, "the code that "+c.name()+" runs is unknown, so it was not analyzed", "")
}

// takeInput takes the here-document that a shell, here or elsewhere, reads.
func (r *script) takeInput(c command, depth int) {
	docs := c.docs
	c.docs = nil
	if len(docs) == 0 {
		r.notRead(c)
	}
	for _, d := range docs {
		if d.name != "" { // its output goes there
			r.order++
			r.writes = append(r.writes, write{to: word{text: d.name}, line: c.line, order: r.order})
		}
		r.takeText(c, word{d.text, d.before + 1}, depth)
	}
}

// takeShell takes the text after -c, the file that is named, or what a shell gets on its
// standard input.
func (r *script) takeShell(c command, w wrapper, depth int) {
	text, input := false, false
	rest := w.after(c.words[1:])
	for _, o := range c.words[1 : len(c.words)-len(rest)] {
		if short := strings.HasPrefix(o.text, "-") && !strings.HasPrefix(o.text, "--"); short {
			text = text || strings.Contains(o.text, "c")
			input = input || strings.Contains(o.text, "s")
			c.strict = c.strict || strings.Contains(o.text, "e")
		}
	}
	switch {
	case text && len(rest) > 0:
		r.takeText(c, rest[0], depth)
	case !text && (input || len(rest) == 0):
		r.takeInput(c, depth)
	default:
		inner := c
		if inner.words = rest; len(rest) == 0 || !r.takeFile(inner, depth) {
			r.notRead(c)
		}
	}
}

// ordinary are files that shells source and that start and stop nothing.
var ordinary = lazy.Regexp(`^(/etc/(profile|os-release|lsb-release|environment|bashrc|(rc\.d/)?init\.d/functions|profile\.d/.*)|/lib/.*|/usr/lib/.*|.*\.bashrc|.*\.profile)$`)

// takeFile takes the script that a command names, if it is here.
func (r *script) takeFile(c command, depth int) bool {
	name, sources := c.words[0].text, c.words[0].text == "." || c.words[0].text == "source"
	if sources && len(c.words) > 1 {
		if name = c.words[1].text; ordinary().MatchString(name) {
			return true
		}
	}
	if !strings.Contains(name, "/") && !strings.HasSuffix(name, ".sh") || isEtcd(name) && !sources {
		return false
	}
	for _, p := range r.find(name) {
		switch {
		case p.kind == kindEnv && sources:
			p.read = true
			for _, a := range r.assignments(p) {
				r.vars[a.name] = a.value
				c.around.env(a.name, a.value, a.line)
			}
			return true
		case p.kind == kindShell && p != r.paper:
			p.read = true
			r.takeText(c, word{p.text, p.before + 1}, depth)
			return true
		}
	}
	if sources && within(r.plain(name), "/etc/default", "/etc/sysconfig", "/etc/conf.d") {
		r.around.part = true
		r.add(finding.NotUnderstood, c.line, name+" was not found, so its settings were not analyzed", "add that file to the review")
		return true
	}
	return false
}

// takeDaemon takes what start-stop-daemon starts; with --stop it ends it.
func (r *script) takeDaemon(c command, depth int) {
	var program, args []word
	for i, w := range c.words {
		name, value, whole := strings.Cut(w.text, "=")
		switch {
		case w.text == "--":
			args = c.words[i+1:]
		case !slices.Contains([]string{"--exec", "-x", "--startas", "-a"}, name) || args != nil:
		case whole:
			program = []word{{value, w.line}}
		case i+1 < len(c.words):
			program = []word{c.words[i+1]}
		}
	}
	if c.has("--stop", "-K", "--status", "-T") || program == nil {
		c.words = append([]word{{"systemctl", c.line}, {"stop", c.line}}, program...)
		r.place(c)
		return
	}
	r.takeWords(c, append(program, args...), depth)
}

// takeContainer takes what a new container runs: etcd, or another command among its mounts.
func (r *script) takeContainer(c command, depth int) {
	l, rest := dockerRun(r.sheet, c.around, c.line, c.words[2:])
	if l == nil {
		r.place(c)
		return
	}
	if c.name() == "ctr" && len(rest) > 0 {
		rest = rest[1:] // the container's name
	}
	c.around = l
	switch starts := len(rest) == 0 || strings.HasPrefix(rest[0].text, "-") || !rest[0].known() && etcdImage(l.image); {
	case len(rest) > 0 && isEtcd(rest[0].text):
		l.args(r.sheet, rest[1:])
	case starts && etcdImage(l.image):
		l.args(r.sheet, rest)
	case starts:
		c.words = []word{{":", c.line}}
		r.place(c)
		return
	default:
		c.in = l.image
		r.takeWords(c, rest, depth)
		return
	}
	c.start = l
	r.place(c)
}

// takeOption takes the text that is the value of an option.
func (r *script) takeOption(c command, w wrapper, depth int) {
	names := strings.Fields(w.text)
	for i, o := range c.words {
		if c.name() == "ansible" && i > 0 && slices.Contains([]string{"-m", "--module-name"}, c.words[i-1].text) &&
			!slices.Contains([]string{"shell", "command", "raw"}, strings.TrimPrefix(o.text, "ansible.builtin.")) {
			r.place(c)
			return
		}
	}
	for i, o := range c.words {
		if _, v, ok := strings.Cut(o.text, "="); ok && strings.HasPrefix(o.text, names[1]+"=") {
			r.takeText(c, word{v, o.line}, depth)
			return
		}
		if (o.text == names[1] || takesValue(names[:1], o.text) && strings.HasPrefix(o.text, "-")) && i+1 < len(c.words) {
			r.takeText(c, c.words[i+1], depth)
			return
		}
	}
	if w.stdin && !c.has("-u") {
		r.takeInput(c, depth)
		return
	}
	r.place(c)
}

package manual

import (
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
)

var member = subject{dir: "/var/lib", path: "/bin", site: "/bin/etcd", section: "kv", State: executor.State{
	Running: true, DataDir: "/var/lib/etcd", Args: []string{"--name=a", "--data-dir=/var/lib/etcd", "--debug"},
}}

// judged returns what is found on a host that has some files, and others that the search does not list.
func judged(m subject, others executor.Texts, files ...launchFile) Launchers {
	texts := executor.Texts{}
	maps.Copy(texts, others)
	for _, f := range files {
		texts[f.name] = f.text
	}
	return launcher{files: files, member: m, host: launch.ScriptFiles{
		Read: func(file string) ([]byte, error) {
			if text, ok := texts[file]; ok {
				return []byte(text), nil
			}
			return nil, fs.ErrNotExist
		},
		Find: func(name string, l launch.Launch) (string, bool) {
			if !strings.Contains(name, "/") {
				return path.Join(strings.Split(l.Env["PATH"], ":")[0], name), false
			}
			return launch.From(l.Dir)(name), path.Ext(name) == ".sh"
		},
	}}.judge()
}

func TestStarts(t *testing.T) {
	const direct = " by '/t serve'"
	const indirect = " by '/t', and make 'serve' the program's first argument"
	for _, c := range []struct {
		text string
		own  bool
		want string
	}{
		{"cd /srv/etcd\nnohup ./etcd >log &", true, "2 of F, replace './etcd'" + direct},
		{"exec $BIN/etcd \\\n --name $N", true, "1 of F, replace '$BIN/etcd'" + direct},
		{`exec "$BIN/etcd" "$@"`, true, "1 of F, replace '$BIN/etcd'" + indirect},
		{"PROGRAM=/opt/etcd\n$PROGRAM", true, "1 of F, replace '/opt/etcd'" + indirect},
		{"exec /old/theseus serve --name a", true, "1 of F, replace '/old/theseus serve'" + direct},
		{"@reboot etcd /bin/etcd --data-dir /var/lib/etcd", false, "1 of F, replace '/bin/etcd'" + direct},
		{`su etcd -c "/bin/etcd --data-dir /var/lib/etcd"`, true, "1 of F, replace '/bin/etcd'" + direct},
		{"[program:x]\ncommand=etcd\n[program:kv]\nuser=etcd\ncommand = etcd", false, "5 of F, replace 'etcd'" + direct},
		{"etcd \\\n --name b &\netcd \\\n --name a &", true, "3 of F, replace 'etcd'" + direct},
		{"etcd --name a --data-dir /other", true, ""},
		{"./etcd \\\n  --name=etcd-1 \\\n  --debug", true, ""}, // another member
		{"./etcd \\\n  --token=etcd-1 \\\n  -x  etcd2 \\\n  etcd3 --debug", true, "1 of F, replace './etcd'" + direct},
		{"[program:kv]\ncommand=etcd\n  --token etcd1\n  --debug", false, "2 of F, replace 'etcd'" + direct},
		{"$X --token \\\n etcd1 --debug\nARGS=\"--token etcd1 --debug\"", true, ""},
		{"nohup \\\n etcd --debug", true, "2 of F, replace 'etcd'" + direct},
		{"#!/bin/sh\netcd --name a", false, ""},
		{"T=/opt/theseus\n$T backup take\ntheseus top --once", true, ""},
		{"T=/opt/theseus\nE=/opt/etcd\n\"${T}\" backup take\nexec $E --name a", true, "2 of F, replace '/opt/etcd'" + indirect},
		{"etcd() {\n\"$BIN\" \"$@\" &\n}\netcd --data-dir /var/lib/etcd", true, "2 of F, replace '$BIN'" + indirect},
		{"# etcd --name a\netcd --version\necho etcd --name a\npkill etcd\netcdctl --debug", true, ""},
		{"chown etcd $DIR\nmkdir /var/lib/etcd $LOG\nuseradd etcd --system\nservice etcd $1", true, ""},
	} {
		f := launchFile{name: "/f", text: c.text, own: c.own}
		if strings.HasPrefix(c.text, "@") {
			f.name = "/etc/crontab"
		}
		got := ""
		for _, s := range judged(member, nil, f).Starts {
			got += strings.Replace(strings.TrimPrefix(s.Edit("/t", true), "in line "), f.name, "F", 1)
		}
		if got != c.want {
			t.Errorf("%q:\n got %s\nwant %s", c.text, got, c.want)
		}
	}
}

func TestWhoseFileItIs(t *testing.T) {
	const near, far = "/var/lib/f.sh", "/opt/x/f.sh"
	const command = "etcd --name a --data-dir /var/lib/etcd"
	others := executor.Texts{
		"/own.env":   "export ETCD_DATA_DIR=/var/lib/etcd ETCD_NAME=a",
		"/other.env": "export ETCD_DATA_DIR=/var/lib/etcd ETCD_NAME=b",
	}
	for _, c := range []struct{ file, text, want string }{
		{near, "THESEUS=/opt/theseus\n$THESEUS backup take --archive /b", ""},
		{near, "ETCD=/opt/etcd\n$ETCD --version >v; cp $ETCD /b", ""},
		{near, "N=b\netcd --name $N --data-dir /var/lib/$N", "shares /bin/etcd"},
		{near, ". /other.env\nexec etcd", "shares /bin/etcd"},
		{near, "D=/tmp/check\netcdutl snapshot restore s\netcd --data-dir ${1:-$D} &", "line"},
		{near, ". /own.env\nexec etcd", "script"},
		{near, "E=/opt/etcd\nexec $E --name $(hostname) --data-dir $(pwd)/etcd", "script"},
		{near, `etcd --name a --data-dir "$STORE/etcd" 2>&1 | tee log`, "script"},
		{near, `exec etcd "$@"`, "line"},
		{near, "for n in $NAMES; do\netcd --name $n --data-dir /var/lib/$n &\ndone", "line shares /bin/etcd"},
		{near, "etcd --name $1 --data-dir /var/lib/$1 --listen-peer-urls http://h:$2", "line shares /bin/etcd"},
		{near, "etcd() { ssh h \"$@\"; }\n" + command, ""},
		{"/var/lib/commands", command, ""},
		{"/var/lib/README", "Start it with\n" + command, ""},
		{far, "B=/var/lib\ncase $1 in start) etcd --name a --data-dir $B/etcd & ;; esac", "script"},
		{far, "etcd --name $(hostname) --data-dir /var/lib/$(hostname) --listen-peer-urls http://$(hostname -i):2380", "line"},
		{far, `etcd --name="$1" --data-dir="$2" --debug`, "line"},
		{far, `etcd --data-dir "$2"`, "shares /bin/etcd"},
		{far, "./etcd --name a --data-dir etcd", "shares /opt/x/etcd"},
		{far, "PATH=/opt/x:$PATH\nexec etcd --data-dir /opt/x/data", "shares /opt/x/etcd"},
		{far, "exec $BIN/etcd --config-file /opt/x/etcd.yml", "shares $(?)/etcd"},
	} {
		found := judged(member, others, launchFile{name: c.file, text: c.text, near: c.file != far})
		var got []string
		if len(found.Scripts) > 0 {
			got = []string{"script"}
		} else if len(found.Starts) > 0 {
			got = []string{"line"}
		}
		if len(found.Shared) > 0 {
			got = append(append(got, "shares"), found.Shared...)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s, %q: got %q, want %q", c.file, c.text, got, c.want)
		}
	}
}

// In each file, <OLD|NEW> stands for what the edit changes.
func TestEditsOfScripts(t *testing.T) {
	const script, flags = "/etc/init.d/kv", "--name a --data-dir /var/lib/etcd< --debug|>"
	const key = "<experimental-initial-corrupt-check: true|feature-gates: InitialCorruptCheck=true>"
	for name, files := range map[string]executor.Texts{
		"start-stop-daemon": {
			script: "N=etcd\nDAEMON=</bin/$N|/new/etcd>\n[ -r /etc/default/kv ] && . /etc/default/kv\nup() {\n" +
				"start-stop-daemon -S -x $DAEMON -p /run/$N.pid -- --name a --data-dir /var/lib/$N $ARGS\n}\n" +
				"case $1 in start) up;; restart) down; up;; esac\n",
			"/etc/default/kv": `ARGS="--cors=x< --debug|>"`,
		},
		"the stop follows": {script: "case $1 in\nstart) start-stop-daemon --start --exec </bin/etcd|/new/etcd> -- " + flags +
			";;\nstop) start-stop-daemon --stop --exec </bin/etcd|/new/etcd>;;\nupdate) cp x /bin/etcd;;\nesac\n"},
		"daemon": {script: ". /etc/init.d/functions\nprog=etcd\ndaemon --pidfile /run/$prog \"<$prog|/new/etcd> " + flags + " &\"\n"},
		"a sourced file has the data": {
			script: ". /srv/vars\nnohup </bin/etcd|/new/etcd> $FLAGS &\n", "/srv/vars": "B=/var/lib\nFLAGS=\"--name a --data-dir $B/etcd< --debug|>\"\n",
		},
		"two places":       {script: "if x; then\n<etcd|/new/etcd> " + flags + "\nelse\n<etcd|/new/etcd> " + flags + " --cors=x\nfi\n"},
		"a function":       {script: "B=$(command -v <etcd|/new/etcd>)\nstart_etcd() { nohup $B \"$@\" & }\nstart_etcd " + flags + "\n"},
		"a function, etcd": {script: "etcd --version\nB=/bin\netcd() { nohup <$B/etcd|/new/etcd> \"$@\" & }\netcd " + flags + "\n"},
		"its directory":    {script: "exec <\"$(dirname \"$0\")\"/etcd|/new/etcd> " + flags + "\n"},
		"another script":   {script: "su kv -c /srv/deep/run.sh\n", "/srv/deep/run.sh": "exec <etcd|/new/etcd> " + flags + "\n"},
		"flags for another script": {
			script: "/srv/run.sh --cors=x< --debug|> &\n", "/srv/run.sh": "exec <etcd|/new/etcd> --name a --data-dir /var/lib/etcd \"$@\"\n",
		},
		"optional flags": {
			script: "test -f /etc/default/kv && . /etc/default/kv\nA=\nif [ -n \"$LOUD\" ]; then\n A=\"$A< --debug|>\"\nfi\n" +
				"[ -z \"$SRV\" ] || A=\"$A --discovery-srv=$SRV\"\nup() {\n start-stop-daemon -b -S --startas </bin/etcd|/new/etcd> -- \\\n" +
				"  --name=$N --data-dir=$D $A 2>/dev/null\n}\ncase \"$1\" in start) up;; *) exit 1;; esac\n",
			"/etc/default/kv": "N=a\nD=/var/lib/etcd\nLOUD=1\n",
		},
		"options of its own": {script: "D=/var/lib/etcd\nfunction start_etcd() {\n daemon --name etcd --running && exit\n" +
			" daemon --name etcd --respawn -- <etcd|/new/etcd> --name a --data-dir $D< --debug|>\n}\n" +
			"case $1 in\nstart) shift; while [[ $# -gt 1 ]]; do D=$2; shift 2; done; start_etcd;;\nesac\n"},
		"a command in a variable": {script: "C=\"</bin/etcd|/new/etcd> \\\n" + flags + " $*\"\necho \"Running: $C\"\n$C\n"},
		"an array":                {script: "A=(\n --name \"`hostname -s`\"\n --data-dir /var/lib/etcd<\n --debug|>\n)\nexec <etcd|/new/etcd> \"${A[@]}\"\n"},
		"su in start_daemon":      {script: "start_daemon su - etcd -c '</bin/etcd|/new/etcd> " + flags + "'\n"},
		"only variables": {
			script:            "D=</bin/etcd|/new/etcd>\n[ -x $D ] || exit 0\nsource /etc/default/kv\nstart-stop-daemon -S -x $D\n",
			"/etc/default/kv": "export ETCD_NAME=a<\nexport ETCD_DEBUG=true|>\nexport ETCD_DATA_DIR=/var/lib/etcd\n",
		},
		"a here-document": {script: "cat >/c.yml <<E\nname: $(hostname)\n" + key + "\nE\nexec <etcd|/new/etcd> --config-file /c.yml\n"},
		"echo":            {script: "echo 'name: a' >/c.yml\necho \"" + key + "\" >>/c.yml\nexec <etcd|/new/etcd> --config-file /c.yml\n"},
		"a template": {
			script: "envsubst </c.in >/c.yml\nexec <etcd|/new/etcd> --config-file /c.yml\n", "/c.in": "name: a\n" + key + "\n",
		},
	} {
		old, want := executor.Texts{}, executor.Texts{}
		for file, text := range files {
			old[file], want[file] = "#!/bin/sh\n"+marked().ReplaceAllString(text, "$1"), "#!/bin/sh\n"+marked().ReplaceAllString(text, "$2")
		}
		m, changes := member, []setting.Change{{Flag: "debug", Unset: true}}
		if strings.Contains(old[script], "/c.yml") {
			m.Args = []string{"--config-file", "/c.yml"}
			changes = []setting.Change{
				{Flag: "experimental-initial-corrupt-check", Unset: true}, {Flag: "feature-gates", Value: "InitialCorruptCheck=true"},
			}
		}
		found := judged(m, old, launchFile{name: script, text: old[script]})
		if len(found.Scripts) != 1 || len(found.Shared) > 0 {
			t.Errorf("%s: found %d scripts, and the shared programs %q", name, len(found.Scripts), found.Shared)
			continue
		}
		edited, err := found.Scripts[0].With("/new/etcd", changes)
		got := maps.Clone(old)
		maps.Copy(got, edited)
		changed := lists.Filter(slices.Sorted(maps.Keys(old)), func(file string) bool { return old[file] != want[file] })
		notOwn := func(file string) bool { return !slices.Contains(found.Scripts[0].Own, file) }
		if err != nil || !maps.Equal(got, want) || slices.ContainsFunc(changed, notOwn) {
			t.Errorf("%s: %v, with the own files %q:\n got %q\nwant %q", name, err, found.Scripts[0].Own, got, want)
		}
	}
}

var marked = lazy.Regexp(`<([^<>|]*)\|([^<>|\n]*)>`)

func TestFileThatAnotherMemberSourcesIsNotEdited(t *testing.T) {
	found := judged(member, executor.Texts{"/etc/default/kv": "ARGS=--debug"},
		launchFile{name: "/etc/init.d/kv", text: "#!/bin/sh\n. /etc/default/kv\netcd --name a --data-dir /var/lib/etcd $ARGS"},
		launchFile{name: "/etc/init.d/b", text: "#!/bin/sh\n. /etc/default/kv\netcd --data-dir /b $ARGS"})
	if len(found.Scripts) != 1 || !slices.Equal(found.Scripts[0].Own, []string{"/etc/init.d/kv"}) {
		t.Errorf("got %+v", found.Scripts)
	}
}

func TestScriptThatStartsTheScriptsOfAllMembers(t *testing.T) {
	each := executor.Texts{"/a.sh": "etcd --name a --data-dir /var/lib/etcd", "/b.sh": "/b/etcd --data-dir /b"}
	found := judged(member, each, launchFile{name: "/etc/rc.local", text: "/a.sh &\n/b.sh &\n"})
	if len(found.Scripts) != 1 || !slices.Equal(found.Scripts[0].Own, []string{"/a.sh"}) || !slices.Equal(found.Shared, []string{"/b/etcd"}) {
		t.Errorf("got %+v", found)
	}
}

func FuzzHostTexts(f *testing.F) {
	f.Add("[program:kv]\ncommand=etcd \\\n --name a")
	f.Add("1 0 8:1 / /a rw - ext4")
	f.Fuzz(func(t *testing.T, text string) {
		translate("/a/b", parseMounts(text), parseMounts(text))
		for _, s := range judged(member, nil, launchFile{name: "/f", text: text, own: true}).Starts {
			if !strings.Contains(strings.Split(text, "\n")[s.Line-1], s.written) {
				t.Errorf("%+v is not in its line", s)
			}
		}
	})
}

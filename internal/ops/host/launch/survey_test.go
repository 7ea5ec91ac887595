package launch

import (
	"io/fs"
	"strings"
	"testing"
)

var surveyFiles = ScriptFiles{
	Read: func(file string) ([]byte, error) {
		text, ok := map[string]string{
			"/etc/default/etcd":       "ARGS='--name a'\n",
			"/lib/lsb/init-functions": "start_daemon() { :; }\n",
			"/s/lib.sh":               "up() { /bin/etcd \"$@\" & }\n",
			"/s/run.sh":               "#!/bin/sh\nexec /bin/etcd --name \"$1\"\n",
			"/s/in.yml":               "name: t\n",
		}[file]
		if !ok {
			return nil, fs.ErrNotExist
		}
		return []byte(text), nil
	},
	Find: func(name string, l Launch) (string, bool) {
		if name == "etcd" {
			return strings.Split(l.Env["PATH"], ":")[0] + "/etcd", false
		}
		return From(l.Dir)(name), strings.HasSuffix(name, ".sh")
	},
}

func surveyOf(file, text string) []Start {
	by := Caller{Dir: "/s", Env: map[string]string{"PATH": "/bin"}, Open: true}
	return Survey(file, FormatOf(file, text, false), text, by, surveyFiles)
}

func commandsOf(starts []Start) string {
	var all []string
	for _, s := range starts {
		all = append(all, strings.Join(append([]string{s.Call.Program}, s.Args...), " "))
	}
	return strings.ReplaceAll(strings.Join(all, "; "), Unknown, "?")
}

func TestSurveyOfScripts(t *testing.T) {
	const a = "/bin/etcd --name a"
	for text, want := range map[string]string{
		"N=etcd; D=/bin/$N; [ -r /etc/default/$N ] && . /etc/default/$N\n" +
			"up() { start-stop-daemon --start --exec $D --test || return 1; start-stop-daemon -Sb -c etcd -x $D -- $ARGS; }\n" +
			"case $1 in start) up;; stop) start-stop-daemon --stop --exec $D;; restart) $0 stop; $0 start;; esac": a,
		`start-stop-daemon --start --startas /bin/sh --exec /bin/etcd -- -c "exec /bin/etcd --name a >log"`:         a,
		`. /lib/lsb/init-functions; start_daemon -p pid /bin/etcd --name a`:                                         a,
		`start() { local o="--name a"; daemon --user etcd "etcd $o >>log 2>&1 &"; }; case $1 in start) start; esac`: a,
		`daemon --name etcd --running; daemon --name etcd --respawn --delay 9 -- etcd --name a`:                     a,
		`daemonize -p pid -u etcd /bin/etcd --name a`:                                                               a,
		`su - etcd -s /bin/sh -c "nohup etcd --name a &"`:                                                           a,
		`screen -dmS etcd etcd --name a`:                                                                            a,
		`tmux new-session -d -s etcd 'etcd --name a'`:                                                               a,
		`C="etcd --name a"; echo "$C"; eval "$C >log &"`:                                                            a,
		`eval "$(settings)"; . "$(where)"; $SUDO etcd --name a 2>&1 | tee log`:                                      a,
		`PID=$(nohup etcd --name a >log & echo $!)`:                                                                 a,
		`. "$(dirname "$0")/lib.sh"; up --name a`:                                                                   a,
		`./run.sh a`: a,
		`etcd() { command etcd --name "$@"; }; etcd a`:                             a,
		`PATH=/opt/bin:$PATH; etcd`:                                                "/opt/bin/etcd",
		`A=(--name "$(hostname)"); x && A+=(--debug); etcd "${A[@]}"`:              "/bin/etcd --name ? ?",
		`$BIN/etcd --data-dir "$STORE/d" --name ${N:-a}`:                           "?/etcd --data-dir ?/d --name a",
		`for f in /none /etc/default/etcd; do [ -r $f ] && . $f; done; etcd $ARGS`: a,
		`for n in a b; do etcd --name $n & done`:                                   a + "; /bin/etcd --name b",
		`etcd --name $(basename /x/a)`:                                             a,
		`$SERVER --data-dir /d`:                                                    "? --data-dir /d",
		`if x; then etcd --name a; else etcd --name b; fi`:                         a + "; /bin/etcd --name b",
		`echo N=a >vars; . ./vars; etcd --name $N`:                                 a,
		`etcd() { docker exec kv etcdctl "$@"; }; etcd --name a`:                   "",
		`start_etcd() { systemctl start etcd; }; start_etcd --data-dir /d`:         "",
		"cat >unit <<E\nExecStart=/bin/etcd --name a\netcd --name a\nE":            "",
		`echo etcd --name a; command -v etcd; etcd --version; etcd gateway`:        "",
		"cat >run.sh <<E\netcd --name a\nE\n./run.sh a":                            "",
		`ssh h etcd --name a; docker run i etcd --name a; etcd_validate`:           "",
		`etcdutl --data-dir /d defrag; theseus backup take; chown etcd $D`:         "",
	} {
		if got := commandsOf(surveyOf("/s/start.sh", text)); got != want {
			t.Errorf("%s:\n got %s\nwant %s", text, got, want)
		}
	}
}

func TestSurveyTellsWhatItCouldNotRead(t *testing.T) {
	for first, unread := range map[string]bool{`eval "$(settings)"`: true, `. "$(where)"`: true, `eval N=a`: false, `. ./none`: false} {
		if starts := surveyOf("/s/start.sh", first+"; su kv -c etcd"); len(starts) != 1 || starts[0].Unread != unread {
			t.Errorf("%s: got %+v", first, starts)
		}
	}
}

func TestSurveyOfOtherFormats(t *testing.T) {
	const line = "/bin/etcd --name a"
	for _, c := range []struct{ file, text, want string }{
		{"/etc/cron.d/kv", "N=a\n# @reboot root etcd\n@reboot etcd /bin/etcd --name $N", line},
		{"/var/spool/cron/root", "*/5 * * * * pgrep etcd || etcd --name a\n@reboot cd /s && ./run.sh a", line + "; " + line},
		{"/etc/kv.conf", "[program:kv]\nuser=etcd\ncommand = etcd ; x\n  --name %(program_name)s\n\n[group:g]\ncommand=etcd", "/bin/etcd --name ?"},
		{"/etc/kv.service", "[Service]\nEnvironmentFile=-/etc/default/etcd\nExecStart=-etcd \\\n $ARGS", line},
		{"/etc/monit.d/kv", "check process kv\n start program = \"/bin/sh -c 'etcd --name a'\"", line},
		{"/s/Procfile", "kv: etcd --name a", line},
		{"/s/up", "#!/usr/bin/python3\nos.system('etcd --name a')", line},
		{"/s/README", line, ""},
		{"/s/commands", line, ""},
		{"/s/.bash_history", line, ""},
		{"/s/start.log.1", "#!/bin/sh\n" + line, ""},
	} {
		if got := commandsOf(surveyOf(c.file, c.text)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.file, got, c.want)
		}
	}
}

func TestWrittenConfiguration(t *testing.T) {
	for writes, want := range map[string]string{
		"N=a; cat >c.yml <<E\nname: $N\nE":                              "name: a\n",
		"cat <<-'E' | sudo tee /s/c.yml >/dev/null\n\tname: $N\n\tE":    "name: $N\n",
		"w() { tee c.yml <<E\nname: $(hostname)\nE\n}; w":               "name: ?\n",
		`{ echo "name: a"; printf '%s: %s\n' b 1 c 2; } >t; mv t c.yml`: "name: a\nb: 1\nc: 2\n",
		`echo "name: a" >c.yml; if x; then echo "b: 1" >>c.yml; fi`:     "name: a\nb: 1\n",
		`sed s/x/y/ in.yml >c.yml`:                                      "name: t\n",
		`envsubst <in.yml >c.yml`:                                       "name: t\n",
		`cp in.yml c.yml`:                                               "name: t\n",
		`render >c.yml`:                                                 "?\n",
		`if x; then echo a >c.yml; else echo b >c.yml; fi`:              "?\n",
		`[ -f c.yml ] || cp in.yml c.yml`:                               "",
		`sed s/x/y/ c.yml >t && mv t c.yml; sed -i s/x/y/ c.yml`:        "",
		`echo a >other.yml`:                                             "",
	} {
		script := writes + "\nexec etcd --config-file c.yml"
		l, err := ReadScript(script, Launch{Dir: "/s"}, surveyFiles)
		if got := strings.ReplaceAll(l.Config, Unknown, "?"); err != nil || got != want {
			t.Errorf("%s: got %q, %v, want %q", writes, got, err, want)
		}
	}
}

func TestMayBe(t *testing.T) {
	for text, want := range map[string]bool{"/a/b": true, "?": true, "?/b": true, "/?/?": true, "/a": false, "?/a": false, "/a/?/b": false} {
		if MayBe(strings.ReplaceAll(text, "?", Unknown), "/a/b") != want {
			t.Errorf("%s: want %v", text, want)
		}
	}
}

func FuzzSurvey(f *testing.F) {
	for script := range scripts {
		f.Add(script, int(ShellScript))
	}
	f.Add("[program:kv]\ncommand=etcd", int(supervisord))
	f.Fuzz(func(t *testing.T, text string, format int) {
		if starts := Survey("/s/f", Format(format), text, Caller{Dir: "/s", Open: true}, surveyFiles); len(starts) > maxStarts {
			t.Fatalf("%d starts", len(starts))
		}
	})
}

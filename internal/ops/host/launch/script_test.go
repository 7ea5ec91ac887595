package launch

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
)

var testFiles = ScriptFiles{
	Read: func(file string) ([]byte, error) {
		text, ok := map[string]string{
			"/sv/conf": "OPTS='--name a'\nETCD_NAME=c\n", "/sv/env/ETCD_NAME": "e \nrest", "/sv/loop": ". ./loop; . ./loop",
		}[file]
		if !ok {
			return nil, os.ErrNotExist
		}
		return []byte(text), nil
	},
	List: func(string) ([]string, error) { return []string{"ETCD_NAME"}, nil },
}

// scripts has the arguments, ETCD_NAME, directory and user of each script, or nothing for an error.
var scripts = map[string]string{
	`exec 2>&1; [ -r conf ] && . ./conf; exec chpst -u etcd:etcd etcd ${OPTS:=--none}`:           `["--name" "a"]  /sv etcd:etcd`,
	`set -a; if [ -f conf ]; then . ./conf; fi; set +a; cd /srv || exit; exec /bin/etcd "$OPTS"`: `["--name a"] c /srv `,
	`[ -r none ] && . ./none; export ETCD_NAME=x; cd d && exec theseus serve ${OPTS:=--none}`:    `["--none"] x /sv/d `,
	`exec chpst -e ./env -uetcd -C /srv /usr/bin/etcd`:                                           `[] e /srv etcd`,
	`etcd --version; ETCD_NAME=p etcd --name="$(hostname)"`:                                      `["--name=$(?)"] p /sv `,
	`exec env ETCD_NAME=v setpriv --reuid=7 /bin/etcd`:                                           `[] v /sv 7`,
	`D=/a; if test -d /b; then D=/b; fi; exec etcd --data-dir $D`:                                `["--data-dir" "$(?)"]  /sv `,
	`[ -d /b ] && cd /b; exec etcd -x {1..999999999}`:                                            `["-x" "$(?)"]  $(?) `,
	"#!/bin/execlineb -P\n# c\nexport ETCD_NAME l\ncd /srv\ns6-setuidgid u\netcd --name $N\n":    `["--name" "$(?)"] l /srv u`,
	`if [ -d m ]; then exec etcd --name a; fi; exec etcd --name b`:                               ``,
	`eval "$(settings)"; exec etcd`:                                                              ``,
	`. ./loop; exec etcd`:                                                                        ``,
	`for i in 1 2; do etcd --name n$i & done`:                                                    ``,
	`up() { etcd --name $1 & }; up a; up b`:                                                      ``,
	`f() { f; f; }; f`:                                                                           ``,
	`if x; then echo $(etcd --name a); else etcd --name b; fi`:                                   ``,
	`V=$(etcd --version); etcd`:                                                                  `[]  /sv `,
	`case "$1" in "") N=a; etcd --name $N;; *) N=b;; esac`:                                       `["--name" "a"]  /sv `,
	`if [ -z "$N" ]; then N=a; fi; [[ $N == b ]] && N=c; etcd --name $N`:                         `["--name" "a"]  /sv `,
	`O="--name a"; if tls; then O="$O --auto-tls"; fi; etcd $O`:                                  `["--name" "a" "$(?)"]  /sv `,
	`f() { N=a; x && return; N=b; }; f; etcd --name $N`:                                          `["--name" "$(?)"]  /sv `,
	`N=a; f() { local N=b; D=d; }; f; (N=c; cd /); etcd --name $N$D`:                             `["--name" "ad"]  /sv `,
	`mkdir -p d && cd d && N=a && exec etcd --name $N`:                                           `["--name" "a"]  /sv/d `,
	`if [ -f none ]; then . ./none; else . ./conf; fi; etcd $OPTS`:                               `["--name" "a"]  /sv `,
	`exec /opt/start`: ``,
}

func TestReadScript(t *testing.T) {
	for script, want := range scripts {
		got := ""
		l, err := ReadScript(script, Launch{Dir: "/sv"}, testFiles)
		if err == nil {
			got = fmt.Sprintf("%q %s %s %s", l.Args, l.Env["ETCD_NAME"], l.Dir, l.User)
		}
		if got != want {
			t.Errorf("%s: %s, %v, want %s", script, got, err, want)
		}
	}
}

func TestReadCommand(t *testing.T) {
	wrappers := map[string]string{
		"/pass":    `exec "$@"`,
		"/adds":    `BIN=/bin/etcd; export ETCD_NAME=$1; shift; exec nice "$BIN" "$@" --cors=b`,
		"/nested":  `exec /adds w "$@"`,
		"/unclear": `eval "$(settings)"; exec /bin/etcd "$@"`,
		"/engine":  `exec docker run image /bin/etcd --data-dir /d`,
		"/loop":    `exec /loop`,
	}
	files := ScriptFiles{
		Read:       func(file string) ([]byte, error) { return []byte(wrappers[file]), nil },
		Find:       func(name string, _ Launch) (string, bool) { return name, wrappers[name] != "" },
		TrustFlags: true,
	}
	// The program, its arguments, ETCD_NAME, directory and user, or nothing for an opaque command.
	cases := map[string]string{
		"env -i -C /srv /bin/etcd":                     "/bin/etcd []  /srv ",
		"env -u X ETCD_NAME=e /opt/kv serve":           "/opt/kv [] e / ",
		"runuser -u etcd -- etcd --data-dir /lib/etcd": "etcd [--data-dir /lib/etcd] n / etcd",
		"setpriv --reuid 7 --init-groups /bin/etcd":    "/bin/etcd [] n / 7",
		"sudo -u kv etcd":                              "etcd []  / kv",
		"sudo -Eu kv etcd":                             "etcd [] n / kv",
		"sudo --preserve-env=A,ETCD_NAME etcd":         "etcd [] n / ",
		"sudo etcd --name -E":                          "etcd [--name -E]  / ",
		"doas -u kv etcd":                              "etcd [] n / kv",
		"runuser -l etcd -c /bin/etcd\t--name=a":       "",
		"su etcd -c /bin/etcd\t--name=a":               "",
		"bash +o history -c etcd":                      "etcd [] n / ",
		"/nested":                                      "/bin/etcd [--cors=b] w / ",
		"nice sh /adds x --name=a":                     "/bin/etcd [--name=a --cors=b] x / ",
		"tini -- sh -ec etcd\t--name\t$ETCD_NAME":      "etcd [--name n] n / ",
		"/unclear --name=a":                            "/unclear [--name=a] n / ",
		"sh -c exec\tenv\t$(cat)\tetcd":                "",
		"/unclear":                                     "",
		"/engine":                                      "",
		"/loop":                                        "",
	}
	for _, launcher := range []string{
		"nice -n -5", "nice -5", "/bin/ionice -c2 -n 0 nice", "taskset -c 0-3", "chrt -r 10", "numactl -N 0 --membind=0",
		"nohup stdbuf -oL", "prlimit --nofile=9", "flock -n /run/etcd.lock", "ip netns exec etcd", "/pass",
	} {
		cases[launcher+" /bin/etcd --name etcd"] = "/bin/etcd [--name etcd] n / "
	}
	for command, want := range cases {
		from := Launch{Env: map[string]string{"ETCD_NAME": "n"}, Dir: "/"}
		l, err := ReadCommand(strings.Split(command, " "), from, files)
		got := fmt.Sprintf("%s %s %s %s %s", l.Call.Program, l.Args, l.Env["ETCD_NAME"], l.Dir, l.User)
		if errors.Is(err, ErrOpaque) {
			got = ""
		}
		if got != want {
			t.Errorf("%s: %q, %v, want %q", command, got, err, want)
		}
	}
}

func FuzzReadScript(f *testing.F) {
	for script := range scripts {
		f.Add(script)
	}
	f.Fuzz(func(t *testing.T, script string) {
		if l, err := ReadScript(script, Launch{Dir: "/sv"}, testFiles); err == nil && (l.Env == nil || l.Dir == "") {
			t.Fatalf("%+v", l)
		}
	})
}

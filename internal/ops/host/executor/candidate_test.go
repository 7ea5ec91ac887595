package executor

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/launch"
	"theseus/test/harness/cluster"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// check tries a real program with a member's arguments and variables, in dir.
func check(t *testing.T, program, dir, args string, env ...string) error {
	t.Helper()
	here := NewHost(Spec{})
	c, err := here.Binary(t.Context(), stoppedMember{}, Program{Binary: program}, "/old")
	must(t, err)
	l := launch.Launch{Args: strings.Fields(args), Env: setting.Environment(env), Dir: dir}
	return c.Check(t.Context(), OnHost(l, here.ReadFile))
}

func wantCause(t *testing.T, err error, cause StartCause, text string) {
	t.Helper()
	e, refused := errors.AsType[*StartError](err)
	if text == "" && err != nil || text != "" && (!refused || e.Cause != cause || !strings.Contains(e.Why, text)) {
		t.Errorf("got %v, want %q", err, text)
	}
}

func TestCheckSettings(t *testing.T) {
	programs := map[string]string{"theseus": cluster.Theseus(t).Path}
	for _, release := range []string{"2.3", "3.4", "3.5", "3.7"} {
		programs[release] = cluster.Peer(t, release, "etcd")
	}
	const config = "--config-file=c.yaml"
	for _, c := range []struct{ program, args, env, file, want string }{
		{"2.3", "--name a --initial-cluster a=http://a:2380", "ETCD_PRE_VOTE=true", "", ""},
		{"3.5", "--name a --enable-pprof --snapshot-count 5", "ETCD_MAX_WALS=3", "", ""},
		{"3.5", "--name a --audit-log audit.log", "", "", "flag --audit-log"},
		{"3.5", "--max-learners=2", "", "", "flag --max-learners"},
		{"3.7", "--enable-v2", "", "", "flag --enable-v2"},
		{"3.4", "--quota-backend-bytes=8GiB", "", "", `invalid value "8GiB"`},
		{"3.5", "--enable-pprof true", "", "", `"true" is not a valid flag`},
		{"3.5", "--version=false --election-timeout=100", "", "", "--election-timeout"},
		{"3.5", "", "ETCD_AUDIT_LOG=audit.log", "", ""},
		{"3.5", "", "ETCD_SNAPSHOT_COUNT=many", "", "variable ETCD_SNAPSHOT_COUNT"},
		{"3.5", "--name a", "ETCD_NAME=", "", "both --name and the variable ETCD_NAME"},
		{"3.5", "--initial-cluster-state=$(?) --listen-peer-urls=http://$(IP):2380 $(?)", "", "", ""},
		{"3.5", "--audit-log=$(?)", "", "", "flag --audit-log"},
		{"3.5", config, "ETCD_SNAPSHOT_COUNT=many", "audit-log: a\ngrpc-keepalive-timeout: 5000000000", ""},
		{"3.5", config, "", "quota-backend-bytes: 8GiB", "configuration key quota-backend-bytes"},
		{"3.5", config, "", "grpc-keepalive-timeout: 5s", "number of nanoseconds"},
		{"3.5", config, "", "name: a\n# caf\xe9", "line 2 is not UTF-8"},
		{"theseus", config, "", "name: a\n# caf\xe9", ""},
		{"theseus", config, "", "quota-backend-bytes: 8GiB\ngrpc-keepalive-timeout: 5s", ""},
		{"theseus", config, "", "snapshot-count: many", "snapshot-count"},
		{"theseus", "--audit-log audit.log --enable-v2", "", "", ""},
		{"theseus", "--audit-logs audit.log", "", "", "flag --audit-logs"},
		{"theseus", "--name=a", "ETCD_NAME=a", "", ""},
		{"theseus", "--name=a", "ETCD_NAME=b", "", "shadowed"},
		{"theseus", "--listen-client-urls=", "", "", "flag --listen-client-urls"},
		{"theseus", "--name=", "", "", "flag --name is empty"},
		{"3.5", "--listen-peer-urls= --initial-cluster=a=http://a:1,b=http://b:1", "", "", "flag --listen-peer-urls"},
		{"3.5", "--snapshot-count=", "", "", "flag --snapshot-count"},
		{"3.5", "--wal-dir= --listen-metrics-urls=", "", "", ""},
		{"theseus", "--log-level=loud", "", "", "log level"},
	} {
		t.Run(c.program+" "+c.args, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			must(t, os.WriteFile(filepath.Join(dir, "c.yaml"), []byte(c.file), 0o600))
			data := filepath.Join(dir, "data")
			wantCause(t, check(t, programs[c.program], dir, "--data-dir="+data+" "+c.args, c.env), SettingRejected, c.want)
			if _, err := os.Stat(data); err == nil {
				t.Error("the program has started")
			}
		})
	}
}

func TestCheckServeWord(t *testing.T) {
	theseus, etcd := cluster.Theseus(t).Path, cluster.Peer(t, "3.5", "etcd")
	here := NewHost(Spec{})
	for _, c := range []struct{ program, word, want string }{
		{theseus, "serve", ""},
		{theseus, "", "only with the word"},
		{etcd, "", ""},
		{etcd, "serve", "does not take the word"},
	} {
		script := "#!/bin/sh\nexec " + c.program + " " + c.word + " --name a\n"
		l, err := launch.ReadScript(script, launch.Launch{Dir: t.TempDir()}, here.ScriptFiles(t.Context()))
		must(t, err)
		candidate, err := here.Binary(t.Context(), stoppedMember{}, Program{}, c.program)
		must(t, err)
		wantCause(t, candidate.Check(t.Context(), OnHost(l, here.ReadFile)), SettingRejected, c.want)
	}
}

func TestCheckFiles(t *testing.T) {
	ca := cluster.NewAuthority(t)
	ca.Issue("a", "a", 2)
	ca.Issue("b", "b", 3)
	dir := filepath.Dir(ca.Path("a.pem"))
	must(t, exec.Command("sh", "-c", `cd "$0" && cat a.key a.pem >both`, dir).Run())
	must(t, os.WriteFile(filepath.Join(dir, "bad.yaml"), []byte("name: [a"), 0o600))
	const peer = "--listen-peer-urls=https://127.0.0.1:2380 "
	cases := map[string]string{
		peer + "--peer-cert-file=a.pem --peer-key-file=a.key --peer-trusted-ca-file=ca.pem": "",
		peer + "--peer-cert-file=both --peer-key-file=both --cert-file=unused":              "",
		peer + "--peer-cert-file=a.pem --peer-key-file=gone/a.key":                          "gone/a.key, does not exist",
		peer + "--peer-cert-file=a.pem --peer-key-file=a.pem":                               "holds no private key",
		peer + "--peer-trusted-ca-file=a.key":                                               "holds no certificate",
		"--config-file=gone.yaml":                                                           "gone.yaml does not exist",
		"--config-file=bad.yaml":                                                            "bad.yaml is not valid",
	}
	if _, err := exec.LookPath("openssl"); err == nil {
		cases[peer+"--peer-cert-file=a.pem --peer-key-file=b.key"] = "is not the key of the certificate"
	}
	here := NewHost(Spec{})
	for args, want := range cases {
		d := OnHost(launch.Launch{Args: strings.Fields(args), Dir: dir}, here.ReadFile)
		wantCause(t, Candidate{Host: here}.Check(t.Context(), d), FileUnusable, want)
	}
	key, err := os.ReadFile(filepath.Join(dir, "a.key"))
	must(t, err)
	out, err := here.Script(t.Context(), tlsFileScript, filepath.Join(dir, "both"))
	if secret := strings.Split(string(key), "\n")[1]; err != nil || strings.Contains(out, secret) {
		t.Errorf("the private key leaves its host: %v", err)
	}
}

func TestDeniedToRead(t *testing.T) {
	const user = "Uid: 5 5 5 5\nGid: 7 7 7 7\n"
	for listing, want := range map[string]string{
		"-rw------- 0 0 /k/key\ndrwxr-xr-x 0 0 /k\n": "/k/key",
		"-rw-r----- 0 7 /k/key\ndrwx--x--x 0 0 /k\n": "",
		"-r-------- 5 0 /k/key\ndrwxr--r-- 0 0 /k\n": "/k",
	} {
		if _, got := deniedAt(user+listing, mayRead); got != want {
			t.Errorf("%q: denied at %q, want %q", listing, got, want)
		}
	}
}

func TestLastWords(t *testing.T) {
	for log, want := range map[string]string{
		"flag provided but not defined: -x\nUsage:\n\n  etcd [flags]\n    Start it.\n": "flag provided but not defined: -x",
		"flag provided but not defined: -x\nUsage:\n  etcd [flags]\nno space left":     "no space left",
		"theseus: no such file\nTry 'theseus serve --help'.":                           "theseus: no such file",
		"panic: lost\n\ngoroutine 1:\nmain.main()\n\t/src/main.go:1":                   "panic: lost",
		`{"level":"fatal","msg":"discovery failed","error":"address already in use"}`:  "discovery failed: address already in use",
	} {
		if got := LastWords(strings.Split(log, "\n"), nil); got != ", last log line: "+want {
			t.Errorf("%q: got %q", log, got)
		}
	}
}

func TestSettling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Settling
		for i, step := range []struct {
			id             string
			settled, ended bool
		}{{"", false, false}, {"", false, false}, {"a", false, false}, {"a", true, false}, {"b", false, true}, {"", false, true}} {
			if settled, ended := s.See(step.id); settled != step.settled || ended != step.ended {
				t.Errorf("step %d: settled %v, ended %v", i, settled, ended)
			}
			time.Sleep(SettleTime)
		}
	})
}

// stoppedMember has no wrapper, so only its state is asked for.
type stoppedMember struct{ Executor }

func (stoppedMember) Inspect(context.Context) (State, error) { return State{}, nil }

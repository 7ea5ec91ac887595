package executor_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
	"theseus/test/harness/hosttest"
)

// TestLooksLikeMember tells members from etcd's other programs.
func TestLooksLikeMember(t *testing.T) {
	for line, want := range map[string]bool{
		"etcd": true, "/usr/bin/etcd --name s1": true, "etcd-3.4 --name=s1": true, "theseus serve --name s1": true, "etcd etcd": false,
		"kv --initial-cluster-state=new": true, "theseus upgrade init": false, "theseus": false, "etcd grpc-proxy start": false,
		"etcdctl --endpoints x get a": false, "kube-apiserver --etcd-servers=http://x": false, "sh -c etcd": false,
		"supervise-daemon etcd --start /usr/bin/etcd -- --initial-cluster s1=http://x": false,
	} {
		if got := executor.LooksLikeMember(strings.Fields(line)); got != want {
			t.Errorf("%s: %v", line, got)
		}
	}
}

func TestFullImage(t *testing.T) {
	for in, want := range map[string]string{
		"etcd": "docker.io/library/etcd:latest", "a/etcd:1": "docker.io/a/etcd:1", "r.example/etcd": "r.example/etcd:latest",
		"localhost/etcd:1": "localhost/etcd:1", "r:5000/etcd": "r:5000/etcd:latest", "a/etcd@sha256:0": "docker.io/a/etcd@sha256:0",
	} {
		if got := executor.FullImage(in); got != want {
			t.Errorf("%s: %s, want %s", in, got, want)
		}
	}
}

func TestProgramWords(t *testing.T) {
	for argv, want := range map[string]string{
		"":                                        "",
		"/usr/local/bin/etcd --name x":            "/usr/local/bin/etcd",
		"/theseus serve --name x":                 "/theseus",
		"/etcd-3.5 --name x":                      "/etcd-3.5",
		"/tini -- etcd --name x":                  "/tini -- etcd",
		"/entrypoint.sh etcd --name etcd":         "/entrypoint.sh etcd",
		"/entrypoint.sh --name etcd":              "/entrypoint.sh",
		"/bin/sh -c exec etcd --name x":           "/bin/sh",
		"/my/server --data-dir /etcd --name etcd": "/my/server",
	} {
		if got := strings.Join(executor.ProgramWords(strings.Fields(argv)), " "); got != want {
			t.Errorf("%q: %q, want %q", argv, got, want)
		}
	}
}

func TestParseStat(t *testing.T) {
	const tail = " 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 4711 20 21"
	type got struct {
		Pid       int
		Start     uint64
		Ended, OK bool
	}
	for line, want := range map[string]got{
		"12 (etcd) S" + tail:     {12, 4711, false, true},
		"12 (a) Z (b)) R" + tail: {12, 4711, false, true},
		"12 (etcd) Z" + tail:     {12, 4711, true, true},
		"12 (etcd) S 1 2":        {},
		"12 etcd S" + tail:       {},
		"x (etcd) S" + tail:      {0, 4711, false, false},
		"":                       {},
	} {
		var g got
		g.Pid, g.Start, g.Ended, g.OK = executor.ParseStat(line)
		if !g.OK {
			want.Pid, want.Start, g.Pid, g.Start = 0, 0, 0, 0
		}
		if diff := cmp.Diff(want, g); diff != "" {
			t.Errorf("%q (-want +got):\n%s", line, diff)
		}
	}
}

func TestPrinted(t *testing.T) {
	p := executor.Program{Binary: "/b"}
	for out, want := range map[string]string{
		"etcd Version: 3.4.0\nGit SHA: x\n":               "etcd Version: 3.4.0\nGit SHA: x",
		"theseus Version: 0.1.0\r\netcd Version: 3.7.3\n": "theseus Version: 0.1.0\netcd Version: 3.7.3",
		"{\"level\":\"info\"}\netcd version: 3.9.0":       "{\"level\":\"info\"}\netcd version: 3.9.0",
	} {
		if got, err := executor.Printed(p, out); err != nil || got != want {
			t.Errorf("%q: %q, %v", out, got, err)
		}
	}
	if _, err := executor.Printed(p, "curl 7\n"); err == nil || !strings.Contains(err.Error(), `it printed "curl 7"`) {
		t.Errorf("another program: %v", err)
	}
}

func TestConfigured(t *testing.T) {
	file := filepath.Join(t.TempDir(), "it's a file")
	hosttest.WriteFile(t, file, "data-dir: data\nname: a\n")
	st := executor.State{Args: []string{"--config-file=it's a file"}}
	executor.NewHost(executor.Spec{}).Configured(t.Context(), &st, launch.From(filepath.Dir(file)))
	if st.File != "data-dir: data\nname: a\n" || st.DataDir != filepath.Join(filepath.Dir(file), "data") || st.Free == 0 {
		t.Fatalf("configured: %+v", st)
	}
}

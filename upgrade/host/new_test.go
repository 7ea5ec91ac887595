package host

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"theseus/internal/executor"
)

// TestNew is about what an inventory may say of a host.
func TestNew(t *testing.T) {
	command := []string{"etcd"}
	for _, c := range []struct {
		spec Spec
		want string // "" means that it is good
	}{
		{Spec{}, `host.kind: "": use process, systemd, openrc, runit, s6, docker, nerdctl, staticpod or statefulset`},
		{Spec{Kind: "podman"}, `host.kind: "podman": use process, systemd, openrc, runit, s6, docker, nerdctl, staticpod or statefulset`},
		{Spec{Kind: "nerdctl", Container: "c", Namespace: "prod", SSH: "h", Sudo: true, Socket: "/s"}, ""},
		{Spec{Kind: "nerdctl", Namespace: "prod"}, "host.container: is missing: kind nerdctl requires it"},
		{Spec{Kind: "process", Command: command}, "host.pidFile: is missing: kind process requires it"},
		{Spec{Kind: "process", PIDFile: "p"}, "host.command: is missing: kind process requires it"},
		{Spec{Kind: "process", Command: command, PIDFile: "p", Env: []string{"A"}}, `host.env: "A": use the form NAME=value`},
		{Spec{Kind: "process", Command: command, PIDFile: "p", SSH: "h"}, "host.ssh: does not apply to kind process: remove it, or change the kind to systemd, openrc, runit, s6, docker, nerdctl or staticpod"},
		{Spec{Kind: "process", Command: command, PIDFile: "p", Env: []string{"A=1"}, Dir: "d", Log: "l"}, ""},
		{Spec{Kind: "runit", Service: "etcd"}, `host.service: "etcd": use the service's directory, such as /etc/service/etcd`},
		{Spec{Kind: "openrc", Service: "/etc/init.d/etcd"}, `host.service: "/etc/init.d/etcd": use the name of one service, such as etcd`},
		{Spec{Kind: "openrc", Service: "etcd", SSH: "h", Sudo: true, Log: "l"}, ""},
		{Spec{Kind: "docker"}, "host.container: is missing: kind docker requires it"},
		{Spec{Kind: "docker", Container: "c", SSHKey: "k"}, "host.sshKey: requires host.ssh: set host.ssh to the host to log in to"},
		{Spec{Kind: "docker", Container: "c", Unit: "u"}, "host.unit: does not apply to kind docker: remove it, or change the kind to systemd"},
		{Spec{Kind: "docker", Container: "c", SSH: "h", SSHKey: "k", Socket: "/s"}, ""},
		{Spec{Kind: "statefulset", Pod: "etcd-0"}, "host.namespace: is missing: kind statefulset requires it"},
		{Spec{Kind: "statefulset", Pod: "etcd", Namespace: "prod"}, `host.pod: "etcd": use the name of the member's pod, such as etcd-0`},
	} {
		x, err := New(c.spec)
		if got := errorText(err); got != c.want {
			t.Errorf("%+v: %q, want %q", c.spec, got, c.want)
		}
		if err == nil {
			must(t, x.Close())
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
		if got := strings.Join(programWords(strings.Fields(argv)), " "); got != want {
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
		g.Pid, g.Start, g.Ended, g.OK = parseStat(line)
		if !g.OK {
			want.Pid, want.Start, g.Pid, g.Start = 0, 0, 0, 0
		}
		if diff := cmp.Diff(want, g); diff != "" {
			t.Errorf("%q (-want +got):\n%s", line, diff)
		}
	}
}

func TestPrinted(t *testing.T) {
	p := Program{Binary: "/b"}
	for out, want := range map[string]string{
		"etcd Version: 3.4.0\nGit SHA: x\n":               "etcd Version: 3.4.0\nGit SHA: x",
		"theseus Version: 0.1.0\r\netcd Version: 3.7.3\n": "theseus Version: 0.1.0\netcd Version: 3.7.3",
		"{\"level\":\"info\"}\netcd version: 3.9.0":       "{\"level\":\"info\"}\netcd version: 3.9.0",
	} {
		if got, err := printed(p, out); err != nil || got != want {
			t.Errorf("%q: %q, %v", out, got, err)
		}
	}
	if _, err := printed(p, "curl 7\n"); err == nil || !strings.Contains(err.Error(), `it printed "curl 7"`) {
		t.Errorf("another program: %v", err)
	}
}

func TestConfigured(t *testing.T) {
	file := filepath.Join(t.TempDir(), "it's a file")
	writeTest(t, file, "data-dir: data\nname: a\n")
	st := State{Args: []string{"--config-file=it's a file"}}
	newShell(Spec{}).configured(t.Context(), &st, executor.From(filepath.Dir(file)))
	if st.File != "data-dir: data\nname: a\n" || st.DataDir != filepath.Join(filepath.Dir(file), "data") || st.Free == 0 {
		t.Fatalf("configured: %+v", st)
	}
}

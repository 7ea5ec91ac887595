package host

import (
	"strings"
	"testing"

	"theseus/test/harness/hosttest"
)

// TestNew is about what an inventory may say of a host.
func TestNew(t *testing.T) {
	command := []string{"etcd"}
	for _, c := range []struct {
		spec Spec
		want string // "" means that it is good
	}{
		{Spec{}, `host.kind: "": use process, systemd, openrc, runit, s6, docker, nerdctl, staticpod, statefulset or manual`},
		{Spec{Kind: "podman"}, `host.kind: "podman": use process, systemd, openrc, runit, s6, docker, nerdctl, staticpod, statefulset or manual`},
		{Spec{Kind: "nerdctl", Container: "c", Namespace: "prod", SSH: "h", Sudo: true, Socket: "/s"}, ""},
		{Spec{Kind: "nerdctl", Namespace: "prod"}, "host.container: is missing: kind nerdctl requires it"},
		{Spec{Kind: "process", Command: command}, "host.pidFile: is missing: kind process requires it"},
		{Spec{Kind: "process", PIDFile: "p"}, "host.command: is missing: kind process requires it"},
		{Spec{Kind: "process", Command: command, PIDFile: "p", Env: []string{"A"}}, `host.env: "A": use the form NAME=value`},
		{Spec{Kind: "process", Command: command, PIDFile: "p", SSH: "h"}, "host.ssh: does not apply to kind process: remove it, or change the kind to systemd, openrc, runit, s6, docker, nerdctl, staticpod or manual"},
		{Spec{Kind: "process", Command: command, PIDFile: "p", Env: []string{"A=1"}, Dir: "d", Log: "l"}, ""},
		{Spec{Kind: "runit", Service: "etcd"}, `host.service: "etcd": use the service's directory, such as /etc/service/etcd`},
		{Spec{Kind: "openrc", Service: "/etc/init.d/etcd"}, `host.service: "/etc/init.d/etcd": use the name of one service, such as etcd`},
		{Spec{Kind: "openrc", Service: "etcd", SSH: "h", Sudo: true, Log: "l"}, ""},
		{Spec{Kind: "docker"}, "host.container: is missing: kind docker requires it"},
		{Spec{Kind: "docker", Container: "c", SSHKey: "k"}, "host.sshKey: requires host.ssh: set host.ssh to the host to log in to"},
		{Spec{Kind: "nerdctl", Container: "c", Unit: "u"}, "host.unit: does not apply to kind nerdctl: remove it, or change the kind to systemd, docker or manual"},
		{Spec{Kind: "docker", Container: "c", SSH: "h", SSHKey: "k", Socket: "/s"}, ""},
		{Spec{Kind: "statefulset", Pod: "etcd-0"}, "host.namespace: is missing: kind statefulset requires it"},
		{Spec{Kind: "statefulset", Pod: "etcd", Namespace: "prod"}, `host.pod: "etcd": use the name of the member's pod, such as etcd-0`},
	} {
		x, err := New(c.spec)
		if got := hosttest.ErrorText(err); got != c.want {
			t.Errorf("%+v: %q, want %q", c.spec, got, c.want)
		}
		if err == nil {
			must(t, x.Close())
		}
	}
}

func TestNewRefusals(t *testing.T) {
	for _, c := range []struct {
		spec Spec
		want string
	}{
		{Spec{Kind: "systemd"}, "host.unit"},
		{Spec{Kind: "systemd", Unit: "a b"}, "one service"},
		{Spec{Kind: "systemd", Unit: "--all"}, "one service"},
		{Spec{Kind: "systemd", Unit: "../x"}, "one service"},
		{Spec{Kind: "systemd", Unit: "etcd", Manifest: "/x"}, "host.manifest"},
		{Spec{Kind: "manual"}, "host.dataDir"},
		{Spec{Kind: "manual", DataDir: "data"}, "absolute"},
		{Spec{Kind: "manual", DataDir: "/d", Socket: "/s"}, "host.container"},
		{Spec{Kind: "manual", DataDir: "/d", Container: "c", Manifest: "/m/etcd.yaml"}, "excludes"},
		{Spec{Kind: "staticpod"}, "host.manifest"},
		{Spec{Kind: "staticpod", Manifest: "etcd.yaml"}, "absolute"},
		{Spec{Kind: "staticpod", Manifest: "/etcd.yaml"}, "absolute"},
		{Spec{Kind: "staticpod", Manifest: "/m/etcd.yaml", TryImage: []string{"x"}}, "{image}"},
		{Spec{Kind: "process", Command: []string{"/x"}, PIDFile: "/x.pid", Sudo: true}, "host.sudo"},
	} {
		if _, err := New(c.spec); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v, want %s", c.spec, err, c.want)
		}
	}
}

func TestKinds(t *testing.T) {
	if got := kindsThat(func(registration) bool { return true }); got != Kinds {
		t.Errorf("the registry has %s, but Kinds is %s", got, Kinds)
	}
}

package main

import (
	"bytes"
	"net"
	"os"
	"strings"
	"testing"

	harness "theseus/test/harness/cluster"
)

func TestNetworkScenarios(t *testing.T) {
	names := map[string]bool{}
	for _, s := range networkScenarios() {
		names[s.String()] = true
	}
	if len(names) != 78 {
		t.Errorf("%d distinct cells, want 78", len(names))
	}
	for name, want := range map[string]bool{
		"3 members, follower preferred, no link between followers": true,
		"2 of 3 members, no priority, DNS fails":                   true,
		"2 of 3 members, no priority, no link between followers":   false,
	} {
		if names[name] != want {
			t.Errorf("there is a cell %q: %v, want %v", name, names[name], want)
		}
	}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testRouter connects two members, which do not run.
func testRouter(t *testing.T) (*router, []memberClient) {
	if err := checkNetworkSupport(); err != nil {
		harness.Missing(t, "%v", err)
	}
	a, b := &member{name: "m1"}, &member{name: "m2"}
	r, err := newRouter(&cluster{dir: t.TempDir(), members: []*member{a, b}})
	noError(t, err)
	t.Cleanup(r.close)
	return r, []memberClient{{member: a}, {member: b}}
}

func TestRouterDropsLargePacketsUntilHealed(t *testing.T) {
	r, clients := testRouter(t)
	address := clients[1].host + ":2380"
	var receiver net.PacketConn
	noError(t, clients[1].ns.do(func() (err error) {
		receiver, err = net.ListenPacket("udp", address)
		return err
	}))
	defer receiver.Close()
	sender, err := clients[0].ns.dial(t.Context(), "udp", address)
	noError(t, err)
	defer sender.Close()
	expect := func(want int, sizes ...int) {
		t.Helper()
		for _, size := range sizes {
			_, err := sender.Write(make([]byte, size))
			noError(t, err)
		}
		if got, _, err := receiver.ReadFrom(make([]byte, 1500)); err != nil || got != want {
			t.Fatalf("of %v, received %d bytes, %v; want %d", sizes, got, err, want)
		}
	}
	expect(1450, 1450)
	noError(t, networkFaults[0].begin(t.Context(), r, clients))
	expect(100, 1450, 100)
	noError(t, r.heal())
	expect(1450, 1450)
}

func TestRouterNamesStayInTheNamespace(t *testing.T) {
	r, clients := testRouter(t)
	lookup := "grep -q m2.test /etc/hosts"
	noError(t, clients[0].ns.run(lookup))
	hosts, err := os.ReadFile("/etc/hosts")
	if err != nil || bytes.Contains(hosts, []byte("m2.test")) {
		t.Errorf("the host's own file has %q, %v", hosts, err)
	}
	noError(t, r.withdrawNames())
	if clients[0].ns.run(lookup) == nil {
		t.Error("the name is still there")
	}
	noError(t, r.heal())
	noError(t, clients[0].ns.run(lookup))
}

func TestNetworkExcludesOtherModes(t *testing.T) {
	var out bytes.Buffer
	code := runCommand([]string{"--network", "--slow-disks"}, &out, &out)
	if code != 2 || !strings.Contains(out.String(), "cannot be combined") {
		t.Errorf("exit %d: %s", code, &out)
	}
}

package backupservice

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"theseus/internal/ops/cluster/known"
	memberhost "theseus/internal/ops/host"
	"theseus/internal/ops/hostshell"
	"theseus/internal/ops/inventory"
)

func serviceWith(archive, member, cert string) Installed {
	text := fmt.Sprintf("{backup: {archive: %q}, members: [{name: %s}], tls: {cert: %s}}", archive, member, ClientFile)
	return withFiles(hostshell.Login{SSH: "b"}, []File{{InventoryFile, []byte(text)}, {ClientFile, []byte(cert)}})
}

func TestOnlyACurrentInventoryUpdatesTheService(t *testing.T) {
	first := serviceWith("dir:/old", "m1", "old")
	archived := serviceWith("dir:/new", "m1", "old")
	moved := serviceWith("dir:/old", "m2", "old")
	renewed := serviceWith("dir:/old", "m1", "new")
	for name, c := range map[string]struct {
		installed, wanted Installed
		had               []Installed
		conflict          string
	}{
		"equal, from an earlier release": {first, first, nil, ""},
		"members edited by hand":         {first, moved, []Installed{first}, ""},
		"an update has failed":           {first, renewed, []Installed{first, renewed}, ""},
		"changed back by a command":      {moved, first, []Installed{first, moved, first}, ""},
		"archive edited by hand":         {first, archived, []Installed{first}, "lacks the inventory's new archive"},
		"a colleague's archive":          {archived, first, []Installed{first}, "writes to dir:/new"},
		"a colleague's renewal":          {renewed, first, []Installed{first}, "another client certificate"},
		"no record":                      {moved, first, nil, "another member list"},
		"an earlier file beside it":      {moved, first, []Installed{first, moved}, "another member list"},
		"a colleague has moved it":       {Installed{}, first, []Installed{first}, "moved or removed"},
	} {
		var record known.Record
		for _, s := range c.had {
			s.makeLatest(&record)
		}
		got := compare(c.installed, c.wanted, record.Versions).conflict("cluster.yaml")
		if (got == nil) != (c.conflict == "") || (got != nil && !strings.Contains(got.Why, c.conflict)) {
			t.Errorf("%s: got %v, want %q", name, got, c.conflict)
		}
	}
}

func TestServiceUsesTheMembersRoutes(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	at := server.Listener.Addr().(*net.TCPAddr).AddrPort()
	closed := httptest.NewServer(nil)
	closed.Close()
	spec := memberhost.Spec{Kind: "systemd", Unit: "etcd", SSH: "root@a"}
	forwarded := inventory.Member{Name: "m1", Endpoint: closed.URL, Host: spec, Forward: true, ForwardTo: at.String()}
	split := inventory.Member{Name: "m1", Endpoint: closed.URL, Host: spec, HTTPPort: at.Port()}
	for i, c := range []struct {
		member  inventory.Member
		host    *hostshell.Login
		reaches bool
	}{
		{forwarded, &hostshell.Login{SSH: "admin@a"}, true},
		{forwarded, &hostshell.Login{SSH: "root@b"}, false}, // its loopback is not the member's
		{split, &hostshell.Login{SSH: "root@b"}, true},
		{forwarded, nil, false},
		{split, nil, false},
	} {
		files, err := filesFor(&inventory.Inventory{Cluster: "c", Members: []inventory.Member{c.member}}, c.host)
		if err != nil {
			t.Fatal(err)
		}
		own, err := inventory.Parse(nil, InventoryFile, files[0].Data)
		if err != nil {
			t.Fatal(err)
		}
		client, err := own.HTTP()
		if err != nil {
			t.Fatal(err)
		}
		r, err := client.Get(c.member.Endpoint)
		if err == nil {
			r.Body.Close()
		}
		if (err == nil) != c.reaches {
			t.Errorf("case %d: %v", i, err)
		}
	}
}

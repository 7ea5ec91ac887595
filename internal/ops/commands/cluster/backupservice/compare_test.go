package backupservice

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"theseus/internal/base/wait"
	"theseus/internal/ops/commands/cluster/known"
	memberhost "theseus/internal/ops/host"
	"theseus/internal/ops/host/hostshell"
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
	split := inventory.Member{Name: "m1", Endpoint: closed.URL, Host: spec, HTTPPort: inventory.Port(at.Port())}
	for i, c := range []struct {
		member  inventory.Member
		host    hostshell.Login
		reaches bool
	}{
		{forwarded, hostshell.Login{SSH: "admin@a"}, true},
		{forwarded, hostshell.Login{SSH: "root@b"}, false}, // its loopback is not the member's
		{split, hostshell.Login{SSH: "root@b"}, true},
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

func TestLaterCertificateNeedsNoRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := serviceWith("dir:/a", "m1", string(newCA(t)))
		wait.Pause(t.Context(), time.Hour)
		renewed := serviceWith("dir:/a", "m1", string(newCA(t)))
		if len(compare(old, renewed, nil).newer) > 0 || len(compare(renewed, old, nil).newer) == 0 {
			t.Error("only the later certificate may replace the other")
		}
	})
}

// passwordChecker accepts the password "current".
type passwordChecker struct{ pb.UnimplementedAuthServer }

func (*passwordChecker) Authenticate(_ context.Context, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	if r.Password != "current" {
		return nil, errors.New("wrong password")
	}
	return &pb.AuthenticateResponse{}, nil
}

func TestAcceptedPasswordNeedsNoRecord(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	server := grpc.NewServer()
	pb.RegisterAuthServer(server, &passwordChecker{})
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	inv := &inventory.Inventory{Members: []inventory.Member{{Endpoint: "http://" + listener.Addr().String()}}}
	for password, want := range map[string]int{"current\n": 0, "earlier\n": 1} {
		d := difference{installed: serviceWith("dir:/a", "m1", ""), newer: []part{partPassword}}
		d = d.tryPassword(t.Context(), inv, Installed{files: []File{{passwordFile, []byte(password)}}})
		if len(d.newer) != want {
			t.Errorf("with %q, the service has a newer %v", password, d.newer)
		}
	}
}

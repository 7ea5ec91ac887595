package probe

import (
	"os"
	"path/filepath"
	"testing"

	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
)

// TestHash_login asks a real etcd that was started anew, and knows no login of before.
func TestHash_login(t *testing.T) {
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.4")})
	m, cli, ctx := c.Members[0], c.Client(), t.Context()
	_, err := cli.UserAdd(ctx, "root", "secret")
	if err == nil {
		_, err = cli.UserGrantRole(ctx, "root", "root")
	}
	if err == nil {
		_, err = cli.AuthEnable(ctx)
	}
	password := filepath.Join(t.TempDir(), "password")
	if err == nil {
		err = os.WriteFile(password, []byte("secret"), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	w, err := Dial(&inventory.Inventory{Members: []inventory.Member{{Name: m.Name, Endpoint: m.ClientURL()}}, Auth: inventory.Auth{User: "root", PasswordFile: password}})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	before, err := w.Hash(ctx, m.Name, 1)
	if err != nil {
		t.Fatal(err)
	}
	m.Stop()
	m.Start()
	m.WaitHealthy()
	if after, err := w.Hash(ctx, m.Name, 1); err != nil || after != before {
		t.Errorf("%+v %v after a restart, %+v before", after, err, before)
	}
}

func TestLookAtAMemberThatStaysDown(t *testing.T) {
	m := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.6")}).Members[0]
	w, err := Dial(&inventory.Inventory{Members: []inventory.Member{{Name: m.Name, Endpoint: m.ClientURL()}}})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	m.Stop()
	first := w.Look(t.Context(), m.Name)
	if second, down := w.stillDown(t.Context(), m.Name); !down || second.Cause != first.Cause || second.Err != first.Err {
		t.Errorf("got %+v after %+v", second, first)
	}
	m.Start()
	m.WaitHealthy()
	if v, down := w.stillDown(t.Context(), m.Name); down {
		t.Errorf("after the start: %+v", v)
	}
}

package gather

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/host"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// stoppedFacts gathers the facts of a member that is down, as if its next start ran program.
func stoppedFacts(t *testing.T, m *cluster.Member, program string) facts.Offline {
	t.Helper()
	spec := host.Spec{Kind: "process", Command: append([]string{program}, m.Flags()...),
		PIDFile: filepath.Join(t.TempDir(), "pid")}
	inv := &inventory.Inventory{Cluster: "test", State: t.TempDir(),
		Members: []inventory.Member{{Name: m.Name, Endpoint: m.ClientURL(), Host: spec}}}
	f, err := All(t.Context(), inv, true)
	if err != nil || f.Members[0].Offline == nil || len(f.Members[0].Args) == 0 {
		t.Fatalf("got %+v, %v", f.Members, err)
	}
	return *f.Members[0].Offline
}

func TestOfflineFactsOfEveryVersion(t *testing.T) {
	tier.Need(t, tier.Long)
	for _, minor := range []string{"3.3", "3.5", "3.6", "3.7"} {
		t.Run(minor, func(t *testing.T) {
			t.Parallel()
			etcd := cluster.Etcd(t, minor)
			m := cluster.New(t, cluster.Options{Binary: etcd, Args: []string{"--snapshot-count=5"}}).Members[0]
			id := m.ID()
			for range 8 {
				if _, err := m.Client().Put(t.Context(), "k", "v"); err != nil {
					t.Fatal(err)
				}
			}
			m.Stop()
			o := stoppedFacts(t, m, etcd.Path)
			if o.Program.Version.MinorString() != minor || o.Cluster.MinorString() != minor || o.ID != id ||
				o.ClusterID == 0 || len(o.Peers) != 1 || o.Peers[0].Name != m.Name || o.Bytes == 0 ||
				o.Storage.IsZero() != o.Cluster.Less(version.V3_6) || o.Damage+o.DataErr+o.ProgramErr != "" {
				t.Errorf("got %+v", o)
			}

			db := filepath.Join(m.Dir, "member/snap/db")
			if err := os.WriteFile(db, []byte(strings.Repeat("x", 1<<16)), 0o600); err != nil {
				t.Fatal(err)
			}
			if o := stoppedFacts(t, m, db+"-missing"); o.Damage == "" || o.ProgramErr == "" {
				t.Errorf("with a damaged database and no program: got %+v", o)
			}
		})
	}
}

func TestDataOfEtcd2NeedsNoDatabase(t *testing.T) {
	exit := &facts.LogFinding{Cause: facts.LogDatabaseDamaged, Line: "snap: snapshot file doesn't exist"}
	for data, damaged := range map[version.Version]bool{version.V(2, 3, 0): false, version.Min: false, version.V3_5: true} {
		if got := loggedDamage(facts.Offline{Cluster: data, Exit: exit}); (got != "") != damaged {
			t.Errorf("data of %s: got %q", data, got)
		}
	}
}

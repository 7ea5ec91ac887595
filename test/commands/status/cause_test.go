package status

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestAllCommandsNameTheSameCause breaks a real etcd, and asks each command that judges a cluster.
func TestAllCommandsNameTheSameCause(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for cause, breakIt := range map[string]func(*testing.T, cluster.Options) *cluster.Cluster{
		"WAL damaged": damagedWAL, "unknown flag --retired": unknownFlag, "2 separate clusters": loneMembers,
		"% of its quota": nearlyFull,
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			c := breakIt(t, cluster.Options{Binary: cluster.Etcd(t, "3.5")})
			flags := []string{"-f", inventoryOf(t, c)}
			if first, _, _ := strings.Cut(says(t, startTop(flags...), 3, cause), "\n"); !strings.Contains(first, cause) {
				t.Errorf("top does not lead with the cause: %s", first)
			}
			console(t, flags...)(cause)
			lines := [][]string{explain(), {"upgrade", "check"}}
			if !strings.Contains(cause, "quota") { // that is no reason to refuse
				lines = append(lines, []string{"cluster", "restart", "--dry-run"})
			}
			for _, line := range lines {
				if out, _ := run(t, append(line, flags...)...); !strings.Contains(out, cause) {
					t.Errorf("%v does not say %q:\n%s", line, cause, out)
				}
			}
		})
	}
}

func damagedWAL(t *testing.T, o cluster.Options) *cluster.Cluster {
	c := cluster.New(t, o)
	m := c.Members[0]
	m.Stop()
	wal, err := os.OpenFile(filepath.Join(m.Dir, "member/wal/0000000000000000-0000000000000000.wal"), os.O_WRONLY, 0)
	must(t, err)
	_, err = wal.WriteAt([]byte("damage"), 40)
	must(t, errors.Join(err, wal.Close()))
	failToStart(t, m)
	return c
}

func unknownFlag(t *testing.T, o cluster.Options) *cluster.Cluster {
	c := cluster.New(t, o)
	m := c.Members[0]
	m.Stop()
	m.Args = []string{"--retired=1"}
	failToStart(t, m)
	return c
}

func failToStart(t *testing.T, m *cluster.Member) {
	m.Start()
	if m.WaitExit() == nil {
		t.Fatal("the member exited without an error")
	}
}

// loneMembers gives two members the same IDs, as a restore with the default flags does.
func loneMembers(t *testing.T, o cluster.Options) *cluster.Cluster {
	o.Size = 2
	c := cluster.Prepare(t, o)
	url := c.Members[0].PeerURL()
	for _, m := range c.Members {
		m.Args = []string{"--initial-cluster", m.Name + "=" + url, "--initial-advertise-peer-urls", url}
		m.Start()
		m.WaitHealthy()
	}
	return c
}

func nearlyFull(t *testing.T, o cluster.Options) *cluster.Cluster {
	c := cluster.New(t, o)
	m := c.Members[0]
	_, err := m.Client().Put(t.Context(), "key", strings.Repeat("x", 1<<20))
	must(t, err)
	m.Stop()
	m.Args = []string{"--quota-backend-bytes=1200000"}
	m.Start()
	m.WaitHealthy()
	says(t, startTop("--endpoints", m.ClientURL()), 3, "% of its quota") // from the metrics alone
	return c
}

// inventoryOf describes the members as plain processes, with their logs so far.
func inventoryOf(t *testing.T, c *cluster.Cluster) string {
	dir := t.TempDir()
	text := "cluster: test\nmembers:\n"
	for _, m := range c.Members {
		stem := filepath.Join(dir, m.Name)
		must(t, os.WriteFile(stem+".log", []byte(m.Log()), 0o600))
		if m.Running() {
			must(t, os.WriteFile(stem+".pid", fmt.Appendln(nil, m.PID()), 0o600))
		}
		command, err := json.Marshal(append([]string{m.Binary.Path}, m.Flags()...))
		must(t, err)
		text += fmt.Sprintf("  - {name: %s, endpoint: %q, host: {kind: process, pidFile: %q, log: %q, command: %s}}\n",
			m.Name, m.ClientURL(), stem+".pid", stem+".log", command)
	}
	file := filepath.Join(dir, "inventory.yaml")
	must(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

package clusterops

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/etcd/setting"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/tier"
)

func readText(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// runsWith returns the value of a flag or a variable of the member's running process.
func runsWith(t *testing.T, m *Member, flag string) string {
	t.Helper()
	words := func(file string) []string {
		return strings.Split(readText(t, fmt.Sprintf("/proc/%d/%s", m.State().PID, file)), "\x00")
	}
	return setting.Read(words("cmdline")[1:], setting.Environment(words("environ"))).Value(flag)
}

func starts(c *Cluster) (ids []string) {
	for _, m := range c.Members {
		ids = append(ids, m.State().ID)
	}
	return ids
}

// takenPort returns a URL that every check accepts, and at which no member can listen.
func takenPort(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return "http://" + l.Addr().String()
}

// TestRestartWithSettings changes flags under load, has bad ones refused, and has one undone.
func TestRestartWithSettings(t *testing.T) {
	tier.Need(t, tier.Long)
	forEach(t, []setup{
		{name: "theseus"},
		{name: "etcd 3.5 with TLS and auth", etcd: "3.5", Options: Options{TLS: true, Auth: true}},
		{name: "etcd 3.7 in docker", etcd: "3.7", Options: Options{Docker: true}},
	}, func(t *testing.T, o Options) {
		o.Args, o.Inventory = []string{"--max-wals", "7", "--max-txn-ops", "200"}, "# the operator's comment\n"
		c := New(t, o)
		load, before, inventoryBefore := c.Load(), starts(c), readText(t, c.File)
		otherScheme := "listen-peer-urls=https://0.0.0.0:2380"
		if o.TLS {
			otherScheme = "listen-peer-urls=http://0.0.0.0:2380"
		}
		for change, why := range map[string]string{
			"no-such-flag=1":                        "does not accept",
			"election-timeout=1":                    "would not start with the new settings",
			"data-dir=/tmp/other":                   "cluster replace",
			"quota-backend-bytes=1000":              "would refuse all writes",
			"listen-client-urls=http://127.0.0.1:1": "no longer listen at its endpoint",
			otherScheme:                             "",
		} {
			c.Expect(3, why, "restart", "--yes", "--set", change)
		}
		c.MustRun("restart", "--dry-run", "--set", "max-txn-ops=300")
		if !slices.Equal(starts(c), before) || readText(t, c.File) != inventoryBefore {
			t.Fatal("a refusal or a dry run has changed something")
		}

		c.Exits(1, "restart", "--yes", "--set", "listen-metrics-urls="+takenPort(t),
			"--set", "max-txn-ops=300")
		c.Healthy(three...)
		if readText(t, c.File) != inventoryBefore {
			t.Errorf("after the undo, the inventory is\n%s\nwant\n%s", readText(t, c.File), inventoryBefore)
		}
		expectSettings(t, c, map[string]string{"listen-metrics-urls": "", "max-txn-ops": "200"})

		c.MustRun("restart", "--yes", "--set", "max-txn-ops=300", "--set", "snapshot-count=5000", "--unset", "max-wals")
		c.Healthy(three...)
		expectSettings(t, c, map[string]string{"max-txn-ops": "300", "snapshot-count": "5000", "max-wals": ""})
		if text := readText(t, c.File); !strings.HasSuffix(text, o.Inventory) || strings.Contains(text, "max-wals") {
			t.Errorf("the inventory is\n%s", text)
		}
		load.Verify()
	})
}

func expectSettings(t *testing.T, c *Cluster, want map[string]string) {
	t.Helper()
	for _, m := range c.Members {
		for flag, value := range want {
			if got := runsWith(t, m, flag); got != value {
				t.Errorf("%s runs with %s=%q, want %q", m.Name, flag, got, value)
			}
		}
	}
}

// TestRestartWithSettingsKilled kills the command twice in every step. One member has flags, one
// variables, and one a configuration file.
func TestRestartWithSettingsKilled(t *testing.T) {
	tier.Need(t, tier.Long)
	forEach(t, []setup{{name: "etcd 3.6", etcd: "3.6"}}, func(t *testing.T, o Options) {
		c := New(t, o)
		file := filepath.Join(c.Dir, "m3.yaml")
		redefine(c, c.Member("m2"), func(m *Member, s setting.Arg) {
			m.Spec.Env = append(m.Spec.Env, setting.VariableOf(s.Name)+"="+s.Value)
		})
		text := "# the operator's comment\n"
		redefine(c, c.Member("m3"), func(m *Member, s setting.Arg) {
			text += s.Name + ": " + s.Value + "\n"
			m.Spec.Env = []string{"ETCD_CONFIG_FILE=" + file}
			c.must(os.WriteFile(file, []byte(text), 0o600))
		})
		load := c.Load()
		c.RunKilled("restart", "--set", "max-txn-ops=300")
		c.Healthy(three...)
		load.Verify()
		inv, err := inventory.Load(c.File)
		c.must(err)
		if !slices.Contains(inv.Members[0].Host.Command, "--max-txn-ops=300") ||
			!slices.Contains(inv.Members[1].Host.Env, "ETCD_MAX_TXN_OPS=300") {
			t.Errorf("the inventory is\n%s", readText(t, c.File))
		}
		if got := readText(t, file); got != text+"max-txn-ops: 300\n" {
			t.Errorf("the configuration file is\n%s", got)
		}
		for _, m := range c.Members {
			if _, err := c.Client(m).Txn(t.Context()).Then(manyGets(250)...).Commit(); err != nil {
				t.Errorf("%s refuses a transaction of 250 operations: %v", m.Name, err)
			}
		}
	})
}

// redefine restarts a process member with each of its flags written in another way.
func redefine(c *Cluster, m *Member, write func(*Member, setting.Arg)) {
	m.Stop()
	program := 1 + len(c.o.Binary.Args)
	for _, arg := range setting.Split(m.Spec.Command[program:]) {
		write(m, arg)
	}
	m.Spec.Command = m.Spec.Command[:program]
	c.WriteInventory()
	m.Start()
	c.Healthy(three...)
}

func manyGets(n int) []clientv3.Op { return slices.Repeat([]clientv3.Op{clientv3.OpGet("key")}, n) }

// TestRestartWithSettingsFailsNoRequest writes through one member while the leader and the other
// follower get new settings.
func TestRestartWithSettingsFailsNoRequest(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{})
	leader := c.Leader().Name
	followers := slices.DeleteFunc(slices.Clone(three), func(name string) bool { return name == leader })
	client := c.Client(c.Member(followers[0]))
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	failed, writes := make(chan error, 1), 0
	go func() {
		var err error
		for ; err == nil; writes++ {
			_, err = client.Put(ctx, "key", "value")
		}
		failed <- err
	}()
	c.MustRun("restart", leader, followers[1], "--yes", "--set", "max-txn-ops=300")
	stop()
	if err := <-failed; !errors.Is(err, context.Canceled) || writes < 2 {
		t.Errorf("write %d failed: %v", writes, err)
	}
}

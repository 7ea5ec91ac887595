package explain

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestNamesMissingCompaction fills the quota of a real member with the history of one key.
func TestNamesMissingCompaction(t *testing.T) {
	tier.Need(t, tier.Long)
	for _, tc := range []struct {
		name, etcd, retention string
		clientCompacts        bool
	}{
		{name: "theseus"},
		{name: "theseus with a retention", retention: "72h"},
		{name: "theseus with a client that compacts", clientCompacts: true},
		{name: "etcd 3.4", etcd: "3.4"},
		{name: "etcd 3.5", etcd: "3.5"},
		{name: "etcd 3.7", etcd: "3.7"},
		{name: "etcd 3.5 with a client that compacts", etcd: "3.5", clientCompacts: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			o := cluster.Options{Args: []string{"--quota-backend-bytes=3000000"}}
			if tc.etcd != "" {
				o.Binary = cluster.Etcd(t, tc.etcd)
			}
			if tc.retention != "" {
				o.Args = append(o.Args, "--auto-compaction-retention="+tc.retention)
			}
			m := cluster.New(t, o).Members[0]
			fillQuota(t, m, tc.clientCompacts)
			want := tc.retention == "" && !tc.clientCompacts
			for _, command := range [][]string{{"top", "--once"}, {"explain"}} {
				must(t, cluster.Eventually(t, func(context.Context) error {
					args := append(command, "--endpoints", m.ClientURL())
					out, _ := exec.CommandContext(t.Context(), cluster.Theseus(t).Path, args...).CombinedOutput() // exits with 3
					text := string(out)
					if !strings.Contains(text, "NOSPACE") || strings.Contains(text, "--auto-compaction-retention") != want {
						return fmt.Errorf("%s should name automatic compaction: %t\n%s", command[0], want, text)
					}
					return nil
				}))
			}
		})
	}
}

func fillQuota(t *testing.T, m *cluster.Member, compact bool) {
	t.Helper()
	client, value := m.Client(), strings.Repeat("v", 300_000)
	for range 1000 {
		put, err := client.Put(t.Context(), "only", value)
		if errors.Is(err, rpctypes.ErrNoSpace) {
			return
		}
		must(t, err)
		if compact && put.Header.Revision == 3 {
			_, err = client.Compact(t.Context(), 3)
			must(t, err)
		}
	}
	t.Fatal("the quota was not reached")
}

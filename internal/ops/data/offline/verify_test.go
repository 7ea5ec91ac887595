package offline_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

// etcd 2.3 has no database, and v2 requests leave that of 3.0 behind the snapshot.
func TestVerifyAcceptsV2Data(t *testing.T) {
	t.Parallel()
	for _, release := range []string{"2.3", "3.0"} {
		t.Run(release, func(t *testing.T) {
			args := []string{"--snapshot-count", "5", "--heartbeat-interval", "10", "--election-timeout", "100"}
			m := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, release), Args: args}).Members[0]
			for i := range 20 {
				request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, fmt.Sprint(m.ClientURL(), "/v2/keys/k?value=v", i), nil)
				if err != nil {
					t.Fatal(err)
				}
				_ = must[*http.Response](t)(http.DefaultClient.Do(request)).Body.Close()
			}
			m.Stop()
			if r := ours("verify", "--data-dir", m.Dir); r.Code != 0 {
				t.Errorf("the intact directory: %+v", r)
			}
			if release == "2.3" {
				edit(t, m.Dir, "member/wal/*.wal", flip(200))
			} else if err := os.Remove(filepath.Join(m.Dir, "member/snap/db")); err != nil {
				t.Fatal(err)
			}
			r := ours("verify", "--data-dir", m.Dir)
			if r.Code != 1 || strings.Contains(r.Stdout, "the database is missing") != (release == "3.0") {
				t.Errorf("the damaged directory: %+v", r)
			}
		})
	}
}

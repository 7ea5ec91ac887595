package explain

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/spacescan"
	"theseus/test/harness/cluster"
)

// TestEtcdWithManyKeysIsNotScanned gives a real etcd a metrics page that claims a number of keys.
func TestEtcdWithManyKeysIsNotScanned(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.5")})
	for keys, scanned := range map[int]bool{spacescan.MaxKeys: true, spacescan.MaxKeys + 1: false} {
		metrics := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprintf(w, "# TYPE %[1]s gauge\n%[1]s %d\n", spacescan.KeysMetric, keys)
		}))
		t.Cleanup(metrics.Close)
		o := Options{Reach: inventory.Reach{Endpoints: c.Endpoints()}, Metrics: []string{metrics.URL}, Span: 100 * time.Millisecond}
		f, err := Gather(t.Context(), o)
		if err != nil || (f.Keys.asked > 0) != scanned || strings.HasPrefix(f.Keys.Err, "skipped") == scanned {
			t.Errorf("%d keys: %+v, %v", keys, f.Keys, err)
		}
	}
}

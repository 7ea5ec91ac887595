package packages

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"theseus/internal/ops/client/ask"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// controlPlane stands in for the two objects that the members of the project's own chart may use.
type controlPlane struct {
	replicas atomic.Int32
	state    sync.Map
}

// withRole gives the pods of r the variables of that chart, as `helm template` renders it.
func withRole(r *release) *controlPlane {
	c := &controlPlane{}
	api := httptest.NewTLSServer(c)
	r.t.Cleanup(api.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw})
	check(r.t, os.WriteFile(filepath.Join(r.shared, "ca.crt"), ca, 0o600))
	check(r.t, os.WriteFile(filepath.Join(r.shared, "token"), []byte("token"), 0o600))
	host, port, err := net.SplitHostPort(api.Listener.Addr().String())
	check(r.t, err)
	r.extra = variables{
		"THESEUS_POD": "1", "ETCD_ON_DATA_LOSS": "replace", "NAMESPACE": "prod",
		"THESEUS_SERVICE_ACCOUNT": r.shared, "THESEUS_ROOT_PASSWORD_FILE": filepath.Join(r.shared, "password"),
		"KUBERNETES_SERVICE_HOST": host, "KUBERNETES_SERVICE_PORT": port,
	}
	return c
}

func (c *controlPlane) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var patch struct{ Data variables }
	switch r.Header.Get("Authorization") + " " + r.Method + " " + r.URL.Path {
	case "Bearer token GET /apis/apps/v1/namespaces/prod/statefulsets/etcd/scale":
		fmt.Fprintf(w, `{"spec": {"replicas": %d}}`, c.replicas.Load())
	case "Bearer token PATCH /api/v1/namespaces/prod/configmaps/etcd-state":
		_ = json.NewDecoder(r.Body).Decode(&patch) // the test then misses the variables
		for name, value := range patch.Data {
			c.state.Store(name, value)
		}
	default:
		w.WriteHeader(http.StatusForbidden)
	}
}

func TestOwnChartWithoutHooks(t *testing.T) {
	tier.Need(t, tier.Long)
	r, program := newRelease(t, newProcessNode), cluster.Theseus(t).Path
	c := withRole(r)
	// A StatefulSet ends its surplus pods, and restarts the last of the others, at the same moment.
	scale := func(replicas int32) {
		c.replicas.Store(replicas)
		var wg sync.WaitGroup
		for pod := range 3 {
			wg.Go(func() { r.stop(pod) })
		}
		wg.Wait()
	}
	start := func(pods ...int) {
		r.up(program, pods...)
		r.ready(program, pods...)
		r.eventually("authentication", func(ctx context.Context) error {
			_, err := r.anonymous(0).Authenticate(ctx, "root", rootPassword)
			return err
		})
		metrics, _, err := ask.Get(t.Context(), &http.Client{Transport: &http.Transport{}}, r.endpoint(0)+"/metrics")
		if !strings.Contains(string(metrics), "\ntheseus_server_auto_compaction_enabled 1") {
			t.Errorf("the member does not compact: %v", err)
		}
	}
	start(0, 1, 2)
	r.write()()
	before := r.verify(3)
	for name, want := range (variables{"ETCD_INITIAL_CLUSTER_STATE": "existing", "THESEUS_DEFAULT_RETENTION": "1h"}) {
		r.eventually(name, func(context.Context) error {
			got, _ := c.state.Load(name)
			return errorIf(got != want, "the ConfigMap has %v", got)
		})
		r.extra[name] = want
	}

	scale(0)
	r.ca = cluster.NewAuthority(t)
	r.ca.Issue("pod", "etcd", 2, r.host(2))
	r.up(program, 2)
	r.logged(2, "tls.secret cannot be added")
	r.stop(2)
	r.ca = nil
	start(0, 1, 2)
	if after := r.verify(3); !maps.Equal(before, after) {
		t.Errorf("after a scale to 0, the members %v are %v", before, after)
	}
	scale(1)
	r.replicas = 1
	start(0)
	r.verify(1)
}

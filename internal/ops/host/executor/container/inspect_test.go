package container

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
)

func TestInspectWhileTheProcessEnds(t *testing.T) {
	t.Parallel()
	const gone = "read /proc/2205/cgroup: no such process" // from Podman 4.3
	for failures, want := range map[int64]string{1: "", 100: gone} {
		var requests atomic.Int64
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path == "/_ping":
				w.Header().Set("Api-Version", "1.41")
			case requests.Add(1) <= failures:
				http.Error(w, gone, http.StatusInternalServerError)
			default:
				_, _ = w.Write([]byte(`{"Name": "/etcd"}`))
			}
		}))
		t.Cleanup(server.Close)
		x, err := dockerWith(executor.Spec{Kind: "docker", Container: "etcd", Socket: "tcp://" + server.Listener.Addr().String()})
		must(t, err)
		_, found, err := x.inspect(t.Context(), "etcd")
		if found != (want == "") || !strings.Contains(hosttest.ErrorText(err), want) {
			t.Errorf("after %d failures: found %t, %v", failures, found, err)
		}
		must(t, x.Close())
	}
}

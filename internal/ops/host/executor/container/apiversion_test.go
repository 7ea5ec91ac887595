package container

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// The real engine serves the requests, behind a proxy that admits only one old version of the API.
func TestOldEngine(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	e := hosttest.NewEngine(t)
	sleeper := hosttest.Sleeper(t)
	a := e.Image("a", sleeper, "/etcd", `ENTRYPOINT ["/etcd"]`)
	b := executor.Program{Image: e.Image("b", sleeper, "/etcd", `ENTRYPOINT ["/etcd"]`, "LABEL of=b")}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "engine"})
	proxy.Transport = &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return e.API.Dialer()(ctx) },
	}
	for version, refusal := range map[string]string{"1.39": "", "1.26": "", "1.24": "Docker 1.13 or later"} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path == "/_ping":
				w.Header().Set("Api-Version", version)
			case strings.HasPrefix(r.URL.Path, "/v"+version+"/"):
				proxy.ServeHTTP(w, r)
			default:
				http.Error(w, "client version is too new", http.StatusBadRequest)
			}
		}))
		t.Cleanup(server.Close)
		name := e.Create("-"+version, container.Config{Image: a, Cmd: []string{"--data-dir=/data"}},
			container.HostConfig{NetworkMode: "none", Binds: []string{t.TempDir() + ":/data"}}, nil)
		x := open(t, executor.Spec{Kind: "docker", Container: name, Socket: "tcp://" + server.Listener.Addr().String()})
		if refusal != "" {
			if err := executor.CheckEditable(t.Context(), x); !strings.Contains(hosttest.ErrorText(err), refusal) {
				t.Errorf("API %s: %v", version, err)
			}
			continue
		}
		must(t, x.Start(t.Context()))
		must(t, hosttest.Move(t.Context(), x, b))
		if st := hosttest.Inspect(t, x); st.Program != b || !st.Running {
			t.Errorf("API %s: %+v", version, st)
		}
	}
}

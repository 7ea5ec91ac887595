package embed

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/metadata"

	"theseus/config"
	"theseus/internal/etcd/api"
	"theseus/internal/serving/rpc"
	"theseus/test/harness/cluster"
)

// TestRequestsWaitForNewCluster sends requests of every protocol to the first member of two, and
// starts the second once they all wait.
func TestRequestsWaitForNewCluster(t *testing.T) {
	t.Parallel()
	a, b := pair(t)
	ca := cluster.NewAuthority(t)
	ca.Issue("node", "", 2, "127.0.0.1")
	ca.Issue("app", "app", 3)
	a.ListenClientURLs[0].Scheme, a.AdvertiseClientURLs[0].Scheme = "https", "https"
	a.ClientTLS = config.TLS{Cert: ca.Path("node.pem"), Key: ca.Path("node.key"), TrustedCA: ca.Path("ca.pem")}
	a.AuditLog = filepath.Join(t.TempDir(), "audit.log")
	a.EnableV2 = true
	first, err := Start(a)
	m := admitting{first, t, t.Context()}
	m.ok(first, err)
	defer first.Close()
	first.held.lobby.timeout = time.Minute // the machine may be slow
	endpoint := a.ListenClientURLs[0].String()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, TLS: ca.Client("app"), Logger: zap.NewNop()})
	m.ok(client, err)
	defer client.Close()

	impatient := metadata.AppendToOutgoingContext(m.ctx, api.NoWaitKey, "true")
	_, err = pb.NewKVClient(client.ActiveConnection()).Range(impatient, &pb.RangeRequest{Key: []byte("k")})
	if !strings.Contains(api.Explained(err), "waiting for m1=") {
		t.Errorf("a call that does not wait: %v", err)
	}
	send := func(h2 bool, method, path, body string) func() error {
		return func() error {
			web := http.Client{Transport: &http.Transport{TLSClientConfig: ca.Client("app"), ForceAttemptHTTP2: h2}}
			defer web.CloseIdleConnections()
			req, err := http.NewRequestWithContext(m.ctx, method, endpoint+path, strings.NewReader(body))
			if err != nil {
				return err
			}
			resp, err := web.Do(req)
			if err != nil {
				return err
			}
			if resp.Body.Close(); resp.StatusCode >= http.StatusMultipleChoices {
				return fmt.Errorf("%s over %s: %s", path, resp.Proto, resp.Status)
			}
			return nil
		}
	}
	watch, err := pb.NewWatchClient(client.ActiveConnection()).Watch(m.ctx)
	m.ok(watch, err)
	m.ok(nil, watch.Send(createRequest(1, "later")))
	requests := []func() error{
		func() error { _, err := client.Put(m.ctx, "k", strings.Repeat("v", 1<<20)); return err },
		func() error { _, err := watch.Recv(); return err },
		send(false, http.MethodPost, "/v3/kv/put", `{"key":"YQ=="}`), send(true, http.MethodPost, "/v3/kv/put", `{"key":"YQ=="}`),
		send(false, http.MethodPut, "/v2/keys/k?value=1", ""), send(true, http.MethodPut, "/v2/keys/k?value=1", ""),
	}
	results := make(chan error, len(requests))
	for _, request := range requests {
		go func() { results <- request() }()
	}
	for int(first.held.lobby.waiting.Load()) < len(requests) && len(results) == 0 {
		time.Sleep(time.Millisecond)
	}
	second := started(t, b)
	for range requests {
		m.ok(nil, <-results)
	}
	m.ok(second.Server().Put(m.ctx, &pb.PutRequest{Key: []byte("later")}, nil))
	if resp, err := watch.Recv(); err != nil || len(resp.Events) != 1 {
		t.Errorf("the watcher that waited: %v, %v", resp, err)
	}
	m.ok(nil, first.Close())
	text, err := os.ReadFile(a.AuditLog)
	m.ok(text, err)
	if n := strings.Count(string(text), `"user":"app","address":"127.0.0.1:`); n != len(requests)-1 {
		t.Errorf("%d writes are recorded with their client:\n%s", n, text)
	}
}

func TestLobby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &lobby{timeout: 7 * time.Second, ended: make(chan struct{})}
		wantRefusal := func(ctx context.Context, after time.Duration) {
			t.Helper()
			if began := time.Now(); l.await(ctx) != nil || time.Since(began) != after {
				t.Errorf("returned after %s, want a refusal after %s", time.Since(began), after)
			}
		}
		wantRefusal(t.Context(), 0)
		l.forming.Store(true)
		wantRefusal(t.Context(), l.timeout)
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wantRefusal(short, time.Second)
		front := new(rpc.Front)
		for range maxLobbyRequests {
			go func() {
				if l.await(t.Context()) != front {
					t.Error("a waiting request was refused")
				}
			}()
		}
		synctest.Wait()
		wantRefusal(t.Context(), 0)
		l.end(front)
		synctest.Wait()
	})
}

package remote_test

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/remote"
	"theseus/test/harness/cluster"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestConnectionFailures sees each failure in three ways, which must agree: as the error of an HTTP
// request, as that of a gRPC call, and by a diagnosis.
func TestConnectionFailures(t *testing.T) {
	plain, secure := httptest.NewServer(nil), httptest.NewUnstartedServer(nil)
	defer plain.Close()
	secure.EnableHTTP2 = true
	secure.StartTLS()
	defer secure.Close()
	closed := httptest.NewServer(nil)
	closed.Close()
	for _, c := range []struct {
		name, endpoint string
		want           facts.Cause
	}{
		{"a refused port", closed.URL, facts.Unreachable},
		{"an unknown authority", secure.URL, facts.BadCertificate},
		{"a server without TLS", "https://" + plain.Listener.Addr().String(), facts.TLSMismatch},
	} {
		t.Run(c.name, func(t *testing.T) {
			conf := &tls.Config{MinVersion: tls.VersionTLS12}
			web := &http.Client{Transport: &http.Transport{TLSClientConfig: conf}}
			response, err := web.Get(c.endpoint)
			if err == nil {
				must(t, response.Body.Close())
			}
			if got := remote.CauseOf(err); got != c.want {
				t.Errorf("HTTP: %v has cause %q", err, got)
			}

			scheme, address, _ := strings.Cut(c.endpoint, "://")
			creds := insecure.NewCredentials()
			if scheme == "https" {
				creds = credentials.NewTLS(conf)
			}
			conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(creds))
			must(t, err)
			defer func() { must(t, conn.Close()) }()
			_, err = pb.NewMaintenanceClient(conn).Status(t.Context(), &pb.StatusRequest{})
			if got := remote.CauseOf(err); got != c.want {
				t.Errorf("gRPC: %v has cause %q", err, got)
			}

			m := facts.Member{Endpoint: c.endpoint}
			if !remote.Diagnose(t.Context(), web, &m) || m.Cause != c.want {
				t.Errorf("diagnosis: %q has cause %q", m.Err, m.Cause)
			}
		})
	}
}

func TestSilentServer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer func() { must(t, l.Close()) }()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{l.Addr().String()}, Logger: zap.NewNop()})
	must(t, err)
	defer func() { _ = client.Close() }()
	err = remote.Bounded(t.Context(), time.Millisecond, func(ctx context.Context) error {
		_, err := client.Get(ctx, "k")
		return err
	})
	if got := remote.CauseOf(err); got != facts.NoResponse {
		t.Errorf("%v has cause %q", err, got)
	}
}

func TestLoginFailures(t *testing.T) {
	for name, binary := range map[string]func(*testing.T) cluster.Binary{
		"Theseus":  func(t *testing.T) cluster.Binary { return cluster.Theseus(t) },
		"etcd 3.5": func(t *testing.T) cluster.Binary { return cluster.Etcd(t, "3.5") },
	} {
		t.Run(name, func(t *testing.T) {
			c, ctx := cluster.New(t, cluster.Options{Size: 1, Binary: binary(t)}), t.Context()
			client, err := clientv3.New(clientv3.Config{Endpoints: c.Endpoints(), Logger: zap.NewNop()})
			must(t, err)
			defer func() { _ = client.Close() }()
			_, err1 := client.UserAdd(ctx, "root", "secret")
			_, err2 := client.UserGrantRole(ctx, "root", "root")
			_, err3 := client.AuthEnable(ctx)
			must(t, errors.Join(err1, err2, err3))

			if _, err := client.Authenticate(ctx, "root", "wrong"); remote.CauseOf(err) != facts.LoginRejected {
				t.Errorf("a wrong password: %v has cause %q", err, remote.CauseOf(err))
			}
			_, read := client.Get(ctx, "k")
			_, direct := pb.NewKVClient(client.ActiveConnection()).Range(ctx, &pb.RangeRequest{Key: []byte("k")})
			watch := <-client.Watch(ctx, "k")
			for call, err := range map[string]error{"read": read, "direct call": direct, "watch": watch.Err()} {
				if got := remote.CauseOf(err); got != facts.LoginRequired {
					t.Errorf("%s without a login: %v has cause %q", call, err, got)
				}
			}
		})
	}
}

func TestUnreadableFileIsNoRefusedLogin(t *testing.T) {
	err := &os.PathError{Op: "open", Path: filepath.Join(t.TempDir(), "password"), Err: os.ErrPermission}
	if remote.Denied(err) {
		t.Errorf("%v counts as a refused login", err)
	}
}

func TestParseReason(t *testing.T) {
	for _, c := range []struct {
		reason string
		cause  facts.Cause
		detail string // if it is not the reason
	}{
		{"", "", ""},
		{"ALARM NOSPACE", facts.AlarmActive, ""},
		{"etcdserver: corrupt cluster", facts.AlarmActive, ""},
		{"RAFT NO LEADER", facts.NoLeader, ""},
		{"RANGE ERROR:etcdserver: request timed out", facts.ServerError, ""},
		{"etcdserver: rpc not supported for learner", facts.NotForLearner, ""},
		{"/health reports false", facts.Other, ""},
		{"FENCED: its data differs", facts.Fenced, "its data differs"},
		{"etcdserver: not ready: it has no data; replace it", facts.Blocked, "it has no data; replace it"},
		{"RANGE ERROR:etcdserver: member's disk is stalled: a WAL sync", facts.DiskStalled, "a WAL sync"},
		{"RANGE ERROR:etcdserver: replication is stalled: this leader", facts.NoReplication, "this leader"},
	} {
		if c.detail == "" {
			c.detail = c.reason
		}
		if cause, detail := remote.ParseReason(c.reason); cause != c.cause || detail != c.detail {
			t.Errorf("%q: cause %q, detail %q", c.reason, cause, detail)
		}
	}
}

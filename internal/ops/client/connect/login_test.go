package connect

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"theseus/test/harness/cluster"
)

// enableAuth turns authentication on, and returns a file with root's password.
func enableAuth(t *testing.T, c *cluster.Cluster) string {
	t.Helper()
	cli, ctx := c.Client(0), t.Context()
	_, err := cli.UserAdd(ctx, "root", "secret")
	if err == nil {
		_, err = cli.UserGrantRole(ctx, "root", "root")
	}
	if err == nil {
		_, err = cli.AuthEnable(ctx)
	}
	if err != nil {
		t.Fatal(err)
	}
	return passwordFile(t, "secret")
}

func passwordFile(t *testing.T, password string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte(password+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func asRoot(c *cluster.Cluster, passwordFile string) Options {
	o := Options{Login: Login{User: "root", PasswordFile: passwordFile}, Logins: new(Logins)}
	for _, m := range c.Members {
		o.Endpoints = append(o.Endpoints, m.ClientURL())
	}
	return o
}

// TestLogin_wrongPassword checks that a rejected password delays further logins.
func TestLogin_wrongPassword(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.4")})
	enableAuth(t, c)
	o := asRoot(c, passwordFile(t, "guess"))
	for range 200 {
		if _, err := o.Client(); !errors.Is(err, rpctypes.ErrAuthFailed) {
			t.Fatalf("got %v, want a failed login", err)
		}
	}
	// 200 logins at the server would take long enough to raise the delay further.
	if delay := o.Logins.password.delay; delay == 0 || delay > 4*loginDelayMin {
		t.Errorf("the delay is %s after one burst of logins", delay)
	}
	if err := o.Logins.Explain(errors.New("writes stalled")); !strings.HasPrefix(err.Error(), "login as root failed") {
		t.Errorf("a failed step says: %v", err)
	}
}

func TestLogin_namesWhiteSpace(t *testing.T) {
	for password, named := range map[string]bool{"open sesame": false, "sesame ": true, "sesame\n  ": true} {
		s := newSession(new(Logins), "root", password)
		err := s.fail(&s.shared.password, rpctypes.ErrAuthFailed)
		if !errors.Is(err, rpctypes.ErrAuthFailed) || strings.Contains(err.Error(), "white space") != named {
			t.Errorf("%q: %v", password, err)
		}
	}
}

func TestLoginBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b loginBackoff
		for _, seconds := range []time.Duration{1, 2, 4, 8, 16, 30, 30} {
			b.fail(errTokensRejected)
			b.fail(errTokensRejected) // concurrent with the first
			time.Sleep(seconds*time.Second - time.Millisecond)
			early := b.blocked()
			time.Sleep(time.Millisecond)
			if early == nil || b.blocked() != nil {
				t.Fatalf("the delay is %s, want %d s", b.delay, seconds)
			}
		}
	})
}

// TestSession_rollingRestart checks that members which restart in quick succession, and so
// forget the token each time, do not trigger the backoff.
func TestSession_rollingRestart(t *testing.T) {
	s := newSession(nil, "root", "secret")
	for range 2 * tokenStrikes {
		reply := new(pb.AuthenticateResponse)
		if err := s.login(t.Context(), reply, func() error { reply.Token = "t"; return nil }); err != nil {
			t.Fatal(err)
		}
		s.requestFailed(time.Now(), tokenTrial+1, rpctypes.ErrInvalidAuthToken)
	}
}

// Of three members, only the one that has issued a simple token accepts it, as beside etcd 3.4 and 3.5.
func TestSession_triesTheNextMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(nil, "root", "secret")
		reply := new(pb.AuthenticateResponse)
		if err := s.login(t.Context(), reply, func() error { reply.Token = "simple.7"; return nil }); err != nil {
			t.Fatal(err)
		}
		calls := 0
		inTurn := func(context.Context, string, any, any, *grpc.ClientConn, ...grpc.CallOption) error {
			if calls++; calls%3 != 0 {
				return rpctypes.ErrGRPCInvalidAuthToken
			}
			return nil
		}
		if err := s.intercept(t.Context(), "", new(pb.PutRequest), nil, nil, inTurn); err != nil || calls != 3 {
			t.Errorf("after %d calls: %v", calls, err)
		}
	})
}

// TestLogin_tokensRejected uses real members with different JWT keys, so that each rejects
// the tokens of the other. Every login is a Raft entry, which lets the test count them.
func TestLogin_tokensRejected(t *testing.T) {
	t.Parallel()
	c := cluster.Prepare(t, cluster.Options{Size: 2, Binary: cluster.Etcd(t, "3.4")})
	for _, m := range c.Members {
		key := passwordFile(t, hex.EncodeToString([]byte(rand.Text())))
		m.Args = append(m.Args, "--auth-token", "jwt,sign-method=HS256,priv-key="+key, "--bcrypt-cost", "4")
		m.Start()
	}
	for _, m := range c.Members {
		m.WaitHealthy()
	}
	o := asRoot(c, enableAuth(t, c))
	first, err := o.Client(c.Members[0].ClientURL())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = first.Close() }()
	index := func() uint64 {
		s, err := first.Status(t.Context(), c.Members[0].ClientURL())
		if err != nil {
			t.Fatal(err)
		}
		return s.RaftIndex
	}
	cli, err := o.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cli.Close() }()
	before := index()
	var named atomic.Int64
	read := func() {
		for range 20 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			if _, err := cli.Get(ctx, "k"); errors.Is(err, errTokensRejected) {
				named.Add(1)
			} else if err != nil {
				t.Errorf("the error does not name the login: %v", err)
			}
			cancel()
		}
	}
	var readers sync.WaitGroup
	for range 10 {
		readers.Go(read)
	}
	readers.Wait()
	logins := index() - before
	if before == 0 || named.Load() == 0 || logins > 15 {
		t.Errorf("200 reads caused %d logins after index %d, and %d named the login as their failure", logins, before, named.Load())
	}
}

// TestLogin_afterRestart covers releases that reject a login which carries a stale token.
func TestLogin_afterRestart(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.3")})
	if _, err := c.Client().RoleAdd(t.Context(), "root"); err != nil {
		t.Fatal(err)
	}
	o := asRoot(c, enableAuth(t, c))
	cli, err := o.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cli.Close() }()
	if _, err := cli.Put(t.Context(), "k", "v"); err != nil { // so that the login is not replayed
		t.Fatal(err)
	}
	c.Members[0].Stop()
	c.Members[0].Start()
	if err := cluster.Eventually(t, func(ctx context.Context) error { _, err := cli.Get(ctx, "k"); return err }); err != nil {
		t.Error(err)
	}
}

// Without a token, etcd takes the name in the client's certificate for the user.
func TestLogin_afterRestartWithACertificate(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.4"), Args: []string{"--bcrypt-cost=4"}})
	o, m := asRoot(c, enableAuth(t, c)), c.Members[0]
	a, host := cluster.NewAuthority(t), cluster.FreeHost(t)
	a.Issue("both", "no user", 2, host)
	o.Endpoints = []string{"https://" + host + ":2379"}
	o.TLS.CertFile, o.TLS.KeyFile, o.TLS.TrustedCAFile = a.Path("both.pem"), a.Path("both.key"), a.Path("ca.pem")
	m.Args = []string{
		"--listen-client-urls", m.ClientURL() + "," + o.Endpoints[0], "--client-cert-auth",
		"--cert-file", o.TLS.CertFile, "--key-file", o.TLS.KeyFile, "--trusted-ca-file", o.TLS.TrustedCAFile,
	}
	restart := func() {
		m.Kill()
		m.Start()
		if err := cluster.Eventually(t, func(ctx context.Context) error { _, err := m.Status(ctx); return err }); err != nil {
			t.Fatal(err)
		}
	}
	restart()
	cli, err := o.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cli.Close() }()
	put, err := cli.Put(t.Context(), "k", "v")
	if err == nil { // this commits the database, so that the login is not replayed
		_, err = cli.Compact(t.Context(), put.Header.Revision)
	}
	if err != nil {
		t.Fatal(err)
	}
	restart()
	if _, err := cli.Get(t.Context(), "k"); err != nil {
		t.Error(err)
	}
}

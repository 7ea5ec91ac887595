package embed

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"theseus/config"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// trust is what the members of a test read their certificates and keys from.
type trust struct {
	t   *testing.T
	dir string
}

func (x trust) path(name string) string { return filepath.Join(x.dir, name) }

// write puts what the files of from hold into one.
func (x trust) write(name string, from ...string) {
	x.t.Helper()
	var all []byte
	for _, f := range from {
		b, err := os.ReadFile(f)
		if err != nil {
			x.t.Fatal(err)
		}
		all = append(all, b...)
	}
	if err := os.WriteFile(x.path(name), all, 0o600); err != nil {
		x.t.Fatal(err)
	}
}

// node gives the members the certificate of an authority.
func (x trust) node(a *cluster.Authority) {
	x.write("node.pem", a.Path("node.pem"))
	x.write("node.key", a.Path("node.key"))
}

// revoke writes a revocation list.
func (x trust) revoke(serials ...int64) {
	x.t.Helper()
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		x.t.Fatal(err)
	}
	list := &x509.RevocationList{Number: big.NewInt(int64(len(serials) + 1)), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour)}
	for _, n := range serials {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: big.NewInt(n), RevocationTime: time.Now()})
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, &x509.Certificate{SubjectKeyId: []byte{1}, KeyUsage: x509.KeyUsageCRLSign}, k)
	if err == nil {
		err = os.WriteFile(x.path("crl"), der, 0o600)
	}
	if err != nil {
		x.t.Fatal(err)
	}
}

// sign makes the key of the tokens.
func (x trust) sign() {
	x.t.Helper()
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		x.t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(k)
	if err == nil {
		err = os.WriteFile(x.path("jwt"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600)
	}
	if err != nil {
		x.t.Fatal(err)
	}
}

// members starts two that trust x.
func (x trust) members() (all []*Member, endpoint string) {
	a, b := pair(x.t)
	side := config.TLS{Cert: x.path("node.pem"), Key: x.path("node.key"), TrustedCA: x.path("ca.pem"), CRL: x.path("crl"), ClientCertAuth: true}
	initial := ""
	for _, c := range []*config.Config{a, b} {
		c.ListenPeerURLs[0].Scheme, c.ListenClientURLs[0].Scheme = "https", "https"
		c.AdvertisePeerURLs, c.AdvertiseClientURLs = c.ListenPeerURLs, c.ListenClientURLs
		c.ClientTLS, c.PeerTLS, c.AuthToken, c.BcryptCost = side, side, "jwt,sign-method=ES256,ttl=1h,priv-key="+x.path("jwt"), 4
		initial += "," + c.Name + "=" + c.ListenPeerURLs[0].String()
	}
	a.InitialCluster, b.InitialCluster = initial[1:], initial[1:]
	for _, c := range []*config.Config{a, b} {
		m, err := Start(c)
		if err != nil {
			x.t.Fatal(err)
		}
		all = append(all, m)
	}
	for _, m := range all {
		<-m.Ready()
	}
	return all, a.ListenClientURLs[0].String()
}

// load is clients that write all the time, over lasting connections and over new ones.
type load struct {
	t        *testing.T
	endpoint string
	tls      atomic.Pointer[tls.Config]
	stop     atomic.Bool
	writes   atomic.Int64
	wg       sync.WaitGroup
}

func (l *load) client() *clientv3.Client {
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{l.endpoint}, TLS: l.tls.Load(), Username: "root", Password: "p", DialTimeout: time.Minute, Logger: zap.NewNop()})
	if err != nil {
		l.t.Errorf("connect: %v", err)
	}
	return c
}

func (l *load) run(lasting bool) {
	c := l.client()
	for !l.stop.Load() && c != nil {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		if _, err := c.Put(ctx, "a", "b"); err != nil {
			l.t.Errorf("after %d writes, lasting=%v: %v", l.writes.Load(), lasting, err)
		}
		cancel()
		l.writes.Add(1)
		if !lasting {
			_ = c.Close()
			c = l.client()
		}
	}
	if c != nil {
		_ = c.Close()
	}
}

// some waits until the load has done some more with what is in force now.
func (l *load) some() {
	for until, end := l.writes.Load()+30, time.Now().Add(time.Minute); l.writes.Load() < until && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
}

// refused wants try to fail soon after the change that it is about.
func refused(t *testing.T, what string, try func(ctx context.Context) error) {
	t.Helper()
	for start := time.Now(); ; {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		err := try(ctx)
		cancel()
		if err != nil {
			return
		}
		if time.Since(start) > time.Minute {
			t.Errorf("%s is good after a minute", what)
			return
		}
	}
}

// asks makes a request over a connection of its own.
func asks(endpoint string, cfg *tls.Config, token string) func(ctx context.Context) error {
	return func(ctx context.Context) error {
		conn, err := grpc.NewClient(endpoint[len("https://"):], grpc.WithTransportCredentials(credentials.NewTLS(cfg)))
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		if token == "" {
			_, err = pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: "root", Password: "p"})
			return err
		}
		_, err = pb.NewKVClient(conn).Range(metadata.AppendToOutgoingContext(ctx, "token", token), &pb.RangeRequest{Key: []byte("a")})
		return err
	}
}

// TestTrustRotates changes authorities, certificates, revocations and the key of the tokens
// under members that are written to all the time: nothing fails, and what was good is refused.
func TestTrustRotates(t *testing.T) {
	short.SkipSlow(t)
	old, next := cluster.NewAuthority(t), cluster.NewAuthority(t)
	for i, a := range []*cluster.Authority{old, next} {
		for j, name := range []string{"node", "client", "stolen"} {
			a.Issue(name, "", int64(10*i+j+2), "127.0.0.1")
		}
	}
	x := trust{t, t.TempDir()}
	x.write("ca.pem", old.Path("ca.pem"))
	x.node(old)
	x.revoke()
	x.sign()
	members, endpoint := x.members()
	defer func() {
		for _, m := range members {
			_ = m.Close()
		}
	}()
	both, err := x509.SystemCertPool()
	if err != nil {
		both = x509.NewCertPool()
	}
	for _, a := range []*cluster.Authority{old, next} {
		ca, err := os.ReadFile(a.Path("ca.pem"))
		if err != nil {
			t.Fatal(err)
		}
		both.AppendCertsFromPEM(ca)
	}
	as := func(a *cluster.Authority, name string) *tls.Config {
		cfg := a.Client(name)
		cfg.RootCAs = both
		return cfg
	}
	l := &load{t: t, endpoint: endpoint}
	l.tls.Store(as(old, "client"))
	token := login(t, endpoint, as(old, "client"))
	for i := range 4 {
		l.wg.Go(func() { l.run(i%2 == 0) })
	}
	l.some()
	x.write("ca.pem", old.Path("ca.pem"), next.Path("ca.pem"))
	l.some()
	x.node(next)
	l.some()
	l.tls.Store(as(next, "client"))
	l.some()
	l.some() // the last of the old certificate has connected
	x.write("ca.pem", next.Path("ca.pem"))
	refused(t, "a certificate of the old authority", asks(endpoint, as(old, "client"), ""))
	if err := asks(endpoint, as(next, "stolen"), "")(t.Context()); err != nil {
		t.Error(err)
	}
	x.revoke(14)
	refused(t, "a revoked certificate", asks(endpoint, as(next, "stolen"), ""))
	x.sign()
	refused(t, "a token of the old key", asks(endpoint, as(next, "client"), token))
	l.some()
	l.stop.Store(true)
	l.wg.Wait()

	// The members themselves meet by what the files say now.
	if err := members[1].Close(); err != nil {
		t.Fatal(err)
	}
	if members[1], err = Start(members[1].cfg); err != nil {
		t.Fatal(err)
	}
	<-members[1].Ready()
	l.stop.Store(false)
	l.wg.Go(func() { l.run(false) })
	l.some()
	l.stop.Store(true)
	l.wg.Wait()
}

// login turns authentication on and returns a token.
func login(t *testing.T, endpoint string, cfg *tls.Config) string {
	t.Helper()
	cli, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, TLS: cfg, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cli.Close() }()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err = cli.UserAdd(ctx, "root", "p")
	if err == nil {
		_, err = cli.UserGrantRole(ctx, "root", "root")
	}
	if err == nil {
		_, err = cli.AuthEnable(ctx)
	}
	var r *clientv3.AuthenticateResponse
	if err == nil {
		r, err = cli.Authenticate(ctx, "root", "p")
	}
	if err != nil {
		t.Fatal(err)
	}
	return r.Token
}

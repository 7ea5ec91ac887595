package embed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"theseus/config"
	"theseus/internal/etcd/lockpb"
	"theseus/internal/serving/authservice"
	"theseus/internal/serving/fair"
	"theseus/test/harness/cluster"
)

// admitting is a member with a rate limits file and an audit log.
type admitting struct {
	*Member
	t   *testing.T
	ctx context.Context
}

func admittingConfig(t *testing.T) *config.Config {
	c, _ := pair(t)
	c.InitialCluster, c.BcryptCost = strings.Split(c.InitialCluster, ",")[0], 4
	dir := t.TempDir()
	c.RateLimitsFile, c.AuditLog = filepath.Join(dir, "limits.yaml"), filepath.Join(dir, "audit.log")
	if err := os.WriteFile(c.RateLimitsFile, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	return c
}

func newAdmitting(t *testing.T) admitting {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return admitting{started(t, admittingConfig(t)), t, ctx}
}

// ok fails the test if a call has failed.
func (m admitting) ok(_ any, err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m admitting) client(user string) *clientv3.Client {
	m.t.Helper()
	cfg := clientv3.Config{Endpoints: []string{m.ClientAddrs()[0].String()}, Logger: zap.NewNop(), DialTimeout: time.Minute}
	if user != "" {
		cfg.Username, cfg.Password = user, "secret"
	}
	c, err := clientv3.New(cfg)
	m.ok(c, err)
	m.t.Cleanup(func() { c.Close() })
	return c
}

// enableAuth adds root and alice, who may use the keys that begin with "a". It returns a token of alice.
func (m admitting) enableAuth() string {
	c := m.client("")
	m.ok(c.UserAdd(m.ctx, "root", "secret"))
	m.ok(c.UserGrantRole(m.ctx, "root", "root"))
	m.ok(c.UserAdd(m.ctx, "alice", "secret"))
	m.ok(c.RoleAdd(m.ctx, "a"))
	m.ok(c.RoleGrantPermission(m.ctx, "a", "a", "b", clientv3.PermissionType(clientv3.PermReadWrite)))
	m.ok(c.UserGrantRole(m.ctx, "alice", "a"))
	m.ok(c.AuthEnable(m.ctx))
	login, err := c.Authenticate(m.ctx, "alice", "secret")
	m.ok(login, err)
	return login.Token
}

// putJSON writes the key "aj" through the gateway, and claims to come from elsewhere.
func (m admitting) putJSON(token string) error {
	req, err := http.NewRequestWithContext(m.ctx, http.MethodPost, "http://"+m.ClientAddrs()[0].String()+"/v3/kv/put", strings.NewReader(`{"key":"YWo="}`))
	m.ok(req, err)
	req.Header.Set("Authorization", token)
	req.Header.Set("Grpc-Metadata-Theseus-Client-Address-Bin", "ZWxzZXdoZXJl")
	resp, err := http.DefaultClient.Do(req)
	m.ok(resp, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return errors.New(string(body))
	}
	return err
}

func TestAuditLog(t *testing.T) {
	t.Parallel()
	m := newAdmitting(t)
	inProcess := authservice.WithCredentials(m.ctx, authservice.Credentials{Token: m.enableAuth()})
	alice, root := m.client("alice"), m.client("root")
	m.ok(alice.Put(m.ctx, "a1", "secret"))
	m.ok(alice.Get(m.ctx, "a1"))
	if _, err := alice.Put(m.ctx, "z", "secret"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Fatal(err)
	}
	m.ok(alice.Txn(m.ctx).Then(clientv3.OpDelete("a1"), clientv3.OpPut("a2", "secret")).Else(clientv3.OpPut("a3", "")).Commit())
	m.ok(nil, m.putJSON(authservice.CredentialsOf(inProcess).Token))
	m.ok(m.Server().Put(inProcess, &pb.PutRequest{Key: []byte("a4")}, nil))
	m.ok(m.Server().LeaseGrant(inProcess, &pb.LeaseGrantRequest{ID: 10, TTL: 600}))
	m.ok(lockpb.NewLockClient(alice.ActiveConnection()).Lock(m.ctx, &lockpb.LockRequest{Name: []byte("alock"), Lease: 10}))
	m.ok(alice.Revoke(m.ctx, 10))
	m.ok(root.Compact(m.ctx, 3))
	m.ok(root.MemberUpdate(m.ctx, m.Server().ID(), texts(m.cfg.AdvertisePeerURLs)))
	m.ok(root.UserChangePassword(m.ctx, "alice", "secret2"))
	m.ok(root.AuthDisable(m.ctx))
	m.ok(m.Server().RoleDelete(m.ctx, &pb.AuthRoleDeleteRequest{Role: "a"}))
	m.ok(nil, m.Close())

	text, err := os.ReadFile(m.cfg.AuditLog)
	m.ok(text, err)
	var got []string
	for line := range strings.Lines(string(text)) {
		var r struct {
			Time                          time.Time
			User, Address, Method, Result string
			Keys                          []struct{ Op, Key string }
			Revision                      int64
		}
		m.ok(nil, json.Unmarshal([]byte(line), &r))
		if r.Time.IsZero() || strings.Contains(line, "secret") {
			t.Errorf("no time, or a secret: %s", line)
		}
		host, _, _ := strings.Cut(r.Address, ":")
		got = append(got, fmt.Sprintf("%s@%s %s %v %d %s", r.User, host, r.Method, r.Keys, r.Revision, r.Result))
	}
	want := []string{
		"@127.0.0.1 UserAdd [] 1 ok",
		"@127.0.0.1 UserGrantRole [] 1 ok",
		"@127.0.0.1 UserAdd [] 1 ok",
		"@127.0.0.1 RoleAdd [] 1 ok",
		"@127.0.0.1 RoleGrantPermission [{readwrite a}] 1 ok",
		"@127.0.0.1 UserGrantRole [] 1 ok",
		"@127.0.0.1 AuthEnable [] 1 ok",
		"alice@127.0.0.1 Put [{put a1}] 2 ok",
		"alice@127.0.0.1 Put [{put z}] 0 etcdserver: permission denied",
		"alice@127.0.0.1 Txn [{delete a1} {put a2}] 3 ok",
		"alice@127.0.0.1 Put [{put aj}] 4 ok",
		"alice@in-process Put [{put a4}] 5 ok",
		"alice@in-process LeaseGrant [] 5 ok",
		"alice@127.0.0.1 Txn [{put alock/a}] 6 ok",
		"alice@127.0.0.1 LeaseRevoke [] 7 ok",
		"root@127.0.0.1 Compact [] 7 ok",
		"root@127.0.0.1 MemberUpdate [] 7 ok",
		"root@127.0.0.1 UserChangePassword [] 7 ok",
		"root@127.0.0.1 AuthDisable [] 7 ok",
		"@in-process RoleDelete [] 7 ok",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// TestCertificateNamesTheUser: as with Kubernetes, authentication is off.
func TestCertificateNamesTheUser(t *testing.T) {
	t.Parallel()
	ca, c := cluster.NewAuthority(t), admittingConfig(t)
	ca.Issue("node", "", 2, "127.0.0.1")
	ca.Issue("app", "app", 3)
	c.ListenClientURLs[0].Scheme = "https"
	c.AdvertiseClientURLs = c.ListenClientURLs
	c.ClientTLS = config.TLS{Cert: ca.Path("node.pem"), Key: ca.Path("node.key"), TrustedCA: ca.Path("ca.pem")}
	m := admitting{t: t, ctx: t.Context()}
	m.ok(nil, os.WriteFile(c.RateLimitsFile, []byte("users: {app: {requests-per-second: 0.0001}}"), 0o600))
	m.Member = started(t, c)
	endpoint := c.ListenClientURLs[0].String()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, TLS: ca.Client("app"), Logger: zap.NewNop()})
	m.ok(client, err)
	defer client.Close()
	m.ok(client.Put(m.ctx, "a", ""))
	for _, h2 := range []bool{false, true} {
		web := http.Client{Transport: &http.Transport{TLSClientConfig: ca.Client("app"), ForceAttemptHTTP2: h2}}
		resp, err := web.Post(endpoint+"/v3/kv/put", "application/json", strings.NewReader(`{"key":"YQ=="}`))
		m.ok(resp, err)
		resp.Body.Close()
		web.CloseIdleConnections()
	}
	m.ok(nil, m.Close())
	text, err := os.ReadFile(c.AuditLog)
	m.ok(text, err)
	if strings.Count(string(text), `"user":"app","address":"127.0.0.1:`) != 3 || strings.Count(string(text), "too many requests") != 2 {
		t.Errorf("want one write of app and two refusals:\n%s", text)
	}
}

// limit rewrites the limits file, and waits until a get of c is refused or admitted.
func (m admitting) limit(text string, c *clientv3.Client, refused bool) {
	m.t.Helper()
	m.ok(nil, os.WriteFile(m.cfg.RateLimitsFile+".new", []byte(text), 0o600))
	m.ok(nil, os.Rename(m.cfg.RateLimitsFile+".new", m.cfg.RateLimitsFile))
	for {
		_, err := c.Get(m.ctx, "a")
		m.ok(nil, m.ctx.Err())
		if tooMany(err) == refused {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func tooMany(err error) bool {
	return err != nil && strings.Contains(err.Error(), "etcdserver: too many requests")
}

func TestRateLimitsCoverEveryEntryPoint(t *testing.T) {
	t.Parallel()
	m := newAdmitting(t)
	token := m.enableAuth()
	alice, root := m.client("alice"), m.client("root")
	lease, err := alice.Grant(m.ctx, 600)
	m.ok(lease, err)
	m.limit("users: {alice: {requests-per-second: 0.0001}}", alice, true)

	errOf := func(_ any, err error) error { return err }
	stream, err := pb.NewKVClient(alice.ActiveConnection()).RangeStream(m.ctx, &pb.RangeRequest{Key: []byte("a")})
	m.ok(stream, err)
	for name, err := range map[string]error{
		"put":          errOf(alice.Put(m.ctx, "a", "")),
		"interceptor":  errOf(alice.MemberList(m.ctx)),
		"lock":         errOf(lockpb.NewLockClient(alice.ActiveConnection()).Lock(m.ctx, &lockpb.LockRequest{Name: []byte("alock")})),
		"range stream": errOf(stream.Recv()),
		"JSON":         m.putJSON(token),
		"in-process":   errOf(m.Server().Range(authservice.WithCredentials(m.ctx, authservice.Credentials{Token: token}), &pb.RangeRequest{Key: []byte("a")})),
	} {
		if !tooMany(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
	m.ok(alice.KeepAliveOnce(m.ctx, lease.ID))
	m.ok(pb.NewMaintenanceClient(alice.ActiveConnection()).Status(m.ctx, &pb.StatusRequest{}))
	m.ok(alice.Revoke(m.ctx, lease.ID))
	m.ok(root.Put(m.ctx, "abig", strings.Repeat("x", 1<<20)))

	m.limit("default: {bytes-per-second: 2KB}", alice, false)
	m.ok(alice.Get(m.ctx, "abig"))
	if _, err := alice.Get(m.ctx, "a"); !tooMany(err) {
		t.Errorf("after a response of 1 MiB at 2 KiB a second: %v", err)
	}
}

func TestStartRefusesBadAdmissionFiles(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*config.Config){
		"--rate-limits-file": func(c *config.Config) { c.RateLimitsFile += ".missing" },
		"--audit-log":        func(c *config.Config) { c.AuditLog = filepath.Join(c.AuditLog, "missing", "log") },
	} {
		c := admittingConfig(t)
		change(c)
		if _, err := Start(c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want an error about %s", err, want)
		}
	}
}

const exampleLimits = `
default: &usual
  requests-per-second: 1_000
  bytes-per-second: 10MB
anonymous: {requests-per-second: 0.5}
users:
  root:
  1.30: {bytes-per-second: 4096}
  no: *usual
`

func TestParseLimits(t *testing.T) {
	usual := fair.Limit{Requests: 1000, Bytes: 10 << 20}
	want := fair.Limits{Default: usual, Anonymous: fair.Limit{Requests: 0.5}, Users: map[string]fair.Limit{"root": {}, "1.30": {Bytes: 4096}, "no": usual}}
	if got, err := parseLimits([]byte(exampleLimits)); err != nil || !cmp.Equal(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
	if got, err := parseLimits([]byte("# nothing\n")); err != nil || !got.Empty() {
		t.Errorf("a file without entries: %+v, %v", got, err)
	}
	for text, want := range map[string]string{
		"user: {}":                            `line 1: unknown key "user"`,
		"default:\n  requests: 1":             `line 2: unknown key "requests"`,
		"default: {requests-per-second: 0}":   "give a positive amount",
		"default: {requests-per-second: NaN}": "give a positive amount",
		"default: {requests-per-second: 1K}":  "give a positive amount",
		"default: {bytes-per-second: fast}":   "such as 10MB",
		"users: {a: {}, a: {}}":               "appears twice",
		`users: {"": {}}`:                     "under anonymous",
		"users: [a]":                          "expected entries",
		"default: {}\n---\nusers: {}":         "one YAML document",
		"default: {":                          "not valid YAML",
	} {
		if _, err := parseLimits([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

func TestParseLimitsMergeKey(t *testing.T) {
	const text = `default: &slow {requests-per-second: 100, bytes-per-second: 1000}
anonymous: &small {<<: *slow, bytes-per-second: 10}
users:
  <<: {merged: *slow, own: *slow}
  own: {requests-per-second: 5, <<: *slow}
  nested: {<<: *small}
  list: {<<: [{bytes-per-second: 7}, *slow]}
  itself: &loop {<<: *loop, requests-per-second: 1}
`
	want := map[string]fair.Limit{
		"merged": {Requests: 100, Bytes: 1000}, "own": {Requests: 5, Bytes: 1000}, "nested": {Requests: 100, Bytes: 10},
		"list": {Requests: 100, Bytes: 7}, "itself": {Requests: 1},
	}
	if got, err := parseLimits([]byte(text)); err != nil || !cmp.Equal(got.Users, want) {
		t.Errorf("%+v, %v", got, err)
	}
	if _, err := parseLimits([]byte("default: {<<: 5}")); err == nil || !strings.Contains(err.Error(), "line 1: only a mapping") {
		t.Errorf("a merged number: %v", err)
	}
}

func FuzzParseLimits(f *testing.F) {
	f.Add([]byte(exampleLimits))
	f.Fuzz(func(t *testing.T, text []byte) {
		if limits, err := parseLimits(text); err == nil && !(limits.Default.Requests >= 0 && limits.Default.Bytes >= 0) {
			t.Errorf("accepted %+v", limits.Default)
		}
	})
}

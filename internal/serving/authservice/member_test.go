package authservice

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/protobuf/proto"

	"theseus/internal/etcd/version"
	"theseus/internal/statemachine/applied"
	"theseus/internal/statemachine/machine"
	"theseus/test/harness/statetest"
)

const (
	tokenTTL       = 5 * time.Minute
	requestTimeout = 7 * time.Second
)

// testMember is a member without Raft: the real state machine applies each proposal at once.
type testMember struct {
	*Accounts
	t       *testing.T
	store   *statetest.Store
	spec    string
	catchUp func() error // a read-index round; nil if the member is up to date
}

// newMember returns a member with authentication on. Its users are root and alice, who may read
// the keys below app/. A user's password is the same as the name.
func newMember(t *testing.T, spec string) *testMember {
	t.Helper()
	m, ctx := start(t, statetest.New(t), spec), t.Context()
	m.ok(m.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: "reader"}))
	m.ok(m.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: "reader", Perm: &authpb.Permission{PermType: authpb.READ, Key: []byte("app/"), RangeEnd: []byte("app0")}}))
	for user, role := range map[string]string{"root": "root", "alice": "reader"} {
		m.ok(m.UserAdd(ctx, &pb.AuthUserAddRequest{Name: user, Password: user}))
		m.ok(m.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: user, Role: role}))
	}
	m.ok(m.AuthEnable(ctx, &pb.AuthEnableRequest{}))
	return m
}

func start(t *testing.T, store *statetest.Store, spec string) *testMember {
	t.Helper()
	m := &testMember{t: t, store: store, spec: spec}
	who, err := NewIdentities(&store.State, m, spec, tokenTTL)
	if err != nil {
		t.Fatal(err)
	}
	m.Accounts = NewAccounts(m, who, bcrypt.MinCost, zap.NewNop())
	return m
}

func (m *testMember) restart() *testMember { return start(m.t, m.store.Restart(), m.spec) }

// jwtSpec returns an --auth-token value for tokens that are signed with secret.
func jwtSpec(t *testing.T, secret string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte(secret), 0o600); err != nil {
		t.Fatal(err)
	}
	return "jwt,sign-method=HS256,ttl=5m,priv-key=" + path
}

func (m *testMember) ok(_ proto.Message, err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// login returns the context of a client that has logged in.
func (m *testMember) login(user string) context.Context {
	m.t.Helper()
	resp, err := m.Authenticate(m.t.Context(), &pb.AuthenticateRequest{Name: user, Password: user})
	m.ok(resp, err)
	return WithCredentials(m.t.Context(), Credentials{Token: resp.Token})
}

func mayRead(key string) Check {
	return func(st *applied.Store, h *pb.RequestHeader) error {
		return st.Machine.Auth().Check(h.Username, h.AuthRevision, []byte(key), nil, authpb.READ)
	}
}

// read authorizes a read of key.
func (m *testMember) read(ctx context.Context, key string) error {
	return m.who.Reading(ctx, mayRead(key), func() error { return nil })
}

func expect(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func errOf(_ proto.Message, err error) error { return err }

func (*testMember) Header(int64) *pb.ResponseHeader { return &pb.ResponseHeader{} }
func (*testMember) Allowed(version.Feature) bool    { return true }
func (m *testMember) Commit() uint64                { return m.store.Applied.Current() }

func (*testMember) LoginTurn(context.Context) (func(), error) { return func() {}, nil }
func (*testMember) LoginNeedsPassword() bool                  { return false }
func (*testMember) DateToken(context.Context, string)         {}

func (m *testMember) WaitApplied(ctx context.Context, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return m.store.Applied.Wait(ctx, index)
}

func (m *testMember) LinearizableReadNotify(context.Context) error {
	catchUp := m.catchUp
	if m.catchUp = nil; catchUp == nil {
		return nil
	}
	return catchUp()
}

func (m *testMember) ProposeAsAdmin(ctx context.Context, field int, r proto.Message) (proto.Message, error) {
	h, err := m.who.Identify(ctx, CredentialsOf(ctx))
	if err != nil {
		return nil, err
	}
	return m.apply(field, r, h)
}

func (m *testMember) ProposeAsNobody(_ context.Context, field int, r proto.Message) (proto.Message, error) {
	return m.apply(field, r, nil)
}

func (m *testMember) apply(field int, r proto.Message, h *pb.RequestHeader) (proto.Message, error) {
	result := m.store.Apply(field, r, h)
	for _, e := range result.Effects {
		switch e := e.(type) {
		case machine.TokenAssigned:
			m.who.Tokens.Assign(e.Token, e.User, time.Now())
		case machine.TokensDropped:
			if e.User == "" {
				m.who.Tokens.DropAll()
			} else {
				m.who.Tokens.Drop(e.User)
			}
		}
	}
	return result.Resp, result.Err
}

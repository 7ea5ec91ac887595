package server

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/proto"

	"theseus/access"
	"theseus/api"
	"theseus/internal/admission"
	"theseus/internal/audit"
	"theseus/internal/fair"
	"theseus/internal/meter"
	"theseus/internal/wait"
	"theseus/lessor"
	"theseus/membership"
	"theseus/replica"
)

// This file connects the blocking methods to the admission controller; start.go does the same for
// the Start methods. Both describe a request with describe and its end with result.

// wireAdmission creates the admission controller.
func (s *Server) wireAdmission(metrics meter.Set) {
	s.admitting = &admitting{Leases: s.Leases, Changes: s.Changes, server: s}
	s.leases, s.revoke = s.Leases, s.leaseRevoke
	s.admission = admission.New(admission.Options{Timeout: s.o.requestTimeout(), Audit: s.o.AuditLog, Metrics: metrics})
	if s.o.RateLimits != nil {
		s.admission.SetLimits(s.o.RateLimits())
	}
}

// admittedKey marks the context of an admitted request. Its value is an enclosing.
type admittedKey struct{}

// enclosing tells what has been done for the request that a context belongs to.
type enclosing int

const (
	// charged: the rate limits have admitted it. Its reads and writes, such as those of a lock, are
	// still queued and audited one by one.
	charged enclosing = iota + 1
	// recorded: it is itself a change, so nothing that it calls is admitted again.
	recorded
)

// errPanicked is the audited result of a request whose handler did not return.
var errPanicked = errors.New("panic in handler")

// Admit passes a request through admission, and calls serve if it may run. The client is taken from
// ctx. Package rpc calls it for methods that have no Start form. req is nil for the start of a
// stream, and serve may be nil.
func (s *kvService) Admit(ctx context.Context, req proto.Message, serve func(context.Context) Outcome) Outcome {
	outer, _ := ctx.Value(admittedKey{}).(enclosing)
	if serve == nil {
		serve = func(context.Context) Outcome { return Outcome{} }
	}
	if outer == recorded {
		return serve(ctx)
	}
	who := access.CredentialsOf(ctx)
	id, known := s.Known(who, time.Now())
	call := &admission.Call{Origin: admission.OriginOf(ctx), User: id.User, Nested: outer == charged}
	changes := audit.Describe(req, nil) != nil
	s.describe(call, req, changes, known)
	o := Outcome{Err: errPanicked}
	defer func() { // also after a panic, which must not leak the capacity
		if call.Audited && call.User == "" {
			call.User = s.userOf(who) // this member may have applied the login meanwhile
		}
		s.admission.Finish(call, s.result(call, req, o))
	}()
	if err := s.admission.WaitPatiently(ctx, call); err != nil {
		o.Err = err
		return o
	}
	inner := charged
	if changes {
		inner = recorded
	}
	o = serve(context.WithValue(ctx, admittedKey{}, inner))
	if raised := s.pendingAlarm(o.Err); raised != nil {
		s.awaitAlarm(ctx, raised)
	}
	return o
}

// AdmitWatcher charges the request for a new watcher to the client's rate limit, if the limit has room
// for it now. If not, the caller passes it to Admit with admission.WithPatience.
func (s *kvService) AdmitWatcher(ctx context.Context, req *pb.WatchRequest) bool {
	if !s.admission.Limiting() {
		return true
	}
	call := &admission.Call{Origin: admission.OriginOf(ctx), User: s.userOf(access.CredentialsOf(ctx)), Bytes: api.Size(req)}
	return s.admission.Reserve(call) == 0
}

// pendingAlarm returns what to wait for before a client gets err, or nil. As with etcd, a client that is
// refused for lack of space must find the alarm in the list.
func (s *kvService) pendingAlarm(err error) <-chan struct{} {
	if !errors.Is(err, api.ErrNoSpace) {
		return nil
	}
	return s.alarms.RaisingNoSpace()
}

// awaitAlarm is bounded by the request timeout of the alarm's proposal.
func (s *kvService) awaitAlarm(ctx context.Context, raised <-chan struct{}) {
	select {
	case <-raised:
	case <-ctx.Done():
	case <-s.done:
	}
}

// admitted is Admit for a method with a typed response.
func admitted[T proto.Message](ctx context.Context, s *kvService, req proto.Message, serve func(context.Context) (T, error)) (T, error) {
	o := s.Admit(ctx, req, func(ctx context.Context) Outcome { return outcome(serve(ctx)) })
	return replica.Answer[T](o.Resp, o.Err)
}

// admitField is admit for an entry of a known kind. Lease revocations and compactions relieve a member,
// so they are refused only at twice the apply backlog.
func (s *proposer) admitField(field int) error {
	err := s.admit()
	relieves := field == api.FieldLeaseRevoke || field == api.FieldCompaction
	if relieves && errors.Is(err, api.ErrTooManyRequests) && s.node.Commit() <= s.state.Applied.Current()+2*maxBacklog {
		return nil
	}
	return err
}

// admitV2 passes a request of the v2 API through admission. user is the name that the caller has
// authenticated, or "". change describes a write, and is nil for a read; serve may complete it. serve
// returns the size of the response. As in v3, only writes of keys occupy the write window: the other
// changes read their body in serve, which takes as long as the client likes.
func (s *kvService) admitV2(ctx context.Context, user string, bytes int, change *audit.Record, serve func() (int, error)) error {
	call := &admission.Call{Origin: admission.OriginOf(ctx), User: user, Bytes: bytes, Audited: change != nil && s.admission.Auditing()}
	if change != nil && len(change.Keys) > 0 {
		call.Cost = fair.OpCost + int64(bytes)
	}
	result := admission.Result{Record: change}
	defer func() { s.admission.Finish(call, result) }()
	inDoubt := false
	if result.Err = s.admission.WaitPatiently(ctx, call); result.Err == nil {
		result.Bytes, result.Err = serve() // it checks the permissions before it proposes
		inDoubt = outcomeUnknown(result.Err)
	}
	if change != nil {
		change.Refused = result.Err != nil && !inDoubt
	}
	return result.Err
}

// userOf returns the user that the credentials prove, or "".
func (s *kvService) userOf(c Credentials) string {
	who, _ := s.Known(c, time.Now())
	return who.User
}

// describe fills in the size, the cost and the class of a request. A write whose token is not known
// gets no cost: it may wait seconds for the token, and must not occupy the write window meanwhile.
func (s *kvService) describe(c *admission.Call, req proto.Message, changes, known bool) {
	if req == nil {
		return
	}
	c.Audited = changes && s.admission.Auditing()
	if changes || s.admission.Limiting() {
		c.Bytes = api.Size(req)
	}
	switch req.(type) {
	case *pb.PutRequest, *pb.DeleteRangeRequest, *pb.TxnRequest, *pb.LeaseGrantRequest:
		if changes && known {
			c.Cost = int64(c.Bytes) + fair.OpCost*replica.WriteKeys(s.state.Now().Machine.KV(), req)
		}
	case *pb.LeaseKeepAliveRequest, *pb.LeaseRevokeRequest, *pb.CompactionRequest,
		*pb.StatusRequest, *healthpb.HealthCheckRequest, *healthpb.HealthListRequest:
		c.Priority = true
	case *pb.AuthenticateRequest:
		// etcd's Go client logs in before it opens a stream, so a refused login would cost it its leases.
		// Password checks have a queue of their own.
		c.Priority = true
	}
}

// result describes the end of a request.
func (s *kvService) result(c *admission.Call, req proto.Message, o Outcome) admission.Result {
	r := admission.Result{Err: o.Err}
	if o.Err != nil {
		o = Outcome{}
	}
	if s.admission.Limiting() {
		if o.Resp != nil && !c.Nested { // the enclosing request is charged for the response that leaves
			r.Bytes = api.Size(o.Resp)
		}
		for _, kv := range o.Range.KVs {
			r.Bytes += len(kv)
		}
	}
	if c.Audited {
		if r.Record = audit.Describe(req, o.Resp); r.Record != nil && r.Err == nil && r.Record.Revision == 0 {
			r.Record.Revision = s.Revision()
		}
		if r.Record != nil && r.Err != nil {
			r.Record.Refused = !outcomeUnknown(r.Err) || !s.mayChange(c.User, r.Record.Keys)
		}
	}
	return r
}

// hugeKeys is the number of keys above which scans run one at a time.
const hugeKeys = 1 << 16

// scanTurn waits until a read of so many keys may run. On success the caller must call release.
func (s *kvService) scanTurn(ctx context.Context, keys int64) (release func(), err error) {
	switch {
	case keys <= replica.LightKeys:
		return func() {}, ctx.Err()
	case keys > hugeKeys:
		return s.turn(ctx, admission.HugeScan, keys)
	}
	return s.turn(ctx, admission.Scan, keys)
}

func (s *kvService) turn(ctx context.Context, kind admission.Work, cost int64) (release func(), err error) {
	call := admission.Call{Origin: admission.OriginOf(ctx), User: s.userOf(access.CredentialsOf(ctx))}
	if release, err = s.admission.Acquire(ctx, kind, &call, cost); err == nil && ctx.Err() != nil {
		release()
		return nil, ctx.Err()
	}
	return release, err
}

// LoginTurn waits until a password may be checked.
func (s *kvService) LoginTurn(ctx context.Context) (release func(), err error) {
	return s.turn(ctx, admission.Login, 1)
}

// limitsEvery is how often Options.RateLimits is called.
const limitsEvery = time.Second

// followLimits applies changes of the rate limits.
func (s *kvService) followLimits(ctx context.Context) {
	if s.o.RateLimits == nil {
		return
	}
	for range wait.Every(ctx, limitsEvery, nil) {
		s.admission.SetLimits(s.o.RateLimits())
	}
}

// admitting has the methods of the lease and membership services, and passes their changes through
// admission, for callers in this process. Changes of users, roles and alarms pass it in
// host.ProposeAsAdmin. The type is embedded in Server, so that the methods stay in the method set of
// a Server value.
type admitting struct {
	*lessor.Leases
	*membership.Changes
	server *Server
}

// LeaseGrant makes a lease.
func (s *admitting) LeaseGrant(ctx context.Context, r *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	return admitted(ctx, s.server.kvService, r, func(ctx context.Context) (*pb.LeaseGrantResponse, error) { return s.Leases.LeaseGrant(ctx, r) })
}

// LeaseRevoke ends a lease and deletes its keys.
func (s *admitting) LeaseRevoke(ctx context.Context, r *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	return admitted(ctx, s.server.kvService, r, func(ctx context.Context) (*pb.LeaseRevokeResponse, error) { return s.server.leaseRevoke(ctx, r) })
}

// MemberAdd adds a member.
func (s *admitting) MemberAdd(ctx context.Context, r *pb.MemberAddRequest) (*pb.MemberAddResponse, error) {
	return admitted(ctx, s.server.kvService, r, func(ctx context.Context) (*pb.MemberAddResponse, error) { return s.Changes.MemberAdd(ctx, r) })
}

// MemberRemove removes a member.
func (s *admitting) MemberRemove(ctx context.Context, r *pb.MemberRemoveRequest) (*pb.MemberRemoveResponse, error) {
	return admitted(ctx, s.server.kvService, r, func(ctx context.Context) (*pb.MemberRemoveResponse, error) { return s.Changes.MemberRemove(ctx, r) })
}

// MemberUpdate changes the peer URLs of a member.
func (s *admitting) MemberUpdate(ctx context.Context, r *pb.MemberUpdateRequest) (*pb.MemberUpdateResponse, error) {
	return admitted(ctx, s.server.kvService, r, func(ctx context.Context) (*pb.MemberUpdateResponse, error) { return s.Changes.MemberUpdate(ctx, r) })
}

// MemberPromote gives a learner a vote.
func (s *admitting) MemberPromote(ctx context.Context, r *pb.MemberPromoteRequest) (*pb.MemberPromoteResponse, error) {
	return admitted(ctx, s.server.kvService, r, func(ctx context.Context) (*pb.MemberPromoteResponse, error) { return s.Changes.MemberPromote(ctx, r) })
}

package bench

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	clientPatience = 10 * time.Second       // more than the server's request timeout of 7 s
	requestEvery   = 125 * time.Millisecond // of one client, which takes the kinds in turn
	steadyLength   = 15 * time.Second       // how long requests are sent to a steadily slow disk
	afterFreeze    = 3 * time.Second        // how long they are sent after a single freeze
	settleTime     = 2 * time.Second        // of requests before the fault, which are not counted
	cellLeaseTTL   = 10                     // seconds
)

// requestKind is what a client of the slow-disk matrix sends.
type requestKind int

const (
	putRequest requestKind = iota
	readRequest
	renewRequest
	requestKinds
)

func (k requestKind) String() string { return [...]string{"put", "read", "keep-alive"}[k] }

// reply is how one request ended.
type reply struct {
	kind   requestKind
	member string
	took   time.Duration
	err    error
}

// memberClient is a client that knows one member, and holds one lease.
type memberClient struct {
	*member
	cli   *clientv3.Client
	lease clientv3.LeaseID
	role  string // of the member when the fault began
}

// play runs the scenario on a new cluster of the target.
func (s scenario) play(ctx context.Context, t Target, allFiles bool) ([]reply, error) {
	c, err := newCluster(t, s.members)
	if err != nil {
		return nil, err
	}
	defer c.remove()
	defer c.kill() // an orderly stop can take etcd seconds
	for _, m := range c.members {
		m.pollEvery = 100 * time.Millisecond
	}
	if err := c.start(); err != nil {
		return nil, err
	}
	clis, closeAll, err := c.clients(s.members)
	if err != nil {
		return nil, err
	}
	defer closeAll()
	clients, err := s.prepare(ctx, c, clis)
	if err != nil {
		return nil, err
	}
	end, err := s.slowDown(clients, allFiles)
	defer end()
	if err != nil {
		return nil, err
	}
	if s.steady {
		return sendFor(ctx, clients, steadyLength), nil
	}
	// The first request is a put, so a sync begins now. Ending the fault releases every sync that waits.
	defer time.AfterFunc(s.sync, end).Stop()
	return sendFor(ctx, clients, s.sync+afterFreeze), nil
}

// prepare grants the leases, kills a follower if the scenario has one down, and lets the cluster
// settle under load. It returns the clients of the running members, the leader's first.
func (s scenario) prepare(ctx context.Context, c *cluster, clis []*clientv3.Client) ([]memberClient, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var clients []memberClient
	for i, cli := range clis {
		granted, err := cli.Grant(ctx, cellLeaseTTL)
		if err != nil {
			return nil, fmt.Errorf("grant a lease: %w", err)
		}
		clients = append(clients, memberClient{member: c.members[i], cli: cli, lease: granted.ID})
	}
	if s.oneDown {
		if err := leaderFirst(ctx, clients); err != nil {
			return nil, err
		}
		last := len(clients) - 1
		if err := clients[last].cmd.Process.Kill(); err != nil {
			return nil, err
		}
		clients = clients[:last]
	}
	for _, r := range sendFor(ctx, clients, settleTime) {
		if r.err != nil {
			return nil, fmt.Errorf("a %s failed before the fault (is the machine busy?): %w", r.kind, r.err)
		}
	}
	return clients, leaderFirst(ctx, clients)
}

// leaderFirst moves the leader's client to the front, and names the roles.
func leaderFirst(ctx context.Context, clients []memberClient) error {
	var clis []*clientv3.Client
	for _, c := range clients {
		clis = append(clis, c.cli)
	}
	leads, _, err := leader(ctx, clis)
	if err != nil {
		return err
	}
	at := slices.Index(clis, leads)
	clients[0], clients[at] = clients[at], clients[0]
	clients[0].role = "the first leader"
	for i := 1; i < len(clients); i++ {
		clients[i].role = fmt.Sprintf("follower %d", i)
	}
	return nil
}

// slowDown delays the syncs of the scenario's members: those of the WAL, or all. The caller must call
// end even after an error, and may call it again.
func (s scenario) slowDown(clients []memberClient, allFiles bool) (end func(), err error) {
	switch s.slow {
	case slowLeader:
		clients = clients[:1]
	case slowFollower:
		clients = clients[1:2]
	case slowAll:
	}
	var ends []func()
	end = sync.OnceFunc(func() {
		for _, end := range ends {
			end()
		}
	})
	for _, c := range clients {
		var files []string
		if !allFiles {
			if files, _ = filepath.Glob(filepath.Join(c.dir, "member", "wal", "*.wal")); len(files) == 0 {
				return end, fmt.Errorf("%s has no WAL file", c.dir)
			}
		}
		endOne, err := delaySyncs(s.sync, files...)(c.member)
		if err != nil {
			return end, err
		}
		ends = append(ends, endOne)
	}
	return end, nil
}

// sendFor has each client send on a fixed schedule, whatever became of its earlier requests, so that
// every target gets the same requests. It returns when all have ended.
func sendFor(ctx context.Context, clients []memberClient, length time.Duration) []reply {
	beats := int(length / requestEvery)
	replies := make([]reply, beats*len(clients))
	var sending sync.WaitGroup
	begin := time.Now()
	for n := 0; n < beats && ctx.Err() == nil; n++ {
		time.Sleep(time.Until(begin.Add(time.Duration(n) * requestEvery)))
		for i, c := range clients {
			sending.Go(func() {
				kind, sent := requestKind(n)%requestKinds, time.Now()
				err := c.send(ctx, kind)
				replies[n*len(clients)+i] = reply{kind: kind, member: c.role, took: time.Since(sent), err: err}
			})
		}
	}
	sending.Wait()
	return replies
}

var errLeaseLost = errors.New("the lease has expired")

// send uses the generated stubs, because the client library would hide failures by retrying.
func (c memberClient) send(ctx context.Context, kind requestKind) error {
	ctx, cancel := context.WithTimeout(ctx, clientPatience)
	defer cancel()
	conn, key := c.cli.ActiveConnection(), []byte(c.name)
	switch kind {
	case putRequest:
		_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: key, Value: []byte(value256)})
		return err
	case readRequest:
		_, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: key})
		return err
	default:
		return renewOnce(ctx, pb.NewLeaseClient(conn), c.lease)
	}
}

func renewOnce(ctx context.Context, leases pb.LeaseClient, id clientv3.LeaseID) error {
	stream, err := leases.LeaseKeepAlive(ctx)
	if err != nil {
		return err
	}
	_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(id)}) // if this fails, Recv returns the cause
	resp, err := stream.Recv()
	if err == nil && resp.TTL <= 0 {
		return errLeaseLost
	}
	return err
}

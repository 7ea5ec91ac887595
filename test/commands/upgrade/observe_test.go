package upgrade

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/peer"

	generator "theseus/internal/ops/client/traffic"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
)

const (
	requestEvery   = 20 * time.Millisecond // each client alternates puts and linearizable reads
	requestTimeout = 3 * time.Second
	allMembers     = "all members"
)

// request is one call of an observer's client.
type request struct {
	client       string // the endpoint of its one member, or allMembers
	sentTo       string // an endpoint; empty if the request was never sent
	write        bool
	began, ended time.Time
	err          error
}

// outage is one restart of a member, from its GOAWAY to its first linearizable read.
type outage struct {
	endpoint                      string
	etcd                          bool // the process that stopped was etcd
	stopping, exited, started, up time.Time
	evicting                      time.Duration // the benchmark's own part of it
}

// observed is what clients saw during one step.
type observed struct {
	took                     time.Duration
	requests, inFlight       int
	failed                   []string
	gap                      time.Duration
	gapAt                    string
	stops, starts, downtimes []time.Duration
}

// observer records requests and outages.
type observer struct {
	l    *live
	cold bool

	mu       sync.Mutex // guards what follows
	requests []request
	outages  []outage
}

// observe runs do beside one client for each member and one for all. If cold is set, it evicts the
// members' files from the page cache beforehand, and again between each stop and start.
func observe(l *live, cold bool, do func()) observed {
	o := &observer{l: l, cold: cold}
	for _, m := range l.inv.Members {
		if cold {
			noError(l.t, evictRunning(m))
		}
	}
	ctx, cancel := context.WithCancel(l.t.Context())
	var clients, watchers sync.WaitGroup
	defer func() { cancel(); clients.Wait(); watchers.Wait() }() // also if do fails the test
	for _, m := range l.inv.Members {
		c := o.connect(m.Endpoint)
		defer c.Close()
		clients.Go(func() { o.send(ctx, m.Endpoint, c) })
		watchers.Go(func() {
			if err := o.watch(ctx, m, c); err != nil && ctx.Err() == nil {
				l.t.Errorf("observe %s: %v", m.Name, err)
			}
		})
	}
	c := o.connect(l.inv.Endpoints()...)
	defer c.Close()
	began := time.Now()
	clients.Go(func() { o.send(ctx, allMembers, c) })
	do()
	ended := time.Now()
	l.healthy()
	time.Sleep(time.Second) // a command's background work counts too
	cancel()
	clients.Wait()
	watchers.Wait()
	result := summarize(o.requests, o.outages, began)
	result.took = ended.Sub(began)
	return result
}

// connect returns a connected client that notices a restarted member at once.
func (o *observer) connect(endpoints ...string) *clientv3.Client {
	retry := grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: requestEvery, MaxDelay: requestEvery}, MinConnectTimeout: time.Minute}
	c, err := clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{grpc.WithConnectParams(retry)}})
	noError(o.l.t, err)
	noError(o.l.t, cluster.Eventually(o.l.t, func(ctx context.Context) error { _, err := c.Get(ctx, "k"); return err }))
	return c
}

// send makes requests at a fixed rate. As in any etcd client, a read is retried after
// Unavailable, and a put that was sent is not.
func (o *observer) send(ctx context.Context, client string, c *clientv3.Client) {
	kv, key := clientv3.RetryKVClient(c), []byte("observer/"+client)
	generator.Beat(ctx, requestEvery, requestTimeout, int(2*requestTimeout/requestEvery), func(ctx context.Context, n int) {
		r, to := request{client: client, write: n%2 == 1, began: time.Now()}, new(peer.Peer)
		if r.write {
			_, r.err = kv.Put(ctx, &pb.PutRequest{Key: key, Value: key}, grpc.WaitForReady(true), grpc.Peer(to))
		} else {
			_, r.err = kv.Range(ctx, &pb.RangeRequest{Key: key}, grpc.WaitForReady(true), grpc.Peer(to))
		}
		if r.ended = time.Now(); to.Addr != nil {
			r.sentTo = o.l.scheme + "://" + to.Addr.String()
		}
		o.mu.Lock()
		defer o.mu.Unlock()
		o.requests = append(o.requests, r)
	})
}

// watch records the outages of one member until ctx ends.
func (o *observer) watch(ctx context.Context, m inventory.Member, c *clientv3.Client) error {
	for {
		out, err := o.nextOutage(ctx, m, c)
		if err != nil {
			return err
		}
		o.mu.Lock()
		o.outages = append(o.outages, out)
		o.mu.Unlock()
	}
}

func (o *observer) nextOutage(ctx context.Context, m inventory.Member, c *clientv3.Client) (outage, error) {
	pid := pidOf(m)
	program, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	if err != nil {
		return outage{}, err
	}
	out := outage{endpoint: m.Endpoint, etcd: strings.HasSuffix(program, "/etcd")}
	c.ActiveConnection().WaitForStateChange(ctx, connectivity.Ready)
	out.stopping = time.Now()
	unlock, err := blockStart(m) // not earlier, because the last step of a run needs the same lock
	if err != nil {
		return out, err
	}
	defer unlock()
	if err := executor.Until(ctx, func() (bool, error) { return hasExited(pid), nil }); err != nil {
		return out, err
	}
	if out.exited = time.Now(); o.cold {
		if err := evictStopped(ctx, m); err != nil {
			return out, err
		}
		out.evicting = time.Since(out.exited)
	}
	unlock()
	if err := executor.Until(ctx, func() (bool, error) { return pidOf(m) != pid, nil }); err != nil {
		return out, err
	}
	out.started = time.Now()
	err = executor.Until(ctx, func() (bool, error) { _, err := c.Get(ctx, "k"); return err == nil, nil })
	out.up = time.Now()
	return out, err
}

// pidOf returns 0 if the pid file cannot be read.
func pidOf(m inventory.Member) int {
	text, _ := os.ReadFile(m.Host.PIDFile)
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return pid
}

func hasExited(pid int) bool {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	_, _, ended, ok := executor.ParseStat(string(stat))
	return ended || !ok
}

// summarize classifies the requests, which are in the order in which they ended.
func summarize(requests []request, outages []outage, began time.Time) (s observed) {
	for _, o := range outages {
		s.stops = append(s.stops, o.exited.Sub(o.stopping))
		s.starts = append(s.starts, o.up.Sub(o.started))
		s.downtimes = append(s.downtimes, o.up.Sub(o.stopping)-o.evicting)
	}
	noteGap := func(client string, from, to time.Time) {
		if gap := to.Sub(from); gap > s.gap {
			s.gap, s.gapAt = gap, fmt.Sprintf("at %s from %s", client, from.Format("15:04:05.000"))
		}
	}
	// A gap ends with a write, or with the client's last request. The outage of its only member is no gap.
	endGap := func(client string, from, to time.Time) {
		for _, o := range outages {
			if o.endpoint == client && o.stopping.Before(to) && o.up.After(from) {
				noteGap(client, from, o.stopping)
				from = o.up
			}
		}
		noteGap(client, from, to)
	}
	lastWrite, lastRequest := map[string]time.Time{}, map[string]time.Time{}
	for _, r := range requests {
		if _, known := lastWrite[r.client]; !known {
			lastWrite[r.client] = began
		}
		if lastRequest[r.client] = r.ended; r.write && r.err == nil {
			endGap(r.client, lastWrite[r.client], r.ended)
			lastWrite[r.client] = r.ended
		}
		if slices.ContainsFunc(outages, r.waitedOut) {
			continue
		}
		switch s.requests++; {
		case r.err == nil:
		case slices.ContainsFunc(outages, r.inFlightAtEtcd):
			s.inFlight++
		default:
			s.failed = append(s.failed, fmt.Sprintf("%s at %q, client of %s: %v", r.began.Format("15:04:05.000"), r.sentTo, r.client, r.err))
		}
	}
	for client, last := range lastRequest {
		endGap(client, lastWrite[client], last)
	}
	return s
}

// waitedOut reports whether the client's only member was down when the request was due.
func (r request) waitedOut(o outage) bool {
	unsent := r.sentTo == "" && r.ended.After(o.stopping)
	return r.client == o.endpoint && r.began.Before(o.up) && (r.began.After(o.stopping) || unsent)
}

// inFlightAtEtcd reports whether the request was at an etcd when that stopped. The observer may
// notice a stop a little later than the request does.
func (r request) inFlightAtEtcd(o outage) bool {
	return o.etcd && r.sentTo == o.endpoint && r.began.Before(o.exited) && r.ended.After(o.stopping.Add(-requestEvery))
}

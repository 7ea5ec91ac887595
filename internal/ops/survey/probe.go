package survey

import (
	"context"
	"slices"
	"sync"
	"time"

	"theseus/internal/facts"
	"theseus/internal/hexid"
	"theseus/internal/ops/diagnose"
	"theseus/internal/ops/health"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/quorum"
	"theseus/internal/ops/remote"
	"theseus/internal/storehash"
)

// Probe queries members by name. Unlike health.Client, it also reaches members that the inventory
// lacks, and it does not let a dead member delay the others.
type Probe struct {
	inv      *inventory.Inventory
	Compared health.Compared // by the steps of this run

	mu      sync.Mutex // guards targets
	targets map[string]*target
}

// target is one endpoint. Only one goroutine at a time looks at it.
type target struct {
	*health.Client
	endpoint  string
	responded bool // to the last look
}

// NewProbe returns a probe of the members of inv. It connects to each on first use.
func NewProbe(inv *inventory.Inventory) (*Probe, error) {
	p := &Probe{inv: inv, Compared: health.Compared{}, targets: map[string]*target{}}
	for _, m := range inv.Members {
		if err := p.add(m.Name, m.Endpoint); err != nil {
			return nil, err
		}
	}
	return p, nil
}

func (p *Probe) add(name, endpoint string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.targets[name] != nil {
		return nil
	}
	one := *p.inv
	if !p.inv.IsStandby(name) { // the login of a standby goes to the voters
		m, _ := p.inv.Member(name) // its entry may have a port forward
		m.Name, m.Endpoint = name, endpoint
		one.Members = []inventory.Member{m}
	}
	client, err := health.Dial(&one)
	if err == nil {
		p.targets[name] = &target{Client: client, endpoint: endpoint}
	}
	return err
}

func (p *Probe) target(name string) *target {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.targets[name]
}

// Close ends all connections.
func (p *Probe) Close() {
	for _, t := range p.targets {
		t.Close()
	}
}

// Look implements health.Probe. An alarm makes every member report itself unhealthy, but it
// affects neither the quorum nor membership changes, so such a member counts as healthy.
func (p *Probe) Look(ctx context.Context, name string) facts.Member {
	t := p.target(name)
	if !t.responded {
		if f := p.Unreachable(ctx, name); f != nil {
			return facts.Member{
				Name: name, Endpoint: t.endpoint, Standby: p.inv.IsStandby(name),
				Err: f.Cause, Cause: f.Kind, ExpiredAt: f.ExpiredAt,
			}
		}
	}
	v := t.Look(ctx, name)
	t.responded = v.Err == ""
	return quorum.ExcuseAlarm(v)
}

// Unreachable returns a definite reason why no connection can be made, such as an expired
// certificate, or nil. The gRPC client would only time out.
func (p *Probe) Unreachable(ctx context.Context, name string) *diagnose.Failure {
	t := p.target(name)
	ctx, cancel := context.WithTimeout(ctx, health.LookTimeout)
	defer cancel()
	if f := remote.Connect(ctx, t.HTTP, t.endpoint); f != nil && !f.Silent && !f.NoGRPC {
		return f
	}
	return nil
}

// Hash implements health.Probe.
func (p *Probe) Hash(ctx context.Context, name string, rev int64) (facts.Hash, error) {
	return p.target(name).Hash(ctx, name, rev)
}

// Digest implements health.Probe.
func (p *Probe) Digest(ctx context.Context, name string) (*storehash.Digest, error) {
	return p.target(name).Digest(ctx, name)
}

// Count implements health.Probe.
func (p *Probe) Count(ctx context.Context, name string, rev int64) (int64, error) {
	return p.target(name).Count(ctx, name, rev)
}

// MoveLeader implements health.Probe.
func (p *Probe) MoveLeader(ctx context.Context, leader string, to uint64) error {
	return p.target(leader).MoveLeader(ctx, leader, to)
}

// AnnounceMove implements health.Probe.
func (p *Probe) AnnounceMove(ctx context.Context, follower string, to uint64) {
	p.target(follower).AnnounceMove(ctx, follower, to)
}

func (p *Probe) lookAll(ctx context.Context, names []string) []facts.Member {
	views := make([]facts.Member, len(names))
	health.Each(len(names), func(i int) { views[i] = p.Look(ctx, names[i]) })
	return views
}

// Cluster looks at the inventory's members, and then at the other members that they know of, at
// their advertised client URLs.
func (p *Probe) Cluster(ctx context.Context) Cluster {
	listed := p.lookAll(ctx, inventory.Names(p.inv))
	var others []string
	for _, v := range listed {
		for _, peer := range v.Sees {
			name := hexid.Text(peer.ID)
			known := slices.Contains(others, name) || slices.ContainsFunc(listed, func(w facts.Member) bool {
				return w.ID == peer.ID || slices.Contains(peer.Clients, w.Endpoint)
			})
			if facts.Fine(v) && !known && len(peer.Clients) > 0 && p.add(name, peer.Clients[0]) == nil {
				others = append(others, name)
			}
		}
	}
	// An advertised URL such as http://localhost:2379 may reach a different server from here.
	found := slices.DeleteFunc(p.lookAll(ctx, others), func(v facts.Member) bool {
		return v.Err != "" || hexid.Text(v.ID) != v.Name || !slices.ContainsFunc(listed, func(w facts.Member) bool { return w.ClusterID == v.ClusterID })
	})
	return Match(listed, found)
}

// Knows reports whether the probe has an endpoint for the view with this name.
func (p *Probe) Knows(name string) bool { return p.target(name) != nil }

// electionWait is how long Settled waits for the members that respond to agree on a leader.
const electionWait = 10 * time.Second

// Settled is [Probe.Cluster] after waiting out an election.
func (p *Probe) Settled(ctx context.Context) Cluster {
	for began, first := time.Now(), true; ; first = false {
		c := p.Cluster(ctx)
		electing := slices.ContainsFunc(c.Views, c.awaitsLeader) && time.Since(began) < electionWait
		again := electing || (first && c.Leader.ID == 0)
		if !again || health.Pause(ctx, health.PollEvery) != nil {
			return c
		}
	}
}

func (c Cluster) awaitsLeader(v facts.Member) bool {
	switch v.Cause { // a login needs a leader, so it fails during an election
	case facts.NoLeader, facts.ServerError:
		return true
	case facts.LoginRequired:
		return c.Leader.ID != 0
	}
	return v.Err == "" && (c.Leader.ID == 0 || (v.ClusterID == c.ID && v.Leader != c.Leader.ID))
}

// Look observes the members of inv once, on new connections.
func Look(ctx context.Context, inv *inventory.Inventory) (Cluster, error) {
	p, err := NewProbe(inv)
	if err != nil {
		return Cluster{}, err
	}
	defer p.Close()
	return p.Cluster(ctx), context.Cause(ctx)
}

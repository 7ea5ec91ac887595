package members

import (
	"context"
	"slices"
	"sync"

	"theseus/internal/facts"
	"theseus/internal/hexid"
	"theseus/internal/ops/diagnose"
	"theseus/internal/ops/health"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/quorum"
	"theseus/internal/ops/remote"
	"theseus/internal/storehash"
)

// probe queries members by name. Unlike health.Client, it also reaches members that the inventory
// lacks, and it does not let a dead member delay the others.
type probe struct {
	inv      *inventory.Inventory
	compared health.Compared // by the steps of this run

	mu      sync.Mutex // guards targets
	targets map[string]*target
}

// target is one endpoint. Only one goroutine at a time looks at it.
type target struct {
	*health.Client
	endpoint  string
	responded bool // to the last look
}

func newProbe(inv *inventory.Inventory) (*probe, error) {
	p := &probe{inv: inv, compared: health.Compared{}, targets: map[string]*target{}}
	for _, m := range inv.Members {
		if err := p.add(m.Name, m.Endpoint); err != nil {
			return nil, err
		}
	}
	return p, nil
}

func (p *probe) add(name, endpoint string) error {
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

func (p *probe) target(name string) *target {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.targets[name]
}

func (p *probe) close() {
	for _, t := range p.targets {
		t.Close()
	}
}

// Look implements health.Probe. An alarm makes every member report itself unhealthy, but it
// affects neither the quorum nor membership changes, so such a member counts as healthy.
func (p *probe) Look(ctx context.Context, name string) facts.Member {
	t := p.target(name)
	if !t.responded {
		if f := t.unreachable(ctx); f != nil {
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

// unreachable returns a definite reason why no connection can be made, such as an expired
// certificate, or nil. The gRPC client would only time out.
func (t *target) unreachable(ctx context.Context) *diagnose.Failure {
	ctx, cancel := context.WithTimeout(ctx, health.LookTimeout)
	defer cancel()
	if f := remote.Connect(ctx, t.HTTP, t.endpoint); f != nil && !f.Silent && !f.NoGRPC {
		return f
	}
	return nil
}

// Hash implements health.Probe.
func (p *probe) Hash(ctx context.Context, name string, rev int64) (facts.Hash, error) {
	return p.target(name).Hash(ctx, name, rev)
}

// Digest implements health.Probe.
func (p *probe) Digest(ctx context.Context, name string) (*storehash.Digest, error) {
	return p.target(name).Digest(ctx, name)
}

// Count implements health.Probe.
func (p *probe) Count(ctx context.Context, name string, rev int64) (int64, error) {
	return p.target(name).Count(ctx, name, rev)
}

// MoveLeader implements health.Probe.
func (p *probe) MoveLeader(ctx context.Context, leader string, to uint64) error {
	return p.target(leader).MoveLeader(ctx, leader, to)
}

// AnnounceMove implements health.Probe.
func (p *probe) AnnounceMove(ctx context.Context, follower string, to uint64) {
	p.target(follower).AnnounceMove(ctx, follower, to)
}

func (p *probe) lookAll(ctx context.Context, names []string) []facts.Member {
	views := make([]facts.Member, len(names))
	health.Each(len(names), func(i int) { views[i] = p.Look(ctx, names[i]) })
	return views
}

// survey looks at the inventory's members, and then at the other members that they know of, at
// their advertised client URLs.
func (p *probe) survey(ctx context.Context) (listed, found []facts.Member) {
	var names []string
	for _, m := range p.inv.Members {
		names = append(names, m.Name)
	}
	listed = p.lookAll(ctx, names)
	if oneCluster(listed) != nil {
		return listed, nil
	}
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
	found = slices.DeleteFunc(p.lookAll(ctx, others), func(v facts.Member) bool {
		return v.Err != "" || hexid.Text(v.ID) != v.Name || !slices.ContainsFunc(listed, func(w facts.Member) bool { return w.ClusterID == v.ClusterID })
	})
	return listed, found
}

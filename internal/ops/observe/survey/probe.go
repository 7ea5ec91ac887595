package survey

import (
	"context"
	"slices"
	"sync"
	"time"

	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/hexid"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/ops/client/dialerror"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/probe"
)

// Probe is a client that also finds the members that the inventory lacks, and does not wait for a dead member.
type Probe struct {
	*probe.Client

	inv       *inventory.Inventory
	responded sync.Map // has the names of the members that responded to the last look
}

// NewProbe returns a probe of the members of inv. It connects to each on first use.
func NewProbe(inv *inventory.Inventory) (*Probe, error) {
	client, err := probe.Dial(inv)
	if err != nil {
		return nil, err
	}
	return &Probe{Client: client, inv: inv}, nil
}

// Look implements health.Probe. An alarm makes every member report itself unhealthy, but it
// affects neither the quorum nor membership changes, so such a member counts as healthy.
func (p *Probe) Look(ctx context.Context, name string) facts.Member {
	if _, responded := p.responded.LoadAndDelete(name); !responded {
		if f := p.Unreachable(ctx, name); f != nil {
			return facts.Member{
				Name: name, Endpoint: p.Endpoint(name), Standby: p.inv.IsStandby(name),
				Err: f.Cause, Cause: f.Kind, Advice: f.Next, ExpiredAt: f.ExpiredAt,
			}
		}
	}
	v := p.Client.Look(ctx, name)
	if v.Err == "" {
		p.responded.Store(name, true)
	}
	return facts.ExcuseAlarm(v)
}

// Stopped tells the probe that a member was stopped, so that the next look does not wait for its response.
func (p *Probe) Stopped(name string) { p.responded.Delete(name) }

// Unreachable returns a definite reason why no connection can be made, such as an expired
// certificate, or nil. The gRPC client would only time out.
func (p *Probe) Unreachable(ctx context.Context, name string) *dialerror.Failure {
	ctx, cancel := context.WithTimeout(ctx, probe.LookTimeout)
	defer cancel()
	if f := remote.Connect(ctx, p.HTTP, p.Endpoint(name)); f.Definite() {
		return f
	}
	return nil
}

func (p *Probe) lookAll(ctx context.Context, names []string) []facts.Member {
	return wait.Collect(names, func(name string) facts.Member { return p.Look(ctx, name) })
}

// Cluster looks at the inventory's members, and then at the other members that they know of, at
// their advertised client URLs.
func (p *Probe) Cluster(ctx context.Context) Cluster {
	return p.ClusterOf(ctx, p.lookAll(ctx, inventory.Names(p.inv)))
}

// ClusterOf is [Probe.Cluster] for a caller that has looked at the inventory's members itself, because it must not
// excuse alarms.
func (p *Probe) ClusterOf(ctx context.Context, listed []facts.Member) Cluster {
	var others []string
	for _, v := range listed {
		for _, peer := range v.Sees {
			name := hexid.Text(peer.ID)
			known := slices.Contains(others, name) || slices.ContainsFunc(listed, func(w facts.Member) bool {
				return w.ID == peer.ID || memberurl.Contains(peer.Clients, w.Endpoint)
			})
			if facts.Fine(v) && !known && len(peer.Clients) > 0 {
				p.Add(name, peer.Clients[0])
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
func (p *Probe) Knows(name string) bool { return p.Endpoint(name) != "" }

// electionWait is how long Settled waits for the members that respond to agree on a leader.
const electionWait = 10 * time.Second

// Settled is [Probe.Cluster] after waiting out an election.
func (p *Probe) Settled(ctx context.Context) Cluster {
	for began, first := time.Now(), true; ; first = false {
		c := p.Cluster(ctx)
		electing := slices.ContainsFunc(c.Views, c.awaitsLeader) && time.Since(began) < electionWait
		again := electing || (first && c.Leader.ID == 0)
		if !again || probe.Pause(ctx, probe.PollEvery) != nil {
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

package glance

import (
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"theseus/internal/facts"
)

// lookLimit bounds one question of a look, and so what a silent member delays.
const lookLimit = 1500 * time.Millisecond

// maxMembers bounds whom a look asks, whatever a list of members says.
const maxMembers = 100

// Eye looks at one cluster. It may be used by several goroutines.
type Eye struct {
	reach Reach
	http  *http.Client

	mu   sync.Mutex // guards what follows, and lets one look go on at a time
	ask  map[string]Asker
	who  []string // endpoints that were asked last
	last Cluster
	as   Login // who asks: by a token, which all members take
	over bool  // it is closed
}

// New makes an eye, which connects at its first look.
func New(reach Reach) (*Eye, error) {
	h, err := reach.HTTP()
	if err != nil {
		return nil, err
	}
	return &Eye{reach: reach, http: h, ask: map[string]Asker{}, who: reach.Endpoints}, nil
}

// Close ends its connections.
func (e *Eye) Close() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.over = true
	e.forget()
	e.http.CloseIdleConnections()
}

// forget closes the clients of all members.
func (e *Eye) forget() {
	for _, a := range e.ask {
		_ = a.Client.Close()
	}
	clear(e.ask)
}

// login gets the token by which members are asked. One that is down would keep a client
// with a password from being made; without a token they still tell their health.
func (e *Eye) login(ctx context.Context) error {
	if e.reach.As.User == "" || e.as.Token != "" {
		return nil
	}
	c, err := e.reach.Client(Login{}, e.who...)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	return Bounded(ctx, 2*lookLimit, func(ctx context.Context) error {
		r, err := c.Authenticate(ctx, e.reach.As.User, e.reach.As.Password)
		if err == nil {
			e.forget()
			e.as = Login{Token: r.Token}
		}
		return err
	})
}

// Look asks all members at the same time. It takes as long as the slowest may.
func (e *Eye) Look(ctx context.Context) Cluster {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.look(ctx)
}

// Recent returns the last look, if it is no older than that, or looks.
func (e *Eye) Recent(ctx context.Context, age time.Duration) Cluster {
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Since(e.last.Taken) <= age {
		return e.last
	}
	return e.look(ctx)
}

func (e *Eye) look(ctx context.Context) Cluster {
	if e.over {
		return e.last
	}
	began := time.Now()
	login := e.login(ctx)
	views, took := e.all(ctx, e.who)
	peers := membership(views)
	var more []string
	for _, p := range unseen(peers, views) {
		if len(p.Clients) > 0 && len(more) < maxMembers {
			more = append(more, p.Clients[0])
		}
	}
	if len(more) > 0 {
		found, times := e.all(ctx, more)
		views, took = append(views, found...), append(took, times...)
		peers = membership(views)
	}
	if slices.ContainsFunc(views, func(v facts.Member) bool { return v.Err != "" && Denied(errors.New(v.Err)) }) {
		e.as = Login{} // a member that was started again does not know the token: the next look has a new one
	}
	blameLogin(views, login)
	members := settle(peers, views)
	e.remember(members)
	c := Judge(began, members)
	for i := range c.Members {
		m := &c.Members[i]
		if at := slices.IndexFunc(views, func(v facts.Member) bool { return v.Endpoint == m.Endpoint && v.Healthy }); at >= 0 {
			m.Answered = took[at]
		}
	}
	if span := c.Taken.Sub(e.last.Taken).Seconds(); e.last.Revision > 0 && c.Revision > e.last.Revision {
		c.Rate = float64(c.Revision-e.last.Revision) / span
	}
	e.last = c
	return c
}

// remember keeps whom to ask next: who was named, and the members that were found.
func (e *Eye) remember(members []facts.Member) {
	e.who = slices.Clone(e.reach.Endpoints)
	for _, m := range members {
		if m.Endpoint != "" && !slices.Contains(e.who, m.Endpoint) {
			e.who = append(e.who, m.Endpoint)
		}
	}
	for endpoint, a := range e.ask {
		if !slices.Contains(e.who, endpoint) {
			_ = a.Client.Close()
			delete(e.ask, endpoint)
		}
	}
}

// all asks the members behind some endpoints, and says how long each took to tell its health.
func (e *Eye) all(ctx context.Context, endpoints []string) ([]facts.Member, []time.Duration) {
	views, took := make([]facts.Member, len(endpoints)), make([]time.Duration, len(endpoints))
	var wg sync.WaitGroup
	for i, endpoint := range endpoints {
		v := &views[i]
		v.Endpoint = endpoint
		a, err := e.asker(endpoint)
		if err != nil {
			v.Err = OneLine(err)
			continue
		}
		wg.Go(func() { took[i] = a.glance(ctx, v) })
	}
	wg.Wait()
	return views, took
}

func (e *Eye) asker(endpoint string) (Asker, error) {
	if a, ok := e.ask[endpoint]; ok {
		return a, nil
	}
	c, err := e.reach.Client(e.as, endpoint)
	if err != nil {
		return Asker{}, err
	}
	e.ask[endpoint] = Asker{Client: c, HTTP: e.http}
	return e.ask[endpoint], nil
}

// glance asks for what a table shows. HTTP comes first: a port that nobody listens on says
// so at once, and a member that is held says why in full; gRPC's client would go on trying.
func (a Asker) glance(ctx context.Context, m *facts.Member) (took time.Duration) {
	err := Bounded(ctx, lookLimit, func(ctx context.Context) error { return a.Versions(ctx, m) })
	if refused := new(net.OpError); errors.As(err, &refused) && refused.Op == "dial" {
		m.Err = OneLine(refused.Err)
		return 0
	}
	if errors.Is(err, ErrSilent) {
		m.Err = OneLine(err)
		return 0
	}
	if err != nil {
		if m.Err = Unconnectable(ctx, a.HTTP, m.Endpoint); m.Err != "" {
			return 0
		}
	}
	ask := []func(context.Context, *facts.Member) error{a.Alarms, a.Sees}
	began := time.Now()
	if m.Server.IsZero() { // there is no HTTP on this port
		ask = append(ask, a.reads)
	} else {
		_ = Bounded(ctx, lookLimit, func(ctx context.Context) error { return a.Health(ctx, m) })
		took = time.Since(began)
	}
	a.About(ctx, lookLimit, m, ask...)
	return took
}

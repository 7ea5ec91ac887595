package sources

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/etcd/hexid"
	"theseus/internal/etcd/memberurl"
)

// Access is how backup.Run reaches a cluster. The fields are those of RunOptions.
type Access struct {
	Endpoints, Known   []string
	Connect, Anonymous Dial
	V2                 V2Options
}

// V2Options say how the members' v2 API is reached. The v3 snapshot has no v2 data.
type V2Options struct {
	HTTP           *http.Client // nil: the backup has no v2 data, and does not look for any
	User, Password string       // needed if v2 authentication is on
	Hidden         []string     // hidden keys and directories to look up in etcd, which does not list them
}

// Route is the current way to the cluster. Any goroutine may use it, after the first Update.
type Route struct {
	mu        sync.Mutex // guards all fields
	access    Access
	cluster   hexid.ID
	learned   []string // client URLs from the member list
	fallbacks []string // those of learned that responded last
	queue     []string // what the follower has yet to try in this round
	followed  string
	client    *clientv3.Client // the follower's, of followed; nil: it follows no member
}

// Current returns the settings, with the learned endpoints if the operator's do not work.
func (r *Route) Current() Access {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.access
	if slices.Contains(r.fallbacks, r.followed) {
		a.Endpoints = r.fallbacks
	}
	return a
}

// Connect returns a client of one member, with the current settings.
func (r *Route) Connect(endpoint string) (*clientv3.Client, error) {
	return r.Current().Connect(endpoint)
}

// ConnectFollowed returns another client of the member that is being followed. It does not wait for a lost one.
func (r *Route) ConnectFollowed() (*clientv3.Client, error) {
	r.mu.Lock()
	endpoint := r.followed
	following := r.client != nil
	r.mu.Unlock()
	if !following {
		return nil, errors.New("no member is being followed")
	}
	return r.Connect(endpoint)
}

// Expect sets the cluster and what is known of its addresses, and ends the round.
func (r *Route) Expect(cluster hexid.ID, learned []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cluster, r.learned, r.queue = cluster, learned, nil
}

// Members returns the learned addresses.
func (r *Route) Members() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.learned
}

// Given returns the operator's endpoints.
func (r *Route) Given() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.access.Endpoints
}

// Probe returns the learned addresses at which the cluster responds now.
func (r *Route) Probe(ctx context.Context) []string {
	r.mu.Lock()
	a, cluster, learned := r.access, r.cluster, r.learned
	r.mu.Unlock()
	if a.Anonymous == nil {
		return nil
	}
	found := Serving(ctx, a.Anonymous, Fallbacks(learned, a.Endpoints), cluster)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Equal(a.Endpoints, r.access.Endpoints) {
		return nil
	}
	r.fallbacks = found
	return found
}

// Next returns the next endpoint of the round, or "" at its end.
func (r *Route) Next() (endpoint string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.queue) > 0 {
		endpoint, r.queue = r.queue[0], r.queue[1:]
	}
	return endpoint
}

// BeginRound queues the operator's endpoints, and then the result of the last probe.
func (r *Route) BeginRound() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queue = slices.Concat(r.access.Endpoints, r.fallbacks)
}

// Use records the member that is followed. cli is nil if there is no watch yet, or none any more.
func (r *Route) Use(endpoint string, cli *clientv3.Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.followed, r.client = endpoint, cli
}

// Update takes new settings. New endpoints overrule what was learned, because the members at the old
// addresses may still run after a restore on other hosts.
func (r *Route) Update(a Access) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Equal(a.Endpoints, r.access.Endpoints) {
		r.learned, r.fallbacks, r.queue = nil, nil, a.Endpoints
	}
	r.access = a
}

// Check reads the member list, or disconnects the follower from a member that it should leave. With
// tryGiven, that includes a learned address when one of the operator's endpoints works again.
func (r *Route) Check(ctx context.Context, tryGiven bool) {
	r.mu.Lock()
	a, cluster, via, cli := r.access, r.cluster, r.followed, r.client
	fallback := slices.Contains(r.fallbacks, via)
	r.mu.Unlock()
	if cli == nil {
		return
	}
	leave := !fallback && !slices.Contains(a.Endpoints, via)
	if fallback && tryGiven {
		leave = len(Serving(ctx, a.Anonymous, a.Endpoints, cluster)) > 0
	}
	switch {
	case leave:
		r.BeginRound()
		_ = cli.ActiveConnection().Close() // the follower closes the client
	case a.Anonymous != nil:
		r.learn(ctx, cli, via)
	}
}

func (r *Route) learn(ctx context.Context, cli *clientv3.Client, via string) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	list, err := cli.MemberList(ctx, clientv3.WithSerializable())
	if err != nil { // the follower reports a member that fails
		return
	}
	var urls []string
	for _, m := range list.Members {
		urls = append(urls, memberurl.All(m.ClientURLs)...)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.client == cli {
		r.learned = LearnEndpoints(urls, URL(via))
	}
}

package glance

import (
	"cmp"
	"crypto/x509"
	"net/url"
	"slices"
	"strings"
	"time"

	"theseus/internal/consensus/removal"
	"theseus/internal/ops/remote"
	"theseus/internal/shared/advice"
	"theseus/internal/shared/facts"
	"theseus/internal/shared/hexid"
	"theseus/internal/shared/memberurl"
)

// URL is the state of one address that was given or that the cluster advertises.
type URL struct {
	URL    string   `json:"url"`
	Kind   URLKind  `json:"kind"`
	Member string   `json:"member,omitempty"` // its name; "" if that is not known
	State  URLState `json:"state"`
	Why    string   `json:"why,omitempty"`
}

// URLKind says where a URL came from.
type URLKind string

// The kinds of URL.
const (
	GivenURL  URLKind = "endpoint" // given by the user, and not advertised
	ClientURL URLKind = "client"
	PeerURL   URLKind = "peer"
)

// URLState says whether a URL works.
type URLState string

// The states of a URL.
const (
	Working     URLState = "working"
	Faulty      URLState = "faulty"
	Unreachable URLState = "not reachable from here" // it may work for the members and their clients
	Unchecked   URLState = "not checked"
)

// maxURLs bounds the advertised URLs of each kind that one look probes.
const maxURLs = 2 * maxMembers

// probeable reports whether an advertised URL is a plain http or https address. Any other, such
// as a Unix socket, would not lead to the member from this machine.
func probeable(address string) bool {
	u, err := url.Parse(address)
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Port() != "" && address == u.Scheme+"://"+u.Host
}

// isPeerURL reports whether a URL has the host and port of a member's peer URL.
func isPeerURL(peers []facts.Peer, address string) bool {
	hostPort := func(s string) string { _, rest, _ := strings.Cut(s, "://"); return memberurl.Key(rest) }
	return slices.ContainsFunc(peers, func(p facts.Peer) bool {
		return slices.ContainsFunc(p.Peers, func(u string) bool { return hostPort(u) == hostPort(address) })
	})
}

func viewAt(address string) func(facts.Member) bool {
	return func(v facts.Member) bool { return memberurl.Equal(v.Endpoint, address) }
}

// unasked returns the client URLs of peers that can be probed and have no view yet.
func unasked(peers []facts.Peer, views []facts.Member) (out []string) {
	for _, p := range peers {
		for _, u := range p.Clients {
			asked := memberurl.Contains(out, u) || slices.ContainsFunc(views, viewAt(u))
			if !asked && probeable(u) && len(views)+len(out) < maxURLs {
				out = append(out, u)
			}
		}
	}
	return out
}

// unchecked explains why an advertised URL was not probed.
func unchecked(u URL) URL {
	u.State, u.Why = Unchecked, "the cluster advertises too many URLs"
	if !probeable(u.URL) {
		u.Why = "only http and https URLs with a host and a port are probed"
	}
	return u
}

// urls lists every known URL in c, and adds the problems that they have.
func (s *scene) urls(c *Cluster) {
	add := func(u URL, p *Problem) {
		if x := s.presented(u); u.State == Working && x != nil && c.Taken.After(x.NotAfter) { // only old connections work
			u.State, u.Why = Faulty, "its certificate"+expiredAt+x.NotAfter.UTC().Format(time.RFC3339)
		}
		if c.URLs = append(c.URLs, u); p != nil {
			p.Kind, p.Who = URLProblem, cmp.Or(u.Member, thisClient)
			c.Problems = append(c.Problems, *p)
		}
	}
	for _, given := range s.given {
		if !slices.ContainsFunc(s.peers, func(p facts.Peer) bool { return memberurl.Contains(p.Clients, given) }) {
			add(s.givenURL(given))
		}
	}
	for i := range s.members {
		m := &s.members[i]
		at := slices.IndexFunc(s.peers, func(p facts.Peer) bool { return p.ID == m.ID })
		if at < 0 {
			continue
		}
		for _, u := range s.peers[at].Clients {
			add(s.clientURL(m, u))
		}
		for _, u := range s.peers[at].Peers {
			add(s.peerURL(m, &s.peers[at], u))
		}
	}
}

// presented returns the certificate that the server at a URL presented, or nil.
func (s *scene) presented(u URL) *x509.Certificate {
	if u.Kind == PeerURL {
		return s.ports[u.URL].Certificate
	}
	if chain := s.handshakes[u.URL].Chain; len(chain) > 0 {
		return chain[0]
	}
	return nil
}

// view returns what a client URL answered, or nil if it was not asked.
func (s *scene) view(address string) *facts.Member {
	for _, views := range [][]facts.Member{s.views, s.spares} {
		if at := slices.IndexFunc(views, viewAt(address)); at >= 0 {
			return &views[at]
		}
	}
	return nil
}

// name returns the name of the member with an ID, or "".
func (s *scene) name(id uint64) string {
	if at := slices.IndexFunc(s.members, func(m facts.Member) bool { return m.ID == id }); at >= 0 && id != 0 {
		return s.members[at].Name
	}
	return ""
}

// serves reports whether a member answered at a view's URL, if only to refuse the request.
func serves(v *facts.Member) bool {
	noLogin := v.Cause.Denied() || v.Cause == facts.LoginWithheld || v.Cause == facts.LoginSlow
	return v.Err == "" || noLogin || v.HealthCause == facts.Blocked
}

// fault returns why a view's URL does not work, and what to do.
func fault(v *facts.Member) (why string, next advice.Next) {
	if v.Advice != "" {
		return strings.TrimPrefix(withoutAdvice(v), remote.CannotConnect), advice.Action(v.Advice)
	}
	return v.Err, advice.Action("check the address, and the route to it from this machine")
}

func (s *scene) givenURL(address string) (URL, *Problem) {
	v := s.view(address)
	u := URL{URL: address, Kind: GivenURL, State: Working}
	if serves(v) {
		u.Member = s.name(v.ID)
		return u, nil
	}
	why, next := fault(v)
	u.State, u.Why = Faulty, why
	if slices.ContainsFunc(s.members, viewAt(address)) {
		return u, nil // it has a row of its own
	}
	if v.Advice == "" {
		next = advice.Actionf("%s; if a member ran there, keep its data directory and read its log: %s",
			next, removal.Risk)
	}
	return u, &Problem{Text: "endpoint " + address + " does not work", Why: why, Advice: next,
		Warning: v.Cause != facts.OtherCluster}
}

func (s *scene) clientURL(m *facts.Member, address string) (URL, *Problem) {
	u, v := URL{URL: address, Kind: ClientURL, Member: m.Name, State: Working}, s.view(address)
	if v == nil {
		return unchecked(u), nil
	}
	why, next := fault(v)
	correct := advice.Steps(advice.Actionf("correct --advertise-client-urls of %s", m.Name),
		advice.Run(clusterCommand("restart")))
	switch {
	case v.Err == "" && v.ID != m.ID:
		u.State, u.Why = Unreachable, "from here it leads to "+cmp.Or(s.name(v.ID), hexid.Text(v.ID))
		advertises := func(p facts.Peer) bool { return p.ID == v.ID && memberurl.Contains(p.Clients, address) }
		if slices.ContainsFunc(s.peers, advertises) {
			u.State = Working // both advertise it, as they do behind a load balancer
		}
		return u, nil
	case serves(v):
		return u, nil
	case v.Cause == facts.PeerPort:
		u.State, u.Why, next = Faulty, why, correct
	case !serves(m) && !s.connected(m.ID), v.Cause.Expired():
		u.State, u.Why = Faulty, why
		return u, nil // the member's state, or the certificate, is the problem
	default:
		if u.State, u.Why = Unreachable, why; !memberurl.Contains(s.given, address) {
			return u, nil
		}
	}
	if memberurl.Equal(m.Endpoint, address) {
		return u, nil
	}
	return u, &Problem{Text: "client URL " + address + " does not work", Why: why, Advice: next, Warning: true}
}

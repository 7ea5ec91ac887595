package discover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/observe/hostscan"
)

// hostScan is what one login has shown.
type hostScan struct {
	login      string
	loginTook  time.Duration
	candidates []candidate // the likeliest first
	empty      []hostscan.Found
	unread     []error
	err        error
}

func (s hostScan) failure() string {
	return LoginText(s.login) + ": " + strings.TrimPrefix(withoutPreamble(s.err, s.login), "log in to "+s.login+": ")
}

// scan examines a host, once however many members are looked for there.
func (x *search) scan(ctx context.Context, login string) hostScan {
	x.mu.Lock()
	if x.scans[login] == nil {
		x.scans[login] = sync.OnceValue(func() hostScan { return x.scanNow(ctx, login) })
	}
	scan := x.scans[login]
	x.mu.Unlock()
	return scan()
}

func (s *Survey) loginTo(login string) host.Spec {
	if login == "" {
		return host.Spec{}
	}
	return host.Spec{SSH: login, SSHKey: s.sshKey}
}

func (x *search) scanNow(ctx context.Context, login string) hostScan {
	s := hostScan{login: login}
	limit := x.Patience
	if slices.Contains(x.logins, login) {
		limit = findTimeout
	}
	began := time.Now()
	if s.err = hostshell.PrepareWithin(ctx, hostshell.Login{SSH: login, SSHKey: x.sshKey}, limit); s.err != nil {
		return s
	}
	s.loginTook = time.Since(began)
	s.err = remote.Bounded(ctx, findTimeout, func(ctx context.Context) error {
		all, err := x.findAll(ctx, login)
		s.unread, s.empty = all.Unread, all.Empty
		for _, f := range all.Members {
			c := candidate{Found: f, wanted: hostscan.Wanted(f)}
			if f.PID == 0 {
				c.written = lastWritten(ctx, f)
			}
			s.candidates = append(s.candidates, c)
		}
		return err
	})
	slices.SortStableFunc(s.candidates, likeliestFirst)
	return s
}

// located is the result of looking for one member.
type located struct {
	found *hostscan.Found
	absence
}

// absence is what is known of a member that was not found.
type absence struct {
	why    string
	login  string // to its host; empty if every login led to a host that may be another site's
	silent bool   // a login ran out of time
}

// locate looks for a member of r on the named hosts, and then on those that its peer URLs suggest. It may be called
// concurrently.
func (x *search) locate(ctx context.Context, m *pb.Member, r roster) (result located) {
	for _, login := range x.logins {
		if f := x.fitting(x.scan(ctx, login), m, r); f != nil {
			return located{found: f}
		}
	}
	result.why = m.Name + " was not found: name its host too, with another --ssh"
	if x.NamedOnly {
		return result
	}
	addresses := addressesWithin(ctx, briefLookup, x.first, surveyed{Member: m})
	if len(x.first.Addresses) > 0 && !slices.ContainsFunc(addresses, isIP) { // only containers know that name
		result.why = hostOf(x.first) + ": no container was found for " + m.Name
		result.login = x.first.Spec.SSH
		return result
	}
	for scan := range x.scanEach(ctx, x.loginsFor(m, addresses)) {
		f := x.fitting(scan, m, r)
		switch {
		case scan.err != nil:
			result.silent = result.silent || errors.Is(scan.err, hostshell.ErrOverdue)
			if result.login == "" {
				result.login = scan.login
				result.why = scan.failure()
			}
		case f != nil && x.belongs(ctx, m, *f):
			return located{found: f}
		case f != nil:
			result.why = unproven(*f, errElsewhere)
		case x.holdsAddress(ctx, scan.login, m.PeerURLs):
			if only := inUse(scan.candidates); len(only) == 1 && hostscan.LacksSettings(ctx, only[0]) {
				return located{found: &only[0]}
			}
			why := cmp.Or(errors.Join(scan.unread...), errors.New("nothing there defines it"))
			result.why = fmt.Sprintf("%s: %s was not found: %s", LoginText(scan.login), m.Name, remote.OneLine(why))
			result.login = scan.login
			if len(inUse(scan.candidates)) > 0 { // an assumed entry could name another member's unit
				result.login = ""
			}
			return result
		}
	}
	return result
}

func (x *search) loginsFor(m *pb.Member, addresses []string) []string {
	if len(addresses) == 0 {
		return nil
	}
	logins := likelyLogins(x.first.Spec.SSH, nameOf(x.first), m.Name, addresses, x.aliases())
	isOwn := func(address string) bool { return isIP(address) && local(address) }
	if slices.ContainsFunc(addresses, isOwn) {
		logins = append([]string{""}, logins...)
	}
	return logins
}

// scanEach yields the scans of logins in order. They are usually names of one host, so it tries the next one only when
// needed. After one has run out of time, the others share one short limit, so that a dead host does not cost one each.
func (x *search) scanEach(ctx context.Context, logins []string) iter.Seq[hostScan] {
	return func(yield func(hostScan) bool) {
		for i, login := range logins {
			scan := x.scan(ctx, login)
			if errors.Is(scan.err, hostshell.ErrOverdue) {
				wait.Collect(logins[i+1:], func(other string) error {
					return hostshell.PrepareWithin(ctx, hostshell.Login{SSH: other, SSHKey: x.sshKey}, x.Patience/3)
				})
			}
			if !yield(scan) {
				return
			}
		}
	}
}

// fitting returns the candidate of a scan that has the settings of m, or nil.
func (x *search) fitting(scan hostScan, m *pb.Member, r roster) (best *hostscan.Found) {
	listed := lists.Map(r.members, func(m *pb.Member) surveyed { return surveyed{Member: m} })
	all := lists.Map(scan.candidates, func(c candidate) hostscan.Found { return c.Found })
	sure := 0
	for _, f := range withoutNamesakes(all, append(listed, x.members...)) {
		if n := likeness(m, settingsOf(f)); n > sure {
			sure = n
			best = &f
		}
	}
	if emptied := emptiedAs(m, scan.empty); best == nil && len(emptied) == 1 {
		return &emptied[0]
	}
	return best
}

// emptiedAs returns the scripts without data that start m. No data vouches for them, so they must have its name and
// one of its peer URLs.
func emptiedAs(m *pb.Member, empty []hostscan.Found) []hostscan.Found {
	return lists.Filter(empty, func(f hostscan.Found) bool {
		return nameOf(f) == m.Name && memberurl.Overlap(initialRoster(f).members[0].PeerURLs, m.PeerURLs)
	})
}

// belongs reports whether f, on a host that the operator has not named, is at the site of the first member. See
// [Survey.provePeer] for why its settings cannot show that.
func (x *search) belongs(ctx context.Context, m *pb.Member, f hostscan.Found) bool {
	trial := Survey{members: append(slices.Clone(x.members), surveyed{Member: m})}
	if f.PID != 0 && trial.provePeer(ctx, f) == nil {
		return true
	}
	urls := lists.AppendNew(initialRoster(f).members[0].PeerURLs, m.PeerURLs...) // its address may have changed
	return sameSite(ctx, x.first, f) || x.holdsAddress(ctx, f.Spec.SSH, urls)
}

// holdsAddress reports whether the first member's host reaches the host of a login at the address of a peer URL. It
// needs no member: it opens one connection to sshd, and looks for its source port at both ends.
func (x *search) holdsAddress(ctx context.Context, login string, peerURLs []string) bool {
	ctx, cancel := context.WithTimeout(ctx, x.Patience)
	defer cancel()
	from := hostscan.Found{Spec: x.loginTo(x.first.Spec.SSH)}
	to := hostscan.Found{Spec: x.loginTo(login)}
	out, _ := aboutProcess(ctx, to, `echo "${SSH_CONNECTION##* }"`) // this machine has none
	port := cmp.Or(strings.TrimSpace(out), "22")
	ports := portsOf("http://host:" + port)
	return slices.ContainsFunc(clientURLs(strings.Join(peerURLs, ",")), func(u *url.URL) bool {
		p := newProbe(from.Spec, net.JoinHostPort(u.Hostname(), port), to, ports)
		before, err := p.accepted(ctx)
		if err != nil {
			return false
		}
		conn, err := p.dial(ctx)
		if err != nil {
			return false
		}
		defer func() { _ = conn.Close() }()          // nothing was sent
		dialed, _ := connectionsOf(ctx, from, ports) // an error is no proof
		after, _ := p.accepted(ctx)
		opened := after.without(before)
		return slices.ContainsFunc(dialed, func(c connection) bool { return opened[c.local] > 0 })
	})
}

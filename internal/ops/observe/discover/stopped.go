package discover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"path"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/observe/hostscan"
	"theseus/internal/ops/output/human"
)

// FromUpgradedHosts is [Survey.FromHosts] for a cluster in the middle of an upgrade, ours or anyone's. It also finds the
// members that are down, by what the upgrade has left on their hosts, or else by their definitions.
func (s *Survey) FromUpgradedHosts(ctx context.Context, logins []string) error {
	if len(logins) == 0 {
		logins = []string{""}
	}
	down := *s
	err := s.FromHosts(ctx, logins)
	if errors.Is(err, ErrNoMember) {
		var stopped []hostscan.Found
		for _, login := range logins {
			stopped = append(stopped, s.findStopped(ctx, login)...)
		}
		if len(stopped) > 0 {
			err = s.fromStopped(ctx, stopped)
		}
	}
	if err == nil {
		s.AddStopped(ctx, logins)
	}
	return cmp.Or(s.orDefined(ctx, down, logins, err), ctx.Err())
}

func (s *Survey) findStopped(ctx context.Context, login string, like ...host.Spec) []hostscan.Found {
	if hostshell.Prepare(ctx, hostshell.Login{SSH: login, SSHKey: s.sshKey}) != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	// The search for processes has reported a host that cannot be reached.
	all, _ := hostscan.FindStopped(ctx, host.Spec{SSH: login, SSHKey: s.sshKey}, like...)
	return all
}

// findDefined returns the members without a process on a host that may be m, whether or not an upgrade has touched them.
func (s *Survey) findDefined(ctx context.Context, login string, m *pb.Member) []hostscan.Found {
	if hostshell.Prepare(ctx, hostshell.Login{SSH: login, SSHKey: s.sshKey}) != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	scan, _ := s.findAll(ctx, login) // as in findStopped
	// A member that keeps crashing may have been started since the search for processes.
	defined := lists.Filter(scan.Members, func(f hostscan.Found) bool {
		return f.PID == 0 || (s.forUpgrade && !slices.ContainsFunc(s.processes(), f.SameProcess))
	})
	if fitting := s.definitionsOf(ctx, m, defined); len(fitting) > 0 {
		return fitting
	}
	return emptiedAs(m, scan.Empty)
}

// fromStopped discovers the cluster of a stopped member through one of its initial peers. If none of them runs,
// the definitions are all that there is.
func (s *Survey) fromStopped(ctx context.Context, stopped []hostscan.Found) error {
	chosen, err := s.choose(stopped)
	if err != nil {
		return err
	}
	first := chosen[0]
	name := stoppedName(ctx, first)
	peers := lists.Filter(otherInitialMembers(first), func(m surveyed) bool { return m.Name != name })
	for _, m := range peers {
		for _, login := range loginsOf(ctx, first, m) {
			running := lists.Filter(s.find(ctx, login), func(f hostscan.Found) bool {
				return likeness(m.Member, settingsOf(f)) > 0 && sameSite(ctx, first, f)
			})
			if len(running) > 0 {
				s.missed = nil
				return s.discover(ctx, []string{login}, running)
			}
		}
	}
	s.cluster = cmp.Or(s.cluster, clusterOf(settingsOf(first)), "etcd")
	s.members = append([]surveyed{{Member: &pb.Member{Name: name}}}, peers...)
	d := &discovery{Survey: s}
	if err := d.takeTLS(ctx, first); err != nil {
		return err
	}
	if err := d.placeStopped(ctx, &s.members[0], first); err != nil {
		return err
	}
	s.asked = s.members[0].endpoint
	s.AddStopped(ctx, lists.Map(chosen, func(f hostscan.Found) string { return f.Spec.SSH }))
	if m, lacking := lists.Find(s.members, func(m surveyed) bool { return m.found == nil }); lacking {
		return errors.New(human.Plain(fmt.Sprintf("%s is not running on %s, and %s was not found: name its host too",
			name, hostOf(first), m.Name)))
	}
	return nil
}

// otherInitialMembers returns the other members with which f was set up. The cluster may have changed since.
func otherInitialMembers(f hostscan.Found) (peers []surveyed) {
	for _, e := range memberurl.Entries(settingsOf(f)["initial-cluster"]) {
		name := strings.TrimSpace(e.Name) // a member that runs has published the name in its own --name
		listed := slices.ContainsFunc(peers, func(m surveyed) bool { return m.Name == name })
		if e.URL != "" && name != nameOf(f) && !listed {
			peers = append(peers, surveyed{Member: &pb.Member{Name: name, PeerURLs: []string{e.URL}}})
		}
	}
	return peers
}

// loginsOf returns the logins that may lead to the host of m, after the example of a known member.
func loginsOf(ctx context.Context, known hostscan.Found, m surveyed) []string {
	addresses := addressesOf(ctx, known, m)
	if len(addresses) == 0 || known.Spec.SSH == "" {
		return nil
	}
	return likelyLogins(known.Spec.SSH, nameOf(known), m.Name, addresses, hostshell.Aliases(ctx))
}

// AddStopped looks for the members without a process on the hosts that the operator has named, and on those that
// their peer URLs suggest.
func (s *Survey) AddStopped(ctx context.Context, named []string) {
	known, ok := lists.Find(s.members, func(m surveyed) bool { return m.found != nil && m.found.Spec.Pod == "" })
	if !ok {
		return
	}
	named = lists.Filter(named, func(login string) bool { return !strings.HasSuffix(login, "@") })
	named = lists.AppendNew(named, known.found.Spec.SSH)
	for i := range s.members {
		if m := &s.members[i]; m.found == nil && m.Name != "" && !m.answers {
			s.addStopped(ctx, m, known, named)
		}
	}
}

func (s *Survey) addStopped(ctx context.Context, m *surveyed, known surveyed, named []string) {
	like := renamed(known.found.Spec, known.Name, m.Name)
	for _, login := range lists.AppendNew(slices.Clone(named), loginsOf(ctx, *known.found, *m)...) {
		fitting := s.definitionsOf(ctx, m.Member, s.findStopped(ctx, login, like))
		if len(fitting) == 0 {
			fitting = s.findDefined(ctx, login, m.Member)
		}
		if len(fitting) != 1 {
			continue
		}
		f := fitting[0]
		if !slices.Contains(named, login) && !sameSite(ctx, *known.found, f) {
			s.missed = lists.AppendNew(s.missed, human.Plain(login+": its stopped "+m.Name+
				" may belong to another cluster; name that host too if it is the right one"))
			continue
		}
		if endpoint, ok := directLike(known, *m); ok {
			m.endpoint = endpoint
			m.found = &f
		} else if err := (&discovery{Survey: s}).placeStopped(ctx, m, f); err != nil {
			s.missed = append(s.missed, login+": "+err.Error())
		}
		return
	}
}

// definitionsOf returns the stopped members that may be m.
func (s *Survey) definitionsOf(ctx context.Context, m *pb.Member, stopped []hostscan.Found) []hostscan.Found {
	return lists.Filter(withoutNamesakes(stopped, s.members), func(f hostscan.Found) bool {
		settings := settingsOf(f)
		settings["name"] = stoppedName(ctx, f)
		return likeness(m, settings) > 0
	})
}

// directLike returns an advertised URL of a stopped member, if a running one is reached at such a URL. Otherwise
// it may be a name on a network of containers, or mean this machine.
func directLike(known, stopped surveyed) (string, bool) {
	if known.forward || !memberurl.Contains(known.ClientURLs, known.endpoint) {
		return "", false
	}
	return lists.Find(stopped.ClientURLs, func(url string) bool {
		return onLoopback(url) == onLoopback(known.endpoint) && connect.Secure(url) == connect.Secure(known.endpoint)
	})
}

// placeStopped gives m its definition, and the route through its host at which it will respond.
func (d *discovery) placeStopped(ctx context.Context, m *surveyed, f hostscan.Found) error {
	certNames, err := d.trust(ctx, f)
	if err != nil {
		return err
	}
	others := lists.Filter(d.members, func(other surveyed) bool { return other.Name != m.Name })
	routes := ownRoutes(f, certNames, lists.Map(others, func(other surveyed) string { return other.endpoint }))
	if len(routes) == 0 {
		return fmt.Errorf("cannot tell at which address %s will listen: start it", human.Plain(m.Name))
	}
	m.found = &f
	m.use(routes[0])
	m.answers = false
	return nil
}

// sameSite reports whether two members, of which one is stopped, are not twins from different sites. Without
// connections to go by, it accepts two signs: one run has kept both programs, as the millisecond in the copies' paths
// shows; or this machine reaches both hosts by the very addresses at which the members reach each other.
func sameSite(ctx context.Context, a, b hostscan.Found) bool {
	runs := keptBy(ctx, a)
	if slices.ContainsFunc(keptBy(ctx, b), func(run string) bool { return slices.Contains(runs, run) }) {
		return true
	}
	return reachedAsPeer(ctx, a) && reachedAsPeer(ctx, b)
}

// keptBy returns the labels of the runs that have kept a binary of f.
func keptBy(ctx context.Context, f hostscan.Found) (labels []string) {
	h := executor.NewHost(executor.Spec(f.Spec))
	defer func() { _ = h.Close() }()    // only a connection
	copies, _ := h.EarlierBinaries(ctx) // an error is no sign
	return lists.Map(copies, func(e executor.Earlier) string { return path.Base(path.Dir(e.Copy.Binary)) })
}

func reachedAsPeer(ctx context.Context, f hostscan.Found) bool {
	_, address := hostshell.SplitLogin(f.Spec.SSH)
	if slices.ContainsFunc(hostshell.Aliases(ctx), func(a hostshell.Alias) bool { return a.Name == address }) {
		return false // the configuration may send it anywhere
	}
	urls := strings.Split(settingsOf(f)["initial-advertise-peer-urls"], ",")
	m := surveyed{Member: &pb.Member{PeerURLs: urls}}
	return slices.Contains(m.peerAddresses(), address) || slices.Contains(addressesOf(ctx, f, m), address) ||
		sameHere(ctx, address, m.peerAddresses())
}

// sameHere reports whether this machine resolves a name, and one of some others, to the same address.
func sameHere(ctx context.Context, name string, others []string) bool {
	ctx, cancel := context.WithTimeout(ctx, briefLookup)
	defer cancel()
	resolve := func(name string) []string {
		all, _ := net.DefaultResolver.LookupHost(ctx, name) // no address is no evidence
		return slices.DeleteFunc(all, isPrivateToHost)
	}
	own := resolve(name)
	return len(own) > 0 && slices.ContainsFunc(slices.Concat(lists.Map(others, resolve)...), func(address string) bool {
		return slices.Contains(own, address)
	})
}

// Unmanaged is [Survey.Incomplete] for a command that can do with members that are down.
func (s *Survey) Unmanaged() error {
	lenient := *s
	lenient.members = slices.Clone(s.members)
	for i := range lenient.members {
		lenient.members[i].answers = true
	}
	return lenient.Incomplete()
}

package tlsenable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lazy"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/commands/cluster/members"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
	"theseus/internal/ops/host/pki"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
)

// enableJob is `tls enable`.
type enableJob struct {
	members.Restarter
	options
	portFlags []string
}

var dnsName = lazy.Regexp(`^(\*\.)?[A-Za-z0-9_][A-Za-z0-9._-]{0,252}$`)

// Request implements frame.Job.
func (j *enableJob) Request(args []string) (words []string, err error) {
	if len(args) > 0 {
		return nil, errors.New("the command takes no member names: it applies to all members")
	}
	j.ports = map[string]uint16{}
	for _, text := range j.portFlags {
		name, number, named := strings.Cut(text, "=")
		if !named {
			name, number = "", text
		}
		port, err := strconv.ParseUint(number, 10, 16)
		if err != nil || port == 0 || j.ports[name] != 0 {
			return nil, fmt.Errorf("--client-port %q: use PORT or NAME=PORT, from 1 to 65535, once for a member", text)
		}
		j.ports[name], words = uint16(port), append(words, "--client-port="+text)
	}
	for _, host := range j.extraHosts {
		if _, err := netip.ParseAddr(host); err != nil && !dnsName().MatchString(host) {
			return nil, fmt.Errorf("--san %q: use a DNS name or an IP address, without a scheme or a port", host)
		}
		words = append(words, "--san="+host)
	}
	if j.certDir != "" {
		if !path.IsAbs(j.certDir) {
			return nil, fmt.Errorf("--cert-dir %q: use an absolute path", j.certDir)
		}
		words = append(words, "--cert-dir="+j.certDir)
	}
	return slices.Sorted(slices.Values(words)), nil
}

// Plan implements frame.Job.
func (j *enableJob) Plan(ctx context.Context, env *frame.Env) (p frame.Plan, err error) {
	j.cluster = env.Inventory.Cluster
	for name := range j.ports {
		if _, ok := env.Inventory.Member(name); !ok && name != "" {
			return p, verdict.Refuse(advice.Actionf("use the names in %s", env.File),
				"--client-port names a member that is not in the inventory")
		}
	}
	cluster, r, err := examine(ctx, env)
	if err != nil {
		return p, err
	}
	if !slices.ContainsFunc(r, func(m member) bool { return !m.secure() }) {
		p.Summary, p.Result = []string{"The members already use TLS for their peers and their endpoints."}, env.AllServe()
		return p, nil
	}
	all, err := convert(r, cluster.Views, j.options)
	if err != nil {
		return p, err
	}
	sources, err := meshSources(ctx, env, cluster, r)
	if err != nil {
		return p, err
	}
	if p.Warnings, err = precheck(ctx, env, r, all); err != nil {
		return p, err
	}
	var restarts []members.MemberRestart
	for i, c := range all {
		all[i].Hosts = r[i].certificateHosts(j.extraHosts, sources[c.Name])
		restarts = append(restarts, members.MemberRestart{Name: c.Name})
	}
	order, err := j.Restarter.Check(ctx, env, &p, restarts...)
	if err != nil {
		return p, err
	}
	for _, c := range all {
		if err := j.Restarter.CheckAhead(ctx, c.Name, c.first, c.second); err != nil {
			return p, err
		}
		if len(c.first)+len(c.second) == 0 { // it is not restarted, and keeps the program that it runs
			runs := facts.ReleaseOf(cluster.View(c.Name))
			p.Result.Expect(safety.Expected{Name: c.Name, State: safety.Serving, Release: runs})
		}
	}
	place := func(c conversion) int {
		return slices.IndexFunc(order, func(m members.MemberRestart) bool { return m.Name == c.Name })
	}
	slices.SortStableFunc(all, func(a, b conversion) int { return cmp.Compare(place(a), place(b)) })
	describe(&p, env, all)
	j.addSteps(&p, all)
	return p, p.SetData(all)
}

func describe(p *frame.Plan, env *frame.Env, all []conversion) {
	p.Summary = []string{"Turn on mutual TLS in cluster " + env.Inventory.Cluster + ", with a new client port."}
	for _, c := range all {
		p.Summary = append(p.Summary, fmt.Sprintf("  %s: peers at %s, clients also at %s, certificates for %s",
			c.Name, c.Secure, c.Endpoint, strings.Join(c.Hosts, ", ")))
	}
	p.After = []advice.Next{
		advice.Actionf("move the clients to the endpoints in %s, with the files that it names under tls", env.File),
		advice.Stepsf("then close the plain client port: %s", env.Command("tls", "close-plain")),
	}
}

// addSteps adds the two rounds. The certificates are installed even if an earlier run has done that,
// because they may need other names now.
func (j *enableJob) addSteps(p *frame.Plan, all []conversion) {
	step := func(kind frame.Kind, c conversion, why string) frame.Step {
		return frame.Step{Kind: kind, Member: c.Name, Why: why}
	}
	for _, c := range all {
		p.Add(step(kindCertificates, c, "issue its certificates, and install them in "+c.Dir))
	}
	for _, c := range all {
		if len(c.first) > 0 {
			j.Restarter.Add(p, members.MemberRestart{Name: c.Name, Changes: c.first})
		}
		p.Add(step(kindCheckPort, c, "connect to "+c.Endpoint+" with the client certificate"))
	}
	for _, c := range all {
		if len(c.second) > 0 {
			p.Add(step(kindAddURL, c, "let the others dial it at "+c.Secure.String()+" too"))
			j.Restarter.Add(p, members.MemberRestart{Name: c.Name, Changes: c.second, PeerURLs: c.Secure})
		}
		if len(c.second)+len(c.Plain) > 0 {
			p.Add(step(kindDropURL, c, "check that every other member reaches it over TLS, and drop its plain URL"))
		}
	}
	p.Add(frame.Step{Kind: kindInventory, Why: "write the TLS endpoints and the client certificate into the inventory"})
}

// meshSources checks that new connections between all members can be tried, and work. It returns the
// addresses from which they come.
func meshSources(ctx context.Context, env *frame.Env, c survey.Cluster, r []member) (map[string][]netip.Addr, error) {
	targets := map[string][]string{}
	for _, m := range r {
		targets[m.Name] = m.listensAt()
	}
	sources, answer := env.Peers().Reach(ctx, c.Views, targets)
	return sources, verdict.Of("the members reach each other", answer)
}

// precheck refuses a plan for what its steps would find on the hosts and on this machine.
func precheck(ctx context.Context, env *frame.Env, r []member, all []conversion) (warnings []string, err error) {
	if _, err := editInventory(env, all); err != nil {
		return nil, verdict.Refuse(advice.Action("use a plain YAML file in UTF-8, without anchors"),
			"cannot edit the inventory: %v", err)
	}
	if err := distinctEndpoints(all); err != nil {
		return nil, err
	}
	for i, c := range all {
		m := r[i]
		if err := checkFiles(ctx, env, m, c); err != nil {
			return nil, err
		}
		if len(c.newURLs) == 0 {
			continue
		}
		if err := checkNewPort(ctx, env, m, c, &warnings); err != nil {
			return nil, err
		}
	}
	return warnings, nil
}

// checkFiles refuses a directory that the member cannot see, and one with the files of another CA.
func checkFiles(ctx context.Context, env *frame.Env, m member, c conversion) error {
	store := env.Store()
	return withFiles(ctx, env, m, c.Dir, func(ctx context.Context, h pki.Host, at pki.Paths) error {
		theirs, err := h.Certificates(ctx, at.PeerCA)
		if err != nil && m.hasCertificates(c.Dir) {
			return verdict.Refuse(verdict.TryAgain,
				"cannot read the CA of %s: %v", c.Name, err)
		}
		ours, _ := pki.ReadFile(store.FS, store.CAFile(pki.Peer)) // without one, any CA is another
		installed, known := pki.ParseCertificates(theirs), pki.ParseCertificates(ours)
		if len(installed) > 0 && (len(known) == 0 || !slices.ContainsFunc(installed, known[0].Equal)) {
			return verdict.Refuse(
				advice.Actionf("copy the directory of that CA to %s; if no member uses the files, move them away",
					store.Dir),
				"%s has %s from a CA that is not in %s", c.Name, at.PeerCA, store.Dir)
		}
		return nil
	})
}

// withFiles calls f with the places of a member's TLS files on its host. dir is as the member names it.
func withFiles(
	ctx context.Context, env *frame.Env, m member, dir string, f func(context.Context, pki.Host, pki.Paths) error,
) error {
	return env.WithTLSFiles(ctx, m.Name, func(ctx context.Context, h pki.Host) error {
		dir, err := m.Definition.HostPath(ctx, dir)
		if errors.Is(err, executor.ErrUnreachable) {
			return verdict.Refuse(
				advice.Action("mount a directory of the host into its container, and name it with --cert-dir"),
				"%s would not see its certificates: %v", m.Name, err)
		}
		if err != nil {
			return err
		}
		if strings.Contains(m.Definition.Owner, launch.Unknown) {
			return verdict.Refuse(advice.Action("name its user in its definition"),
				"a script computes the user of %s, who must own its keys", m.Name)
		}
		return f(ctx, h, pki.PathsIn(dir))
	})
}

// checkNewPort refuses a client port that is taken, or that a firewall drops.
func checkNewPort(ctx context.Context, env *frame.Env, m member, c conversion, warnings *[]string) error {
	table, err := env.Peers().Connections(ctx, c.Name, c.newURLs.ports())
	if err != nil {
		*warnings = append(*warnings, fmt.Sprintf("the new port of %s may be taken: %v", c.Name, err))
	}
	if at, taken := c.newURLs.taken(table); taken {
		return verdict.Refuse(otherPort(c.Name), "%s is in use on the host of %s", at, c.Name)
	}
	host, port := hostAndPort(c.Endpoint)
	if m.inContainer() {
		*warnings = append(*warnings,
			fmt.Sprintf("if the container of %s publishes its ports, publish %d first", c.Name, port))
	}
	if listed, _ := env.Inventory.Member(c.Name); listed.Forward { // the new port will be forwarded too
		return nil
	}
	client, err := env.Inventory.HTTP()
	if err != nil {
		return err
	}
	f := remote.Connect(ctx, client, "http"+strings.TrimPrefix(c.Endpoint, "https"))
	if f != nil && f.Silent && remote.Connect(ctx, client, m.Endpoint) == nil {
		return verdict.Refuse(advice.Orf("%s, or %s", advice.Action("open the port in the firewall"), otherPort(c.Name)),
			"port %d of %s does not respond to this machine, although its plain port does", port, host)
	}
	return nil
}

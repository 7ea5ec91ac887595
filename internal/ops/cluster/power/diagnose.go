package power

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/facts"
	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/executor"
	"theseus/internal/ops/health"
	"theseus/internal/ops/quorum"
	"theseus/internal/setting"
)

// lacks reports whether v serves a cluster that the named member is not part of. A member has no name
// until its first start, so a list with such a member may have anyone.
func lacks(v facts.Member, name string) bool {
	mayBe := func(p facts.Peer) bool { return p.Name == name || p.Name == "" }
	return facts.Fine(v) && v.Name != name && len(v.Sees) > 0 && !slices.ContainsFunc(v.Sees, mayBe)
}

// outside returns a refusal if a cluster serves, and no member that serves lists the named one.
func outside(env *frame.Env, views []facts.Member, name string) *frame.Refusal {
	v, serves := serving(views)
	if !serves || slices.ContainsFunc(views, func(w facts.Member) bool { return facts.Fine(w) && !lacks(w, name) }) {
		return nil
	}
	return refuseOutsiders(env, v, name)
}

func refuseOutsiders(env *frame.Env, v facts.Member, names ...string) *frame.Refusal {
	return &frame.Refusal{
		Why: fmt.Sprintf("%s serves a cluster that does not include %s", v.Name, strings.Join(names, ", ")),
		Next: fmt.Sprintf("if %s was started with --force-new-cluster by mistake, stop it and replace it "+
			"(docs/operate/recovery.md); otherwise run %s, or delete that entry from the inventory",
			v.Name, env.Command("add", names[0])),
	}
}

// lacksTLS returns a refusal if the inventory defines a process without the peer TLS that the cluster uses. Such a
// member could not join, and would serve its data on a plain port.
func lacksTLS(env *frame.Env, views []facts.Member, m member) *frame.Refusal {
	entry, _ := env.Inventory.Member(m.Name)
	secure := func(u string) bool { return strings.HasPrefix(u, "https://") }
	if executor.Kind(entry.Host.Kind) != executor.KindProcess || slices.ContainsFunc(m.settings.ListenPeerURLs, secure) {
		return nil
	}
	v, _ := serving(views)
	for _, defined := range m.settings.PeerURLs {
		dialed := strings.Replace(defined, "http://", "https://", 1)
		listed := func(p facts.Peer) bool { return p.Name == m.Name && slices.Equal(p.Peers, []string{dialed}) }
		if !secure(defined) && slices.ContainsFunc(v.Sees, listed) {
			return &frame.Refusal{
				Why:  fmt.Sprintf("the others dial %s at %s, but this inventory defines it without TLS", m.Name, dialed),
				Next: "use the inventory that theseus cluster tls enable has updated",
			}
		}
	}
	return nil
}

// divided returns a refusal if a member serves without half of the inventory or more, and some of those
// run or could start. Once all are stopped nothing shows that, and a start could bring up two clusters.
func divided(env *frame.Env, all []member, views []facts.Member) *frame.Refusal {
	for _, v := range views {
		var names []string
		viable := false
		for _, m := range all {
			if lacks(v, m.Name) {
				names, viable = append(names, m.Name), viable || m.Running || m.startErr() == nil
			}
		}
		if viable && 2*len(names) >= len(all) {
			return refuseOutsiders(env, v, names...)
		}
	}
	return nil
}

// refuseSplit returns an error if the members form two clusters, which no further wait can change.
func refuseSplit(env *frame.Env, views []facts.Member) error {
	for _, v := range views {
		if i := slices.IndexFunc(views, func(w facts.Member) bool { return quorum.Split(v, w) }); i >= 0 {
			return &frame.Refusal{
				Why:  fmt.Sprintf("%s and %s have different leaders and members", v.Name, views[i].Name),
				Next: env.Command("abandon") + "; then stop the member that was started with --force-new-cluster, and replace it",
			}
		}
	}
	return nil
}

// refuseStuck returns an error if a member runs that no further wait can make part of the cluster.
func refuseStuck(ctx context.Context, env *frame.Env, all []member, views []facts.Member) error {
	for _, m := range all {
		if !m.Running {
			continue
		}
		used, defined := m.state.Settings().Value("data-dir"), definedDataDir(ctx, env, m.Name)
		if used != "" && defined != "" && used != defined {
			return &frame.Refusal{
				Why:  fmt.Sprintf("%s runs with the data directory %s, but is now defined with %s", m.Name, used, defined),
				Next: "run " + env.Command("abandon") + ", then " + env.Command("restart", m.Name),
			}
		}
		if r := outside(env, views, m.Name); r != nil {
			return &frame.Refusal{Why: r.Why, Next: env.Command("abandon") + "; then, " + r.Next}
		}
	}
	return nil
}

// definedDataDir returns the --data-dir of a member's next start, as the member names it. It returns "" if
// that is unknown, or set in a configuration file.
func definedDataDir(ctx context.Context, env *frame.Env, name string) string {
	x, _ := env.Host(name)
	definer, ok := x.(executor.Definer)
	if !ok {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, health.HostTimeout)
	defer cancel()
	d, err := definer.Definition(ctx)
	if err != nil {
		return ""
	}
	return setting.ReadAll(d.Args, d.Env, "").Value("data-dir")
}

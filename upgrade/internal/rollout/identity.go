package rollout

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"theseus/internal/ops/executor"
	"theseus/internal/ops/health"
	"theseus/internal/ops/hostdata"
	"theseus/internal/ops/remote"
	"theseus/internal/ops/runner"
)

// sameMember is the precondition that a member's definition starts that member, and no new cluster.
//
// Some set-ups hide the definition or the data by design, such as a StatefulSet or a script that
// computes flags. There it checks the settings that the host reports, and says what it cannot see.
func (g guard) sameMember(name string) runner.Precondition { return g.ownData(name, false) }

// sameMemberWithRoom is sameMember for a member that is about to be stopped, so its disks must not be full.
func (g guard) sameMemberWithRoom(name string) runner.Precondition { return g.ownData(name, true) }

func (g guard) ownData(name string, needsRoom bool) runner.Precondition {
	check := func(ctx context.Context) error {
		st, err := g.inspect(ctx, name)
		if err != nil {
			return runner.Unknown(remote.OneLine(err), "make its host reachable")
		}
		settings, usage, hidden := g.readData(ctx, name)
		if hidden != nil { // a host that has failed is not such a set-up
			if _, err := g.inspect(ctx, name); err != nil {
				return runner.Unknown(remote.OneLine(err), "make its host reachable")
			}
			settings, usage, hidden = g.readData(ctx, name)
		}
		if settings.Name == "" {
			settings.ForceNewCluster, _ = strconv.ParseBool(st.Settings().Value("force-new-cluster")) // unset is false
		}
		switch {
		case settings.ForceNewCluster:
			return runner.No(name+" is defined with force-new-cluster, which would split it from the cluster",
				"remove that setting")
		case errors.Is(hidden, executor.ErrUnreachable): // its advice is for commands that change the data
			g.show.Note("the data directory of %s is not checked: it %s", name, executor.ErrUnreachable)
		case hidden != nil:
			g.show.Note("the data directory of %s is not checked: %s", name, remote.OneLine(hidden))
		case !usage.HasWAL && (!g.p.Broken[name] || len(g.names) > 1 && startsAlone(settings)):
			return runner.No(name+" is defined with the data directory "+settings.DataDir+", which has no data",
				"correct the definition, or mount the volume")
		}
		if needsRoom {
			return hostdata.RoomToRestart(name, st, usage)
		}
		return nil
	}
	return runner.Precondition{What: name + " will start on its own data", Check: check}
}

// startsAlone reports whether a member without data may create a cluster that has no other member.
func startsAlone(s hostdata.Settings) bool {
	if s.InitialClusterState == hostdata.StateExisting {
		return false
	}
	for peer := range strings.SplitSeq(s.InitialCluster, ",") {
		if name, _, _ := strings.Cut(peer, "="); name != s.Name {
			return false
		}
	}
	return true
}

// readData reads the settings of a member's next start, and what is in its data directory. The
// settings may be known despite an error.
func (g guard) readData(ctx context.Context, name string) (s hostdata.Settings, u hostdata.Usage, err error) {
	entry, _ := g.o.Inventory.Member(name)
	dir, err := hostdata.Open(ctx, entry.Host, g.o.Hosts[name])
	if err != nil {
		s, _ = hostdata.ReadSettings(ctx, g.o.Hosts[name]) // Open has said why
		return s, u, err
	}
	defer func() { _ = dir.Close() }() // only a connection ends
	u, err = dir.Usage(ctx)
	return dir.Settings(), u, err
}

// checkKeptData fails if a member that has caught up is at a lower revision than before its stop. The only
// member of a cluster has no other to be compared with.
func (g guard) checkKeptData(ctx context.Context, v view) error {
	before := g.revisions[v.Name]
	behind := func() bool { return v.Err == "" && v.Revision != 0 && v.Revision < before } // etcd 2 has no revisions
	if behind() {
		v = health.Named(g.check.Observe(ctx), v.Name) // the first status may be from just before it had applied its log
	}
	if behind() {
		return fmt.Errorf("%s is at revision %d, but had reached %d before its stop, so it runs with other data: "+
			"correct its data directory, and restart it", v.Name, v.Revision, before)
	}
	return nil
}

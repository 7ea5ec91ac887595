// Package hostfacts reads what a member's host shows of it: its process, its last exit, its disks and its files. It
// also tries a start of the member's program in isolation, and connections to its peers. It needs no running member,
// changes nothing and starts no member. Package condition decides what the facts mean.
package hostfacts

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host/distro"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/container"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/host/launch"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/hostscan"
	"theseus/internal/ops/observe/probe"
)

const (
	// logLines reaches back past the output of several starts.
	logLines = 1000
	// steadyAfter is the age from which a process is taken to have got past the cause of an earlier exit.
	steadyAfter = time.Minute
	// loginReserve is the part of a caller's wait that is left for the login and for ending the trials.
	loginReserve = 7 * time.Second
)

// Depth says how a host is examined.
type Depth int

// The depths.
const (
	Look Depth = iota // only read
	Try               // also fill in [facts.Trials] and [facts.Unserved], which can take seconds
)

// Read examines the hosts of all members at once. It leaves out those for which [One] reports false.
func Read(ctx context.Context, inv *inventory.Inventory, depth Depth) []facts.OnHost {
	all := wait.Collect(inv.Members, func(m inventory.Member) facts.OnHost {
		h, _ := One(ctx, inv, m, depth) // without a host, it has no name
		return h
	})
	return lists.Filter(all, func(h facts.OnHost) bool { return h.Name != "" })
}

// One examines the host of a member. It reports false if the member has no host that runs commands.
func One(ctx context.Context, inv *inventory.Inventory, m inventory.Member, depth Depth) (facts.OnHost, bool) {
	return examine(ctx, inv, m, depth, probe.HostTimeout)
}

// TryWithin is [One] with trials, for a caller that waits only so long. It gives up the trials in time to return
// what was read before them. A limit below [probe.HostTimeout] counts as that, because a late result is still of use.
func TryWithin(ctx context.Context, inv *inventory.Inventory, m inventory.Member, limit time.Duration) (facts.OnHost, bool) {
	return examine(ctx, inv, m, Try, max(limit, probe.HostTimeout)-loginReserve)
}

func examine(
	ctx context.Context, inv *inventory.Inventory, m inventory.Member, depth Depth, trialLimit time.Duration,
) (facts.OnHost, bool) {
	if !inv.HasShell(m.Host) {
		return facts.OnHost{}, false
	}
	defer hostshell.Share()()
	defer container.LookOnly()()
	r := &reader{host: executor.NewHost(executor.Spec(m.Host)), inv: inv, depth: depth}
	defer func() { _ = r.host.Close() }() // only a connection
	r.Name = m.Name
	r.ByHand = m.Host.Traits().ByHand
	r.Login = m.Host.SSH
	r.Distribution = string(distro.OfEntry(r.host.Spec))
	err := inventory.PrepareHost(ctx, inv, inventory.LoginOf(m))
	r.Unreachable = hostshell.Unreachable(err) && ctx.Err() == nil
	if err == nil {
		r.x, err = inv.Host(m.Host)
	}
	if err == nil {
		err = remote.Bounded(ctx, probe.HostTimeout, func(ctx context.Context) error { return r.read(ctx, trialLimit) })
		_ = r.x.Close() // only connections
	}
	if r.NoContainer = errors.Is(err, executor.ErrNoContainer); r.NoContainer {
		r.Projects = hostscan.RemovedProjects(ctx, r.host)
	}
	if err != nil {
		r.Err = remote.OneLine(err)
	}
	if err != nil && r.x != nil && !r.NoContainer && m.Host.Container != "" {
		r.Tried.Engine = r.engineFailure(ctx)
	}
	r.ClosedURLs = r.closedURLs(ctx, m)
	return r.OnHost, true
}

// reader fills in the facts of one member.
type reader struct {
	facts.OnHost
	host       *executor.Host
	x          executor.Executor
	state      executor.State
	definition executor.Definition // zero if it could not be read
	settings   setting.Member
	layout     layout
	log        []string

	inv   *inventory.Inventory
	depth Depth
}

// read gives up the trials once trialLimit has passed since it began.
func (r *reader) read(ctx context.Context, trialLimit time.Duration) (err error) {
	trials, cancel := remote.WithLimit(ctx, trialLimit)
	defer cancel()
	defer func() { r.Overdue = r.Overdue || ctx.Err() != nil }()
	if r.state, err = r.x.Inspect(ctx); err != nil {
		return err
	}
	r.note("its settings", r.readSettings(ctx))
	exits, err := ReadExits(ctx, r.x, logLines)
	r.note("its log", cmp.Or(err, exits.LogErr))
	r.Running = r.state.Running && !exits.Waiting
	r.Frozen = exits.Paused
	r.Restarts = exits.Restarts
	r.Program = r.state.Program.String()
	r.note("its files", r.readFiles(ctx))
	denied := r.Denied
	r.log = exits.Log
	r.OnHost = withExits(r.OnHost, exits, r.definition.Active)
	r.HostNetwork = r.hostProgram() != "" || r.definition.HostNetwork
	r.OwnNetwork = !r.HostNetwork && r.host.Spec.Container != "" && r.definition.HostPath != nil
	r.readCertificates(ctx)
	r.readData(ctx)
	r.Stored.DroppedKeys = droppedKeys(exits.Log)
	r.readNextStart(ctx)
	r.readListener(ctx)
	r.readDescriptors(ctx)
	r.readClock(ctx)
	if r.depth == Try {
		r.try(trials)
		r.Overdue = r.Overdue || trials.Err() != nil
	}
	if slices.ContainsFunc(r.Tried.Start.Blockers, func(b facts.Blocker) bool { return b.Cause == facts.LogDenied }) {
		r.Denied = denied
	}
	return nil
}

func (r *reader) note(what string, err error) {
	if err != nil {
		r.Unread = append(r.Unread, what+": "+remote.OneLine(err))
	}
}

// readSettings prefers the settings of the process, because the definition may have been edited since its start.
func (r *reader) readSettings(ctx context.Context) error {
	r.settings = r.state.Settings()
	d, err := r.x.Definition(ctx)
	if err == nil {
		r.definition = d
	}
	if err == nil && (!r.state.Running || len(r.settings.Values()) == 0) {
		r.settings, err = executor.ReadSettings(ctx, d)
	}
	r.Flags = knownValues(r.settings)
	return err
}

// onHost returns where a file of the member is on the host, or "" if that is not known.
func (r *reader) onHost(ctx context.Context, name string) string {
	if name == "" || r.definition.HostPath == nil {
		return ""
	}
	at, err := r.definition.HostPath(ctx, name)
	if err != nil || strings.Contains(at, launch.Unknown) {
		return ""
	}
	return at
}

// withExits adds what the log and the supervisor tell. wanted means that the supervisor keeps the member running.
func withExits(h facts.OnHost, e executor.Exits, wanted bool) facts.OnHost {
	log := readLog(e.Log, e.Fatal...)
	if log.startedSince && !wanted && !h.Running { // that exit ended an earlier run
		log.exit = nil
	}
	h.Enabled = wanted || e.Enabled
	h.MemoryLimit = e.MemoryLimit
	h.LastRun = log.release
	h.LastExit = log.exit
	switch {
	case h.Running:
		h.Complaint = log.complaint
		h.NoNextWAL = log.noNextWAL
		// Neither a stop nor a signal says anything about the next run.
		outside := log.exit != nil && slices.Contains([]facts.LogCause{facts.LogStopped, facts.LogKilled}, log.exit.Cause)
		killedAgain := outside && log.exit.Cause == facts.LogKilled && e.MemoryLimit > 0 && e.Restarts > 1
		if (outside && !killedAgain) || h.Uptime >= steadyAfter {
			h.LastExit = nil
		}
	case e.StartError != "":
		h.LastExit = findingOf(e.StartError)
	case e.OutOfMemory:
		h.LastExit = &facts.LogFinding{Cause: facts.LogOutOfMemory, Line: "killed by the kernel for lack of memory"}
	case e.Killed && (log.exit == nil || log.startedSince):
		h.LastExit = &facts.LogFinding{Cause: facts.LogKilled, Line: "killed by SIGKILL"}
	case wanted && e.Failure == "" && log.exit == nil && log.startedSince: // a supervisor without a record of exits
		h.LastExit = unknownExit("it has ended without an error", e.Log)
	case e.Failure != "" && (log.exit == nil || (log.startedSince && !log.underway)): // the log is read last
		h.LastExit = unknownExit(e.Failure, e.Log)
	}
	failed := h.LastExit != nil && h.LastExit.Cause != facts.LogStopped
	h.Restarting = wanted && failed
	// An ACL or a capability may allow what a file's mode does not, so the mode counts only with further evidence.
	refused := failed && h.LastExit.Cause == facts.LogDenied
	if h.Denied != nil && !refused && (h.Running || h.Denied.Tree == "") {
		h.Denied = nil
	}
	return h
}

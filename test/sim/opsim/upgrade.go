package opsim

import (
	"context"
	"regexp"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/upgrade/plan"
)

// migration is an upgrade of the whole cluster from one program to another.
type migration struct {
	w        *World
	from, to Program
}

func newMigration(w *World, size int, from, to Program) migration {
	w.Bootstrap(size, from)
	if size > 1 && to == Theseus && w.Chance(0.1) {
		w.AddLearner("learner", from)
	}
	if w.Chance(0.1) {
		w.EnableAuth()
	}
	return w.planMigration(from, to)
}

// planMigration gives the inventory a target and an archive.
func (w *World) planMigration(from, to Program) migration {
	for _, h := range w.Hosts {
		h.listenEverywhere()
		h.Server.Args = h.Args
	}
	w.Inventory = withArchive + "target: {image: " + to.Image + "}\n"
	w.migration = migration{w, from, to}
	return w.migration
}

// listenEverywhere is needed for an upgrade, whose check refuses a name in a URL to listen on.
func (h *Host) listenEverywhere() {
	h.SetFlag("listen-client-urls", "http://0.0.0.0:2379")
	h.SetFlag("listen-peer-urls", h.w.peerScheme()+"://0.0.0.0:2380")
}

func randomMigration(w *World) migration {
	route := Pick(w, [2]Program{Etcd34, Theseus}, [2]Program{Etcd35, Theseus}, [2]Program{Etcd35, Theseus},
		[2]Program{Etcd36, Theseus}, [2]Program{Etcd34, Etcd35})
	return newMigration(w, Pick(w, 3, 3, 3, 3, 3, 3, 5, 4, 1), route[0], route[1])
}

// upgradeApply upgrades a cluster and finishes. After a mishap, the operator may roll back instead.
func upgradeApply(w *World) Script {
	m := randomMigration(w)
	commands := []string{"upgrade apply", "upgrade finish"}
	if m.to != Theseus || w.Chance(0.25) {
		commands = []string{"upgrade apply --no-hold"}
	} else if w.Chance(0.3) {
		commands = slices.Insert(commands, 0, "upgrade apply --member "+Pick(w, w.Hosts...).Name)
	}
	w.SometimesBroken()
	s := m.script(commands...)
	s.Instead = []string{"upgrade rollback"}
	return s
}

// upgradeRollback upgrades a cluster undisturbed, and takes all members back or one.
func upgradeRollback(w *World) Script {
	m := randomMigration(w)
	if m.to == Theseus && w.Chance(0.15) { // the upgrade rolls out what a package update has installed
		for _, h := range w.Hosts {
			h.overwrite(m.from.Image, m.to)
		}
		w.Inventory = strings.Replace(w.Inventory, m.to.Image, m.from.Image, 1)
	}
	commands := []string{"upgrade apply --yes"}
	if m.to == Theseus && w.Chance(0.3) {
		commands = append(commands, "upgrade finish")
	}
	if w.Chance(0.3) {
		commands = append(commands, "upgrade rollback --member "+Pick(w, w.Hosts...).Name)
	}
	s := m.script(append(commands, "upgrade rollback")...)
	s.Instead = []string{"upgrade apply"}
	w.faultsAfterFirstCommand(&s, func() {
		if w.Chance(0.3) {
			w.Inject(Point{Kind: BetweenRuns}, Pick(w, AddOwnFlag, RemoveImage, m.updateInPlace()), Pick(w, w.Hosts...))
		}
	})
	return s
}

// upgradeOutage makes all Theseus members reject each other for good, in a way that no check can foresee.
// Only a rollback without a quorum ends that.
func upgradeOutage(w *World) Script {
	m := newMigration(w, Pick(w, 3, 3, 3, 5), Etcd35, Theseus)
	s := m.script("upgrade apply", "upgrade rollback")
	s.Faults = []Fault{KillCommand, KillCommand, CtrlC, BlockSSH, FillJournal}
	w.faultsAfterFirstCommand(&s, func() {
		for _, h := range w.Hosts {
			h.Rejects = func(p Program) bool { return p == Theseus }
			w.Disturb(h)
		}
		clear(w.connections)
	})
	return s
}

// faultsAfterFirstCommand lets a script's first command run undisturbed, and then calls before.
func (w *World) faultsAfterFirstCommand(s *Script, before func()) {
	s.NoFaults = true
	w.At(BetweenRuns, "", func(Point) {
		before()
		w.faults.left, w.faults.rate = Pick(w, 1, 2, 2, 3, 5), Pick(w, 0.02, 0.05, 0.1)
	})
}

func (m migration) script(commands ...string) Script {
	return Script{
		Commands: commands, Rival: "cluster restart " + Pick(m.w, m.w.Hosts...).Name, Follow: m.follow, Check: m.check,
		Announced: func(_ *Process, q Quorum) bool { return q.Servers[0].State().Voters() == 1 },
		MayRefuse: m.mayRefuse,
		Faults:    append(slices.Clone(CommonFaults), putOldProgramBack(m.from)),
	}
}

// updateInPlace is a package update that puts the new release under the name of the old one.
func (m migration) updateInPlace() Fault {
	overwrite := func(h *Host) func() { return h.overwrite(m.from.Image, m.to) }
	return Fault{Name: "overwrite the old program with the new one on", OnHost: overwrite}
}

// putOldProgramBack is a deployment tool that restarts an upgraded member with its old program. It waits
// for a healthy cluster, and is not repaired.
func putOldProgramBack(old Program) Fault {
	return Fault{Name: "put the old program back on", OnHost: func(h *Host) func() {
		leader := h.w.Leader()
		healthy := leader != nil && !slices.ContainsFunc(h.w.Hosts, func(o *Host) bool {
			return o.Server == nil || o.Server.Data == nil || !o.Server.follows(leader)
		})
		_, gone := h.overwritten[old.Image]
		if !healthy || gone || !leader.State().Pinned() || h.Program.is(old) || h.checkStart(old) != nil {
			return nil
		}
		h.Stop()
		h.Program = old
		h.startOrOwe()
		return func() {}
	}}
}

// upgradeCommand matches the first command of an advice, wherever it stands.
var upgradeCommand = regexp.MustCompile(
	`theseus (upgrade (?:apply|finish|rollback) -f \S+[^\s,;](?: --yes| --member \w+)*)`)

// unfinishedCommand matches the cluster command that an upgrade asks the operator to complete first.
var unfinishedCommand = regexp.MustCompile("run `theseus (cluster [^`]+)` again to complete it")

// follow runs the first command of an advice, after repairing whatever the advice names before it.
func (m migration) follow(p *Process, advice string, lines [][]string) [][]string {
	if m.split() {
		if !p.undisturbed { // a member that the run has stopped may still need it
			return nil
		}
		return [][]string{complete([]string{"upgrade", "status"})}
	}
	if named := unfinishedCommand.FindStringSubmatch(p.Output()); named != nil && m.w.faults.healthy() {
		return [][]string{complete(strings.Fields(named[1]))}
	}
	if strings.HasSuffix(advice, takeOver) {
		return lines
	}
	if strings.Contains(advice, "so that apply creates a new plan") {
		typed := lists.First(p.Operator.History, func(p *Process) bool { return p.Args[1] == "apply" })
		lines = [][]string{complete([]string{"upgrade", "rollback"}), typed.Args}
		if slices.Contains(typed.Args, "--member") && !slices.Contains(p.Args, "--member") {
			lines = append(lines, p.Args) // for the other members
		}
		return lines
	}
	if strings.Contains(advice, " --via ") { // that is a decision, and no remedy
		return nil
	}
	at := upgradeCommand.FindStringSubmatchIndex(advice)
	if at == nil || (at[0] > 0 && !m.w.faults.healthy()) {
		return nil
	}
	return [][]string{strings.Fields(advice[at[2]:at[3]])}
}

// split reports whether a member has started a cluster of its own, which no upgrade command repairs. If a
// command is to blame, the check for two quorums says so.
func (m migration) split() bool {
	return slices.ContainsFunc(m.w.servers(), func(s *Server) bool { return s.State().Stray })
}

// check compares the hosts with what the operator's last command has reported.
func (m migration) check(last *Process) {
	if m.split() || last.Code != 0 {
		return
	}
	want, ended := m.to, last.ending != ""
	if last.Args[1] == "rollback" {
		want = m.from
	}
	for _, h := range m.w.Hosts {
		disturbed := h.DisturbedAt.After(last.stepBegan)
		switch {
		case disturbed:
		case !h.Program.is(want) && ended:
			m.w.Failf(WrongResult, "%s succeeded, but %s has %s", last, h.Name, h.Program.Image)
		case h.Kept != nil && ended && !keptOnPurpose(h):
			m.w.Failf(WrongResult, "%s has ended the upgrade, but %s has a saved definition", last, h.Name)
		}
	}
	if len(m.w.servers()) < len(m.w.Hosts) { // World.checkUp decides whether a command is to blame
		return
	}
	if leader := m.w.Leader(); leader == nil {
		m.w.Failf(WrongResult, "%s succeeded, but the cluster has no leader", last)
	} else if m.w.strayServed { // a resumed run cannot tell an empty cluster of one from the real one
		return
	} else if state := leader.State(); ended && (state.Pinned() || state.Version != want.Version.Trunc()) {
		m.w.Failf(WrongResult, "after %s, the cluster version is %s, and pinned is %t",
			last, state.Version, state.Pinned())
	}
}

// keptOnPurpose reports whether a fault may have hidden that h runs when the saved definitions were removed.
func keptOnPurpose(h *Host) bool {
	unsure := without(h.w.processes(), func(p *Process) bool { return !p.began("finish") || h.DisturbedAt.IsZero() })
	h.w.requireReport(unsure, `except of [^(]*\b`+h.Name+`\b`)
	return len(unsure) > 0
}

// mayRefuse reports whether the goal is a rollback to a release that can no longer open the data.
func (m migration) mayRefuse(goal []string) bool {
	risen := slices.ContainsFunc(m.w.servers(), func(s *Server) bool { return m.from.Version.Less(s.State().Version) })
	return goal[1] == "rollback" && risen && m.to != Theseus
}

// TakeBackup implements inventory.BackupTaker. It needs a member that is up to date.
func (p *Process) TakeBackup(ctx context.Context) (string, error) {
	c := call{method: "backup", target: "cluster", timeout: rpctypes.ErrTimeout, patience: requestTimeout}
	return "test-1", p.do(ctx, c, func() error {
		for _, s := range p.w.servers() {
			if s.Host.responds() && s.follows(s.Leader) {
				return nil
			}
		}
		return errWait
	})
}

// Spectate implements rollout.Spectator. It starts nothing, because calls beside the steps would have no fixed order.
func (*Process) Spectate(func() func()) func() { return func() {} }

// CheckWritable models the check of the state directory. A write to the modelled disk reports its own error.
func (*Process) CheckWritable(string) error { return nil }

// ExamineArchive implements gather.ArchiveExaminer. The modelled archive always has room.
func (*Process) ExamineArchive(_ context.Context, inv *inventory.Inventory) plan.Archive {
	return plan.Archive{URL: inv.Backup.Archive}
}

// Touch implements probe.Toucher.
func (p *Process) Touch(ctx context.Context, endpoints []string) error {
	return p.do(ctx, call{method: "touch", target: "cluster"}, func() error {
		if s := p.w.pickServer(endpoints); s != nil && s.follows(s.Leader) {
			return s.State().writable()
		}
		return errWait
	})
}

// downgrade enables or cancels a downgrade, by the server's own rules.
func (s *Server) downgrade(q *pb.DowngradeRequest) error {
	state, next := s.State(), version.Downgrade{}
	if q.Action == pb.DowngradeRequest_ENABLE {
		peers := s.Host.w.peers(s)
		far := len(peers) == len(state.Members) &&
			!slices.ContainsFunc(peers, func(p *Server) bool { return p.Program.Theseus == "" })
		target, err := version.ValidateDowngrade(state.Version, q.Version, state.Downgrade, far)
		if err != nil {
			return err
		}
		next = version.Downgrade{Enabled: true, Target: target}
	}
	defer s.Host.w.settle()
	return s.propose(func(state *State) { state.Downgrade = next })
}

package members

import (
	"context"
	"fmt"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/hexid"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/survey"
)

// The kinds of steps that only undo a run.
const (
	kindStartAgain frame.Kind = "start-again"
	kindDiscard    frame.Kind = "discard"
	kindRelease    frame.Kind = "release"
)

// keyWasRunning, followed by a member's name, is the journal value that tells whether the member ran
// before this run first stopped it.
const keyWasRunning = "wasRunning:"

// Outdated implements frame.Guard. A run that has stopped a member or changed the membership keeps its
// plan, so that it is finished or undone.
func (j *job) Outdated(ctx context.Context, run *frame.Run) (string, error) {
	s, err := j.step(run, frame.Step{})
	_, editing := s.editing()
	if err != nil || editing || s.blind() || s.run.Reached(kindAddLearner) || len(s.stopped(ctx)) > 0 {
		return "", err
	}
	r, err := j.settledRoster(ctx)
	if _, ok := r.ByID(uint64(s.Old)); err != nil || r.ID != uint64(s.Cluster) || (s.Old != 0 && !ok) {
		return "", nil //nolint:nilerr // the next step waits for the cluster, or refuses
	}
	if s.restarts() && len(r.Voters()) <= 2 && !s.announcesOutage() {
		return "the cluster now has " + countVoters(len(r.Voters())), nil
	}
	if s.joins() {
		d := j.readSettings(ctx, s.subject())
		if d.HostErr == nil && !memberurl.SameSet(d.Settings.PeerURLs, s.PeerURLs) {
			return "the peer URL of " + d.Name + " is now " + urlList(d.Settings.PeerURLs), nil
		}
	}
	if s.stopsBeforeRemoval() {
		if why := r.stuckIfStopped(j.examine(ctx, s.subject())); why != "" {
			return why, nil
		}
	}
	if (guard{s}).pinMissing(ctx, r) {
		return "the cluster version would rise", nil
	}
	return s.changed(r), nil
}

func (r roster) voterIDs(except ...uint64) []hexid.ID {
	ids := lists.Map(r.Voters(except...), func(m member) hexid.ID { return hexid.ID(m.ID) })
	slices.Sort(ids)
	return ids
}

// Undo implements frame.Guard. It starts the members that the run has stopped and not removed, with their
// earlier settings. Unless there is one, a refused or failed run is left as it is, to be resumed.
func (j *job) Undo(ctx context.Context, run *frame.Run, after frame.Ending) (steps []frame.Step, err error) {
	s, err := j.step(run, frame.Step{})
	if err != nil {
		return nil, err
	}
	if r, ok := s.editing(); ok {
		s.name, s.restart = r.Name, r
		switch before, err := s.before(); {
		case err != nil:
			return nil, err
		case len(before) == 0: // it has not been edited
		case s.servesSoon(ctx) && !s.servesApart(ctx):
			return nil, nil
		default: // even if it was down, since its supervisor may have been about to start it
			return revertSteps(s.record, s.name), nil
		}
	}
	stays := s.oldStays(ctx)
	for _, stop := range s.stopped(ctx) {
		startFailed := after != frame.Abandoned && run.Begun(s.after(stop, kindStart))
		if (s.restarts() && !startFailed) || (stays && !s.run.Reached(kindAddLearner)) {
			steps = append(steps, startAgainStep(stop.Member))
		}
	}
	if after != frame.Abandoned && len(steps) == 0 {
		return nil, nil
	}
	if len(steps) == 0 && stays && s.run.Reached(kindStop) && !s.run.Reached(kindAddLearner) {
		if _, isPod := podOf(s); isPod {
			steps = append(steps, frame.Step{Kind: kindRelease, Member: s.subject(), Why: "hand it back to its StatefulSet"})
		}
	}
	if s.joins() {
		steps = append(steps, s.undoJoin(ctx)...)
	}
	if s.run.Reached(kindPin) && (stays || s.joins()) {
		steps = append(steps, unpinStep())
	}
	return steps, nil
}

func startAgainStep(name string) frame.Step {
	return frame.Step{Kind: kindStartAgain, Member: name, Why: "this run has stopped it", Settles: true}
}

// halfReplaced says how to bring back a member that a run has removed and not yet replaced.
func halfReplaced(run *frame.Run) string {
	r := record{run: run}
	var c change
	if run.Plan.ReadData(&c) == nil && len(c.MovesFrom) > 0 && !r.done(kindRemove) && !r.done(kindPromote) {
		return r.subject() + " stays at " + urlList(c.MovesFrom) + ", but the inventory has its new host: change the entry " +
			"back, which replace --host with the old address does in a created cluster"
	}
	if !r.done(kindRemove) || r.done(kindPromote) || r.done(kindVerify) {
		return ""
	}
	return r.subject() + " has been removed from the cluster: " + run.Command("add", r.subject()).String() +
		" brings it back"
}

// oldStays reports whether the member that the plan removes may still be one. To start a member that has
// been removed does no harm.
func (s *step) oldStays(ctx context.Context) bool {
	if s.Old == 0 || s.done(kindRemove) {
		return false
	}
	if !s.run.Reached(kindRemove) {
		return true
	}
	r, err := s.settledRoster(ctx)
	_, listed := r.ByID(uint64(s.Old))
	// A member that has restarted with force-new-cluster lists neither the old member nor the others.
	return listed || err != nil || (s.joins() && s.changed(r) != "")
}

// undoJoin starts a new member that has been installed, or else removes its upload.
func (s *step) undoJoin(ctx context.Context) []frame.Step {
	name := s.subject()
	if !s.run.Reached(kindInstall) && (s.done(kindPrepare) || !s.run.Reached(kindPrepare)) {
		return nil
	}
	switch installed, _ := s.installed(ctx); { // the step reports a host that is gone
	case !installed && !s.done(kindInstall):
		return []frame.Step{{Kind: kindDiscard, Member: name, Why: "remove what was uploaded"}}
	case s.readSettings(ctx, name).Running:
		return nil
	}
	return []frame.Step{{Kind: kindStart, Member: name, Why: "it has been installed as a new member"}}
}

// stopped returns the steps that have stopped a member which is not known to run again.
func (s *step) stopped(ctx context.Context) (stops []frame.Step) {
	restarted := map[string]bool{}
	for _, t := range s.run.Plan.Steps {
		if t.Kind != kindStop || !s.run.Begun(t) {
			continue
		}
		if s.run.Done(s.after(t, kindVerify)) {
			restarted[t.Member] = true
			continue
		}
		wasRunning := true // earlier releases did not record it
		_, _ = s.run.Load(keyWasRunning+t.Member, &wasRunning)
		running, _ := s.running(ctx, t.Member)
		back := running && s.run.Done(t) // a member whose stop has not ended may be on its way down
		if (wasRunning || restarted[t.Member]) && !back {
			stops = append(stops, t)
		}
	}
	return stops
}

// startAgain starts a member that the run has stopped, with the data that it had. It never stops one:
// a member that does not answer may be serving behind a blocked port.
func (s *step) startAgain(ctx context.Context) (string, error) {
	d := s.define(ctx, s.name)
	judge := s.env.Judge(ctx, survey.Cluster{})
	if err := judge.Check(safety.Define|safety.Launch, safety.Subject{Host: d, JustRan: true}); err != nil {
		return "", err
	}
	if d.Running {
		s.servesSoon(ctx) // gives a member that is on its way down the time to exit
	}
	if _, err := s.control().Start(ctx, s.name); err != nil {
		return "", err
	}
	return s.pause(ctx)
}

// podOf returns the executor of the run's member, if that stays stopped until it is released.
func podOf(s *step) (executor.Repair, bool) {
	x, _ := s.hosts().Open(s.subject()) // the run cannot have stopped a member without one
	pod, ok := x.(executor.Repair)
	return pod, ok
}

// releasePod undoes the stop of a pod that was not running.
func releasePod(s *step, ctx context.Context) (string, error) {
	pod, ok := podOf(s)
	if !ok {
		return "", fmt.Errorf("%s is no longer a pod in the inventory: correct its entry", s.name)
	}
	return "it is not kept stopped", pod.Release(ctx)
}

func (s *step) discard(ctx context.Context) (string, error) {
	return "no upload is left", s.hosts().WithData(ctx, s.name, func(dir hostdata.Dir) error {
		return dir.Discard(ctx, s.run.Label())
	})
}

package recovery

import (
	"cmp"
	"context"
	"slices"

	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/executor"
	"theseus/internal/ops/health"
	"theseus/internal/ops/hostdata"
	"theseus/internal/ops/runner"
	"theseus/member"
)

// scope is the part of a plan's data that both commands have.
type scope struct {
	Members []string `json:"members"`
	Formers []former `json:"formers,omitempty"`
	// Standbys are those of Members that are learners in the new cluster.
	Standbys []string `json:"standbys,omitempty"`
	// Undoable is false in a plan of 0.3.0, whose run did not record the members that it stopped.
	Undoable bool `json:"undoable,omitempty"`
	// Inherited is what the unfinished run that this one has replaced left behind.
	Inherited leftovers `json:"inherited,omitzero"`
	// Kubernetes is the control plane on the members' hosts.
	Kubernetes kubernetes `json:"kubernetes,omitzero"`
}

// complete fills in the rest of a new plan's scope, and makes the last checks before it is shown.
func (sc *scope) complete(ctx context.Context, env *frame.Env, sites []site, old []member.Member) (err error) {
	sc.Undoable, sc.Formers = true, formers(sites, old, env.Inventory.Endpoints())
	sc.Standbys = keptStandbys(env.Inventory, sc.Members)
	if sc.Inherited, err = inherit(env); err != nil {
		return err
	}
	if err := checkFormers(ctx, env, sc.Formers); err != nil {
		return err
	}
	return checkCanStart(ctx, env, sites)
}

// rules are what the two commands decide differently, once the members have been stopped.
type rules interface {
	// checkDown refuses if one of the sites serves.
	checkDown(sites []site) error
	// fingerprints returns those of the members' files as the run has examined them.
	fingerprints() (map[string]hostdata.Fingerprint, error)
	// checkSame refuses a member's data, which has another fingerprint now, if it holds more than it did.
	checkSame(s site) error
	// checkSource refuses if the upload is no longer the best that can be had.
	checkSource(ctx context.Context) error
}

// swap is a run of either command.
type swap struct {
	*frame.Run
	scope
	rules    rules
	examined *bool // see [options]
}

// Destructive implements [frame.Guard].
func (*options) Destructive(k frame.Kind) bool {
	return slices.Contains([]frame.Kind{stepStopKubernetes, stepStop, stepActivate, stepStart, stepRevert}, k)
}

// require makes a precondition of a check. An error that is not a refusal means that the answer is unknown.
func require(what string, check func(context.Context) error) runner.Precondition {
	return runner.Precondition{What: what, Check: check}
}

// unreadable is the only precondition of a step whose plan cannot be read.
func unreadable(err error) []runner.Precondition {
	return []runner.Precondition{require("the plan is intact", func(context.Context) error { return err })}
}

// requires returns the preconditions of a step. stop is that of stopping the members.
func (w swap) requires(s frame.Step, stop runner.Precondition) []runner.Precondition {
	forward := []runner.Precondition{require("the run can go on", w.checkNotUndone)}
	switch s.Kind {
	case stepStopKubernetes, stepStop:
		return append(forward, require("the control plane is the one that the plan shows", w.checkKubernetes), stop)
	case stepActivate:
		const what = "the old cluster is down, and its data is what this run has examined"
		return append(forward, require(what, w.checkSwap))
	case stepStart:
		return append(forward,
			require("the new data is in place", w.checkNotReverted), require("the old cluster is down", w.checkStart))
	case stepRebuild, stepStartKubernetes, stepVerify:
		return forward
	case stepRevert:
		return []runner.Precondition{require("the new cluster has no write", w.checkNeverRan)}
	}
	return nil
}

// resurvey is survey for a plan, whose members must all be reachable still.
func (w swap) resurvey(ctx context.Context) ([]site, error) {
	sites, err := survey(ctx, w.Env, w.Members)
	if err != nil {
		return sites, err
	}
	for _, name := range w.Members {
		i := slices.IndexFunc(sites, func(s site) bool { return s.Name == name })
		if i < 0 {
			return sites, w.changed(name + " is no longer in the inventory")
		}
		if why := sites[i].Unreachable; why != "" {
			return sites, unknown(name+" is stopped", why, correctThat)
		}
	}
	return sites, nil
}

// changed is the refusal for a plan whose facts no longer hold.
func (w swap) changed(why string) error {
	return &frame.Refusal{Why: why, Next: "run " + w.again() + " for a new plan"}
}

func (w swap) again() string {
	return w.Command(append([]string{w.Plan.Command}, w.Plan.Request...)...)
}

// planned returns the sites of the plan's members.
func (w swap) planned(sites []site) []site {
	return slices.DeleteFunc(slices.Clone(sites), func(s site) bool { return !slices.Contains(w.Members, s.Name) })
}

// checkLeftOut refuses if a member that the plan leaves out shows a sign of life.
func (w swap) checkLeftOut(ctx context.Context, sites []site) error {
	for _, s := range sites {
		if !slices.Contains(w.Members, s.Name) && (s.responds() || s.Running) {
			return w.changed(s.Name + " is running, and the plan leaves it out")
		}
	}
	return checkFormers(ctx, w.Env, w.Formers)
}

func checkFormers(ctx context.Context, env *frame.Env, all []former) error {
	errs := make([]error, len(all))
	health.Each(len(all), func(i int) { errs[i] = all[i].checkGone(askEndpoint(ctx, env.Inventory, all[i].Endpoint)) })
	return cmp.Or(errs...)
}

// recheck repeats the plan's checks of the hosts, and returns the sites of its members with their programs.
func (w swap) recheck(ctx context.Context, sites []site) ([]site, error) {
	if err := w.checkLeftOut(ctx, sites); err != nil {
		return nil, err
	}
	for _, s := range reachable(sites) {
		if !slices.Contains(w.Members, s.Name) {
			return nil, w.changed("the host of " + s.Name + " can be reached now, and the plan leaves it out")
		}
	}
	sites = w.planned(sites)
	return sites, checkHosts(ctx, w.Env, sites, nil)
}

// checkHosts refuses members that cannot be asked, stopped or given new data. It reads their programs.
func checkHosts(ctx context.Context, env *frame.Env, sites []site, gone []string) error {
	if err := cmp.Or(checkSites(sites, gone), checkHeard(sites)); err != nil {
		return err
	}
	return readPrograms(ctx, env, sites)
}

// readProgress fills in how far this run has got on the hosts of the reachable sites.
func (w swap) readProgress(ctx context.Context, sites []site) error {
	return each(names(sites), func(i int, name string) error {
		if sites[i].Unreachable != "" || !slices.Contains(w.Members, name) {
			return nil
		}
		return withDir(ctx, w.Env, name, func(_ executor.Executor, dir hostdata.Dir) (err error) {
			sites[i].Progress, err = dir.Progress(ctx, label(w.Run))
			return err
		})
	})
}

// checkSwap is the precondition of giving a member its new data.
func (w swap) checkSwap(ctx context.Context) error {
	if *w.examined {
		// The cluster is down meanwhile, so the files are left to the condition of the swap itself.
		sites := glimpse(ctx, w.Env, w.Members)
		if !slices.ContainsFunc(w.planned(sites), func(s site) bool { return s.Running || s.responds() }) {
			return w.checkOldIsDown(ctx, sites)
		}
	}
	sites, err := w.resurvey(ctx)
	if err == nil {
		err = w.readProgress(ctx, sites)
	}
	if err != nil {
		return err
	}
	if err := w.checkOldIsDown(ctx, sites); err != nil {
		return err
	}
	if err := checkSites(w.planned(sites), nil); err != nil {
		return err
	}
	old := slices.DeleteFunc(w.planned(sites), func(s site) bool { return s.Activated })
	if err := w.checkOldData(ctx, old); err != nil {
		return err
	}
	if err := readPrograms(ctx, w.Env, old); err != nil {
		return err
	}
	err = w.checkTake(ctx, old)
	*w.examined = err == nil
	return err
}

// checkOldIsDown refuses if the old cluster serves, or has got further than the upload.
func (w swap) checkOldIsDown(ctx context.Context, sites []site) error {
	old := slices.DeleteFunc(slices.Clone(sites), func(s site) bool { return s.Activated })
	if err := cmp.Or(w.rules.checkDown(old), checkHeard(old), w.checkLeftOut(ctx, sites)); err != nil {
		return err
	}
	if slices.ContainsFunc(sites, site.serves) { // the new cluster does, so it is too late for another source
		return nil
	}
	return w.rules.checkSource(ctx)
}

// checkOldData refuses unless the members that are still to be swapped hold what the run has examined.
func (w swap) checkOldData(ctx context.Context, old []site) error {
	known, err := w.rules.fingerprints()
	if err != nil {
		return err
	}
	touched := func(s site) bool { return s.Running || (!s.Begun && s.Fingerprint != known[s.Name]) }
	if !slices.ContainsFunc(old, touched) {
		return nil
	}
	if err := examine(ctx, w.Env, old, touched); err != nil {
		return err
	}
	if err := cmp.Or(checkWhole(old), checkTooFew(old)); err != nil {
		return err
	}
	for _, s := range old {
		if touched(s) && !s.blank() {
			if err := w.rules.checkSame(s); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkAsCopied refuses a member's data if it is no longer what [copiedFrom] has recorded.
func (w swap) checkAsCopied(s site) error {
	b, err := loadBuilt(w.Run)
	if err != nil {
		return err
	}
	was, had := b.Logs[s.Name]
	switch d := s.Data; {
	case d == nil && had:
		return w.changed("the data of " + s.Name + " has become unusable since this run copied it: " + s.Fault)
	case d == nil:
		return nil
	case d.Compare(was) > 0:
		return w.changed("the log of " + s.Name + " has grown since this run copied it")
	case d.ClusterID != was.ClusterID || d.MemberID != was.MemberID:
		return w.changed("the data of " + s.Name + " has been replaced since this run copied it")
	}
	return nil
}

// checkTake refuses unless the members have their uploads, have room to run, and would start from them.
func (w swap) checkTake(ctx context.Context, sites []site) error {
	b, err := loadBuilt(w.Run)
	if err != nil {
		return err
	}
	for _, s := range sites {
		if !s.Staged {
			return w.changed("the data directory of " + s.Name + " lacks the upload of this run")
		}
		if s.Begun {
			s.HasWAL = false // its copy may be there already
		}
		if err := checkFit([]site{s}, payload{Version: b.Version, HasV2: b.HasV2}); err != nil {
			return err
		}
	}
	return checkEachStarts(ctx, w.Env, sites)
}

// checkStart is the precondition of starting the new cluster. A host that fails must not keep the
// others down, so each member's own conditions are left to [swap.start].
func (w swap) checkStart(ctx context.Context) error {
	sites := glimpse(ctx, w.Env, w.Members)
	if slices.ContainsFunc(w.planned(sites), site.serves) {
		return nil
	}
	left := slices.DeleteFunc(sites, func(s site) bool { return slices.Contains(w.Members, s.Name) })
	return w.checkOldIsDown(ctx, left)
}

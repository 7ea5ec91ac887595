package recovery

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/rebuild"
	dataswap "theseus/internal/ops/data/swap"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/output/human"
)

// stoppedKey is the journal key of the members' fingerprints after the stop.
const stoppedKey = "stopped"

// restoreRun carries out a restorePlan.
type restoreRun struct {
	swap
	job  *restoreJob
	plan restorePlan
}

func (j *restoreJob) newRun(run *frame.Run) (swap, error) {
	r := &restoreRun{job: j}
	const same = "the cluster is the one that the plan shows"
	r.swap = swap{rules: r, examined: &j.examined, leader: j.leader, mayStop: require(same, r.checkStop)}
	err := cmp.Or(r.load(run), run.Plan.ReadData(&r.plan))
	return r.swap, err
}

// Outdated implements [frame.Guard]. The plan of a serving cluster is outdated once that has taken more writes.
func (j *restoreJob) Outdated(ctx context.Context, run *frame.Run) (string, error) {
	var d restorePlan
	if err := run.Plan.ReadData(&d); err != nil || !d.Serving || run.Reached(stepStop) {
		return "", err
	}
	shown := cmp.Or(d.Reached, d.Old.Revision)
	for _, v := range askMembers(ctx, run.Inventory, glimpse(ctx, run.Env, survey.Process, d.Members)) {
		if slices.Contains(d.Old.IDs, v.ID) && v.Revision > shown {
			return fmt.Sprintf("the cluster has gone on from revision %d to %d", shown, v.Revision), nil
		}
	}
	return "", nil
}

// do also records the fingerprints of the members once they are stopped.
func (r *restoreRun) do(ctx context.Context, s frame.Step) (string, error) {
	result, err := r.swap.do(ctx, s)
	if s.Kind != stepStop || err != nil {
		return result, err
	}
	sites := r.lookAt(context.WithoutCancel(ctx), r.Members)
	if err := readErrors(sites); err != nil {
		return "", err
	}
	if err := r.checkLastWrites(ctx, sites); err != nil {
		return "", err
	}
	return result, r.Save(stoppedKey, fingerprints(sites))
}

// checkLastWrites looks for writes that a serving cluster has taken between the last check and its stop.
func (r *restoreRun) checkLastWrites(ctx context.Context, sites []site) error {
	if !r.plan.Keeps || !r.plan.Serving {
		return nil
	}
	sites = slices.Clone(sites)
	err := examine(ctx, r.Env, sites, everyone)
	for _, s := range withData(sites) {
		err = cmp.Or(err, r.checkKeeps(s.Data.Revision))
	}
	return err
}

// surveySame makes sure that the cluster is still the plan's. It returns the sites of the plan's members,
// and what those that serve report.
func (r *restoreRun) surveySame(ctx context.Context) ([]site, []view, error) {
	d := r.plan
	sites, err := r.recheck(ctx, !d.Serving)
	if err != nil {
		return nil, nil, err
	}
	views := askMembers(ctx, r.Inventory, sites)
	for _, v := range views {
		if v.ClusterID != d.Old.ClusterID || !slices.Contains(d.Old.IDs, v.ID) {
			return nil, nil, r.changed(v.Name + " serves as a member that the plan does not know")
		}
		if err := r.checkKeeps(v.Revision); err != nil {
			return nil, nil, err
		}
	}
	if d.Auth == survey.AuthOff && authNow(sites, views) == survey.AuthOn {
		return nil, nil, r.changed("authentication has been enabled since the plan was made")
	}
	unsure := func(s site) bool {
		asked := slices.ContainsFunc(views, func(v view) bool { return v.Name == s.Name })
		touched := s.Running || s.Usage.Fingerprint != d.Stopped[s.Name]
		return !asked && (s.Serves() || (touched && len(views) == 0))
	}
	if err := examine(ctx, r.Env, sites, unsure); err != nil {
		return nil, nil, err
	}
	if !d.Serving {
		if err := cmp.Or(checkWhole(sites), checkTooFew(sites)); err != nil {
			return nil, nil, err
		}
	}
	for _, s := range sites {
		if s.Data != nil && !s.blank() {
			if err := r.checkShown(s, d.Serving); err != nil {
				return nil, nil, err
			}
		}
	}
	return sites, views, checkKnown(sites, views)
}

// checkShown refuses data that the plan did not know of. If it may have grown, only its identity counts.
func (r *restoreRun) checkShown(s site, mayGrow bool) error {
	switch old, d := r.plan.Old, s.Data; {
	case !mayGrow && d.Revision > old.Revision:
		return r.changed(fmt.Sprintf("%s has reached revision %d since the plan was made", s.Name, d.Revision))
	case d.ClusterID == old.ClusterID && !slices.Contains(old.IDs, d.MemberID) && d.LastTerm > old.Term:
		return r.changed("the data of " + s.Name + " has been replaced since the plan was made")
	}
	return r.checkKeeps(s.Data.Revision)
}

// checkStop is the precondition of stopping the members.
func (r *restoreRun) checkStop(ctx context.Context) error {
	sites, views, err := r.surveySame(ctx)
	if err != nil {
		return err
	}
	leader, _ := lists.Find(views, func(v view) bool { return v.Leader == v.ID })
	r.job.leader = leader.Name
	wait.Each(len(sites), func(i int) { r.readProgress(ctx, &sites[i]) })
	if err := cmp.Or(readErrors(sites), r.checkTake(sites)); err != nil {
		return err
	}
	return checkPeers(ctx, r.Env, sites)
}

func (r *restoreRun) checkSame(s site) error {
	if s.Data == nil {
		return nil
	}
	// Without fingerprints, as in a journal of 0.3.0, later writes cannot be told from those before the stop.
	return r.checkShown(s, r.plan.Serving && r.known == nil)
}

func (r *restoreRun) rebuild(ctx context.Context) (result string, err error) {
	sites, views, err := r.surveySame(ctx)
	if err := cmp.Or(err, RemoveStaleCopies(r.Env)); err != nil {
		return "", err
	}
	d := r.plan
	d.addViews(views) // the cluster has gone on since the plan
	d.Old.addData(sites)
	err = withWork(r.Env, func(work string) error {
		db, err := r.export(ctx, sites, work)
		if err != nil {
			return err
		}
		if err := r.checkExposure(db); err != nil {
			return err
		}
		if err := r.confirmLogin(db); err != nil {
			return err
		}
		// The pin belongs to an upgrade of today's cluster, not to the data.
		t := d.Old.successor(*cmp.Or(d.PinTTL, &db.PinTTL))
		t.BumpTo = replica.NextRevision(max(d.Old.Revision, db.Revision), time.Now())
		got, err := r.upload(ctx, sites, db, t, work, built{})
		result = fmt.Sprintf("%s of revision %d; the new cluster starts at revision %d",
			human.Count(got.Keys, "key"), db.Revision, got.Revision)
		return err
	})
	return result, err
}

// export makes a working copy of the state that the plan shows.
func (r *restoreRun) export(ctx context.Context, sites []site, work string) (*rebuild.Database, error) {
	if err := dataswap.CheckWorkRoom(r.Inventory, work, 2*r.plan.Bytes); err != nil {
		return nil, err
	}
	read := r.fromArchive
	if r.plan.SHA256 != "" {
		read = r.fromSnapshot
	}
	if r.job.undo != "" {
		read = r.fromAside
	}
	db, err := read(ctx, work)
	if err != nil {
		return nil, err
	}
	return db, checkFit(sites, payload{Version: db.Version, HasV2: db.HasV2, Bytes: db.Bytes})
}

func (r *restoreRun) fromSnapshot(ctx context.Context, work string) (*rebuild.Database, error) {
	r.Waiting("reading %s", r.job.snapshot)
	s, err := readSnapshot(ctx, r.Env, r.job.snapshot, work)
	if err == nil && s.SHA256 != r.plan.SHA256 {
		err = r.changed(r.job.snapshot + " has changed since the plan was made")
	}
	return s.Database, err
}

func (r *restoreRun) fromArchive(ctx context.Context, work string) (*rebuild.Database, error) {
	d := r.plan
	r.Waiting("reading the archive")
	url, cluster := r.job.location(r.Inventory)
	db, err := tools(r.Env).Export(ctx, url, cluster, d.Point, filepath.Join(work, "db"), !d.DropV2)
	if err != nil {
		return nil, err
	}
	if db.Revision != d.Revision {
		return nil, r.changed(fmt.Sprintf("the archive now gives revision %d, and the plan has %d",
			db.Revision, d.Revision))
	}
	if why, instead := backup.ShortenedLeases(db.ShortenedLeases, db.LeasesKnownAt); why != "" {
		loss := consent.Loss{Why: why, Question: "Restore them with that TTL?", Instead: instead}
		if err := r.job.shortLeases.Require(r.Ask, loss); err != nil {
			return nil, err
		}
	}
	if db.Warning != "" {
		r.Note("%s", db.Warning)
	}
	return db, nil
}

// confirmLogin asks before a restore locks the operator out.
func (r *restoreRun) confirmLogin(db *rebuild.Database) error {
	login := r.Inventory.Connection().Login
	if login.User == "" && r.Inventory.TLS.Cert != "" {
		return nil // the certificate may name a user
	}
	password, err := login.ReadPassword()
	if err != nil {
		return err
	}
	if ok, err := tools(r.Env).Accepts(db, login.User, password); ok || err != nil {
		return err
	}
	const problem = "the restored state does not accept the inventory's login as root: you will need a password of that time"
	r.Note(problem)
	return r.Confirm("Restore it, although the inventory's login will not work?")
}

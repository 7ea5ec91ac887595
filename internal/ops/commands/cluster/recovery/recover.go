package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/hexid"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/data/salvage"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/ops/output/human"
)

// Recover is `theseus cluster recover`.
var Recover = frame.Command{
	Name: "recover", Supersedes: true, TriesLocal: true,
	Short: "rebuild a cluster that has lost its quorum for good",
	Long: `Finds the survivor with the newest log, compares it with the archive, and shows what may
be lost. Then it stops all members, moves their data aside, starts every member of the
inventory from the survivor's data, and compares their hashes. If the survivors' values
differ, their majority decides; without one, you choose with --from. Giving up what another
member or the archive has needs --exact, and ends with exit code 3.

If every copy is damaged, or the one that --from names, it salvages the newest consistent
state from the files and the newest full backup. Damaged members of one history are
combined. If no such state is complete, --best-effort takes the newest readable value of
each key. It also uses a damaged member's log if that has writes which the survivor lacks.
If readable writes would be lost, you must choose between --best-effort and --exact.
A value with a zeroed sector is taken from another member or the archive. A result with
known losses ends with exit code 3, and one with doubtful values with 4.

Standbys stay standbys. If no other member is left, they become the voters.

If writes may be lost, the revision jumps ahead and all earlier ones are compacted,
so that watchers and caches start again. A Kubernetes control plane whose static pods are
beside the members is then stopped first, and started afterwards.`,
	Example: `theseus cluster recover --ssh admin@node1 --dry-run
theseus cluster recover -f prod.yaml --gone m3`,
	New: func(fs *pflag.FlagSet) frame.Job {
		j := &recoverJob{}
		j.open = j.newRun
		j.register(fs)
		fs.StringVar(&j.from, "from", "", "use the data of the member `NAME`, even if it is suspect or damaged, "+
			"or a quorum has intact data; giving up other data needs --exact too")
		fs.BoolVar(&j.bestEffort, "best-effort", false,
			"if the data is damaged, take every key that is still readable; some may be missing or stale")
		fs.BoolVar(&j.keepRevisions, "keep-revisions", false,
			"keep the history and reuse the revisions of lost writes; unsafe for Kubernetes")
		return j
	},

	Diagnoses: frame.HostsWorkOrGone,
}

// archiveTimeout bounds the comparison with the archive, which must not hold up a recovery.
const archiveTimeout = 20 * time.Second

var errNoArchive = errors.New("the inventory has no backup.archive, and --archive is not set")

var errSlowArchive = fmt.Errorf("it was not read within %s", archiveTimeout)

type recoverJob struct {
	options
	from          string
	keepRevisions bool
	bestEffort    bool
}

// recoverPlan is the data of a plan.
type recoverPlan struct {
	scope
	Source   string      `json:"source"`
	Log      rebuild.Log `json:"log"`
	Complete bool        `json:"complete"` // no acknowledged write is lost
	Archive  *archived   `json:"archive,omitempty"`
	// Payload and Reached describe the source, and End is the last index in any log. Plans of 0.3.0 lack them.
	Payload payload  `json:"payload,omitzero"`
	Reached archived `json:"reached,omitzero"`
	End     uint64   `json:"end,omitempty"`
	// Salvaged says that the source's data is damaged.
	Salvaged bool `json:"salvaged,omitempty"`
	// Seen is the highest revision that the archive has under another name, if the source lacks it.
	Seen int64 `json:"seen,omitempty"`
	// Exact and TrustDB say that the plan needed those consents, and has got them.
	Exact   bool `json:"exact,omitempty"`
	TrustDB bool `json:"trustDB,omitempty"`
	// Unread says that the archive could not be read.
	Unread bool `json:"unread,omitempty"`
}

// Request implements [frame.Job].
func (j *recoverJob) Request(args []string) ([]string, error) {
	if len(args) > 0 {
		return nil, fmt.Errorf("unexpected argument %q: name a survivor with --from", args[0])
	}
	words := slices.Concat(given("--from", j.from), j.words(), agreed("--exact", j.exact))
	if j.bestEffort {
		if j.keepRevisions {
			return nil, errors.New("--best-effort must raise the revision, so that clients list their keys again: leave out --keep-revisions")
		}
		words = append(words, "--best-effort")
	}
	if j.keepRevisions {
		words = append(words, "--keep-revisions")
	}
	return words, nil
}

// Plan implements [frame.Job].
func (j *recoverJob) Plan(ctx context.Context, env *frame.Env) (p frame.Plan, err error) {
	var found backup.Located
	var unread error
	var reading sync.WaitGroup
	late, cancel := context.WithCancel(ctx)
	defer reading.Wait()
	defer cancel()
	reading.Go(func() { found, unread = j.locate(late, env) })
	newest := func() (backup.Located, error) {
		reading.Wait()
		return found, unread
	}

	command := j.command(env)
	sites, err := j.findSurvivors(ctx, env, newest)
	if err != nil {
		return p, withCause(ctx, env, err)
	}
	d := recoverPlan{scope: scope{Members: names(reachable(sites))}}
	d.Archive, _ = endOf(newest()) // checkArchive deals with the error
	c, err := choose(sites, j.from, d.Archive, command)
	if err != nil {
		return p, err
	}
	source := c.Source.Data
	if r := c.needsNoRecovery(command); r != nil && j.from == "" {
		return p, r
	}
	if err := cmp.Or(checkOldMembers(sites, source.Members, j.gone), checkFit(sites, source.payload())); err != nil {
		return p, err
	}
	if err := d.complete(ctx, env, sites, source.Members); err != nil {
		return p, err
	}
	d.Payload, d.Reached, d.End = source.payload(), source.point(), pastOf(sites, source).Index
	d.Salvaged = c.Source.isSalvaged()
	p.Summary, p.Observed = describeAll(sites, source.ClusterID), len(sites)
	d.Source, d.Log, d.Complete = c.Source.Name, source.Log, c.Complete && !d.Archive.newerThan(source.point())
	inArchive := slices.Concat(j.compareArchive(ctx, env, &p, d, source), d.checkArchive(&p, cmp.Or(unread, found.Damage), command))
	if !d.Complete && !errors.Is(unread, errSlowArchive) {
		inArchive = append(inArchive, j.compareOtherNames(ctx, env, &p, &d, source)...)
	}
	if err := j.weighLosses(env, &p, &d, sites, c, found, inArchive); err != nil {
		return p, err
	}
	p.Warnings = append(p.Warnings, moves(sites, source.Members)...)
	p.Result = source.result()
	if !d.Complete {
		explainSalvage(&p, sites, c.Source, command)
	}
	j.explain(&p, env.Inventory, c, d)
	warnOfQuota(&p, sites, source.DB.InUse, !d.Complete && !j.keepRevisions)
	if err := d.planKubernetes(ctx, env, &p, !d.Complete); err != nil {
		return p, err
	}
	d.addSteps(&p, env, sites)
	return p, p.SetData(d)
}

func (d recoverPlan) addSteps(p *frame.Plan, env *frame.Env, sites []site) {
	d.Kubernetes.addStop(p)
	p.Add(frame.Step{Kind: stepStop, Recheck: true, Why: "stop all members, unless the quorum is back"})
	p.Add(frame.Step{Kind: stepRebuild, Why: "compare the final logs, build all data directories from the newest, and upload them"})
	d.finish(p, env, "recover", sites)
}

// findSurvivors makes sure that the cluster has no quorum, and reads the members' data.
func (j *recoverJob) findSurvivors(ctx context.Context, env *frame.Env, newest locator) ([]site, error) {
	sites, err := observe(ctx, env, inventory.Names(env.Inventory))
	if err := cmp.Or(checkNoneServes(sites, j.command(env)), err); err != nil {
		return nil, err
	}
	if err := checkHosts(ctx, env, sites, j.gone); err != nil {
		return nil, err
	}
	err = withWork(env, func(work string) error {
		if err := readSources(ctx, env, sites, work); err != nil {
			return err
		}
		if err := j.mendFromArchive(ctx, env, sites, work, newest); err != nil {
			return err
		}
		return j.salvage(ctx, env, sites, work, newest)
	})
	if err != nil {
		return nil, err
	}
	return sites, cmp.Or(checkWhole(sites), checkTooFew(sites))
}

func (d *data) payload() payload {
	return payload{Version: d.Version, HasV2: d.HasV2, Bytes: d.DB.Bytes}
}

func (d *data) point() archived {
	return archived{ClusterID: d.ClusterID, Revision: d.Revision, AuthRevision: d.AuthRevision}
}

// locator returns the result of [options.locate].
type locator func() (backup.Located, error)

// locate finds the newest state in the archive.
func (o *options) locate(ctx context.Context, env *frame.Env) (backup.Located, error) {
	url, cluster := o.location(env.Inventory)
	if url == "" {
		return backup.Located{}, errNoArchive
	}
	ctx, cancel := context.WithTimeoutCause(ctx, archiveTimeout, errSlowArchive)
	defer cancel()
	newest, err := tools(env).End(o.memo.With(ctx, cluster), url, cluster)
	if err != nil {
		return newest, cmp.Or(context.Cause(ctx), err)
	}
	return newest, nil
}

// endOf sums up the result of [options.locate].
func endOf(newest backup.Located, err error) (*archived, error) {
	if err != nil {
		return nil, err
	}
	a := &archived{ClusterID: uint64(newest.Backup.ClusterID), Revision: newest.Revision, Stale: newest.Backup.Stale}
	if newest.Auth != nil {
		a.AuthRevision = newest.Auth.Revision
	}
	return a, nil
}

// mayHaveMore reports whether an error of [options.locate] leaves open what the archive holds.
func mayHaveMore(err error) bool {
	return err != nil && !errors.Is(err, errNoArchive) && !errors.Is(err, backup.ErrNoBackup)
}

// checkArchive returns the risk of a recovery that may lose writes if the archive, which may have them, was not read.
func (d *recoverPlan) checkArchive(p *frame.Plan, unread error, command commandLine) []forfeit {
	if unread == nil {
		return nil
	}
	text := "the archive was not compared: " + remote.OneLine(unread)
	if d.Unread = mayHaveMore(unread); d.Complete || !d.Unread {
		p.Warnings = append(p.Warnings, text)
		return nil
	}
	instead := advice.Steps(advice.Action("make the archive readable"), advice.Run(command("recover")))
	return []forfeit{{Gap: outcome.Unverified(fmt.Sprintf("%s may lack acknowledged writes, and %s", d.Source, text), instead)}}
}

// compareArchive adds the archive to the plan, and returns what it has beyond the source.
func (j *recoverJob) compareArchive(ctx context.Context, env *frame.Env, p *frame.Plan, d recoverPlan, source *data) []forfeit {
	switch a := d.Archive; {
	case a == nil:
		return nil
	case a.ClusterID != source.ClusterID:
		p.Warnings = append(p.Warnings, fmt.Sprintf("the archive was not compared: it is of cluster %s, and the survivor of %s", hexid.Text(a.ClusterID), hexid.Text(source.ClusterID)))
		return nil
	case !a.newerThan(source.point()):
		p.Summary = append(p.Summary, fmt.Sprintf("archive: ends at revision %d, and has nothing that %s lacks%s",
			a.Revision, d.Source, manifest.StaleText(a.Stale)))
		return nil
	}
	text := fmt.Sprintf("the archive is newer: it ends at revision %d, and %s at %d", d.Archive.Revision, d.Source, source.Revision)
	if d.Archive.Stale {
		text += "; its full backup is POSSIBLY STALE, because it was taken without a quorum"
	}
	if d.Archive.AuthRevision > source.AuthRevision {
		text += "; it has later changes to users and roles"
	}
	ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
	defer cancel()
	url, cluster := j.location(env.Inventory)
	ctx = j.memo.With(ctx, cluster)
	if lost, err := tools(env).ChangesAfter(ctx, url, cluster, source.Revision); err == nil && len(lost.Keys) > 0 {
		keys := lists.Map(lost.Keys, human.Key)
		text += fmt.Sprintf("; revisions %d to %d have %s and %s, of keys such as %s", lost.From, lost.Last,
			human.Count(lost.Puts, "put"), human.Count(lost.Deletes, "delete"), strings.Join(keys, ", "))
	}
	return []forfeit{lose(text, advice.Stepsf("use the archive with `%s`", j.command(env)("restore")))}
}

// explain says what the recovery keeps and what it may lose.
func (j *recoverJob) explain(p *frame.Plan, inv *inventory.Inventory, c choice, d recoverPlan) {
	source := c.Source.Data
	line := fmt.Sprintf("Rebuild %s from %s, at revision %d.", strings.Join(d.Members, ", "), d.Source, source.Revision)
	if n := source.LastIndex - source.Commit; n > 0 {
		line += " That includes " + human.Count(n, "log entry") + " that it did not know to be committed."
	}
	p.Summary = append(p.Summary, line)
	if keys := c.Source.Mended; len(keys) > 0 {
		p.Summary = append(p.Summary, fmt.Sprintf("A zeroed sector of %s is filled from another copy, in %s.", d.Source, salvage.NameKeys(keys)))
	}
	warn := func(format string, args ...any) { p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...)) }
	if c.Startable != nil {
		warn("a quorum has intact data (%s); starting those members would need no recovery", strings.Join(namesOf(c.Startable), ", "))
	}
	if c.Best.Conflict != "" && !d.Exact {
		warn("%s; only the data of %s is used", c.Best.Conflict, d.Source)
	}
	p.Warnings = append(p.Warnings, c.Best.Warnings()...)
	if why := c.Source.suspect(); why != "" {
		warn("the data of %s may be wrong: %s", d.Source, why)
	} else if slices.Contains(source.Corrupt, 0) {
		warn("a CORRUPT alarm that names no member is cleared; the data of %s may be wrong", d.Source)
	}
	if promotesOthers(inv, source.Members) {
		warn("the old cluster has learners that are not marked as standbys; in the new one they are voters")
	}
	if d.Complete {
		p.Summary = append(p.Summary, "No acknowledged write is lost: every quorum includes a member whose log was read.")
		return
	}
	p.Accepts.Loss = &frame.Loss{After: source.Revision}
	if d.Salvaged {
		warn("writes after revision %d, if there were any, are lost", source.Revision)
	} else {
		warn("writes after revision %d, if the lost members acknowledged any, are lost", source.Revision)
	}
	if inv.IsStandby(d.Source) {
		warn("%s is a standby: writes did not wait for it, so it lacks as much as it lagged", d.Source)
	}
	if j.keepRevisions {
		warn("their revisions are used again: restart every client that watches or caches keys")
	} else {
		warn("the revision jumps ahead and the history is compacted, so that watchers start again; --keep-revisions turns that off")
	}
}

func namesOf(sites []*site) []string {
	return lists.Map(sites, func(s *site) string { return s.Name })
}

func (j *recoverJob) target(sites []site, source *data, d recoverPlan, now time.Time) rebuild.Target {
	old := pastOf(sites, source)
	t := old.successor(source.PinTTL)
	if d.Archive.newerThan(source.point()) {
		old.Revision = max(old.Revision, d.Archive.Revision)
	}
	if !d.Complete && !j.keepRevisions {
		t.BumpTo = replica.NextRevision(max(old.Revision, d.Seen), now)
	}
	return t
}

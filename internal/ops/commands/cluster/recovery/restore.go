package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/hexid"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/statemachine/member"
	"theseus/internal/storage/timeline"
)

// Restore is `theseus cluster restore`.
var Restore = frame.Command{
	Name: "restore", Supersedes: true, StopsAll: true,
	Args:  "[--at TIME | --revision N | --snapshot FILE | --undo RUN]",
	Short: "restore every member in place from the backup archive or a snapshot file",
	Long: `Works on a running or a dead cluster. The new data is built and uploaded before any member
is stopped, and the old data is moved aside. The last lines show the command that brings it back.

The revision jumps above any that clients have seen, and all earlier ones are compacted,
so that watchers and caches, such as those of Kubernetes, start again.

If the members are static pods, the API servers, controller managers and schedulers beside
them are stopped first, and started afterwards.

Without --at, --revision, --snapshot or --undo, it gives up writes that a member has beyond the
archive only with --exact, and then ends with exit code 3.

Turning authentication off needs --allow-auth-off. A restore of an incomplete backup ends
with exit code 3.`,
	Example: `theseus cluster restore -f prod.yaml --at 03:19:14 --dry-run
theseus cluster restore -f prod.yaml --identity backup.key
theseus cluster restore -f prod.yaml --snapshot nightly.db.gz`,
	New: func(fs *pflag.FlagSet) frame.Job {
		j := &restoreJob{}
		j.open = j.newRun
		j.register(fs)
		fs.StringVar(&j.at, "at", "", "the state at this `TIME`, such as 03:19:14 or '10m ago' (default: the latest)")
		fs.StringVar(&j.revision, "revision", "", "the state at revision `N`")
		fs.StringVar(&j.snapshot, "snapshot", "", "restore this `FILE` instead of the archive: "+
			"a snapshot or a copied db file, plain or as gzip, zstd or zip")
		fs.StringVar(&j.undo, "undo", "", "restore the data that the earlier restore `RUN` has set aside")
		fs.StringVar(&j.from, "from", "", "with --undo, use the data of the member `NAME` (default: the newest)")
		fs.BoolVar(&j.allowStale, "allow-stale", false, "count a backup that was taken without a quorum as complete")
		j.noV2 = consent.Flag(fs, "no-v2", "restore no v2 keys, and remove those that the cluster has")
		j.shortLeases = consent.Flag(fs, "allow-short-leases", "give 60 seconds to the leases whose TTL the archive lacks")
		j.flags = fs
		return j
	},

	Diagnoses: frame.HostsWorkOrGone,
}

type restoreJob struct {
	options
	flags        *pflag.FlagSet
	at, revision string
	snapshot     string
	undo, from   string
	point        backup.Point
	note         string // about how --at was read
	leader       string // as the last check before the stop has found it
	hostsLost    bool
	allowStale   bool
	noV2         *consent.Consent
	shortLeases  *consent.Consent
}

// Restorer is the job of [Restore], as a plan that precedes it sees it.
type Restorer interface {
	// Source fails unless the state to restore can be read, and describes it.
	Source(context.Context, *frame.Env) (string, error)
	// HostsAreLost has the effect of --gone for the members of a dead cluster that the inventory does not list.
	HostsAreLost()
}

// Source implements [Restorer].
func (j *restoreJob) Source(ctx context.Context, env *frame.Env) (string, error) {
	if j.undo != "" {
		return "", errors.New("--undo reads data on the members' hosts: leave out --hosts")
	}
	from, err := j.findOrigin(ctx, env)
	text := fmt.Sprintf("revision %d: %s", from.Revision, from.Title)
	if j.point == (backup.Point{}) && !from.Until.IsZero() {
		text += ", up to " + from.Until.UTC().Format(time.RFC3339)
	}
	return text, err
}

// HostsAreLost implements [Restorer].
func (j *restoreJob) HostsAreLost() { j.hostsLost = true }

// restorePlan is the data of a plan.
type restorePlan struct {
	scope
	Point    backup.Point `json:"point"`            // never "the latest", which moves
	Revision int64        `json:"revision"`         // at Point
	Bytes    int64        `json:"bytes"`            // of the full backup or the snapshot
	SHA256   string       `json:"sha256,omitempty"` // of the snapshot, which then takes the place of Point
	Old      past         `json:"old"`
	PinTTL   *int64       `json:"pinTTL,omitempty"` // of the old cluster's version pin, 0 for none; nil if unknown
	DropV2   bool         `json:"dropV2,omitempty"`
	Serving  bool         `json:"serving,omitempty"` // the old cluster had a quorum
	// Reached and Auth describe the old cluster, if they are known. Old.Revision also counts other clusters.
	Reached  int64       `json:"reached,omitempty"`
	Auth     survey.Auth `json:"auth,omitempty"`
	Replaced replaced    `json:"replaced,omitzero"`
	// Keeps says that the plan gives up no write, because it is for the latest state and has found no later one.
	Keeps bool `json:"keeps,omitempty"`
	// SetsAside says that a member has data to which an undo can go back.
	SetsAside bool `json:"setsAside,omitempty"`
	// Stopped has the fingerprints of the members that were not running.
	Stopped map[string]hostdata.Fingerprint `json:"stopped,omitempty"`

	serves int64 // the revision that the serving members reported to the planner, or 0
}

// Request implements [frame.Job].
func (j *restoreJob) Request(args []string) (words []string, err error) {
	j.flags.Visit(func(f *pflag.Flag) { // an unset shell variable must not select the latest state
		selects := slices.Contains([]string{"at", "revision", "snapshot", "undo"}, f.Name)
		if selects && strings.TrimSpace(f.Value.String()) == "" {
			err = fmt.Errorf("--%s is empty: give a value, or leave the flag out for the latest state", f.Name)
		}
	})
	switch {
	case err != nil:
	case len(args) > 0:
		err = fmt.Errorf("unexpected argument %q: give a file with --snapshot, "+
			"or the time with --at, in quotes if it has spaces", args[0])
	case j.at != "" && j.revision != "":
		err = errors.New("give --at or --revision, not both")
	case j.snapshot != "" && j.at+j.revision != "":
		err = errors.New("a snapshot holds one state: leave out --at and --revision")
	case j.undo != "" && j.at+j.revision+j.snapshot != "":
		err = errors.New("--undo selects the state: leave out --at, --revision and --snapshot")
	case j.undo != "" && !hostdata.ValidLabel(j.undo):
		err = fmt.Errorf("--undo %q: give the name that the restore has printed, such as restore-20270101T031914.000Z", j.undo)
	case j.undo != "" && j.noV2.Given():
		err = errors.New("--undo brings back all of the old data: leave out --no-v2")
	case j.undo == "" && j.from != "":
		err = errors.New("--from needs --undo: to rebuild the cluster from a member's current data, use cluster recover")
	case j.at != "":
		j.point, j.note, err = backup.PointArgument("at", j.at, time.Now())
	case j.revision != "":
		if j.point.Revision, err = strconv.ParseInt(j.revision, 10, 64); err != nil || j.point.Revision < 1 {
			err = fmt.Errorf("--revision %q is not a positive number: give a time with --at", j.revision)
		}
	}
	words = slices.Concat(given("--at", j.at), given("--revision", j.revision), given("--snapshot", j.snapshot))
	if j.allowStale {
		words = append(words, "--allow-stale")
	}
	return slices.Concat(words, given("--undo", j.undo), given("--from", j.from), j.words(), agreed("--no-v2", j.noV2), agreed("--exact", j.exact)), err
}

// Plan implements [frame.Job].
func (j *restoreJob) Plan(ctx context.Context, env *frame.Env) (p frame.Plan, err error) {
	if j.note != "" {
		_, _ = fmt.Fprintln(env.Stderr, "Note:", j.note)
	}
	from, err := j.findOrigin(ctx, env)
	if err != nil {
		return p, err
	}
	sites, err := observe(ctx, env, inventory.Names(env.Inventory))
	if err != nil {
		return p, err
	}
	if err := checkHosts(ctx, env, sites, j.gone); err != nil {
		return p, err
	}
	d := restorePlan{Point: from.Point, Revision: from.Revision, Bytes: from.Bytes, SHA256: from.SHA256}
	d.Members, d.Serving = names(reachable(sites)), slices.ContainsFunc(sites, site.Serves)
	d.Stopped = fingerprints(slices.DeleteFunc(reachable(sites), func(s site) bool { return s.Running }))
	d.DropV2 = from.HasV2 && !from.Aside && (j.noV2.Given() || slices.ContainsFunc(reachable(sites), site.rejectsV2))
	if err := from.checkV2(d.DropV2); err != nil {
		return p, err
	}
	if err := checkFit(sites, payload{Version: from.Version, Bytes: d.Bytes, file: from.file, hashed: from.hashed}); err != nil {
		return p, err
	}
	old, err := j.findOld(ctx, env, sites, from, &d, &p)
	if err != nil {
		return p, err
	}
	gone := j.gone
	if j.hostsLost && !d.Serving {
		gone = slices.Concat(gone, lists.Map(old, oldName))
	}
	if err := checkOldMembers(sites, old, gone); err != nil {
		return p, err
	}
	if err := d.complete(ctx, env, sites, old); err != nil {
		return p, err
	}
	onHosts := d.Old.Revision
	inArchive := j.findNewer(ctx, env, &from, &d.Old)
	d.Reached = cmp.Or(d.Reached, max(onHosts, inArchive))
	p.Warnings = append(p.Warnings, moves(sites, old)...)
	d.SetsAside = slices.ContainsFunc(sites, func(s site) bool { return s.Usage.HasWAL && s.Fault == "" })
	p.Summary = append(p.Summary, describeReplaced(ctx, env.Inventory, sites)...)
	explainRestore(&p, d, from)
	if r := from.Elsewhere; r != nil && j.point == (backup.Point{}) && j.cluster+j.snapshot == "" {
		r.Next = advice.Or(r.Next, advice.Stepsf("take the older data with `%s`", j.command(env)("restore", "--cluster", from.Name)))
		return p, r
	}
	d.Replaced = j.findReplaced(ctx, env, sites, d, from)
	if err := j.weighNewer(env, &p, &d, sites, from); err != nil {
		return p, err
	}
	if err := j.weighLosses(env.Ask, &p, &d, from); err != nil {
		return p, err
	}
	err = j.addSteps(ctx, env, &p, d, sites, from)
	return p, err
}

func (j *restoreJob) addSteps(ctx context.Context, env *frame.Env, p *frame.Plan, d restorePlan, sites []site, from origin) error {
	if err := j.compareQuota(ctx, env, p, sites, from); err != nil {
		return err
	}
	if err := d.planKubernetes(ctx, env, p, true); err != nil {
		return err
	}
	why := "build all data directories from the " + from.kind() + ", and upload them"
	p.Add(frame.Step{Kind: stepRebuild, Recheck: true, Why: why})
	d.Kubernetes.addStop(p)
	p.Add(frame.Step{Kind: stepStop, Why: "stop all members"})
	d.finish(p, env, "restore", sites)
	return p.SetData(d)
}

// findOld fills in what is known of the cluster that is replaced, and returns its members. It asks the
// members that serve, reads the data of the others, and relies on the backup if neither tells.
func (j *restoreJob) findOld(
	ctx context.Context, env *frame.Env, sites []site, from origin, d *restorePlan, p *frame.Plan,
) ([]member.Member, error) {
	d.Old = past{ClusterID: from.ClusterID, Term: from.Term}
	views := askMembers(ctx, env.Inventory, sites)
	// Only the cluster IDs are judged: a restore also repairs a split, and two members with one ID.
	clusters := lists.Map(views, func(v view) facts.Member { return facts.Member{ClusterID: v.ClusterID} })
	if env.Judge(ctx, survey.Cluster{Views: clusters}).May(safety.Observe) != nil {
		return nil, verdict.Refuse(stopTheEmpty, "the members serve different clusters: %s",
			strings.Join(lists.Map(views, view.describe), ", "))
	}
	members := d.addViews(views)
	d.Reached, d.serves, d.Auth = d.Old.Revision, d.Old.Revision, authNow(sites, views)
	unasked := func(s site) bool { // a running member of the serving cluster has nothing that it lacks
		return !s.Running || !slices.ContainsFunc(members, s.definedAs)
	}
	if err := j.examine(ctx, env, sites, unasked); err != nil { // the restore needs none of it
		mayServe := func(s site) bool { return s.Running && s.Usage.Exists && unasked(s) && s.Data == nil }
		if slices.ContainsFunc(sites, mayServe) {
			return nil, verdict.Of("the restore undoes only what its plan shows", err)
		}
		p.Warnings = append(p.Warnings, "not all of the members' data was read: "+remote.OneLine(err))
	}
	if err := cmp.Or(checkKnown(sites, views), checkNoRival(sites, views)); err != nil {
		return nil, err
	}
	if members != nil {
		p.Summary = append(p.Summary, fmt.Sprintf("The cluster is serving, at revision %d.", d.Reached))
		others := slices.DeleteFunc(slices.Clone(sites), func(s site) bool { return !unasked(s) })
		p.Summary = append(p.Summary, describeAll(others, d.Old.ClusterID)...)
		d.Old.addData(sites)
		return members, nil
	}
	if c, _ := choose(sites, "", &archived{ClusterID: d.Old.ClusterID}, j.command(env)); c.Source != nil {
		newest := c.Source.Data
		members, d.Old.ClusterID, d.PinTTL = newest.Members, newest.ClusterID, &newest.PinTTL
		if newest.AuthEnabled || c.Complete { // otherwise a lost write may have enabled it
			d.Auth = cmp.Or(d.Auth, survey.AuthOf(newest.AuthEnabled))
		}
	} else {
		members, d.Old.UnseenTerms = from.Members, timeline.ClockTerm(time.Now())
	}
	d.Old.addData(sites)
	p.Summary = describeAll(sites, d.Old.ClusterID)
	if d.Serving = d.Serving || checkTooFew(sites) != nil; d.Serving {
		p.Summary = append(p.Summary, "The cluster may be serving, and may be past the revisions that were read.")
	}
	return members, nil
}

func explainRestore(p *frame.Plan, d restorePlan, from origin) {
	p.Observed = len(p.Summary)
	p.Summary = append(p.Summary,
		fmt.Sprintf("Restore %s to revision %d: %s.", strings.Join(d.Members, ", "), d.Revision, from.Title),
		"The revision jumps ahead and the history is compacted, so that watchers start again.")
	p.Summary = append(p.Summary, from.Notes...)
	warn := func(format string, args ...any) { p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...)) }
	p.Accepts.Loss = &frame.Loss{After: d.Revision, Reached: d.Reached}
	p.Result = safety.Result{Cluster: hexid.ID(d.Old.ClusterID), Revision: d.Revision, Auth: from.Auth}
	unseen := d.Old.UnseenTerms != 0
	switch {
	case from.Ended:
		p.Accepts.Loss.After = 0
		warn("every change since the cluster was started empty is undone")
	case from.Aside:
		warn("every change since that restore is undone")
	case d.Serving && d.Reached > 0 && d.Reached < d.Revision: // the backup is not of its past
		p.Accepts.Loss.After = 0
		warn("the backup is ahead of the cluster, so any of the cluster's writes may be lost")
	case unseen:
		warn("every change after revision %d is undone; the cluster reached at least revision %d, "+
			"but no member's data shows its last one", d.Revision, max(d.Revision, d.Reached))
	case d.Reached > d.Revision:
		warn("every change after revision %d is undone; the cluster has reached revision %d", d.Revision, d.Reached)
	default:
		warn("every change after revision %d is undone", d.Revision)
	}
	if d.Serving {
		p.AcceptOutage("the cluster is unavailable from the stop until the start")
	}
	if why := from.foreign(d.Old); why != "" {
		warn("%s; all their data is replaced", why)
	}
	p.Warnings = append(p.Warnings, from.Warnings...)
}

package rollout

import (
	"context"
	"encoding/json"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/v2tree"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/control"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/run/runner"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/viasnapshot"
)

// outage runs the steps that stop all members at once, in a plan or in a rollback. The members start again either on
// the data that they have, of which each host keeps a copy, or on data that was rebuilt for an older release.
//
// outagecheck.go has the preconditions, outagesteps.go and outageverify.go the steps, outageundo.go what follows a
// failure, and outagerun.go the connection to a run.
type outage struct {
	log outageLog

	hosts      survey.Hosts
	control    control.Members
	check      *health.Checker
	wire       wire
	show       *display.Screen
	dependents health.Dependents

	rules     func(context.Context) safety.Judge // has not observed the members
	judge     func(context.Context) safety.Judge
	gate      func(logs []string) *control.Gate
	startable func([]plan.Step) []runner.Precondition
	removedV2 func() (*v2tree.Tree, error)
	serving   func(context.Context, []view) // is called as soon as the members serve
}

// outageLog is what the plan and the journal say about an outage. It never looks at the cluster.
type outageLog struct {
	route    []plan.Step // of the plan or the rollback
	names    []string    // the members that are stopped
	removed  map[string]bool
	journal  *session
	progress *progress // of the journal
}

// The kinds of records that an outage adds. Their texts are JSON.
const (
	recordRunning   journal.Kind = "running"   // the members that ran before the stop
	recordHad       journal.Kind = "had"       // what the data held before another program was started on it
	recordCopies    journal.Kind = "copies"    // where the hosts keep the data from before
	recordStaged    journal.Kind = "staged"    // the upload
	recordElected   journal.Kind = "elected"   // the members have had a leader since the start
	recordAbandoned journal.Kind = "abandoned" // why the members are to start as they were; empty once they cannot
)

// runningMember is a member that ran before the stop, or that its supervisor kept starting.
type runningMember struct {
	Name     string `json:"name"`
	Healthy  bool   `json:"healthy,omitempty"`
	Revision int64  `json:"revision,omitempty"`
}

func memberNames(all []runningMember) []string {
	return lists.Map(all, func(m runningMember) string { return m.Name })
}

// DataCopy is a directory on a member's host that has its data from before an outage.
type DataCopy struct {
	Member string `json:"member"`
	Dir    string `json:"dir"`
}

// copiesIn returns the copies that the latest outage among recs has left.
func copiesIn(recs []record) (all []DataCopy) {
	for _, rec := range slices.Backward(recs) {
		if rec.Kind == recordCopies {
			_ = json.Unmarshal([]byte(rec.Text), &all) // the record has a checksum
			break
		}
	}
	return all
}

// inOutage reports whether steps stop all members, and the cluster has yet to be verified.
func inOutage(steps []plan.Step, p *progress) bool {
	return p.Ended == "" && hasStep(steps, plan.VerifyData) && !p.Done[stepOf(steps, plan.VerifyData).ID]
}

func (o outageLog) unfinished() bool { return inOutage(o.route, o.progress) }

func (o outageLog) rebuilds() bool { return hasStep(o.route, plan.Rebuild) }

// id is that of the stop, under which the journal has the outage's own records.
func (o outageLog) id() string { return stepOf(o.route, plan.StopAll).ID }

// begin returns the position of the record that has begun the rollback, or 0 in a plan.
func (o outageLog) begin() int {
	return max(0, slices.IndexFunc(o.journal.Records, func(rec record) bool {
		return rec.Kind == journal.Back && slices.Contains(ids(rec.Steps), o.id())
	}))
}

func (o outageLog) swaps() []plan.Step {
	return lists.Filter(o.route, func(s plan.Step) bool { return s.Kind == plan.Swap && !o.removed[s.Member] })
}

func (o outageLog) plannedSwaps() []plan.Step {
	return lists.Filter(o.swaps(), func(s plan.Step) bool { return !o.unplanned(s.Member) })
}

// loadNote decodes the outage's latest record of a kind, and reports whether there is one.
func loadNote[T any](o outageLog, kind journal.Kind, value *T) bool {
	for _, rec := range slices.Backward(o.journal.Records) {
		if rec.Kind == kind && rec.Step == o.id() {
			return json.Unmarshal([]byte(rec.Text), value) == nil
		}
	}
	return false
}

// saveNote appends a record that belongs to the outage.
func saveNote[T any](o outageLog, kind journal.Kind, value T) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return o.journal.Append(record{Kind: kind, Step: o.id(), Text: string(text)})
}

func (o outageLog) staged() (up viasnapshot.Staged) {
	loadNote(o, recordStaged, &up)
	return up
}

func (o outageLog) copies() (all []DataCopy) {
	loadNote(o, recordCopies, &all)
	return all
}

func (o outageLog) ranBefore() (all []runningMember) {
	loadNote(o, recordRunning, &all)
	return all
}

// stopped reports whether any member may have been asked to stop.
func (o outageLog) stopped() bool { return loadNote(o, recordRunning, new([]runningMember)) }

// attempted reports whether a step of a kind was ever begun.
func (o outageLog) attempted(kind plan.Kind) bool {
	return slices.ContainsFunc(o.route, func(s plan.Step) bool { return s.Kind == kind && attempted(o.journal.Records, s) })
}

// planned returns the members that are to serve in the end.
func (o outageLog) planned() []string {
	return lists.Filter(o.names, func(name string) bool { return !o.unplanned(name) })
}

func (o outageLog) unplanned(name string) bool { return staysDown(o.route, name) }

// staysDown reports whether the outage among steps does without a member.
func staysDown(steps []plan.Step, name string) bool {
	return slices.Contains(stepOf(steps, plan.StopAll).Without, name)
}

func (o outage) host(name string) executor.Executor { return o.check.Hosts[name] }

func (o outage) job() viasnapshot.Job {
	kind := "rollback-"
	if o.log.begin() == 0 {
		kind = "upgrade-"
	}
	j := viasnapshot.Job{Control: only(o.control, o.log.planned()...), Runs: map[string]version.Version{}, RemovedV2: o.removedV2,
		Label: kind + o.log.journal.Records[o.log.begin()].Time.UTC().Format("20060102T150405.000")}
	for _, swap := range o.log.swaps() {
		if j.Etcd.IsZero() || swap.Target.Version.Less(j.Etcd) {
			j.Etcd = swap.Target.Version
		}
		if swap.Before != nil && !swap.Before.Theseus {
			j.Runs[swap.Member] = swap.Before.Version
		}
	}
	return j
}

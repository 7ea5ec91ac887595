package rollout

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/base/wait"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/run/runner"
	"theseus/internal/ops/upgrade/fromhosts"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/ops/upgrade/oldinstaller"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/storage/vfs"
)

// Status is what status tells.
type Status struct {
	State   string              `json:"state"` // none, migrated (no member responds), running, unfinished, held, rolling back, done, rolled back, which member was taken back, or why it is not done
	Done    int                 `json:"done"`
	Of      int                 `json:"of"`
	At      string              `json:"at,omitempty"`     // the step that is being done, or would be next
	Busy    bool                `json:"busy,omitempty"`   // somebody works on it now
	Waits   string              `json:"waits,omitempty"`  // for what, then
	Failed  string              `json:"failed,omitempty"` // the last failure, if nothing went well after it
	Held    *Held               `json:"pin,omitempty"`
	Back    string              `json:"back,omitempty"`    // the way back as the cluster is now, where all members have moved
	Felt    string              `json:"clients,omitempty"` // what the members counted while the cluster version was held
	Next    string              `json:"next,omitempty"`
	Learner string              `json:"learner,omitempty"` // of a rehearsal, which is in the cluster or was left there
	Members []display.Row       `json:"members"`
	Summary *Summary            `json:"summary,omitempty"`
	Traps   []oldinstaller.Trap `json:"traps,omitempty"` // that etcd's installer has left on the hosts

	FromHosts bool     `json:"fromHosts,omitempty"` // the state directory has no journal, or an outdated one
	Unknown   []string `json:"unknown,omitempty"`   // what the hosts could not tell, each with the reason
	Lock      string   `json:"lock,omitempty"`      // the run from another state directory that has the cluster's lock

	Standing []plan.Standing `json:"standing,omitempty"` // each member's program and data

	PinCalls *PinCalls `json:"pinCalls,omitempty"`
}

func (s *Status) set(state string, next advice.Next) {
	s.State = state
	s.Next = next.String()
}

// Report is a Status with what its text needs.
type Report struct {
	Status
	plan  plan.Plan
	views []view
	moved bool // only the steps of finish are left
}

// Plan returns the plan of the run, which has no steps if there is none.
func (s Report) Plan() plan.Plan { return s.plan }

// trapsTimeout keeps a host that is down from delaying the status for long.
const trapsTimeout = 15 * time.Second

// Inspect reads the journal, queries the members, and asks the hosts if the two disagree. file is how commands in
// the report name the inventory.
func Inspect(inv *inventory.Inventory, file string) (Report, error) {
	w, err := newLiveWire(inv)
	if err != nil {
		return Report{}, err
	}
	defer w.Close()
	check := health.Checker{Probe: w, Names: inventory.Names(inv)}
	views := check.Observe(context.Background())
	hosts := openKnown(inv)
	defer inventory.CloseHosts(hosts)
	if len(hosts) == len(views) {
		hostSays(views, survey.Opened(inv, hosts))
	}
	s, run, err := readStatus(inv.FS(), inv.State, file)
	if err != nil {
		return Report{}, err
	}
	if !s.Busy && fromhosts.Supported(hosts) {
		ctx := context.Background()
		c := observe(ctx, inv, w, views)
		found := recallRoute(ctx, routesOf(inv), fromhosts.Run(run), c, hosts)
		if !found.Fresh {
			found = skim(ctx, run, c, hosts, fromhosts.Status)
		}
		s.correct(found, file)
		run = Stored(found.Run)
		if c.Pin == fromhosts.PinSet && !c.Untouched() {
			s.Held, _ = heldNow(ctx, w, views) // it was just read
		}
	}
	s.Members = display.Rows(views)
	if !s.Busy {
		s.Standing = standings(context.Background(), inv, hosts, views)
		s.Waits = run.awaitedRestart(inv)
	}
	moved := s.State == resultHeld
	if moved {
		s.soak(context.Background(), w, views, file)
	}
	if s.State != Ended {
		s.PinCalls = readPinCalls(context.Background(), inv, views)
	}
	s.Learner = learnerText(inv, file)
	if s.Back == "" && (s.State == Ended || s.Felt != "") {
		s.Back = wayNow(run.Plan.Steps, views)
	}
	if len(run.Records) > 0 && !s.Busy {
		s.Traps = oldinstaller.FindAll(context.Background(), exposed(inv, views, run.Plan.Steps, run.Progress), trapsTimeout)
	}
	s.compare(run.Plan.Steps, file)
	if s.State == Ended && slices.ContainsFunc(s.Traps, oldinstaller.IsAutomatic) {
		s.set(Ended, advice.Stepsf("%s makes those of the fixes below that it can", Command(file, "finish")))
	}
	if s.State == rolledBack && slices.ContainsFunc(s.Traps, oldinstaller.IsAutomatic) {
		s.set(rolledBack, advice.Stepsf("%s makes those of the fixes below that it can", Command(file, "rollback")))
	}
	return Report{s, run.Plan, views, moved}, nil
}

// learnerText describes the learner of a rehearsal, or returns "".
func learnerText(inv *inventory.Inventory, file string) string {
	switch note, err := gather.ReadLearner(inv.FS(), inv.State); {
	case err != nil:
		return remote.OneLine(err)
	case note.Text == "":
		return ""
	case journal.Locked(inv.FS(), inv.State):
		return "a running rehearsal has a learner at " + note.Text
	default:
		return "a killed rehearsal left a learner at " + note.Text + ": " +
			Command(file, "rehearse", "--remove-learner").String() + " removes it"
	}
}

// correct replaces what the stored run says by what the hosts show, where they were asked.
func (s *Status) correct(found fromhosts.Result, file string) {
	if found.Fresh {
		*s = statusOf(Stored(found.Run), file)
		s.FromHosts = true
		s.At = "" // apply makes a new plan
	}
	if found.Fresh && found.Blind {
		s.set("migrated", startOrRepair("the members"))
		s.Unknown = []string{"whether the version is pinned: no member responds"}
	}
	for _, name := range slices.Sorted(maps.Keys(found.Unread)) {
		s.Unknown = append(s.Unknown, "what "+name+" ran before: "+remote.OneLine(found.Unread[name]))
	}
	if s.FromHosts && len(found.Lost) > 0 {
		s.Back = lostText(found.Lost) + "; " + applyEtcd(file).String()
	}
}

// hostSays puts what the host says of a member that does not answer.
func hostSays(views []view, hosts survey.Hosts) {
	wait.Each(len(views), func(i int) {
		if views[i].Err == "" {
			return
		}
		if h := hosts.One(context.Background(), survey.Process, views[i].Name); h.StateErr == nil && !h.Running {
			views[i].Err = "not running; it is configured to start " + h.State.Program.String()
			if h.Traits().ByHand {
				views[i].Err = "not running; " + h.State.Detail
			}
		}
	})
}

// readStatus derives the status of a run from its files.
func readStatus(fs vfs.FS, dir, file string) (s Status, run Stored, err error) {
	run, err = Load(fs, dir)
	if err != nil || len(run.Records) == 0 {
		return Status{State: "none", Next: Command(file, "apply").String()}, run, err
	}
	s = statusOf(run, file)
	if journal.Locked(fs, dir) && ClusterIdle(fs, dir) == nil {
		s.State, s.Next, s.Busy, s.Waits = s.State+", and being worked on now", "", true, readJSON[Pulse](fs, dir, pulseName).Waits
	}
	s.Summary = readSummary(fs, dir)
	return s, run, nil
}

// statusOf derives the status of a run from its records.
func statusOf(run Stored, file string) (s Status) {
	now, steps := run.Progress, run.Plan.Steps
	apply := Command(file, "apply")
	back := Command(file, "rollback")
	allDone := !slices.ContainsFunc(steps, func(s plan.Step) bool { return !now.Done[s.ID] })
	switch end, pinned := ToRelease(now, steps); {
	case pinned && !now.Done[end.ID]:
		s.set(resultHeld, AfterHold(file))
	case now.Ended != "":
		s.State = now.Ended
	case now.Took != nil:
		s.set(now.Took.Member+" was taken back, as asked",
			advice.Orf("%s upgrades it again, %s rolls back the other members", apply, back))
	case now.Back != nil && now.Back.Cause == "":
		s.set("rolling back", advice.Stepsf("%s resumes it", Command(file, Words("rollback", now.Back.Text)...)))
		steps = now.Back.Steps
	case now.Back != nil:
		s.set("undoing "+now.Back.Cause, advice.Stepsf("%s resumes it", apply))
		steps = now.Back.Steps
	case allDone && backFailed(run.Records):
		s.set(stateNotBack, advice.Orf("%s tries again, %s keeps the upgrade", back, apply))
	case allDone:
		s.set(stateUnverified, advice.Orf("%s verifies the result, %s rolls back", apply, back))
	default:
		s.set("unfinished", advice.Orf("%s continues, %s rolls back", apply, back))
	}
	waits := now.Ended != "" || now.Took != nil || s.State == resultHeld // for nothing but the operator
	for _, st := range steps {
		if now.Done[st.ID] {
			s.Done++
		} else if s.At == "" && !waits {
			s.At = st.ID + ": " + st.Why
		}
	}
	s.Of = len(steps)
	if now.Failed != nil {
		s.Failed = now.Failed.Step + ": " + now.Failed.Text
	}
	return s
}

// backFailed reports whether the latest command was a rollback.
func backFailed(records []record) bool {
	for _, rec := range slices.Backward(records) {
		if rec.Kind == journal.Resume {
			return rec.Text == resumeRollback
		}
	}
	return false
}

// stateText translates Status.State or Summary.Result for text output. The values
// themselves appear in JSON and do not change between releases.
func stateText(state string) string {
	return strings.NewReplacer(
		"held when it was last asked", "version pinned at the last check",
		"the hold is over", "version pin ended",
		resultHeld, "version pinned",
		"was taken back, as asked", "was rolled back on request",
		", and being worked on now", ", running now",
	).Replace(state)
}

// Show writes the report for people.
func (s Report) Show(w io.Writer) error {
	p, views := s.plan, s.views
	var b strings.Builder
	mayBeMigrated := func(v view) bool { return !v.RunsEtcd() }
	switch {
	case s.State == "none" && slices.ContainsFunc(views, mayBeMigrated):
		b.WriteString("no record of an upgrade was found\n")
	case s.State == "none":
		b.WriteString("no upgrade has been started\n")
	case s.FromHosts:
		fmt.Fprintf(&b, "%s: %s → %s: %s, according to the hosts\n", p.Cluster, p.From, p.To, stateText(s.State))
	case s.State == stateChanged, s.State == stateDegraded, s.State == stateNotBack:
		fmt.Fprintf(&b, "%s: %s → %s: %s\n", p.Cluster, p.From, p.To, s.State)
	case s.moved:
		fmt.Fprintf(&b, "%s: %s → %s: all members upgraded, %s\n", p.Cluster, p.From, p.To, stateText(s.State))
	default:
		fmt.Fprintf(&b, "%s: %s → %s: %s, %d of %d steps done\n", p.Cluster, p.From, p.To, stateText(s.State), s.Done, s.Of)
	}
	held := ""
	if s.Held != nil {
		held = s.Held.String()
	}
	for _, l := range [][2]string{
		{"pin:", held}, {"rollback:", s.Back}, {"metrics:", s.Felt}, {"step:", s.At}, {"waiting:", s.Waits},
		{"failed:", s.Failed}, {"learner:", s.Learner}, {"lock:", s.Lock}, {"next:", s.Next},
	} {
		if l[1] != "" {
			fmt.Fprintf(&b, "%-9s %s\n", l[0], l[1])
		}
	}
	b.WriteString("\n" + strings.Join(display.MemberTable(views, runner.Step{}), "\n") + "\n")
	b.WriteString(standingText(views, s.Standing))
	b.WriteString(s.PinCalls.text())
	b.WriteString(oldinstaller.Text(s.Traps))
	if _, err := io.WriteString(w, b.String()); err != nil || s.Summary == nil {
		return err
	}
	return ShowSummary(w, *s.Summary)
}

// Stored is the run in a state directory. Without one, it has no records.
type Stored struct {
	Plan     plan.Plan
	Records  []record
	Progress *progress
}

// Halfway reports whether the run may have left a member down.
func (s Stored) Halfway() bool {
	together := inOutage(s.Plan.Steps, s.Progress) && attempted(s.Records, stepOf(s.Plan.Steps, plan.StopAll))
	return together || s.Progress.Back != nil || slices.ContainsFunc(s.Plan.Steps, func(step plan.Step) bool {
		return step.Kind == plan.Stop && attempted(s.Records, step) && slices.Contains(s.Remaining(), step.Member)
	})
}

// Load reads a run without disturbing it.
func Load(fs vfs.FS, dir string) (s Stored, err error) {
	s.Records, err = journal.Read[plan.Step](fs, dir)
	if err == nil && len(s.Records) > 0 {
		s.Plan, err = journal.ReadPlan[plan.Plan](fs, dir, s.Records)
	}
	fromhosts.RestoreRenames(s.Plan.Steps, s.Records)
	s.Progress = journal.Replay(s.Records)
	return s, err
}

package upgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"theseus/glance"
	"theseus/internal/display"
	"theseus/internal/health"
	"theseus/internal/inventory"
	"theseus/internal/journal"
	"theseus/internal/runner"
	"theseus/internal/vfs"
	"theseus/upgrade/host"
	"theseus/upgrade/plan"
)

const statusUsage = `NAME
  theseus upgrade status - show upgrade progress and member health

USAGE
  theseus upgrade status -f INVENTORY [flags]

  Reads the journal and queries the members. It changes nothing and is safe to run while
  an upgrade is in progress.

FLAGS
  -f FILE     inventory file (default upgrade.yaml)
  -o FORMAT   text (default) or json

EXIT CODES
  0 success   1 error   2 usage error
`

// Status is what status tells.
type Status struct {
	State   string       `json:"state"` // none, running, unfinished, held, rolling back, done, rolled back, or which member was taken back
	Done    int          `json:"done"`
	Of      int          `json:"of"`
	At      string       `json:"at,omitempty"`     // the step that is being done, or would be next
	Busy    bool         `json:"busy,omitempty"`   // somebody works on it now
	Waits   string       `json:"waits,omitempty"`  // for what, then
	Failed  string       `json:"failed,omitempty"` // the last failure, if nothing went well after it
	Held    *Held        `json:"held,omitempty"`
	Back    string       `json:"back,omitempty"` // the way back as the cluster is now, where all members have moved
	Felt    string       `json:"felt,omitempty"` // what the members counted while the cluster version was held
	Next    string       `json:"next,omitempty"`
	Learner string       `json:"learner,omitempty"` // of a rehearsal, which is in the cluster or was left there
	Members []glance.Row `json:"members"`
	Summary *Summary     `json:"summary,omitempty"`
}

func (v *verb) status(args []string) error {
	if err := v.open(args); err != nil {
		return err
	}
	w, err := newLiveWire(v.inv)
	if err != nil {
		return err
	}
	defer w.Close()
	views := make([]view, len(v.inv.Members))
	health.Each(len(views), func(i int) { views[i] = w.Look(context.Background(), v.inv.Members[i].Name) })
	if hosts, err := v.inv.Hosts(); err == nil { // without them the wire tells enough
		hostSays(views, hosts)
		inventory.CloseHosts(hosts)
	}
	s, p, err := readStatus(vfs.OS, v.inv.State, v.file)
	if err != nil {
		return err
	}
	s.Members = glance.Rows(views)
	if s.State == resultHeld {
		s.soak(context.Background(), w, views, v.file)
	}
	if note, err := readLearner(vfs.OS, v.inv.State); err != nil || note.Text != "" {
		switch {
		case err != nil:
			s.Learner = glance.OneLine(err)
		case journal.Locked(vfs.OS, v.inv.State):
			s.Learner = "a running rehearsal has a learner at " + note.Text
		default:
			s.Learner = "a killed rehearsal left a learner at " + note.Text + ": " + command(v.file, "rehearse", "--remove-learner") + " removes it"
		}
	}
	if s.State == ended || s.Felt != "" {
		s.Back = ways[wayNow(p.Steps, views)]
	}
	if v.Format == "json" {
		return encode(v.Stdout, s)
	}
	return s.show(v.Stdout, p, views)
}

// hostSays puts what the host says of a member that does not answer.
func hostSays(views []view, hosts map[string]host.Executor) {
	health.Each(len(views), func(i int) {
		v := &views[i]
		if v.Err == "" || hosts[v.Name] == nil {
			return
		}
		_ = glance.Bounded(context.Background(), health.HostTimeout, func(ctx context.Context) error {
			st, err := hosts[v.Name].Inspect(ctx)
			if err == nil && !st.Running {
				v.Err = "not running; it is configured to start " + st.Program.String()
			}
			return err
		})
	})
}

// readStatus reads a run without disturbing it.
func readStatus(fs vfs.FS, dir, file string) (s Status, p plan.Plan, err error) {
	recs, err := journal.Read[plan.Step](fs, dir)
	if err != nil {
		return s, p, err
	}
	if len(recs) == 0 {
		return Status{State: "none", Next: command(file, "apply")}, p, nil
	}
	if p, err = journal.ReadPlan[plan.Plan](fs, dir, recs); err != nil {
		return s, p, err
	}
	now := journal.Replay(recs)
	steps := p.Steps
	s.State, s.Next = "unfinished", command(file, "apply")+" continues, "+command(file, "rollback")+" rolls back"
	switch {
	case now.Ended != "":
		s.State, s.Next = now.Ended, ""
	case now.Took != nil:
		s.State = now.Took.Member + " was taken back, as asked"
		s.Next = command(file, "apply") + " upgrades it again, " + command(file, "rollback") + " rolls back the other members"
	case now.Back != nil && now.Back.Cause == "":
		s.State, s.Next, steps = "rolling back", command(file, "rollback")+" resumes it", now.Back.Steps
	case now.Back != nil:
		s.State, s.Next, steps = "undoing "+now.Back.Cause, command(file, "apply")+" resumes it", now.Back.Steps
	}
	if end, ok := toRelease(now, steps); ok && !now.Done[end.ID] {
		s.State, s.Next = resultHeld, afterHold(file)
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
	if journal.Locked(fs, dir) && clusterIdle(fs, dir) == nil {
		s.State, s.Next, s.Busy, s.Waits = s.State+", and being worked on now", "", true, readPulse(fs, dir).Waits
	}
	if now.Failed != nil {
		s.Failed = now.Failed.Step + ": " + now.Failed.Text
	}
	if text, err := vfs.ReadFile(fs, filepath.Join(dir, journal.SummaryName)); err == nil {
		sum := new(Summary)
		if json.Unmarshal(text, sum) == nil {
			s.Summary = sum
		}
	}
	return s, p, nil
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

func (s Status) show(w io.Writer, p plan.Plan, views []view) error {
	var b strings.Builder
	if s.State == "none" {
		fmt.Fprintf(&b, "no upgrade has been started\n")
	} else {
		fmt.Fprintf(&b, "%s: %s → %s: %s, %d of %d steps done\n", p.Cluster, p.From, p.To, stateText(s.State), s.Done, s.Of)
	}
	held := ""
	if s.Held != nil {
		held = s.Held.String()
	}
	for _, l := range [][2]string{{"pin:", held}, {"rollback:", s.Back}, {"metrics:", s.Felt}, {"step:", s.At}, {"waiting:", s.Waits}, {"failed:", s.Failed}, {"learner:", s.Learner}, {"next:", s.Next}} {
		if l[1] != "" {
			fmt.Fprintf(&b, "%-9s %s\n", l[0], l[1])
		}
	}
	b.WriteString("\n" + strings.Join(display.MemberTable(views, runner.Step{}), "\n") + "\n")
	if _, err := io.WriteString(w, b.String()); err != nil || s.Summary == nil {
		return err
	}
	return s.Summary.show(w)
}

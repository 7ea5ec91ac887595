package rollout

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/run/runner"
	"theseus/internal/ops/upgrade/oldinstaller"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/storage/vfs"
)

// Summary is the state of a run and the figures of its latest upgrade or rollback, kept as summary.json beside its
// journal. The commands that have worked on that operation are added up.
type Summary struct {
	Cluster string              `json:"cluster"`
	From    string              `json:"from"`
	To      string              `json:"to"`
	Then    string              `json:"then,omitempty"` // the target of the plan that is to follow
	Result  string              `json:"result"`         // done, held, rolled back, stopped
	Held    *Held               `json:"pin,omitempty"`
	Stop    *runner.Stop        `json:"stop,omitempty"`
	First   int                 `json:"firstRecord,omitempty"`      // the position in the journal at which the operation begins
	Parts   int                 `json:"parts"`                      // the commands whose wall time and clients are counted
	Killed  int                 `json:"partsNotMeasured,omitempty"` // those that have left no figures
	Began   time.Time           `json:"began"`
	Ended   time.Time           `json:"ended"`
	Wall    float64             `json:"wallSeconds"` // of all parts
	Backup  string              `json:"backup,omitempty"`
	Copies  []DataCopy          `json:"copies,omitempty"` // of the data from before an outage
	Members []MemberSummary     `json:"members"`
	Clients Felt                `json:"clients"`
	Traps   []oldinstaller.Trap `json:"traps,omitempty"` // that remain on the hosts; not stored

	ReportFile string `json:"report,omitempty"` // the Markdown report of the operation; not stored

	// Report is what the latest command has left open, apart from its error. It is not stored.
	Report outcome.Report `json:"-"`
}

// storedSummary is a Summary as any release has written it.
type storedSummary struct {
	Summary
	OldPin *Held `json:"held"` // up to 0.8.0
}

// readSummary returns nil if the file is missing or torn.
func readSummary(fs vfs.FS, dir string) *Summary {
	s := readJSON[*storedSummary](fs, dir, journal.SummaryName)
	if s == nil {
		return nil
	}
	s.Held = cmp.Or(s.Held, s.OldPin)
	return &s.Summary
}

// MemberSummary is one member's part.
type MemberSummary struct {
	Name    string  `json:"name"`
	Version string  `json:"version"`
	Moves   int     `json:"moves"`       // times that it was stopped and ready again
	Down    float64 `json:"downSeconds"` // from being asked to end until it served again, of all moves
	Longest float64 `json:"longestSeconds"`
	Ending  float64 `json:"endSeconds"` // of all moves, from being asked to end until it had ended
	// Incomplete says that the member was also down for a time that was not measured.
	Incomplete bool `json:"downIncomplete,omitempty"`
}

// resultHeld is the result of a run that waits for 'finish'.
const resultHeld = "held"

// OneUpgraded is the result of an apply that leaves other members for later.
const OneUpgraded = "one member upgraded"

// summarizer sums up a command at its end.
type summarizer struct {
	o         *RunOptions
	check     *health.Checker
	req       *request
	ledger    *ledger
	fleet     *fleet
	pin       *versionPin
	promise   *promise
	monitor   *monitor
	launchers *launchers

	began time.Time
}

// finish ends the load, adds up and stores. A summary that cannot be written is no
// reason to call a run failed.
func (su *summarizer) finish(err error) Summary {
	views := su.check.Observe(context.Background())
	su.monitor.canary.end()
	old := cmp.Or(readSummary(su.o.FS, su.o.Dir), new(Summary))
	s := Summary{Cluster: su.ledger.plan.Cluster, From: su.ledger.plan.From, To: su.ledger.plan.To, Then: su.ledger.plan.Then,
		Result: "stopped", Parts: 1,
		Ended: time.Now().UTC().Truncate(time.Millisecond), Wall: time.Since(su.began).Round(time.Millisecond).Seconds(),
		Clients: su.monitor.canary.result(), Backup: su.ledger.lastBackup()}
	s.Report = su.promise.outcomeOf(s.Clients)
	var stop *runner.Stop
	switch {
	case err == nil && su.ledger.p.Ended != "":
		s.Result = su.ledger.p.Ended
	case err == nil && su.req.partial():
		s.Result = OneUpgraded
		s.Held = su.pin.held
	case err == nil && su.pin.held != nil:
		s.Result, s.Held = resultHeld, su.pin.held
	case err == nil:
		s.Result = "one member rolled back"
	case errors.As(err, &stop) && stop.Block && su.ledger.p.Ended != "" && old.Result != "":
		s.Result = old.Result // a rollback that was refused takes nothing from a run that is over
	case errors.As(err, &stop):
		s.Stop = stop
	default:
		s.Stop = &runner.Stop{What: remote.OneLine(err)}
	}
	op, command, joined := lastOperation(su.ledger.j.Records, su.ledger.steps)
	whole := su.measuredFrom(op.first, s, views)
	if !joined {
		whole.Parts, whole.Wall, whole.Clients = 0, 0, Felt{}
	}
	if old.First == op.first {
		whole.Parts, whole.Wall = whole.Parts+old.Parts, whole.Wall+old.Wall
		later := whole.Clients
		whole.Clients = old.Clients
		whole.Clients.add(later)
	}
	whole.Killed = max(op.commands-whole.Parts, 0)
	if text, err := json.MarshalIndent(whole, "", "  "); err == nil {
		_ = vfs.WriteFileAtomic(su.o.FS, su.ledger.j.Path(journal.SummaryName), append(text, '\n'), 0o600)
	}
	switch {
	case su.req.finish: // it restarts no member
		s = su.measuredFrom(len(su.ledger.j.Records), s, views)
	case joined:
		s = whole
	default:
		s = su.measuredFrom(command, s, views)
	}
	s.Traps = su.launchers.traps
	return s
}

// measuredFrom returns s with the members' downtime since a position in the journal.
func (su *summarizer) measuredFrom(first int, s Summary, views []view) Summary {
	recs := su.ledger.j.Records[first:]
	s.First, s.Began = first, su.began.UTC().Truncate(time.Millisecond)
	if len(recs) > 0 {
		s.Began = recs[0].Time
	}
	s.Copies = copiesIn(recs)
	s.Members = measure(recs, ByID(su.ledger.steps, su.ledger.j.Records), su.fleet.names)
	for i, v := range views {
		if m := s.Members[i]; su.fleet.byHand(m.Name) != nil { // the journal does not show when it went down
			s.Members[i] = MemberSummary{Name: m.Name, Moves: m.Moves, Incomplete: m.Moves > 0}
		}
		s.Members[i].Version = facts.Program(v)
	}
	return s
}

// ByID are the steps of a plan and of the ways back in a journal, by their IDs.
func ByID(steps []plan.Step, recs []record) map[string]plan.Step {
	all := map[string]plan.Step{}
	for _, rec := range recs {
		steps = append(slices.Clip(steps), rec.Steps...)
	}
	for _, s := range steps {
		all[s.ID] = s
	}
	return all
}

// ShowSummary writes the summary for people.
func ShowSummary(w io.Writer, s Summary) error { return s.show(w, true) }

// ShowOutcome is ShowSummary without the wall time and the backup.
func ShowOutcome(w io.Writer, s Summary) error { return s.show(w, false) }

func (s Summary) show(w io.Writer, full bool) error {
	var b strings.Builder
	if s.Then != "" && s.Result == Ended {
		fmt.Fprintf(&b, "\n%s: repaired on %s, on the way to %s\n", s.Cluster, s.To, s.Then)
	} else {
		fmt.Fprintf(&b, "\n%s: %s → %s: %s\n", s.Cluster, s.From, s.To, stateText(s.Result))
	}
	if full {
		fmt.Fprintf(&b, "  wall time    %s", Seconds(s.Wall))
		if s.Parts > 1 {
			fmt.Fprintf(&b, " in %d invocations", s.Parts)
		}
		b.WriteString("\n")
	}
	for _, m := range s.Members {
		fmt.Fprintf(&b, "  %-12s %s%s\n", m.Name, m.Version, m.downText())
	}
	f := s.Clients
	if f.Writes+f.Reads > 0 {
		fmt.Fprintf(&b, "  clients      %d requests, %d failed, longest gap in writes %s, slowest %s, watcher missed %d of %d events, %d leases lost\n",
			f.Writes+f.Reads, f.Failed, Seconds(f.LongestGap), Seconds(f.Slowest), f.Missed, f.Events+f.Missed, f.LeasesLost)
	} else if f.V2Writes == 0 {
		b.WriteString("  clients      not measured\n")
	}
	if f.LeasesLost > 0 {
		b.WriteString("               the lost leases are this tool's own test leases; those of applications are not counted\n")
	}
	if f.V2Writes > 0 {
		fmt.Fprintf(&b, "  v2 clients   %d writes, %d failed, longest gap %s\n", f.V2Writes, f.V2Failed, Seconds(f.V2LongestGap))
	}
	if f.Failed > 0 && len(s.Members) <= 2 {
		b.WriteString("               a cluster of one or two members is unavailable while one restarts\n")
	}
	if f.FirstError != "" {
		fmt.Fprintf(&b, "               first error: %s\n", f.FirstError)
	}
	if text := loginTexts[f.SingleLogin]; text != "" {
		fmt.Fprintf(&b, "  logins       a client that logs in only once %s\n", text)
	}
	if f.NotMeasured != "" {
		fmt.Fprintf(&b, "  not measured the clients, after the test client could not start: %s\n", f.NotMeasured)
	}
	if s.Killed > 0 {
		fmt.Fprintf(&b, "  not measured the clients and the wall time of %s that left no summary\n",
			human.Count(s.Killed, "invocation"))
	}
	if s.Held != nil {
		fmt.Fprintf(&b, "  version pin  %s\n", s.Held)
	}
	if full && s.Backup != "" {
		fmt.Fprintf(&b, "  backup       %s\n", s.Backup)
	}
	for _, c := range s.Copies {
		fmt.Fprintf(&b, "  earlier data %s: %s\n", c.Member, human.Plain(c.Dir))
	}
	if len(s.Copies) > 0 {
		b.WriteString("               it stays on the hosts until you remove it\n")
	}
	if s.ReportFile != "" {
		fmt.Fprintf(&b, "  report       %s\n", human.Plain(s.ReportFile))
	}
	b.WriteString(oldinstaller.Text(s.Traps))
	_, err := io.WriteString(w, b.String())
	return err
}

// downText continues a member's line.
func (m MemberSummary) downText() string {
	switch {
	case m.Down > 0 && m.Incomplete:
		return fmt.Sprintf(", down at least %s (the rest was not measured)", Seconds(m.Down))
	case m.Incomplete:
		return ", downtime not measured"
	case m.Down == 0:
		return ""
	case m.Moves > 1:
		return fmt.Sprintf(", down %s in %d restarts (longest %s)", Seconds(m.Down), m.Moves, Seconds(m.Longest))
	case m.Ending == 0: // its supervisor has restarted it in one step
		return ", down " + Seconds(m.Down)
	}
	return fmt.Sprintf(", down %s (%s to stop)", Seconds(m.Down), Seconds(m.Ending))
}

// Seconds formats a duration that is given in seconds.
func Seconds(f float64) string {
	return time.Duration(f * float64(time.Second)).Round(time.Millisecond).String()
}

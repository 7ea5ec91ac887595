// Package report writes the record of an upgrade, a repair or a rollback that an operator attaches to a ticket.
package report

import (
	"cmp"
	"encoding/json"
	"path/filepath"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/upgrade/oldinstaller"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
	"theseus/internal/storage/vfs"
)

// Operation is what a report is about.
type Operation string

// The operations.
const (
	Upgrade  Operation = "upgrade"
	Repair   Operation = "repair"
	Rollback Operation = "rollback"
)

// Report describes one operation, over all the commands that have worked on it. It has no secrets.
type Report struct {
	outcome.Report
	Format    int       `json:"format"`
	Operation Operation `json:"operation"`
	Cluster   string    `json:"cluster"`
	Result    string    `json:"result"`
	Began     time.Time `json:"began"`
	Ended     time.Time `json:"ended"`
	Operators []string  `json:"operators"` // USER@MACHINE

	Members  []Member            `json:"members"`
	Programs []Program           `json:"programs,omitempty"` // that were copied to the hosts
	Settings []string            `json:"settings,omitempty"` // lines
	Backup   string              `json:"backup,omitempty"`
	Copies   []rollout.DataCopy  `json:"copies,omitempty"`
	Clients  rollout.Felt        `json:"clients"`
	Traps    []oldinstaller.Trap `json:"traps,omitempty"` // what is left to do on the hosts
	WayBack  string              `json:"wayBack,omitempty"`
}

// Member is one member's part.
type Member struct {
	rollout.MemberSummary
	Before string `json:"before"`
}

// Program identifies a file that the hosts have received.
type Program struct {
	Name   string `json:"name"`
	SHA256 string `json:"sha256"`
}

// Run is what a command knows at its end.
type Run struct {
	Operation Operation
	Summary   rollout.Summary
	Outcome   outcome.Report
	Plan      plan.Plan // without secrets
	Records   []journal.Record[plan.Step]
	Operator  string
	Programs  []Program
	Rollback  string // the command
}

// New returns the report of a run.
func New(run Run) Report {
	s := run.Summary
	r := Report{
		Report: run.Outcome, Format: 1, Operation: run.Operation, Cluster: s.Cluster, Result: s.Result, Began: s.Began, Ended: s.Ended,
		Operators: []string{run.Operator}, Programs: run.Programs, Backup: s.Backup, Copies: s.Copies, Clients: s.Clients,
		Traps: s.Traps,
	}
	swapped := swapsDone(run.Plan, run.Records)
	for _, m := range s.Members {
		r.Members = append(r.Members, Member{MemberSummary: m, Before: cmp.Or(before(run, swapped, m.Name), m.Version)})
	}
	r.Settings = rollout.SettingLines(plan.Plan{Steps: swapped})
	if run.Operation != Rollback && len(swapped) > 0 {
		r.WayBack = rollout.WayBackText(run.Plan)
		if run.Rollback != "" {
			r.WayBack += ": " + run.Rollback
		}
	}
	return r
}

// swapsDone returns the swaps of a plan that were made, even if they were undone later.
func swapsDone(p plan.Plan, records []journal.Record[plan.Step]) []plan.Step {
	done := map[string]bool{}
	for _, rec := range records {
		done[rec.Step] = done[rec.Step] || rec.Kind == journal.Done
	}
	return lists.Filter(p.Steps, func(s plan.Step) bool { return s.Kind == plan.Swap && done[s.ID] })
}

// before returns what a member ran when the operation began, or "" if it was never moved.
func before(run Run, swapped []plan.Step, member string) string {
	own := lists.Filter(swapped, func(s plan.Step) bool { return s.Member == member })
	if len(own) == 0 {
		return ""
	}
	program := own[0].Before
	if run.Operation == Rollback {
		program = own[len(own)-1].Target
	}
	switch {
	case program == nil || program.Version.IsZero():
		return "?"
	case program.Theseus:
		return program.String()
	}
	return program.Version.String()
}

// Write stores a report below a state directory as JSON and Markdown, and returns the name of the latter. It
// replaces the report that an earlier command has written for the same operation, and keeps what only that one knew.
func Write(fs vfs.FS, state string, r Report) (string, error) {
	dir := filepath.Join(state, "reports")
	base := filepath.Join(dir, r.Began.UTC().Format("20060102T150405.000Z")+"-"+string(r.Operation))
	var earlier Report
	if text, err := vfs.ReadFile(fs, base+".json"); err == nil && json.Unmarshal(text, &earlier) == nil {
		r.Operators = lists.AppendNew(earlier.Operators, r.Operators...)
		r.Programs = lists.AppendNew(earlier.Programs, r.Programs...)
	}
	text, err := json.MarshalIndent(r, "", "  ")
	if err == nil {
		err = fs.MkdirAll(dir, 0o700)
	}
	if err == nil {
		err = vfs.WriteFileAtomic(fs, base+".json", append(text, '\n'), 0o600)
	}
	if err == nil {
		err = vfs.WriteFileAtomic(fs, base+".md", []byte(r.Markdown()), 0o600)
	}
	return base + ".md", err
}

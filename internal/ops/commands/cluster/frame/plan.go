package frame

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"theseus/internal/base/advice"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/output/human"
)

// planFormat is the version of plan.json (docs/format/journal.md).
const planFormat = 1

// Plan is what a command is going to do. It does not change once the run has begun.
type Plan struct {
	// The frame fills in these four.
	Format  int      `json:"format"`
	Cluster string   `json:"cluster"`
	Command string   `json:"command"`
	Request []string `json:"request,omitempty"`

	Summary  []string        `json:"summary,omitempty"`
	Warnings []string        `json:"warnings,omitempty"`
	Steps    []Step          `json:"steps"`
	After    []advice.Next   `json:"after,omitempty"` // what the operator should do after success
	Data     json.RawMessage `json:"data,omitempty"`  // the command's own facts
	// Result is verified before the run counts as done. The plans of releases up to 0.4.0 have none.
	Result  safety.Result `json:"result,omitzero"`
	Accepts Risks         `json:"accepts,omitzero"`
	// Gaps are the parts of the command's job that the plan leaves undone.
	Gaps []outcome.Gap `json:"gaps,omitempty"`
	// Supplies marks the plan of a [Command.Supply].
	Supplies bool `json:"supplies,omitempty"`
	// Observed counts the first lines of Summary, which describe the cluster before the first step.
	Observed int `json:"observed,omitempty"`
	// Restarts are the facts of the steps that a members.Restarter has added.
	Restarts json.RawMessage `json:"restarts,omitempty"`
	// Former are the facts of the steps on hosts that the inventory no longer lists.
	Former json.RawMessage `json:"former,omitempty"`
}

// Risks are what the operator accepts with a plan. Each has a warning.
type Risks struct {
	Outage       bool     `json:"outage,omitempty"`
	VersionRises bool     `json:"versionRises,omitempty"`
	AuthOff      bool     `json:"authOff,omitempty"`
	LeftOut      []string `json:"leftOut,omitempty"` // members that the run skips
	Loss         *Loss    `json:"loss,omitempty"`
	// Uncompared means that a member's data is set aside without a comparison with the others'.
	Uncompared bool `json:"uncompared,omitempty"`
	// BackupLeftOut means that the backup service does not get what the run changes.
	BackupLeftOut bool `json:"backupLeftOut,omitempty"`
}

// Loss says that a plan replaces the cluster's data, and gives up the writes after a revision.
type Loss struct {
	After   int64 `json:"after"`
	Reached int64 `json:"reached,omitempty"` // the highest revision that was seen of the old cluster
}

// AcceptOutage warns that the cluster will be unavailable.
func (p *Plan) AcceptOutage(warning string) {
	p.Accepts.Outage = true
	p.Warnings = append(p.Warnings, warning)
}

// LeaveOut warns that the run skips a member.
func (p *Plan) LeaveOut(name, warning string) {
	p.Accepts.LeftOut = append(p.Accepts.LeftOut, name)
	p.Warnings = append(p.Warnings, warning)
}

// Omit is [Plan.LeaveOut] for a member that the command was meant to include. The run then ends as incomplete.
func (p *Plan) Omit(name, why string, next advice.Next) {
	p.LeaveOut(name, why)
	p.Gaps = append(p.Gaps, outcome.Missing(why, next))
}

// DescribeWAL says where a member that gets new data will have its WAL, if that is outside its data directory now.
func (p *Plan) DescribeWAL(h survey.Host) {
	if dir := cmp.Or(h.Settings.WALDir, h.Usage.WALLink); dir != "" {
		p.Summary = append(p.Summary, "The WAL of "+h.Name+" stays in "+dir+".")
	}
	if h.Usage.WALLinkBroken {
		p.Warnings = append(p.Warnings, "the new WAL of "+h.Name+" goes into its data directory, because its link "+
			"member/wal leads to no other directory on the host: to keep a separate disk, mount it or set --wal-dir first")
	}
}

// Kind is what a step does. Each command declares its own kinds.
type Kind string

// Step is one journaled action. It may be repeated after a crash, so it must be idempotent.
type Step struct {
	ID     string `json:"id"`
	Kind   Kind   `json:"kind"`
	Member string `json:"member,omitempty"`
	Why    string `json:"why"`
	// Critical means that a member is down when the step begins, so Ctrl-C does not stop it.
	Critical bool `json:"critical,omitempty"`
	// Recheck repeats the step on resume, unless the next step without Recheck is done.
	Recheck bool `json:"recheck,omitempty"`
	// Settles means that the member is then as the plan's result says. In an undo, it means that the member runs again.
	Settles bool `json:"settles,omitempty"`
}

// Add appends steps and gives each an ID, such as "3-m2-stop".
func (p *Plan) Add(steps ...Step) {
	for _, s := range steps {
		s.ID = fmt.Sprintf("%d-%s", len(p.Steps)+1, s.Kind)
		if s.Member != "" {
			s.ID = fmt.Sprintf("%d-%s-%s", len(p.Steps)+1, s.Member, s.Kind)
		}
		p.Steps = append(p.Steps, s)
	}
}

// SetData stores the command's facts as JSON.
func (p *Plan) SetData(v any) (err error) {
	p.Data, err = json.Marshal(v)
	return err
}

// ReadData decodes what SetData stored.
func (p *Plan) ReadData(v any) error {
	if err := json.Unmarshal(p.Data, v); err != nil {
		return fmt.Errorf("read the plan's data: %w", err)
	}
	return nil
}

// Text formats the plan for people, and marks the steps whose IDs are in done.
func (p *Plan) Text(done map[string]bool) string {
	var b strings.Builder
	for _, line := range p.Summary {
		b.WriteString(human.Sanitize(line) + "\n")
	}
	if len(p.Steps) > 0 {
		b.WriteString("\n")
	}
	rows := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for i, s := range p.Steps {
		why := s.Why
		if done[s.ID] {
			why = "(done) " + why
		}
		_, _ = fmt.Fprintf(rows, "%3d\t%s\t%s\n", i+1, human.Sanitize(s.title()), human.Sanitize(why))
	}
	_ = rows.Flush() // to memory
	if result := p.Result.String(); result != "" {
		b.WriteString("\ngoal: " + human.Sanitize(result) + "\n")
	}
	if len(p.Warnings) > 0 {
		b.WriteString("\n")
	}
	for _, line := range p.Warnings {
		b.WriteString("warning: " + human.Sanitize(line) + "\n")
	}
	return b.String()
}

func (s Step) title() string { return strings.TrimSpace(string(s.Kind) + " " + s.Member) }

// summaryAfter returns the summary without the lines that the steps in done may have outdated.
func (p *Plan) summaryAfter(done map[string]bool) []string {
	if len(done) == 0 || p.Observed < 0 || p.Observed > len(p.Summary) {
		return p.Summary
	}
	return p.Summary[p.Observed:]
}

// stale returns the IDs of the Recheck steps that a resumed run repeats.
func (p *Plan) stale(done map[string]bool) (ids []string) {
	passed := false // the next step without Recheck is done
	for _, s := range slices.Backward(p.Steps) {
		if !s.Recheck {
			passed = done[s.ID]
		} else if !passed && done[s.ID] {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

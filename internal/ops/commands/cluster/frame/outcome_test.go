package frame

import (
	"context"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"theseus/internal/base/advice"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/judge/outcome"
)

// omittingJob is a swapJob whose plan leaves a member out.
type omittingJob struct{ swapJob }

func (j *omittingJob) Plan(ctx context.Context, env *Env) (Plan, error) {
	p, err := j.swapJob.Plan(ctx, env)
	p.Omit("m2", "m2 is left out", advice.Action("start it"))
	return p, err
}

// gapJob is a swapJob whose first step leaves a gap.
type gapJob struct{ swapJob }

func (j *gapJob) Do(ctx context.Context, run *Run, s Step) (string, error) {
	if s.Kind == "stop" {
		return "", run.SaveGap(outcome.Missing("a service is left", advice.Next{}))
	}
	return j.swapJob.Do(ctx, run, s)
}

func TestGapOfAStepOutlastsAFailure(t *testing.T) {
	file := newOperator(t, onThisHost(t)).file
	for i, job := range []*gapJob{{swapJob{failAt: "start"}}, {}} {
		tool := &cobra.Command{Use: "cluster"}
		tool.AddCommand(Command{Name: "change", New: func(*pflag.FlagSet) Job { return job }}.Cobra())
		var out strings.Builder
		if code := command.Main(tool, []string{"change", "--yes", "-f", file}, &out, &out); code != []int{1, 3}[i] {
			t.Fatalf("run %d: exit code %d\n%s", i+1, code, &out)
		}
	}
}

func TestOutcome(t *testing.T) {
	for name, c := range map[string]struct {
		supply, job Job
		code        int
		last        string
	}{
		"done":                    {nil, &swapJob{}, 0, `"text":"done","outcome":"complete"`},
		"nothing to do":           {nil, &swapJob{idle: true}, 0, `"text":"unchanged","outcome":"complete"`},
		"a member is left out":    {nil, &omittingJob{}, 3, `"outcome":"incomplete","gaps"`},
		"refused":                 {nil, &swapJob{unmet: true}, 3, `"outcome":"refused"`},
		"failed":                  {nil, &swapJob{failAt: "swap"}, 1, `"outcome":"failed"`},
		"a gap in the first plan": {&omittingJob{}, &swapJob{}, 0, `"text":"done","outcome":"complete"`},
		"and no second plan":      {&omittingJob{}, &swapJob{idle: true}, 3, `"text":"unchanged","outcome":"incomplete"`},
	} {
		change := Command{Name: "change", New: func(*pflag.FlagSet) Job { return c.job }}
		change.Supply = func(*pflag.FlagSet, Job) Job { return c.supply }
		tool := &cobra.Command{Use: "cluster"}
		tool.AddCommand(change.Cobra())
		var out strings.Builder
		file := newOperator(t, onThisHost(t)).file
		code := command.Main(tool, []string{"change", "--yes", "-o", "json", "-f", file}, &out, &out)
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		if code != c.code || !strings.Contains(lines[len(lines)-1], c.last) {
			t.Errorf("%s: exit code %d, want %d and %s at the end of:\n%s", name, code, c.code, c.last, &out)
		}
	}
}

func TestChanged(t *testing.T) {
	o := newOperator(t, onThisHost(t))
	o.expect("change -o json --dry-run", &swapJob{}, 0, "", `"changed": false`)
	o.expect("change -o json", &swapJob{}, 3, "", `"outcome":"refused","changed":false`)
	o.expect("change -o json --yes", &swapJob{idle: true}, 0, "", `"outcome":"complete","changed":false`)
	o.expect("change -o json --yes", &swapJob{}, 0, "stop swap start", `"outcome":"complete","changed":true`)
	o.expect("change -o json --yes", &swapJob{failAt: "swap"}, 1, "stop swap", `"outcome":"failed","changed":true`)
	o.expect("abandon -o json --dry-run", &swapJob{}, 0, "", `"changed": false`)
	o.expect("abandon -o json --yes", &swapJob{}, 0, "discard start", `"outcome":"complete","changed":true`)
	o.expect("abandon -o json --yes", &swapJob{}, 0, "", `"outcome":"complete","changed":false`)
}

func TestChanged_notByAPreparation(t *testing.T) {
	o := newOperator(t, onThisHost(t))
	o.expect("change -o json --yes", &swapJob{prepares: "stop", failAt: "stop"}, 1, "stop", `"outcome":"failed","changed":false`)
	o.expect("change -o json --yes", &swapJob{prepares: "stop", failAt: "swap"}, 1, "stop swap", `"outcome":"failed","changed":true`)
	// The resumed run is refused before a step, and its undo is the only change.
	o.expect("change -o json --yes", &swapJob{unmet: true}, 3, "discard start", `"outcome":"refused","changed":true`)
}

func TestChanged_notByAnAbandonThatUndoesNothing(t *testing.T) {
	members := onThisHost(t)
	a, b := newOperator(t, members), newOperator(t, members)
	a.expect("change --yes", &swapJob{failAt: "swap"}, 1, "stop swap", "resumes")
	b.expect("change --yes --take-over", &swapJob{failAt: "swap"}, 1, "stop swap", "took the lock over")
	a.expect("abandon -o json --yes", &swapJob{}, 3, "", `"changed":false`)
}

package frame

import (
	"context"
	"slices"

	"theseus/internal/ops/inventory"
	"theseus/internal/ops/lists"
	"theseus/internal/ops/runner"
	"theseus/internal/ops/safety"
	"theseus/internal/ops/survey"
	"theseus/internal/shared/advice"
	"theseus/internal/shared/shellquote"
)

// addRefusalFixes adds the other members that need attention to a refusal because of one. Otherwise the operator
// would learn of them one refusal at a time.
func (c *call) addRefusalFixes(stop *runner.Stop) {
	examined, ailing := safety.Troubled(stop.Advice)
	if !ailing {
		return
	}
	ctx, release := c.Interruptible("stopping")
	defer release()
	c.addFixes(ctx, stop, examined, Plan{})
}

// addFixes adds what is wrong with the members, and with the other entries on which p has a step. The failure of a
// step often shows only a symptom, such as a timeout.
func (c *call) addFixes(ctx context.Context, stop *runner.Stop, except []string, p Plan) {
	if c.diagnoses == NoDiagnosis || c.superseded || ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, safety.FixesTimeout)
	defer cancel()
	judge, err := c.lookAfter(ctx, p)
	if err != nil || judge.May(safety.Observe) != nil { // in a split cluster, a start could help the wrong side
		return
	}
	judge.Unfinished = len(c.journal.Records) > 0 && c.journal.Progress.Ended == ""
	names := lists.Filter(inventory.Names(c.env.Inventory), func(name string) bool {
		planned := c.diagnoses != AllServe || slices.ContainsFunc(p.Steps, func(s Step) bool { return s.Member == name })
		return !slices.Contains(except, name) && (planned || !slices.Contains(judge.Outside, name))
	})
	hosts := c.env.Hosts().Some(ctx, c.env.diagnosisDepth(), names)
	if ctx.Err() != nil { // hosts that were not asked would look lost
		return
	}
	fixes := lists.Map(hosts, func(h survey.Host) advice.Next { return c.fix(judge, h, p) })
	safety.SetFixes(stop, fixes)
}

// aim fills in the inventory, and gives it to a bare top, which would look for a cluster on this machine.
func (e *Env) aim(command advice.Next) advice.Next {
	args := command.Args()
	if file := slices.Index(args, advice.Inventory); file > 0 && args[file-1] == "-f" {
		args[file] = e.File
		return advice.Command(args...)
	}
	if command != advice.Command("top") {
		return command
	}
	return command.With("--once", "-f", e.File)
}

// AddGone advises repeating the command without the members whose hosts are lost.
func AddGone(names ...string) advice.Next {
	var flags []string
	for _, name := range names {
		flags = append(flags, "--gone", name)
	}
	return advice.Again("add "+shellquote.Join(flags...), flags...)
}

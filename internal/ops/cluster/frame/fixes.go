package frame

import (
	"context"
	"slices"
	"strings"

	"theseus/internal/advice"
	"theseus/internal/ops/display"
	"theseus/internal/ops/health"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/lists"
	"theseus/internal/ops/runner"
	"theseus/internal/ops/safety"
	"theseus/internal/ops/survey"
)

// fixesTimeout bounds the examination of a stopped command's members. It outlasts a host that does not respond.
const fixesTimeout = 2 * health.HostTimeout

// addRefusalFixes adds the other members that need attention to a refusal because of one. Otherwise the operator
// would learn of them one refusal at a time.
func (c *call) addRefusalFixes(stop *runner.Stop) {
	examined, ailing := troubled(stop.Advice)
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
	if !c.diagnoses || c.superseded || ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, fixesTimeout)
	defer cancel()
	judge, err := c.env.Look(ctx)
	if err != nil || judge.May(safety.Observe) != nil { // in a split cluster, a start could help the wrong side
		return
	}
	judge.Unfinished = len(c.journal.Records) > 0 && c.journal.Progress.Ended == ""
	names := lists.Filter(inventory.Names(c.env.Inventory), func(name string) bool {
		planned := slices.ContainsFunc(p.Steps, func(s Step) bool { return s.Member == name })
		return !slices.Contains(except, name) && (planned || !slices.Contains(judge.Outside, name))
	})
	hosts := c.env.Hosts().Some(ctx, survey.Program, names)
	if ctx.Err() != nil { // hosts that were not asked would look lost
		return
	}
	fixes := lists.Map(hosts, func(h survey.Host) advice.Next { return judge.Remedy(h, p.Result.Revision) })
	fixes = slices.DeleteFunc(fixes, advice.Next.IsZero)
	stop.FixAdvice = advice.Steps(fixes...)
	stop.Fix = strings.Join(lists.Map(lists.Map(fixes, advice.Next.String), display.Plain), "\n")
}

// troubled reports whether next is about trouble with a member or its host. examined are the members for which it
// already rests on what their hosts show.
func troubled(next advice.Next) (examined []string, ailing bool) {
	switch next.Task() {
	case advice.RestoreLogin, advice.FreeDisk, advice.FixCause:
		return next.Subjects(), true
	case advice.StartMember, advice.OpenClientPort, advice.OpenPeerNetwork, advice.FindOut:
		return nil, true
	}
	for _, part := range next.Parts() {
		names, is := troubled(part)
		examined = append(examined, names...)
		ailing = ailing || is
	}
	return examined, ailing
}

// aimTop gives the inventory to a bare top, which would look for a cluster on this machine.
func (e *Env) aimTop(command advice.Next) advice.Next {
	if command != advice.Command("top") {
		return command
	}
	return command.With("--once", "-f", e.File)
}

package opsim

import (
	"slices"
	"strings"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/host/executor"
)

// This file decides which part of an advice the literal operator follows. It changes nothing.

// way is a list of commands and actions, without choices or conditions.
type way []advice.Next

// newHost is the only placeholder that the operator can fill in, as long as there is a spare host.
const newHost = "ADDRESS"

// ways returns the ways to follow n that are open to the operator, the preferred one first. p has printed n.
func (l *literal) ways(p *Process, n advice.Next) []way {
	switch n.Kind() {
	case advice.KindNone:
		return nil
	case advice.KindAction:
		return []way{{n}}
	case advice.KindAgain:
		return l.ways(p, advice.Command(slices.Concat(p.Args, n.Args())...))
	case advice.KindCommand:
		if !l.canType(n.Args()) {
			return nil
		}
		return []way{{n}}
	case advice.KindChoice:
		return slices.Concat(lists.Map(n.Parts(), func(part advice.Next) []way { return l.ways(p, part) })...)
	case advice.KindCondition:
		if !l.holds(n) {
			return nil
		}
	}
	all := []way{nil}
	for _, part := range n.Parts() {
		all = continued(all, l.ways(p, part))
	}
	return all
}

// continued returns each of heads, followed by each of tails.
func continued(heads, tails []way) (all []way) {
	for _, head := range heads {
		for _, tail := range tails {
			all = append(all, slices.Concat(head, tail))
		}
	}
	return all
}

func (l *literal) canType(args []string) bool {
	blanks := placeholder.FindAllString(strings.Join(args, " "), -1)
	unknown := slices.ContainsFunc(blanks, func(blank string) bool { return blank != newHost })
	aimed := slices.Contains(args, inventoryFile) // otherwise it would not reach this cluster
	return tools[args[0]] != nil && aimed && !unknown && len(blanks) <= len(l.spare)
}

// holds checks a condition, as a person who can look at the hosts would. One without a meaning never holds.
func (l *literal) holds(n advice.Next) bool {
	all := func(is func(*Host) bool) bool {
		hosts := lists.Map(n.Subjects(), l.w.hostCalled)
		return len(hosts) > 0 && !slices.ContainsFunc(hosts, func(h *Host) bool { return h == nil || !is(h) })
	}
	switch n.Condition() {
	case advice.HostLost:
		return all(l.isDead)
	case advice.DataLost:
		return all(func(h *Host) bool { return !h.Down && (h.Data() == nil || l.startedEmpty(h)) })
	case advice.DataDiffers:
		return all((*Host).isCorrupt)
	case advice.Expired:
		return all(func(h *Host) bool { return time.Now().After(h.peerCertificate().NotAfter) })
	case advice.FilesLost:
		return all((*Host).lacksCertificates)
	case advice.MajorityLost:
		return l.w.majorityLost() || (l.beyondRepair && l.w.Leader() == nil) // an empty member may have made new data
	case advice.Stopped:
		stopped := func(h *Host) bool { return h != nil && h.Server == nil && !h.Down }
		return slices.ContainsFunc(lists.Map(n.Subjects(), l.w.hostCalled), stopped)
	case advice.HolderStopped, advice.NothingHelped: // the operator is alone, and tries the ways in order
		return true
	}
	return false
}

// startedEmpty reports whether a member has lost its disk, and has made new files that are of no use.
func (l *literal) startedEmpty(h *Host) bool {
	lost := func(i *incident) bool { return i.host == h && i.Name == lostDisk.Name }
	leader := l.w.Leader()
	if leader == nil || h.Server == nil || !slices.ContainsFunc(l.incidents, lost) {
		return false
	}
	return h.Data().Last == nil || h.Data().Last.opensLineage() || !leader.Data.Last.Contains(h.Data().Last)
}

// choose returns what to do about the lines of advice that p has printed. The operator first does all that they
// ask to be done by hand and that applies. If there is nothing, it takes the first way with a command that has not
// led to this advice before. It prefers a way for a loss that it knows of, and avoids one with an idle action.
func (l *literal) choose(p *Process, printed []advice.Next) (way, bool) {
	n := advice.Or(printed...)
	applies := func(steps way) bool { return len(steps) > 0 && len(l.effects(p, steps[0])) > 0 }
	untried := func(step advice.Next) bool {
		return step.Kind() == advice.KindCommand && !l.tried[attempt{n, step}]
	}
	direct := func(steps way) bool { return len(steps) > 0 && untried(steps[0]) }
	var actions way
	for _, line := range printed {
		ways := slices.Concat(l.waysAfterLoss(p, line), l.ways(p, line))
		first := lists.First(ways, func(steps way) bool { return applies(steps) || direct(steps) })
		if applies(first) {
			actions = append(actions, first[0])
		}
	}
	if actions != nil {
		return actions, true
	}
	ways := slices.Concat(l.waysAfterLoss(p, n), l.ways(p, n))
	if steps, ok := lists.Find(ways, direct); ok {
		return steps, true
	}
	return lists.Find(ways, func(steps way) bool { return slices.ContainsFunc(steps, untried) })
}

// waysAfterLoss returns the ways that n offers for something that is lost for good, and really is.
func (l *literal) waysAfterLoss(p *Process, n advice.Next) (all []way) {
	switch n.Condition() {
	case advice.HostLost, advice.DataLost, advice.FilesLost, advice.MajorityLost:
		return l.ways(p, n)
	}
	if n.Kind() == advice.KindChoice || (n.Kind() == advice.KindSequence && len(n.Parts()) == 1) {
		for _, part := range n.Parts() {
			all = append(all, l.waysAfterLoss(p, part)...)
		}
	}
	return all
}

// effects returns what an action would change. It touches only the hosts that the action names.
func (l *literal) effects(p *Process, action advice.Next) (all []func()) {
	for _, i := range l.incidents {
		if i.curedBy(action, p.Output()) {
			all = append(all, func() {
				i.repair()
				i.repair = nil
			})
		}
	}
	for _, h := range lists.Map(action.Subjects(), l.w.hostCalled) {
		switch task := action.Task(); {
		case h == nil:
		case task == advice.AddLater:
			all = append(all, func() { l.toAdd = lists.AppendNew(l.toAdd, h) })
		case task == advice.EditInventory && l.isDead(h) && !h.Unlisted:
			all = append(all, func() { h.Unlisted = true })
		case l.w.set != nil && strings.Contains(action.String(), executor.UseParallelPolicy):
			if l.w.set.wouldHoldBack(h) {
				all = append(all, func() {
					l.w.set.Spec.Policy = parallel
					l.allowance++ // the deadlock is a second fault, and one more command gets past it
				})
			}
		case l.w.set != nil && task == advice.StopMember && h.Active():
			all = append(all, l.w.set.stopAll)
		case l.w.set != nil:
			if task == advice.StartMember && l.w.set.pod(h.Name).held() && strings.Contains(action.String(), "patch pod") {
				all = append(all, func() { l.w.set.release(h) })
			}
		case task == advice.StopMember && h.Active():
			all = append(all, h.Stop)
		case (task == advice.StartMember || task == advice.FindOut) && h.couldStart():
			all = append(all, h.startOrOwe)
		}
	}
	return all
}

// couldStart reports whether the member is down, and has all that it needs to run.
func (h *Host) couldStart() bool {
	return h.Server == nil && !h.Down && h.w.isMember(h) && h.checkStart(h.Program) == nil
}

// unprinted returns a part of n or a subject that a person could not read in output, or "".
func unprinted(n advice.Next, output string) string {
	lines := lists.Map(n.Lines(), func(l advice.Line) string { return l.Text })
	for _, text := range append(n.Subjects(), lines...) {
		if !strings.Contains(output, text) {
			return text
		}
	}
	for _, part := range n.Parts() {
		if text := unprinted(part, output); text != "" {
			return text
		}
	}
	return ""
}

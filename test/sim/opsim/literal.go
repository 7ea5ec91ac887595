package opsim

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"theseus/internal/base/advice"
	"theseus/internal/ops/cli/runcli"
)

// commandsPerSetback is how many commands it may take to get from a refusal, a failed run or an unhealthy top
// to the goal. The goal's own command counts. A last top that only confirms the result does not.
const commandsPerSetback = 3

// literal is the operator who does just what is printed. Nothing is repaired unless an advice names it.
type literal struct {
	w         *World
	spare     []*Host // empty hosts, for --host
	incidents []*incident
	// misprint, if set, replaces the advice of each command. Tests use it to show that bad advice is noticed.
	misprint func(*Process) advice.Next

	goal      []string
	toAdd     []*Host          // the members that were removed, with the advice to add them again afterwards
	allowance int              // the commands that are left
	tried     map[attempt]bool // since the operator last changed something
	// beyondRepair is set once a majority of the voters has lost its data, so that only a rebuild helps.
	beyondRepair bool
	rewinds      bool // the errand is a restore
}

// attempt is a command that was run on an advice.
type attempt struct{ advice, command advice.Next }

// befall brings one trouble upon some hosts. That is one setback.
func (l *literal) befall(at Point, t trouble, hosts ...*Host) {
	for _, h := range hosts {
		if repair := l.w.Inject(at, t.Fault, h); repair != nil {
			l.incidents = append(l.incidents, &incident{trouble: t, host: h, repair: repair})
		}
	}
	l.allowance += commandsPerSetback
	l.beyondRepair = l.beyondRepair || (t.permanent() && l.w.majorityLost())
	clear(l.tried)
}

func (l *literal) isDead(h *Host) bool {
	return slices.ContainsFunc(l.incidents, func(i *incident) bool { return i.host == h && i.Name == deadHost.Name })
}

// pursue runs first, and follows the advice until goal has succeeded. It reports whether that happened.
func (l *literal) pursue(o *Operator, first, goal string) bool {
	l.w.locked(func() {
		l.goal = complete(strings.Fields(goal))
		l.tried = map[attempt]bool{}
		if !slices.ContainsFunc(o.History, func(p *Process) bool { return p.Code == Killed }) { // its work counts
			o.before = l.w.baseline()
		}
	})
	p := o.run(complete(strings.Fields(first)))
	for p != nil && !l.reached(p) {
		var steps way
		l.w.locked(func() {
			l.reconsider(p)
			if !p.finished() {
				steps = l.read(p)
			}
		})
		p = l.follow(p, steps)
	}
	return p != nil
}

func (l *literal) reached(p *Process) bool {
	return p.finished() && (p.pursues(l.goal) || (rebuilds(l.goal) && rebuilds(p.Args)))
}

// finished reports whether p has come to the end of its run, even if its result is incomplete. What is missing then
// shows in top, which the operator runs after the goal.
func (p *Process) finished() bool {
	ended := p.ending != "" || strings.Contains(p.Output(), "nothing to do") // which needs no journal
	return p.Code == 0 || (p.Code != Killed && ended && len(p.advice()) == 0)
}

// reconsider makes a healthy cluster the goal, if a loss has made the errand pointless. A replacement that was
// given up halfway is completed by the add that is then printed.
func (l *literal) reconsider(p *Process) {
	replaces := verb(l.goal) == "cluster replace"
	abandoned := verb(p.Args) == "cluster abandon"
	needsHost := replaces || (abandoned && verb(l.goal) == "cluster remove")
	switch {
	case rebuilds(l.goal) && abandoned && l.w.Leader() != nil:
		l.goal = complete([]string{statusLine})
	case verb(l.goal) == "cluster destroy" && p.pursues(l.goal): // the operator keeps an added --gone
		l.goal = p.Args
	case rebuilds(l.goal), verb(l.goal) == "cluster destroy":
	case l.beyondRepair, needsHost && l.isDead(l.w.hostCalled(l.goal[2])):
		l.goal = complete([]string{statusLine})
	case replaces && (abandoned || p.pursues(l.goal)) && !l.reached(p):
		if add := advice.ClusterCommand(inventoryFile, "add", l.goal[2]); strings.Contains(p.Output(), add.String()) {
			l.goal = complete(add.Args())
		}
	}
}

func rebuilds(args []string) bool {
	return verb(args) == "cluster recover" || verb(args) == "cluster restore"
}

// read returns what to do after p has stopped. If there is nothing, the run fails.
func (l *literal) read(p *Process) way {
	printed := p.advice()
	for _, n := range printed {
		if text := unprinted(n, p.Output()); text != "" {
			l.w.Failf(BadAdvice, "%s has not printed %q, which its advice depends on", p, text)
		}
	}
	if l.misprint != nil {
		printed = []advice.Next{l.misprint(p)}
	}
	n := advice.Or(printed...)
	steps, ok := l.choose(p, printed)
	switch {
	case ok:
	case l.tried[attempt{advice: n}]:
		l.w.Failf(CircularAdvice, "%s: %s", verb(p.Args), n)
	default:
		l.w.Failf(DeadEnd, "%s: %s", verb(p.Args), n)
	}
	l.tried[attempt{advice: n}] = true
	for _, step := range steps {
		l.tried[attempt{n, step}] = true
	}
	return steps
}

// follow takes the steps that p has advised until a command stops, and returns the last process. After actions
// alone it repeats p, and without steps it returns to the goal. It returns nil if the run is over.
func (l *literal) follow(p *Process, steps way) *Process {
	if len(steps) == 0 {
		return l.run(p.Operator, l.goal)
	}
	last := p
	for _, step := range steps {
		if step.Kind() == advice.KindAction {
			l.w.locked(func() { l.act(p, step) })
			time.Sleep(recoveryTime)
			continue
		}
		l.w.locked(func() { l.checkHarmless(p, step.Args()) })
		last = l.run(p.Operator, step.Args())
		if last == nil || !last.finished() {
			return last
		}
		l.w.locked(func() { l.reconsider(last) })
	}
	switch {
	case last != p:
		return last
	case p.Args[0] == "top" || l.needless(p.Args) != "":
		return l.run(p.Operator, l.goal)
	}
	return l.run(p.Operator, p.Args)
}

// act does by hand what an action of p says.
func (l *literal) act(p *Process, action advice.Next) {
	w := l.w
	w.Logf("%s follows: %s", p.Operator.Name, action)
	before := w.quorums
	for _, effect := range l.effects(p, action) {
		effect()
		clear(l.tried)
	}
	w.settle()
	for _, q := range before {
		if !q.Stray && len(w.quorums) == 0 {
			w.Failf(HarmfulAdvice, "%q ends the quorum", action)
		}
	}
}

// run fills a command line in, runs it and counts it.
func (l *literal) run(o *Operator, args []string) *Process {
	args = slices.Clone(args)
	l.w.locked(func() {
		for i := range args {
			args[i] = placeholder.ReplaceAllStringFunc(args[i], func(string) string { return l.takeSpare() })
		}
	})
	p := o.run(complete(args))
	if p == nil || (p.Args[0] == "top" && l.reached(p)) {
		return p
	}
	l.w.locked(func() {
		l.deleteEntries(p)
		if l.allowance--; l.allowance < 0 {
			l.w.Failf(LongWay, "%s takes more than %d commands for each setback", verb(l.goal), commandsPerSetback)
		}
	})
	return p
}

// deleteEntries does what remove asks for after its success, for the members that cannot come back.
func (l *literal) deleteEntries(p *Process) {
	for _, h := range l.w.Hosts {
		if l.isDead(h) && strings.Contains(p.Output(), "next: delete "+h.Name+" from the inventory") {
			h.Unlisted = true
		}
	}
}

// takeSpare returns the address of a host that has not been used yet.
func (l *literal) takeSpare() string {
	h := l.spare[0]
	h.Unlisted = false
	l.spare = l.spare[1:]
	return h.Name + domain
}

// keepErrors makes cmd and its subcommands leave their error in p.
func (p *Process) keepErrors(cmd *cobra.Command) {
	if run := cmd.RunE; run != nil {
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			p.err = run(cmd, args)
			return p.err
		}
	}
	for _, sub := range cmd.Commands() {
		p.keepErrors(sub)
	}
}

// adviser is the error of an unhealthy top.
type adviser interface {
	error
	Advice() []advice.Next
}

// advice returns the values behind the "next:" or "fix:" lines of a process that has stopped.
func (p *Process) advice() []advice.Next {
	if reported, ok := errors.AsType[runcli.Reported](p.err); ok {
		return append(reported.Stop.FixAdvice.Parts(), reported.Stop.Advice)
	}
	if unhealthy, ok := errors.AsType[adviser](p.err); ok {
		return unhealthy.Advice()
	}
	return nil
}

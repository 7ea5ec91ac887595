package opsim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"theseus/internal/ops/cli/command"
	"theseus/internal/storage/vfs"
	"theseus/internal/storage/vfs/vfstest"
)

// inventoryFile is on each operator's own disk, with the state directory beside it.
const inventoryFile = root + "cluster.yaml"

// maxAttempts bounds the commands that an operator runs for one goal after everything was repaired.
const maxAttempts = 8

// Operator is a person at a machine of their own, who runs commands and follows their advice.
type Operator struct {
	Name                 string
	History              []*Process
	DiskFull             bool
	CertificatesReadOnly bool
	Copies               map[string]*Data // data directories on the operator's machine, by path

	w       *World
	disk    vfs.FS
	process *Process // nil between commands
	left    bool
	before  baseline // of the current goal
}

// Last returns the operator's latest process.
func (o *Operator) Last() *Process { return o.History[len(o.History)-1] }

// Operators returns the first operator, and the second if there is one.
func (w *World) Operators() []*Operator { return w.operators }

// hire starts an operator with some goals, each a command line.
func (w *World) hire(name string, goals []string) {
	o := &Operator{Name: name, Copies: map[string]*Data{}, w: w, disk: vfstest.NewCrash(w.seed)}
	w.operators = append(w.operators, o)
	pause := w.Between(time.Millisecond, 10*time.Millisecond)
	w.people.Go(func() {
		time.Sleep(pause)
		o.work(goals)
		w.locked(func() {
			o.left = true
			w.wake()
		})
	})
}

// work pursues one goal after another, as long as each ends in success.
func (o *Operator) work(goals []string) {
	for _, goal := range goals {
		if !o.pursue(complete(strings.Fields(goal))) {
			return
		}
	}
	if o.w.script.Work != nil {
		o.w.script.Work(o)
	}
	for o.w.script.Next != nil {
		if goal := o.nextGoal(); goal == "" || !o.pursue(complete(strings.Fields(goal))) {
			return
		}
	}
}

func (w *World) startRival() {
	if len(w.operators) == 1 && w.script.Rival != "" {
		w.hire("bob", []string{w.script.Rival})
	}
}

// ownsInventory reports whether the operator writes the inventory. Otherwise the commands do.
func (o *Operator) ownsInventory() bool {
	edited := o.w.URLsVary && slices.ContainsFunc(o.History, func(p *Process) bool { return p.journaled })
	return o.w.Bare == nil && !edited
}

func (o *Operator) writeInventory() {
	if !o.ownsInventory() {
		return
	}
	var text strings.Builder
	text.WriteString("cluster: test\nlimits: {catchup: 30s}\nmembers:\n")
	for _, h := range o.w.Hosts {
		if !h.Unlisted {
			fmt.Fprintf(&text, "- {name: %s, endpoint: %q, host: %s, standby: %t}\n",
				h.Flag("name"), h.ClientURL(), h.entry(), h.Standby)
		}
	}
	text.WriteString(o.w.Inventory)
	err := o.disk.MkdirAll(root, 0o700)
	if err == nil {
		edited := strings.NewReplacer(o.w.InventoryEdits...).Replace(text.String())
		err = vfs.WriteFileAtomic(o.disk, inventoryFile, []byte(edited), 0o600)
	}
	if err != nil {
		o.w.Failf(Unmodelled, "write the inventory: %v", err)
	}
}

// entry returns the host's entry in an inventory.
func (h *Host) entry() string {
	if h.w.set != nil {
		return "{kind: statefulset, namespace: test, pod: " + h.Name + ", helperImage: '" + Theseus.Image + "'}"
	}
	if h.BareProcess {
		return "{kind: process, command: [/bin/etcd], pidFile: " + root + h.Name + "}"
	}
	return "{kind: docker, container: " + h.Name + "}"
}

// run runs one command line to its end, and pauses. It returns nil if the run is over.
func (o *Operator) run(args []string) (p *Process) {
	w := o.w
	w.locked(func() {
		if user := slices.Index(args, "--user") + 1; user > 0 && user < len(args) && args[user] == "root" {
			args = slices.Concat(args, []string{"--password", w.password()}) // advice leaves it to the prompt
		} else if w.Login && user == 0 {
			args = append(slices.Clone(args), "--user", "root:"+w.password())
		}
		if !w.over {
			p = o.start(args)
		}
	})
	w.await(func() bool { return p.ended })
	if p == nil {
		return nil
	}
	// The other operator's goroutines may run at this instant, so the order is settled by a sleep.
	time.Sleep(time.Duration(1 + hashText(w.seed, o.Name)%1000))
	var pause time.Duration
	w.locked(func() {
		o.checkExit(p)
		w.pass(Point{Kind: BetweenRuns, Process: p})
		if pause = w.Between(time.Millisecond, Pick(w, time.Second, 20*time.Second)); w.over {
			p = nil
		}
	})
	time.Sleep(pause)
	return p
}

// lackedSpaceAfter reports whether a full disk excuses p for leaving down what stopper has stopped.
// A process must reserve space before it stops anything itself.
func (p *Process) lackedSpaceAfter(stopper *Process) bool {
	return stopper != p && (p.outOfSpace || p.Operator.DiskFull)
}

// checkExit blames a process that has ended by itself for the members that its run has left down,
// unless a fault on their hosts came after the command had decided to stop them.
func (o *Operator) checkExit(p *Process) {
	if p.Code == command.CodeUsage {
		o.w.Failf(BadAdvice, "theseus %s is a usage error", strings.Join(p.Args, " "))
	}
	if p.Code != Killed && p.journaled {
		o.w.checkUp(fmt.Sprintf("after exit %d", p.Code), func(h *Host) bool {
			ours := h.stopped.process.Operator == o && (p.Code == 0 || h.stopped.couldSee(h))
			return ours && !p.lackedSpaceAfter(h.stopped.process) && !o.w.mayStayDown(h) && !keptDown(p, h)
		})
		p.checkPodsAtExit()
		o.w.set.checkTidy(p)
	}
}

// pursue runs a command, and then whatever the operator is advised to, until a command succeeds or is
// refused for good. It reports whether one succeeded, and the operator has not turned to another goal.
func (o *Operator) pursue(goal []string) bool {
	plan := pursuit{queue: [][]string{goal}, goal: goal}
	o.w.locked(func() { o.before = o.w.baseline() })
	for len(plan.queue) > 0 {
		p := o.run(plan.queue[0])
		if p == nil {
			return false
		}
		if p.Code != 0 && p.Code != Killed && o.yields() {
			return false
		}
		var repaired bool
		o.w.locked(func() { repaired = plan.advance(o.w, p) })
		if repaired {
			time.Sleep(recoveryTime)
		}
	}
	return o.Last().Code == 0 && !plan.diverted
}

// yields settles who goes on after a command has stopped while two operators are at work. The second
// gives up if they have changed nothing, or are told to let the first finish and have no unfinished run.
// Otherwise the first waits for the second.
func (o *Operator) yields() (yes bool) {
	w := o.w
	w.await(func() bool {
		if o != w.operators[0] {
			yes = !slices.ContainsFunc(o.History, func(p *Process) bool { return p.Acted || p.journaled })
			yes = yes || (!w.operators[0].left && onlyLockedOut(o.Last()))
			return yes || w.operators[0].process == nil
		}
		return len(w.operators) == 1 || w.operators[1].left
	})
	time.Sleep(time.Duration(1 + hashText(w.seed, o.Name)%1000))
	return yes
}

// onlyLockedOut reports whether p was refused for another run's lock, and has no run of its own to finish.
func onlyLockedOut(p *Process) bool {
	return !p.journaled && strings.HasSuffix(Advice(p.Output()), takeOver) && !strings.Contains(p.Output(), "unfinished")
}

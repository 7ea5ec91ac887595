package opsim

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/commands/cluster"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/commands/top"
	"theseus/internal/ops/commands/upgradecmd"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/verdict"
)

// Killed is the exit code of a process that was killed.
const Killed = -1

// commandLimit is longer than all the waits of any command together.
const commandLimit = time.Hour

// tools are the commands that can run in the model.
var tools = map[string]func() *cobra.Command{
	"cluster": cluster.Command, "upgrade": upgradecmd.Command, "top": top.Command, "ctl": ctlCommand,
}

// Process is one invocation of the program. It implements [inventory.World].
type Process struct {
	Operator *Operator
	Args     []string // without the program's name
	Code     int
	Acted    bool // it has changed a host or the membership

	w           *World
	output      strings.Builder
	err         error // that its command has returned
	logged      int   // bytes of output that are in the transcript
	ended       bool
	interrupted bool // by Ctrl-C
	undisturbed bool // everything was repaired when it began
	journaled   bool
	outOfSpace  bool // a full disk has failed a write or a reservation in its journal
	stepBegan   time.Time
	files       []*file
	interrupt   context.CancelFunc
	interrupts  context.Context

	accepts    frame.Risks // of the plan that it carries out or gives up
	startedAt  time.Time
	hindered   map[*Host]bool // the hosts that had a fault while it ran
	planned    bool           // it has begun a new run
	downAtPlan []*Host        // the members that were down at some time until then
	intents    []string       // the IDs of the steps that it has begun
	ending     ending         // of its run; empty if it has not ended one

	databases       map[*rebuild.Database]*Entry // what it has replayed or exported
	servedAtStart   int64                        // the leader's revision, or 0
	archivedAtStart *Entry
}

func (p *Process) String() string { return p.Operator.Name + "'s " + strings.Join(p.Args[:2], " ") }

// Output returns what the process has written to standard output and standard error.
func (p *Process) Output() string { return p.output.String() }

// Interruptible implements [inventory.World].
func (p *Process) Interruptible() (context.Context, context.CancelFunc) {
	return context.WithCancel(p.interrupts)
}

// Write collects the output.
func (p *Process) Write(text []byte) (int, error) {
	p.w.locked(func() {
		if p.ended {
			return
		}
		p.output.WriteString(withoutRandomNames(string(text)))
		for line := range strings.Lines(p.output.String()[p.logged:]) {
			if !strings.HasSuffix(line, "\n") {
				break
			}
			if p.logged += len(line); line != "\n" {
				p.w.Logf("%s| %s", p.Operator.Name, line[:len(line)-1])
			}
		}
	})
	return len(text), nil
}

// start runs a command line in the background.
func (o *Operator) start(args []string) *Process {
	w := o.w
	p := &Process{Operator: o, Args: args, w: w, stepBegan: time.Now(), undisturbed: w.faults.healthy()}
	p.interrupts, p.interrupt = context.WithCancel(verdict.WithObserver(context.Background(), p.observe))
	if leader := w.Leader(); leader != nil {
		p.servedAtStart = leader.Data.Last.Revision
	}
	if w.Archive != nil {
		p.archivedAtStart = w.Archive.Last
	}
	o.process, o.History = p, append(o.History, p)
	p.startedAt, p.hindered = time.Now(), map[*Host]bool{}
	w.noteHindrances()
	o.writeInventory()
	if args[1] == "abandon" {
		p.readPlan()
	}
	w.Logf("%s$ theseus %s", o.Name, strings.Join(args, " "))
	w.After(commandLimit, func() {
		if !p.ended {
			w.Failf(Endless, "%s still runs after %s", p, commandLimit)
		}
	})
	w.people.Go(p.main)
	return p
}

func (p *Process) main() {
	defer func() {
		if r := recover(); r != nil {
			p.w.locked(func() { p.w.Failf(WrongResult, "%s panics: %v\n%s", p, r, debug.Stack()) })
		}
	}()
	top := tools[p.Args[0]]()
	command.Attach(top).SetContext(inventory.WithWorld(command.WithoutSignals(context.Background()), p))
	p.keepErrors(top)
	code := command.Main(top, p.Args[1:], p, p)
	p.w.locked(func() { p.exit(code) })
}

// kill is kill -9. The goroutines of the process go on until their errors end them, but nothing that
// they do reaches the model.
func (p *Process) kill() { p.exit(Killed) }

func (p *Process) exit(code int) {
	if p.ended {
		return
	}
	p.w.Logf("%s exit %d", p.Operator.Name, code)
	if code == command.CodeBlocked && p.ending == endDone && strings.Contains(p.Output(), "incomplete: the backup service") {
		code = 0 // the cluster must be as after a success, and a life repairs the service itself
	}
	p.ended, p.Code, p.Operator.process = true, code, nil
	if code == 0 {
		p.checkSuccess()
	}
	p.interrupt()
	for _, f := range p.files {
		_ = f.File.Close() // releases its lock; it may be closed already
	}
	p.w.wake()
}

// call describes a request of a process to the model.
type call struct {
	target, method string
	// acts marks a call that changes a host or the membership. Faults come just before and after it.
	acts bool
	// quick marks one of the many requests that make up a step in Kubernetes. Reads among them meet fewer faults.
	quick bool
	// timeout is returned after a wait of patience. If it is nil, only the context ends the wait.
	timeout  error
	patience time.Duration
}

var (
	// errWait makes do wait for the next change of the world, and try again.
	errWait   = errors.New("wait")
	errKilled = errors.New("the process was killed")
)

// zombieDelay makes the calls of a killed process slow, so that it reaches its time limits in few of them.
const zombieDelay = 20 * time.Second

// do delays a call, and then runs f with the model locked.
func (p *Process) do(ctx context.Context, c call, f func() error) error {
	var expired <-chan time.Time
	for {
		if err := p.delay(ctx, c); err != nil {
			return err
		}
		p.w.mu.Lock()
		err := p.reach(c, f)
		changed := p.w.changed
		p.w.mu.Unlock()
		if c.acts && err == nil {
			return p.delay(ctx, c) // the response may come too late
		}
		if !errors.Is(err, errWait) {
			return err
		}
		if expired == nil && c.timeout != nil {
			expired = time.After(c.patience)
		}
		select {
		case <-changed:
		case <-expired:
			return c.timeout
		case <-ctx.Done():
			time.Sleep(time.Microsecond) // or the next timeout could fall on the instant of an outer one
			return ctx.Err()
		}
	}
}

// delay sleeps for the latency of a call. The network is slow while nothing happens, which saves most
// of the polls of a long wait.
func (p *Process) delay(ctx context.Context, c call) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	p.w.mu.Lock()
	ended, quiet := p.ended, p.w.quietFor()
	p.w.mu.Unlock()
	if ended {
		time.Sleep(zombieDelay)
		return errKilled
	}
	longest := 3 * time.Millisecond
	if quiet > 100*time.Millisecond && !c.quick {
		longest = min(quiet/4, 600*time.Millisecond)
	}
	h := hashText(hashText(hashText(p.w.seed^uint64(time.Now().UnixNano()), p.Operator.Name), c.target), c.method)
	time.Sleep(100*time.Microsecond + time.Duration(h%uint64(longest)))
	return ctx.Err()
}

// reach runs f between the points at which faults are injected.
func (p *Process) reach(c call, f func() error) error {
	w := p.w
	if p.ended {
		return errKilled
	}
	if time.Since(w.wroteAt) > writeEvery || c.acts {
		w.Write()
	}
	name := c.method + " " + c.target
	if c.acts {
		w.pass(Point{Kind: BeforeAct, Name: name, Process: p})
	} else if !c.quick || w.Chance(0.05) {
		w.pass(Point{Kind: AtCall, Process: p})
	}
	if p.ended {
		return errKilled
	}
	before := w.quorums
	if err := f(); err != nil || !c.acts {
		return err
	}
	p.Acted = true
	w.Logf("%s does %s", p.Operator.Name, name)
	w.settle()
	w.checkQuorumsKept(before, p, name)
	w.pass(Point{Kind: AfterAct, Name: name, Process: p})
	return nil
}

// unmodelled fails the run for a request that the model lacks.
func (p *Process) unmodelled(what string) error {
	p.w.Failf(Unmodelled, "%s", what)
	return fmt.Errorf("%s: %w", what, errors.ErrUnsupported)
}

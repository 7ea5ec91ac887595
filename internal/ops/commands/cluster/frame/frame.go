// Package frame is what the subcommands of `theseus cluster` share: the flags, the plan and its
// display, the confirmation, the journal and the exit codes.
//
// A subcommand supplies a [Job]. The frame asks it for a plan, shows the plan, asks the operator,
// and then has the job do one step at a time. The plan and each step's intent are durable before
// the step runs. After a failure or a kill, the same command line resumes with the stored plan
// and repeats the step that was running. Other commands refuse until that run has finished or
// was abandoned.
package frame

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/run/control"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/run/peercheck"
	"theseus/internal/ops/run/runner"
)

// Command is a subcommand.
type Command struct {
	// Name is what follows `theseus cluster`. It has two words for a command in a group, as in "tls renew".
	Name string
	// The parts of the help page. Args is what follows Name in the usage line.
	Args, Short, Long, Example string
	// Supersedes lets the command start while a different one is unfinished. That run is
	// abandoned once the operator has confirmed the new plan.
	Supersedes bool
	Diagnoses  Diagnosis
	// TriesLocal makes the command use the cluster of this machine if nothing names one. The operator may only be in
	// the wrong directory, so it is for commands that leave a healthy cluster alone.
	TriesLocal bool
	// FindsFormer makes --ssh also find removed members that their hosts are still set to run.
	FindsFormer bool
	// StopsAll makes the command refuse, with --yes, a login that could be meant as the name of one member.
	StopsAll bool
	// Leftover, if set, says what abandoning a run leaves for the operator to do, or returns "".
	Leftover func(*Run) string
	// New registers the command's own flags. If the job is an io.Closer, the frame closes it.
	New func(*pflag.FlagSet) Job
	// Prelude, if set, registers the flags of a run that may come before the command's own.
	Prelude func(*pflag.FlagSet, Job) Prelude
	// Supply, if set, returns a job that installs what the members lack. It runs just before the command's own, whose
	// request it receives. Its plan is either empty or marked with [Plan.Supplies].
	Supply func(*pflag.FlagSet, Job) Job
	Hooks  Hooks
}

// Hooks are what a command does around its job.
type Hooks struct {
	// Planned, if set, may add to a new plan that has steps, before it is shown. It changes nothing else.
	Planned func(context.Context, *Env, *Plan)
	// Starting, if set, is called before a run begins or resumes its steps.
	Starting func(*Run)
	// Finally, if set, is called once a run has reached its result, and returns lines of advice. It is called
	// again if the process is killed before the run has ended.
	Finally func(context.Context, *Run) (after []advice.Next)
}

// Job is one invocation of a command.
type Job interface {
	// Request validates the arguments and flags, and returns the words that identify the
	// request. Only the same command with the same words resumes an unfinished run.
	Request(args []string) ([]string, error)
	// Plan changes nothing. It is not called when a run resumes. A plan without steps means
	// that there is nothing to do; its result is checked all the same.
	Plan(ctx context.Context, env *Env) (Plan, error)
	// Do runs one step and describes the result.
	Do(ctx context.Context, run *Run, s Step) (string, error)
	Guard
}

// Refusal is an error from Plan or Do that means that continuing would be unsafe.
type Refusal = verdict.Unmet

// Env is the cluster as the inventory describes it.
type Env struct {
	Inventory *inventory.Inventory
	File      string // the inventory's path, as the operator gave it
	Limits    facts.Limits
	Stderr    io.Writer // for notes that are not part of the plan
	// Discovered means that Inventory was read from the hosts, and that File is not the operator's own.
	Discovered bool
	// Earlier is the unfinished run that a new plan would replace. It is set only during Job.Plan. The
	// new run inherits the members that it stopped and the data that it uploaded.
	Earlier *Run
	// Last is the result of the latest run from this state directory, if that succeeded. It is set for Job.Plan.
	Last safety.Result
	// Ask is the prompt for a [consent.Consent]. It is set during Job.Plan, Job.Outdated and the steps.
	Ask consent.Prompt

	running bool // the steps of a run have begun

	mu     sync.Mutex     // guards what follows
	judged survey.Cluster // the last observation that had a leader
	hosts  map[string]executor.Executor
}

// Host returns the executor of a member. The frame closes it.
func (e *Env) Host(name string) (executor.Executor, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if x := e.hosts[name]; x != nil {
		return x, nil
	}
	m, ok := e.Inventory.Member(name)
	if !ok {
		return nil, fmt.Errorf("%s is not in the inventory", name)
	}
	if m.Host.Kind == "" {
		return nil, fmt.Errorf("%s has no host entry in the inventory", name)
	}
	x, err := e.Inventory.Host(m.Host)
	if err != nil {
		return nil, fmt.Errorf("host of %s: %w", name, err)
	}
	if e.hosts == nil {
		e.hosts = map[string]executor.Executor{}
	}
	e.hosts[name] = x
	return x, nil
}

// Hosts reads the members' hosts.
func (e *Env) Hosts() survey.Hosts {
	return survey.Hosts{Inventory: e.Inventory, Open: e.Host, Controlling: true}
}

// Control stops and starts the members.
func (e *Env) Control() control.Members {
	return control.Members{Hosts: e.Hosts(), File: e.File, Limits: e.Limits, Unfinished: e.running}
}

// Judge applies the rules to an observation of the cluster.
func (e *Env) Judge(ctx context.Context, c survey.Cluster) safety.Judge {
	if c.ID != 0 {
		e.mu.Lock()
		e.judged = c
		e.mu.Unlock()
	}
	return safety.Judge{Cluster: c, File: e.File, Unfinished: e.running, Last: e.Last, Observer: verdict.ObserverOf(ctx)}
}

// LastJudged returns the last observation with a leader that was passed to [Env.Judge], if there is one.
func (e *Env) LastJudged() safety.Judge {
	e.mu.Lock()
	defer e.mu.Unlock()
	return safety.Judge{Cluster: e.judged, File: e.File}
}

// Only returns an Env for one entry, which the inventory need not list. done closes its connections.
func (e *Env) Only(m inventory.Member) (one *Env, done func()) {
	one = &Env{Inventory: inventory.Only(e.Inventory, m), File: e.File, Limits: e.Limits, Stderr: e.Stderr}
	return one, func() { inventory.CloseHosts(one.hosts) }
}

// Look observes the members on new connections.
func (e *Env) Look(ctx context.Context) (safety.Judge, error) {
	c, err := survey.Look(ctx, e.Inventory)
	return e.Judge(ctx, c), err
}

// Peers checks the connections between the members.
func (e *Env) Peers() peercheck.Checker {
	c := peercheck.Checker{Inventory: e.Inventory, Hosts: map[string]executor.Executor{}}
	for _, m := range e.Inventory.Members {
		if x, err := e.Host(m.Name); err == nil {
			c.Hosts[m.Name] = x
		}
	}
	return c
}

// Command returns a command line of `theseus cluster` with this inventory, for messages.
func (e *Env) Command(words ...string) advice.Next { return advice.ClusterCommand(e.File, words...) }

// recordValue is the kind of the journal records that Run.Save writes.
const recordValue journal.Kind = "value"

// Run is a plan that is being carried out. Save, Load and Confirm are not safe for concurrent use.
type Run struct {
	*Env
	Plan   Plan
	Dir    string          // the directory of the journal; a job may keep scratch files there
	Stamp  string          // when the run began, such as 20261226T101500.000Z; the same after a resume
	Screen *display.Screen // for health checks
	// Compared has the members whose data the steps have found equal. The check that ends the run does not read the
	// large ones again, so a job that adds to it and then starts a member must call [Run.Restarting].
	Compared probe.Compared

	runner  *runner.Runner[Plan, Step]
	step    string                   // the ID of the running step
	amended map[string]facts.Release // by member
	gaps    []outcome.Gap

	restarted  map[string]time.Time // by this process
	shortfalls []outcome.Gap        // of the goal
}

// Control stops and starts the members, and shows that.
func (r *Run) Control() control.Members {
	m := r.Env.Control()
	m.Screen = r.Screen
	return m
}

// AddGap records that the run will not be complete, even if all its steps succeed. It is not durable, so call it
// from [Hooks.Finally] or a [Concluder].
func (r *Run) AddGap(g outcome.Gap) { r.gaps = append(r.gaps, g) }

// keyGaps is the journal value with the gaps that steps have left.
const keyGaps = "gaps"

// SaveGap is AddGap for a step that a resumed run does not repeat. It is durable.
func (r *Run) SaveGap(g outcome.Gap) error {
	saved := r.savedGaps()
	if slices.ContainsFunc(saved, func(old outcome.Gap) bool { return old.Why == g.Why }) {
		return nil
	}
	return r.Save(keyGaps, append(saved, g))
}

func (r *Run) savedGaps() (gaps []outcome.Gap) {
	_, _ = r.Load(keyGaps, &gaps) // only SaveGap writes it, and the journal has checksums
	return gaps
}

// Save records a value as JSON. It is durable when Save returns.
func (r *Run) Save(key string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return r.runner.Journal.Append(journal.Record[Step]{Kind: recordValue, Step: key, Text: string(text)})
}

// Load decodes the value that was last saved under key in this run.
func (r *Run) Load(key string, v any) (found bool, err error) {
	for _, rec := range slices.Backward(r.runner.Journal.Records) {
		if rec.Kind == recordValue && rec.Step == key {
			return true, json.Unmarshal([]byte(rec.Text), v)
		}
	}
	return false, nil
}

// Waiting shows what the step is waiting for.
func (r *Run) Waiting(format string, args ...any) {
	r.Screen.Waiting("%s", human.Sanitize(fmt.Sprintf(format, args...)))
}

// Note shows a line once.
func (r *Run) Note(format string, args ...any) {
	r.Screen.Note("%s", human.Sanitize(fmt.Sprintf(format, args...)))
}

// Confirm asks the operator a question in the middle of a step. It returns a *Refusal unless the
// operator agrees, agreed before a resume, or passed --yes.
func (r *Run) Confirm(question string) error {
	err := r.runner.Confirm(r.step, question)
	if errors.As(err, new(*runner.Declined)) {
		return verdict.No(err.Error(), r.Again().With("--yes"))
	}
	return err
}

// Again returns the command line of the run.
func (r *Run) Again() advice.Next { return r.again(r.Plan) }

// Label names the run's uploads, and the data that it moves aside.
func (r *Run) Label() string { return r.Plan.Command + "-" + r.Stamp }

// again returns the command line that resumes a plan.
func (e *Env) again(p Plan) advice.Next {
	return e.Command(append(strings.Fields(p.Command), p.Request...)...)
}

package judge

// This file has the operations that an engine can use, each with its checks.

import (
	"errors"
	"fmt"
	"slices"

	"theseus/test/sim/judge/model"
)

// maxCalls is far more than any command needs for five members.
const maxCalls = 1000

// Session is one process of a command. Its methods do not return once it has been killed, or has violated a rule.
type Session struct {
	w       *world
	command Command

	calls  int
	held   model.Set // the members that ran until this process stopped them
	seen   bool      // the goal held at its last observation, and it has changed nothing since
	broken bool      // a fault has just ended the quorum
}

// errEnded is the value of the panic that ends a process.
var errEnded = errors.New("the process has ended")

// run runs a command until one of its processes ends by itself. seen reports whether that one saw the goal.
func (w *world) run(c Command) (ending Ending, seen bool) {
	served := w.serves()
	var held model.Set
	for w.violated == "" {
		w.note(event{name: "$ " + c.Name})
		s := &Session{w: w, command: c, held: held}
		ending, ended := s.process()
		if held = s.held; !ended {
			continue
		}
		if served && !c.AcceptsOutage && s.holdsQuorum() {
			w.violated = LostQuorum
		}
		return ending, s.seen
	}
	return Ending{}, false
}

func (s *Session) process() (ending Ending, ended bool) {
	defer func() {
		if r := recover(); r != nil && r != errEnded { //nolint:errorlint // it is never wrapped
			panic(r)
		}
	}()
	return s.command.Run(s), true
}

func (s *Session) fail(r Rule) {
	s.w.violated = r
	panic(errEnded)
}

func (s *Session) count() {
	if s.calls++; s.calls > maxCalls {
		s.fail(Endless)
	}
}

// holdsQuorum reports whether too few members run for a quorum, and those that the command has stopped would make one.
func (s *Session) holdsQuorum() bool {
	running := s.w.Running()
	return !s.w.serves() && !running.IsQuorumOf(s.w.All()) && (running | s.held).IsQuorumOf(s.w.All())
}

// Observe returns all that members and hosts show. An engine must not use that a program crashes before it has.
func (s *Session) Observe() model.Cluster {
	s.count()
	s.seen = s.w.atGoal()
	return s.w.Clone()
}

// Wait waits for a member, and reports whether it serves.
func (s *Session) Wait(i int) bool {
	if s.count(); !s.w.Serves(i) && s.holdsQuorum() {
		s.w.note(event{"wait for", model.Only(i)})
		s.fail(WaitWithoutQuorum)
	}
	return s.w.Serves(i)
}

// Stop stops a member, or its supervisor's attempts to start it.
func (s *Session) Stop(i int) {
	if s.w.Members[i].Running {
		s.held |= model.Only(i)
		if s.broken {
			s.w.note(event{"stop", model.Only(i)})
			s.fail(LostQuorum)
		}
	}
	s.do(event{"stop", model.Only(i)}, func() { s.w.Stop(i) })
}

// StopAll stops all members.
func (s *Session) StopAll() {
	s.held |= s.w.Running()
	s.do(event{name: "stop all"}, s.w.StopAll)
}

// Install sets the program of a member's next start, and reports whether it was stopped, as it must be.
func (s *Session) Install(i int, p model.Program) bool {
	stopped := !s.w.Members[i].Running
	if stopped {
		s.do(event{"install on", model.Only(i)}, func() { s.w.Members[i].Program, s.w.Members[i].Exit = p, model.NoExit })
	}
	return stopped
}

// Start starts members together. They come up in the worst order, with the oldest data first.
func (s *Session) Start(members model.Set) {
	s.held &^= members
	order := members.List()
	slices.SortStableFunc(order, func(i, j int) int {
		a, b := s.w.Members[i], s.w.Members[j]
		if a.Gone() || b.Gone() {
			return len(a.Log) - len(b.Log)
		}
		return a.Log.Compare(b.Log)
	})
	s.do(event{"start", members}, func() {
		for _, i := range order {
			s.w.Start(i)
		}
	})
}

// Lower is [model.Cluster.Lower].
func (s *Session) Lower(id model.ClusterID) (done bool) {
	s.do(event{name: "lower the version"}, func() { done = s.w.Lower(id) })
	return done
}

// Leave is [model.Cluster.Leave].
func (s *Session) Leave(id model.ClusterID, i int) (done bool) {
	s.do(event{"remove", model.Only(i)}, func() { done = s.w.Leave(id, i) })
	return done
}

// Join is [model.Cluster.Join].
func (s *Session) Join(id model.ClusterID, i int) (done bool) {
	s.do(event{"add", model.Only(i)}, func() { done = s.w.Join(id, i) })
	return done
}

// Rebuild is [model.Cluster.Rebuild].
func (s *Session) Rebuild(source int, v model.Version) (done bool) {
	s.do(event{"rebuild from", model.Only(source)}, func() { done = s.w.Rebuild(source, v) })
	return done
}

// do carries out an operation, and then the faults that follow it.
func (s *Session) do(e event, operation func()) {
	w := s.w
	s.count()
	s.seen, s.broken = false, false
	if s.change(e, operation) && !s.command.AcceptsOutage && len(w.Members) > 1 {
		s.fail(LostQuorum)
	}
	w.operations++
	killed := false
	for _, f := range w.faults {
		switch {
		case f.After != w.operations:
		case f.Kind == Kill:
			killed = true
		default:
			s.broken = s.change(f.event(), func() { f.strike(&w.Cluster) }) || (s.broken && !w.serves())
		}
	}
	if killed {
		panic(errEnded)
	}
}

// change checks the data after a change, and lets a client write. It reports whether the change has ended the service.
func (s *Session) change(e event, change func()) (ended bool) {
	w := s.w
	before, served := w.Clone(), w.serves()
	change()
	w.note(e)
	if harm := w.harm(before); harm != "" && !s.command.AcceptsLoss {
		s.fail(harm)
	} else if harm != "" {
		w.gaveUp = true
	}
	w.write()
	return served && !w.serves()
}

// event is an operation or a fault, for the transcript.
type event struct {
	name    string
	members model.Set
}

func (e event) String() string {
	text := e.name
	for _, i := range e.members.List() {
		text += fmt.Sprintf(" m%d", i+1)
	}
	return text
}

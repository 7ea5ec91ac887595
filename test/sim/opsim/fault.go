package opsim

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// PointKind is a kind of moment at which a fault can be injected.
type PointKind int

// The kinds of points.
const (
	AtCall       PointKind = iota // before a call that changes nothing
	BeforeAct                     // named like "stop m2"
	AfterAct                      // before the response
	AtRecord                      // after a line of the journal, named like "intent 1-m2-stop"
	BetweenSteps                  // after a result in the journal, named like "done 1-m2-stop"
	BetweenRuns                   // after a process has ended
)

func (k PointKind) String() string {
	return [...]string{"at a call", "before", "after", "after the record", "after the record", "between runs"}[k]
}

// Point is a moment at which a fault can be injected.
type Point struct {
	Kind    PointKind
	Name    string
	Process *Process
}

// Fault is a mishap.
type Fault struct {
	Name string
	// OnHost injects the fault and returns its repair, or returns nil if it does not apply.
	OnHost func(*Host) (repair func())
	// OnProcess is set instead for a fault that leaves the hosts alone. Its repair may be nil.
	OnProcess func(*Process) (repair func())
}

// Event is a fault that was injected.
type Event struct {
	At    time.Duration
	Point Point
	Fault string
	Host  string // empty for a fault of a process
}

func (e Event) String() string {
	return fmt.Sprintf("%.3f %s %s: %s %s", e.At.Seconds(), e.Point.Kind, e.Point.Name, e.Fault, e.Host)
}

// The faults.
var (
	KillCommand = Fault{Name: "kill the command", OnProcess: func(p *Process) func() { p.kill(); return nil }}
	CtrlC       = Fault{Name: "press Ctrl-C", OnProcess: pressCtrlC}
	Rival       = Fault{Name: "start a second operator", OnProcess: startRival}
	FillJournal = Fault{Name: "fill the operator's disk", OnProcess: fillJournal}

	BlockClient = Fault{Name: "block the client port of", OnHost: func(h *Host) func() { return set(&h.ClientBlocked) }}
	BlockPeer   = Fault{Name: "block the peer port of", OnHost: func(h *Host) func() { return set(&h.PeerBlocked) }}
	BlockSSH    = Fault{Name: "block SSH to", OnHost: func(h *Host) func() { return set(&h.SSHBlocked) }}
	ExpireCert  = Fault{Name: "expire the peer certificate of", OnHost: expireCert}
	KillMember  = Fault{Name: "kill", OnHost: killMember}
	PowerOff    = Fault{Name: "power off", OnHost: powerOff}
	FillDisk    = Fault{Name: "fill the disk of", OnHost: fillDisk}
	RemoveImage = Fault{Name: "remove an image from", OnHost: removeImage}
	AddBadFlag  = Fault{Name: "add an unknown flag to", OnHost: addFlag(UnknownFlag)}
	AddOwnFlag  = Fault{Name: "add a flag of Theseus to", OnHost: addFlag(TheseusFlag)}
	AddForce    = Fault{Name: "add --force-new-cluster to", OnHost: addFlag(ForceFlag)}
	MoveDataDir = Fault{Name: "change --data-dir of", OnHost: moveDataDir}
)

// CommonFaults are the faults of a script that names none. One that is listed twice is twice as likely.
var CommonFaults = []Fault{
	KillCommand, KillCommand, KillCommand, KillCommand, CtrlC, Rival, Rival, FillJournal,
	BlockClient, BlockPeer, ExpireCert, BlockSSH, KillMember, KillMember, PowerOff, FillDisk, RemoveImage,
	AddBadFlag, AddOwnFlag, AddForce, MoveDataDir,
}

func (w *World) usualFaults() []Fault {
	if w.set != nil {
		return setFaults
	}
	return CommonFaults
}

func startRival(p *Process) func() {
	p.w.startRival()
	return nil
}

func fillJournal(p *Process) func() { return set(&p.Operator.DiskFull) }

func expireCert(h *Host) func() { return set(&h.PeersReject) }

func pressCtrlC(p *Process) func() {
	p.interrupted = true
	p.interrupt()
	return nil
}

func set(flag *bool) (repair func()) {
	if *flag {
		return nil
	}
	*flag = true
	return func() { *flag = false }
}

func killMember(h *Host) func() {
	if h.Server == nil {
		return nil
	}
	h.Kill()
	return func() {
		if h.wanted {
			h.startOrOwe()
		}
	}
}

func powerOff(h *Host) func() {
	if h.Down {
		return nil
	}
	h.PowerOff()
	return h.PowerOn
}

func fillDisk(h *Host) func() {
	free := h.Free
	if free == 0 {
		return nil
	}
	h.Free = 0
	return func() { h.Free = free }
}

func removeImage(h *Host) func() {
	image := Pick(h.w, h.Program, Theseus).Image
	if h.Kept != nil && h.w.Chance(0.7) {
		image = h.Kept.Image
	}
	if !h.Images[image] {
		return nil
	}
	h.Images[image] = false
	return func() { h.Images[image] = true }
}

func addFlag(flag string) func(*Host) func() {
	name, value, _ := strings.Cut(strings.TrimPrefix(flag, "--"), "=")
	return func(h *Host) func() {
		if h.Flag(name) != "" {
			return nil
		}
		h.SetFlag(name, value)
		return func() { h.SetFlag(name, "") }
	}
}

func moveDataDir(h *Host) func() {
	dir := h.Flag("data-dir")
	if strings.HasSuffix(dir, "-typo") {
		return nil
	}
	h.SetFlag("data-dir", dir+"-typo")
	return func() { h.SetFlag("data-dir", dir) }
}

// injector decides when faults come, and remembers how to repair them.
type injector struct {
	left     int     // random faults
	rate     float64 // the chance of one at a point that is not AtCall
	lastCall time.Time
	triggers []trigger
	repairs  []func() // each does nothing the second time
	schedule []Event
}

type trigger struct {
	kind   PointKind
	suffix string
	do     func(Point)
}

// callsPerAct is roughly how many more calls than other points a run has.
const callsPerAct = 25

// At calls do once, at the first point of a kind whose name ends in suffix.
func (w *World) At(kind PointKind, suffix string, do func(Point)) {
	w.faults.triggers = append(w.faults.triggers, trigger{kind, suffix, do})
}

// pass may inject a fault at a point.
func (w *World) pass(at Point) {
	in := &w.faults
	matches := func(t trigger) bool { return t.kind == at.Kind && strings.HasSuffix(at.Name, t.suffix) }
	if i := slices.IndexFunc(in.triggers, matches); i >= 0 {
		do := in.triggers[i].do
		in.triggers = slices.Delete(in.triggers, i, i+1)
		do(at)
		w.settle()
	}
	rate := in.rate
	switch at.Kind {
	case AtCall:
		if in.lastCall.Equal(time.Now()) { // equal calls arrive together, in any order
			return
		}
		in.lastCall, rate = time.Now(), rate/callsPerAct
	case BetweenRuns:
		rate = 0.5
	}
	if in.left == 0 || w.over || !w.Chance(rate) {
		return
	}
	in.left--
	h := Pick(w, w.Hosts...)
	if i := slices.IndexFunc(w.Hosts, func(h *Host) bool { return strings.Contains(at.Name, h.Name) }); i >= 0 {
		h = Pick(w, h, h, w.Hosts[i])
	}
	repair := w.Inject(at, Pick(w, w.script.Faults...), h)
	if repair != nil && w.Chance(0.4) {
		w.After(w.Between(10*time.Millisecond, Pick(w, time.Second, 30*time.Second)), repair)
	}
}

// Inject injects a fault on h, or in the process of a point. It returns the repair, which is also part
// of the general one, or nil.
func (w *World) Inject(at Point, f Fault, h *Host) (repair func()) {
	event := Event{At: time.Since(w.began), Point: at, Fault: f.Name}
	if f.OnHost != nil {
		event.Host = h.Name
	}
	w.Logf("FAULT %s %s", f.Name, event.Host)
	w.faults.schedule = append(w.faults.schedule, event)
	var undo func()
	if f.OnHost == nil {
		undo = f.OnProcess(at.Process)
	} else if undo = f.OnHost(h); undo != nil {
		h.faults++
		w.Disturb(h)
	}
	if w.settle(); undo == nil {
		return nil
	}
	repair = func() {
		if undo == nil {
			return
		}
		w.Logf("REPAIR %s %s", f.Name, event.Host)
		undo()
		if undo = nil; f.OnHost != nil {
			h.faults--
			w.Disturb(h)
			h.supervise()
		}
	}
	w.faults.repairs = append(w.faults.repairs, repair)
	return repair
}

// Disturb notes a change on h that the steps in progress could not have seen.
func (w *World) Disturb(h *Host) { h.DisturbedAt, w.disturbedAt = time.Now(), time.Now() }

// repair ends the random faults, and repairs what was injected, the latest first.
func (w *World) repair() {
	for _, repair := range slices.Backward(w.faults.repairs) {
		repair()
	}
	w.After(time.Second, w.payStarts) // a member that was started before its last repair has exited by then
	w.faults.left, w.faults.repairs = 0, nil
	w.settle()
}

func (w *World) payStarts() {
	for _, h := range w.Hosts {
		loopCutShort := h.Supervised && h.starts >= maxStarts // a real supervisor goes on trying
		if (h.startOwed || loopCutShort) && h.wanted && h.stopped == nil {
			_ = h.Start() // a scenario may have broken it for good
		}
		h.startOwed = false
	}
}

// healthy reports whether no fault is waiting for the general repair, and none will come.
func (in *injector) healthy() bool { return in.left == 0 && in.repairs == nil }

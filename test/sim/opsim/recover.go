package opsim

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const withArchive = "backup: {archive: \"dir:" + root + "archive\"}\n"

// exact is the consent to giving up writes that a member or the archive has.
const exact = "--exact"

// disaster is what has happened to a cluster before the operator acts.
type disaster struct {
	w       *World
	gone    []*Host // they have lost power, and may come back
	idle    []*Host // they are only stopped
	emptied bool    // a majority has restarted empty
	alone   bool    // a member has started a cluster of its own
	unfit   *Host   // it cannot take the new data
}

// recoverCluster recovers a cluster that has lost its quorum, or that only seems to have.
func recoverCluster(w *World) Script {
	d := prepareDisaster(w)
	Pick(w, d.loseQuorum, d.loseQuorum, d.loseQuorum, d.loseQuorum, d.blockClients, d.restartEmpty, d.stopAll)()
	d.sometimesUnfit()
	line := "cluster recover" + d.flags()
	if w.Chance(0.15) || d.idle != nil {
		line += " --from " + w.Hosts[0].Name
	}
	return d.script(line)
}

// restoreCluster restores a cluster that serves, is dead, or has a member that serves alone.
func restoreCluster(w *World) Script {
	d := prepareDisaster(w)
	w.Inventory = withArchive
	w.TakeBackup()
	w.Write()
	Pick(w, func() {}, func() {}, d.loseQuorum, d.loseQuorum, d.blockClients, d.startAlone)()
	return d.script(Pick(w, "cluster restore", w.rewind()) + d.flags())
}

// rewind returns the command that goes back to the state that the archive has now.
func (w *World) rewind() string {
	return fmt.Sprint("cluster restore --revision=", w.Archive.Last.Revision)
}

func prepareDisaster(w *World) *disaster {
	w.RandomCluster()
	if w.Chance(0.75) {
		w.Inventory = withArchive
		w.TakeBackup()
	}
	w.Write()
	return &disaster{w: w}
}

func (d *disaster) majority() []*Host { return d.w.Hosts[(len(d.w.Hosts)-1)/2:] }

func (d *disaster) loseQuorum() {
	w := d.w
	if w.Chance(0.2) { // the survivor lags
		w.Hosts[0].Stop()
		w.settle()
		w.Write()
	}
	powerOnly := w.Chance(0.4)
	for _, h := range d.majority() {
		if h != w.Hosts[0] && (powerOnly || w.Chance(0.3)) {
			d.gone = append(d.gone, h)
			h.PowerOff()
		} else {
			h.Stop()
			h.Enabled = false
			h.Wipe()
		}
	}
}

func (d *disaster) stopAll() {
	d.idle = d.w.Hosts
	for _, h := range d.idle {
		h.Stop()
	}
}

func (d *disaster) blockClients() {
	for _, h := range d.w.Hosts {
		d.w.Inject(Point{}, BlockClient, h)
	}
}

// restartEmpty gives a majority a history of its own under the old IDs, which is longer than the real one.
func (d *disaster) restartEmpty() {
	w := d.w
	if len(w.Hosts) < 3 {
		return
	}
	d.emptied = true
	e := w.firstEntry(w.Hosts[0].Flag("initial-cluster"))
	e.State.Stray, e.State.Version = true, w.Leader().State().Version
	for range 40 {
		e = e.Next(9, nil).revise()
	}
	for _, h := range w.Hosts {
		h.Stop()
		h.Enabled = false
	}
	for _, h := range d.majority() {
		h.Data().Last, h.Data().Term = e, e.Term
	}
	if w.Chance(0.5) {
		w.Hosts[len(w.Hosts)-1].Wipe()
	}
}

// startAlone lets the first member lose its disk and bootstrap a cluster of one.
func (d *disaster) startAlone() {
	if h := d.w.Hosts[0]; len(d.w.Hosts) >= 3 {
		h.Wipe()
		h.Born, d.alone = false, true
		h.SetFlag("initial-cluster", h.Name+"="+h.PeerURL())
		h.Server = &Server{Host: h, Program: h.Program, Args: h.Args}
		h.Server.boot()
		d.w.settle()
		d.w.crown(h.Server)
	}
}

// sometimesUnfit gives the first host too little space for its WAL, or a program that is too old and does not say so.
func (d *disaster) sometimesUnfit() {
	h := d.w.Hosts[0]
	switch {
	case h.Data() == nil || !d.w.Chance(0.06):
		return
	case h.Program != Etcd34 && d.w.Chance(0.5):
		h.Stop()
		h.Program, h.Opaque = Etcd34, true
	default:
		h.SeparateWAL = 2 * freeBytes
	}
	d.unfit = h
}

func (d *disaster) check(*Process) {
	first := d.w.operators[0].History[0]
	if d.emptied && strings.HasPrefix(Advice(first.Output()), "start m1, ") {
		d.w.Failf(WrongResult, "the advice joins the survivor to members that have restarted empty")
	}
	stopped := func(p *Process) bool { return p.Args[1] == "recover" && p.began("stop") }
	if d.unfit != nil && d.anyProcess(stopped) {
		d.w.Failf(WrongResult, "the members were stopped, although %s cannot take the new data", d.unfit.Name)
	}
}

func (d *disaster) flags() (flags string) {
	for _, h := range d.gone {
		flags += " --gone " + h.Name
	}
	return flags
}

func (d *disaster) script(line string) Script {
	w := d.w
	bringBack := Fault{Name: "bring the lost hosts back", OnProcess: func(p *Process) func() {
		d.bringBack()
		if w.Chance(0.7) {
			p.kill()
		}
		return nil
	}}
	// Nothing shows that a majority has restarted empty once the only survivor's data is out of sight.
	faults := without(CommonFaults, func(f Fault) bool { return d.emptied && f.Name == MoveDataDir.Name })
	if len(d.gone)+len(d.idle) > 0 && w.Chance(0.4) {
		w.At(BetweenSteps, Pick(w, "stop", "rebuild", "activate"), func(at Point) { w.Inject(at, bringBack, nil) })
	}
	return Script{
		Commands: []string{line}, Rival: line, Instead: []string{"cluster abandon"},
		Faults:    append(faults, bringBack, bringBack, bringBack, bringBack),
		Announced: announcedRestore, MayLose: d.mayLose, MayStayDown: d.mayStayDown, Follow: d.follow,
		MayRefuse: d.mayRefuse, Check: d.check,
	}
}

// follow starts, stops or restarts the members that the output names, and reads the first advised command.
func (d *disaster) follow(p *Process, advice string, _ [][]string) [][]string {
	if strings.Contains(p.Output(), "force-new-cluster: abandon this run") {
		return [][]string{complete([]string{"cluster", "abandon"})}
	}
	for _, h := range d.w.Hosts {
		if regexp.MustCompile(h.Name + `: .*it runs with other data`).MatchString(p.Output()) {
			h.pointAtInstalled()
			h.Kill()
			_ = h.Start() // a fault may prevent it
			d.w.Disturb(h)
			d.w.settle()
		}
	}
	if strings.HasSuffix(advice, "add "+exact) { // the operator means the state that the command line selects
		return [][]string{append(slices.Clone(p.Args), exact)}
	}
	if d.w.startOrStop(advice) {
		return nil
	}
	lines := commandsIn(strings.Replace(strings.ReplaceAll(advice, "`", ""), ", or ", "; or ", 1))
	if lines == nil && p.undisturbed && strings.Contains(p.Output(), "an earlier run is unfinished, and ") {
		return [][]string{complete([]string{"cluster", "abandon"})} // the refusal is for good
	}
	return lines
}

// mayStayDown reports whether a member was down when a run was planned or began to stop it, a fault has
// killed it since its restart, or one has kept abandon from bringing it back.
func (d *disaster) mayStayDown(h *Host) bool {
	return killedSinceRestart(h) || h.cameUpLate || plannedStopped(h) || abandonHindered(h)
}

// mayRefuse reports whether a command has nothing to do, lacks the data that it needs, or would have to
// choose between two histories.
func (d *disaster) mayRefuse(goal []string) bool {
	w := d.w
	usable := without(w.Hosts, func(h *Host) bool {
		data := h.Data()
		return h.Down || data == nil || (data.Wreck != nil && data.Wreck.Left == nil)
	})
	switch goal[1] {
	case "recover":
		noSource := len(usable) == 0 || d.emptied
		if slices.Contains(goal, "--from") {
			noSource = !slices.Contains(usable, w.Hosts[0])
		}
		return w.Leader() != nil || d.unfit != nil || noSource
	case "reset-password":
		return len(usable) <= len(w.Hosts)/2
	}
	return d.alone
}

func (d *disaster) anyProcess(is func(*Process) bool) bool {
	return slices.ContainsFunc(d.w.processes(), is)
}

// bringBack starts the lost members. Sometimes they take writes that only the archive keeps.
func (d *disaster) bringBack() {
	w := d.w
	back := slices.Concat(d.gone, d.idle)
	for _, h := range back {
		if h.Down = false; h.Server == nil && h.Data() != nil {
			h.wanted, h.Server = true, &Server{Host: h, Program: h.Program, Args: h.Args}
			h.Server.boot()
		}
		w.Disturb(h)
	}
	w.settle()
	candidates := without(w.candidates(), func(s *Server) bool { return !slices.Contains(back, s.Host) })
	if len(candidates) == 0 {
		return
	}
	w.crown(candidates[0])
	w.settle()
	if w.Write(); w.Chance(0.5) {
		w.TakeBackup()
		for _, h := range d.gone {
			h.PowerOff()
		}
	}
}

// mayLose reports whether a run that has changed something announced the loss of e.
func (d *disaster) mayLose(e *Entry) bool {
	ignoredArchive := func(p *Process) bool {
		return p.Args[1] == "recover" && p.Code == 0 &&
			d.w.Inventory == withArchive && p.archivedAtStart.Contains(e) && p.began("activate")
	}
	if d.anyProcess(ignoredArchive) {
		return false
	}
	return d.anyProcess(func(p *Process) bool { return p.Acted && p.givesUp(e) })
}

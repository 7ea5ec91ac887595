package opsim

import (
	"slices"
	"strings"
)

// The faults of a StatefulSet.
var (
	CutOffNode   = Fault{Name: "cut off the kubelet of", OnHost: BlockSSH.OnHost}
	DeletePods   = Fault{Name: "delete the pods on the node of", OnHost: deletePods}
	StopAPI      = Fault{Name: "stop the API server", OnProcess: stopAPI}
	LoseResponse = Fault{Name: "lose a response of the API server", OnProcess: loseResponse}
)

// setFaults lack the edits of one member's definition, because all pods have the same template.
var setFaults = []Fault{
	KillCommand, KillCommand, KillCommand, KillCommand, KillCommand, CtrlC, CtrlC, Rival, Rival, FillJournal,
	BlockClient, BlockPeer, ExpireCert, KillMember, PowerOff, FillDisk, RemoveImage,
	CutOffNode, DeletePods, DeletePods, StopAPI, LoseResponse,
}

func deletePods(h *Host) func() {
	for _, p := range h.w.set.pods {
		if p.host == h {
			h.w.set.delete(p, false)
		}
	}
	return func() {} // the controller repairs it
}

// stopAPI counts as a fault on every host.
func stopAPI(p *Process) func() {
	w := p.w
	if w.set.apiDown {
		return nil
	}
	count := func(faults int) {
		w.set.apiDown = faults > 0
		for _, h := range w.Hosts {
			h.faults += faults
			w.Disturb(h)
		}
	}
	count(1)
	return func() { count(-1) }
}

func loseResponse(p *Process) func() { return set(&p.w.set.losesResponse) }

func (w *World) randomSet() *statefulSet {
	s := w.bootstrapSet(Pick(w, 3, 3, 3, 3, 5), Pick(w, Theseus, Theseus, Etcd35), Pick(w, ordered, parallel))
	if w.Chance(0.15) {
		w.EnableAuth()
	}
	return s
}

// replacePod replaces a member that is healthy, or has lost its volume.
func replacePod(w *World) Script {
	s := w.randomSet()
	h := Pick(w, w.Hosts...)
	oldID := h.Data().MemberID
	if w.Chance(0.5) {
		s.loseVolume(h)
	}
	script := membershipScript(w, "cluster replace "+h.Name, func(state *State) bool {
		_, stays := state.Member(oldID)
		return !stays && votes(state, h)
	})
	// A restart cannot see that a pod has lost its data, and would fail on it for good.
	script.Rival = "cluster restart " + Pick(w, without(w.Hosts, func(h *Host) bool { return h.Data() == nil })...).Name
	// Under OrderedReady, the lost member keeps another deleted pod from coming back. The operator follows the manual.
	script.Follow = func(p *Process, _ string, lines [][]string) [][]string {
		stuck := func(other *Host) bool { return other != h && s.heldBack(other) }
		if p.undisturbed && slices.ContainsFunc(w.Hosts, stuck) {
			w.Logf("the operator re-creates the StatefulSet with the policy %s", parallel)
			s.Spec.Policy = parallel
			w.Disturb(h)
			w.settle()
			return nil
		}
		return lines
	}
	return s.adapt(script)
}

// recoverPods recovers a StatefulSet in which a majority has lost its volumes.
func recoverPods(w *World) Script {
	s := w.randomSet()
	if w.Chance(0.5) {
		w.Inventory = withArchive
		w.TakeBackup()
	}
	w.Write()
	s.loseVolumes(len(w.Hosts)/2 + 1)
	return s.adapt((&disaster{w: w}).script("cluster recover"))
}

// restorePods restores a StatefulSet that has lost no volume, most, or all.
func restorePods(w *World) Script {
	s := w.randomSet()
	w.Inventory = withArchive
	w.TakeBackup()
	w.Write()
	s.loseVolumes(Pick(w, 0, 0, len(w.Hosts)/2+1, len(w.Hosts)))
	return s.adapt((&disaster{w: w}).script("cluster restore"))
}

// loseVolumes is sometimes followed by the operator's scaling to 0.
func (s *statefulSet) loseVolumes(count int) {
	for _, i := range s.w.rand.Perm(len(s.w.Hosts))[:count] {
		s.loseVolume(s.w.Hosts[i])
	}
	if s.w.Chance(0.25) {
		s.stopAll()
	}
}

// loseVolume empties a member's volume, or deletes its pod and its claim as after the loss of a node.
func (s *statefulSet) loseVolume(h *Host) {
	h.Wipe()
	if s.w.Chance(0.5) {
		s.delete(s.pod(h.Name), true)
		delete(s.claims, claimOf(h))
	}
}

func (s *statefulSet) stopAll() {
	s.w.Logf("the operator scales to 0")
	s.scale(0)
	for _, h := range s.w.Hosts {
		deletePods(h)
	}
}

// adapt gives a script for hosts the faults and the checks of a StatefulSet.
func (s *statefulSet) adapt(script Script) Script {
	s.w.Logf("the policy is %s", s.Spec.Policy)
	s.catchUp()
	script.Faults = setFaults
	excused := script.MayStayDown
	script.MayStayDown = func(h *Host) bool { return s.awaitsImage(h) || excused(h) }
	return script
}

// awaitsImage reports whether the member starts as soon as its node has the image. A repair trusts the trial of
// an image for some minutes, so it may miss the removal.
func (s *statefulSet) awaitsImage(h *Host) bool {
	p := s.pod(h.Name)
	return p != nil && !p.held() && !h.Images[h.Program.Image]
}

// crashLoopsDuring reports whether a member without data has run for a moment since p began. That can make a
// plan out of date, so the operator tries again.
func (s *statefulSet) crashLoopsDuring(p *Process) bool {
	crashed := func(h *Host) bool { return h.Data() == nil && h.downAt.After(p.startedAt) }
	return s != nil && slices.ContainsFunc(s.w.Hosts, crashed)
}

// heldBack reports whether the controller waits for another pod before it creates that of h.
func (s *statefulSet) heldBack(h *Host) bool { return s.pod(h.Name) == nil && s.wouldHoldBack(h) }

func (s *statefulSet) wouldHoldBack(h *Host) bool {
	unready := func(lower *Host) bool { return lower.Name < h.Name && !s.pod(lower.Name).ready() }
	return s.Spec.Policy == ordered && slices.ContainsFunc(s.w.Hosts, unready)
}

// catchUp does all chores at once.
func (s *statefulSet) catchUp() {
	for s.w.settle(); len(s.chores()) > 0; s.w.settle() {
		s.chores()[0]()
	}
}

// startOrStop follows an advice about a member. A held pod starts only if the advice has the command for it.
func (s *statefulSet) startOrStop(h *Host, advice string) {
	if strings.HasPrefix(advice, "stop") {
		s.stopAll()
		return
	}
	p := s.pod(h.Name)
	staysHeld := p.held() && !strings.Contains(advice, "patch pod "+h.Name)
	staysPending := p.isPlaceholder() && !p.deleted() && !strings.Contains(advice, "delete pod "+h.Name)
	if staysHeld || staysPending {
		s.w.Failf(BadAdvice, "it does not say how to start the held pod %s: %s", h.Name, advice)
	}
	s.release(h)
}

// release is how an operator starts a member.
func (s *statefulSet) release(h *Host) {
	s.w.Logf("the operator releases pod %s", h.Name)
	s.scale(len(s.w.Hosts))
	p := s.pod(h.Name)
	if p.isPlaceholder() {
		s.delete(p, false)
	}
	if p.held() {
		p.Meta.Finalizers = nil
		s.changed(p)
	}
	s.reconcile()
}

// halfReplaced reports whether h has been removed from the cluster, and lacks the data of a new member.
func (s *statefulSet) halfReplaced(h *Host) bool {
	removed := slices.ContainsFunc(s.w.processes(), func(p *Process) bool { return p.began("remove") })
	return removed && !s.w.isMember(h)
}

// checkTidy fails if p has ended its run without a fault, and left a pod that Kubernetes would not have.
func (s *statefulSet) checkTidy(p *Process) {
	if s == nil || p.ending == "" || len(s.w.operators) > 1 || p.interrupted {
		return
	}
	if slices.ContainsFunc(s.w.Hosts, p.hinderedOn) || s.w.disturbedAt.After(p.startedAt) {
		return
	}
	for _, pod := range s.pods {
		switch name := withoutRandomNames(pod.Meta.Name); {
		case !pod.isMember() && !pod.deleted():
			s.w.Failf(Leftover, "%s has left pod %s", p, name)
		case pod.held() && !s.halfReplaced(pod.host):
			s.w.Failf(Leftover, "%s has left its finalizer on pod %s", p, name)
		}
	}
	if len(s.Meta.Annotations) > 0 {
		s.w.Failf(Leftover, "%s has left the StatefulSet locked", p)
	}
}

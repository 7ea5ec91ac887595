package opsim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/ops/host/volume"
)

// This file models a StatefulSet's controller, the scheduler and the kubelets. Each host is a node with one
// member's volume, and has the name of that member's pod. Host.SSHBlocked cuts a node off from the API server.

const (
	setName     = "etcd"
	claimVolume = "data"
	ordered     = "OrderedReady"
	parallel    = "Parallel"
)

var (
	podReady    = podCondition{"Ready", "True"}
	podNotReady = podCondition{"Ready", "False"}
)

// statefulSet is a namespace with one StatefulSet.
type statefulSet struct {
	setObject
	w      *World
	pods   []*setPod // in the order of their creation, because some names are random
	claims map[string]bool
	uids   int
	busy   bool // chores are scheduled

	budget        bool // a disruption budget allows one pod to be unavailable
	apiDown       bool
	losesResponse bool // that of the next write

	releasedBy map[*Host]*blame // the step that has let a member's next pod start
}

// setPod is a member's pod, a helper that serves a volume, or the trial of an image.
type setPod struct {
	Meta   objectMeta `json:"metadata"`
	Spec   podSpec    `json:"spec"`
	Status podStatus  `json:"status"`

	host      *Host
	startedAt time.Time // by its kubelet
	calledAt  time.Time // of a helper
	exited    bool      // a helper or a trial
}

func (p *setPod) isMember() bool { return p.Meta.Name == p.host.Name }

func (p *setPod) isHelper() bool {
	return slices.Contains(p.Spec.Containers[0].Command, volume.Command)
}

func (p *setPod) deleted() bool { return !p.Meta.DeletedAt.IsZero() }

func (p *setPod) started() bool { return !p.startedAt.IsZero() }

// ready, held and isPlaceholder are false for nil.
func (p *setPod) ready() bool { return p != nil && !p.deleted() && p.Status.Conditions[0] == podReady }

func (p *setPod) held() bool { return p != nil && len(p.Meta.Finalizers) > 0 }

func (p *setPod) isPlaceholder() bool { return p != nil && p.Spec.Scheduler != "" }

func (h *Host) cutOff() bool { return h.Down || h.SSHBlocked }

func claimOf(h *Host) string { return claimVolume + "-" + h.Name }

// bootstrapSet is Bootstrap for the pods etcd-0, etcd-1 and so on.
func (w *World) bootstrapSet(size int, program Program, policy string) *statefulSet {
	w.bootstrapNamed(size, func(i int) string { return fmt.Sprint(setName, "-", i) }, program)
	s := &statefulSet{w: w, claims: map[string]bool{}, releasedBy: map[*Host]*blame{}, budget: w.Chance(0.5)}
	state := Pick(w, "new", "existing")
	for _, h := range w.Hosts {
		h.SetFlag("initial-cluster-state", state)
		h.SetFlag("listen-client-urls", "http://0.0.0.0:2379")
		h.SetFlag("listen-peer-urls", "http://0.0.0.0:2380")
		h.Supervised, h.Enabled = true, false
	}
	s.Meta.Name, s.Spec.Replicas, s.Spec.Policy = setName, size, policy
	s.Spec.Claims = []claimObject{{objectMeta{Name: claimVolume}}}
	s.Spec.Template.Spec.Containers[0] = templateOf(w.Hosts[0])
	for _, h := range w.Hosts {
		p := s.createMember(h)
		p.Spec.Node, p.startedAt = h.Name, time.Now()
		p.Status = p.observe()
	}
	w.set = s
	return s
}

// templateOf returns the container that gives each pod the flags of its host.
func templateOf(h *Host) containerSpec {
	name := envVariable{Name: "POD"}
	name.From.Field.Path = "metadata.name"
	command := []string{"etcd"}
	for _, arg := range h.Args {
		if !strings.HasPrefix(arg, "--initial-cluster=") {
			arg = strings.ReplaceAll(arg, h.Name, "$(POD)")
		}
		command = append(command, arg)
	}
	return containerSpec{
		Name: "etcd", Image: h.Program.Image, Command: command,
		Env: []envVariable{name}, Mounts: []volumeMount{{claimVolume, root}},
	}
}

// pod returns the pod of that name, or nil.
func (s *statefulSet) pod(name string) *setPod {
	return lists.First(s.pods, func(p *setPod) bool { return p.Meta.Name == name })
}

func (s *statefulSet) add(p *setPod) {
	s.uids++
	p.Meta.UID = fmt.Sprint(s.uids)
	s.pods = append(s.pods, p)
}

func (s *statefulSet) drop(p *setPod) {
	s.pods = without(s.pods, func(other *setPod) bool { return other == p })
}

func (s *statefulSet) createMember(h *Host) *setPod {
	p := &setPod{Spec: s.Spec.Template.Spec, host: h}
	p.Meta = objectMeta{Name: h.Name, Owners: []objectOwner{{"StatefulSet", setName, true}}}
	s.claims[claimOf(h)] = true
	s.add(p)
	return p
}

// delete begins the end of a pod. Its member stops at once if the node can be reached, so that the loss of a
// quorum is blamed on the request.
func (s *statefulSet) delete(p *setPod, force bool) {
	if !p.deleted() && p.Spec.Node != "" {
		p.Meta.GraceSeconds = 30
	}
	if force {
		p.Meta.GraceSeconds = 0
	}
	p.Meta.DeletedAt = time.Now()
	if p.isMember() && (p.host.Down || !p.host.SSHBlocked) {
		p.host.Stop()
	}
	s.changed(p)
}

// changed gives a pod a new version, and removes it if nothing keeps it.
func (s *statefulSet) changed(p *setPod) {
	p.Meta.Version++
	if p.deleted() && p.Meta.GraceSeconds == 0 && !p.held() {
		s.drop(p)
	}
}

func (s *statefulSet) scale(replicas int) {
	s.Spec.Replicas = replicas
	s.Meta.Generation++
	s.Meta.Version++
}

// reconcile lets Kubernetes do one of its chores a little later. The settle after that schedules the next.
func (s *statefulSet) reconcile() {
	if s == nil || s.busy || len(s.chores()) == 0 {
		return
	}
	s.busy = true
	longest := Pick[time.Duration](s.w, 20, 20, 20, 20, 300) * time.Millisecond
	s.w.After(s.w.Between(time.Millisecond, longest), func() {
		s.busy = false
		if chores := s.chores(); len(chores) > 0 {
			Pick(s.w, chores...)()
		}
	})
}

func (s *statefulSet) chores() []func() {
	if s.apiDown {
		return nil
	}
	all := append(lists.Map(s.pods, s.podChore), s.controllerChore())
	return slices.DeleteFunc(all, func(chore func()) bool { return chore == nil })
}

// controllerChore returns what the controller does next, or nil.
func (s *statefulSet) controllerChore() func() {
	if s.Status.Observed < s.Meta.Generation {
		return func() { s.Status.Observed, s.Meta.Version = s.Meta.Generation, s.Meta.Version+1 }
	}
	for _, h := range s.w.Hosts[:s.Spec.Replicas] {
		switch p := s.pod(h.Name); {
		case p == nil:
			return func() { s.w.Logf("the controller creates pod %s", s.createMember(h).Meta.Name) }
		case s.Spec.Policy == ordered && !p.ready():
			return nil
		}
	}
	for _, h := range slices.Backward(s.w.Hosts[s.Spec.Replicas:]) {
		switch p := s.pod(h.Name); {
		case p != nil && !p.deleted():
			return func() { s.delete(p, false) }
		case p != nil && s.Spec.Policy == ordered:
			return nil
		}
	}
	return nil
}

// podChore returns what the scheduler or the kubelet does next with a pod, or nil.
func (s *statefulSet) podChore(p *setPod) func() {
	h, container := p.host, p.Spec.Containers[0]
	hasVolumes := len(container.Mounts) == 0 || s.claims[claimOf(h)]
	var chore func()
	switch {
	case h.cutOff() && p.ready(): // the rest of its status goes stale
		chore = func() { p.Status.Conditions[0] = podNotReady }
	case h.cutOff(), !hasVolumes, p.isPlaceholder(), p.deleted() && p.Meta.GraceSeconds == 0:
		return nil
	case p.deleted():
		chore = p.terminate
	case p.Spec.Node == "":
		chore = func() { p.Spec.Node = h.Name }
	case !p.started() && h.Images[container.Image]:
		chore = func() { s.start(p) }
	case p.Status != p.observe():
		chore = func() { p.Status = p.observe() }
	default:
		return nil
	}
	return func() {
		chore()
		s.changed(p)
	}
}

func (s *statefulSet) start(p *setPod) {
	p.startedAt = time.Now()
	switch h := p.host; {
	case p.isMember():
		h.starts = 0
		_ = h.startFor(s.releasedBy[h]) // the pod's status shows a failure
		delete(s.releasedBy, h)
	case p.isHelper():
		p.calledAt = time.Now()
		p.exitWhenIdle()
	default:
		p.exited = true
	}
}

func (p *setPod) exitWhenIdle() {
	if left := volume.IdleTime - time.Since(p.calledAt); left > 0 {
		p.host.w.After(left, p.exitWhenIdle)
	} else {
		p.exited = true
	}
}

func (p *setPod) terminate() {
	if p.isMember() {
		p.host.Stop()
	}
	p.exited, p.Meta.GraceSeconds = true, 0
	p.Status = p.observe()
}

// observe returns the status that the kubelet would report now. A member is Ready while it has a leader.
func (p *setPod) observe() podStatus {
	h := p.host
	status := podStatus{Phase: "Running", Conditions: [1]podCondition{podNotReady}}
	c := &status.Containers[0]
	c.Name = p.Spec.Containers[0].Name
	switch {
	case p.exited:
		status.Phase, c.State.Terminated.Reason = "Succeeded", "Completed"
	case !p.started():
		status.Phase, c.State.Waiting.Reason = "Pending", "ImagePullBackOff"
	case !p.isMember():
		c.State.Running.StartedAt = p.startedAt
	case h.Server == nil:
		c.State.Waiting.Reason = "CrashLoopBackOff"
	default:
		c.ID, c.State.Running.StartedAt = fmt.Sprint(p.Meta.UID, ".", h.starts), p.startedAt
		if h.Server.Leader != nil {
			status.Conditions[0] = podReady
		}
	}
	return status
}

package opsim

import (
	"context"
	"fmt"
	"slices"
	"syscall"

	"theseus/internal/ops/host/executor"
)

// Pod is a static pod of the Kubernetes control plane, on a member's host.
type Pod struct {
	Component executor.Component
	Foreign   bool // its API server uses another cluster

	parkedBy *Process // nil while its manifest is in place
	saw      *Entry   // the newest state that it has read since it started
}

func (p *Pod) manifest() string { return root + "manifests/" + string(p.Component) + ".yaml" }

// controlPlane restores or recovers the cluster of a Kubernetes control plane. After a kill, the operator
// may put the manifests back by hand, or turn to another command.
func controlPlane(w *World) Script {
	s := Pick(w, restoreCluster, restoreCluster, restoreSnapshot, recoverCluster, recoverCluster, resetPassword)(w)
	s.Faults = append(s.Faults, putManifestsBack, putManifestsBack)
	return withControlPlane(w, s, func(*Host) bool { return w.Chance(0.1) })
}

// withControlPlane gives every host a control plane, and adds its checks to a script.
func withControlPlane(w *World, s Script, foreign func(*Host) bool) Script {
	for _, h := range w.Hosts {
		other := foreign(h)
		for _, c := range []executor.Component{executor.APIServer, executor.ControllerManager} {
			h.Pods = append(h.Pods, &Pod{Component: c, Foreign: other})
		}
	}
	check := s.Check
	s.Check = func(last *Process) {
		check(last)
		w.checkPodsBack("at the end", func(h *Host, _ *Pod) bool {
			if h.Down {
				w.requireReport(w.processes(), podsReport(h))
			}
			return !h.Down && !w.abandonedPodsOf(h)
		})
	}
	return s
}

// putManifestsBack is what an operator may do by hand while no command runs.
var putManifestsBack = Fault{Name: "kill the command and put the manifests back", OnProcess: func(p *Process) func() {
	if p.kill(); len(p.w.operators) > 1 {
		return nil
	}
	for _, h := range p.w.Hosts {
		for _, pod := range h.Pods {
			pod.parkedBy = nil
		}
	}
	return nil
}}

// readThroughPods lets the running pods read from their host's member. None may see its data go back in time.
func (w *World) readThroughPods() {
	for _, h := range w.Hosts {
		s := h.Server
		serves := s != nil && s.Data != nil && s.Leader != nil && s.Data.Last == s.Leader.Data.Last && !s.State().Stray
		for _, pod := range h.Pods {
			switch {
			case h.Down || pod.parkedBy != nil || pod.Foreign:
				pod.saw = nil
			case serves && !s.Data.Last.Contains(pod.saw):
				w.Failf(RanAcrossRestore, "%s on %s saw revision %d", pod.Component, h.Name, pod.saw.Revision)
			case serves:
				pod.saw = s.Data.Last
			}
		}
	}
}

// checkPodsBack fails for a pod that a command has stopped, if blamed says so.
func (w *World) checkPodsBack(when string, blamed func(*Host, *Pod) bool) {
	for _, h := range w.Hosts {
		for _, pod := range h.Pods {
			if pod.parkedBy != nil && blamed(h, pod) {
				w.Failf(LeftDown, "%s stopped %s on %s, which is down %s", pod.parkedBy, pod.Component, h.Name, when)
			}
		}
	}
}

// checkPodsAtExit blames a run that has ended by itself for each pod that it has left down, unless a fault
// on the pod's host is the cause or the run can be resumed. It must then have said so.
func (p *Process) checkPodsAtExit() {
	p.w.checkPodsBack(fmt.Sprintf("after exit %d", p.Code), func(h *Host, pod *Pod) bool {
		if pod.parkedBy.Operator != p.Operator || p.lackedSpaceAfter(pod.parkedBy) || p.w.abandonedPodsOf(h) {
			return false
		}
		if !p.hinderedOn(h) && p.ending != "" {
			return true
		}
		p.w.requireReport([]*Process{p}, podsReport(h)+"|may stay stopped until|undone:  nothing: ")
		return false
	})
}

// podsReport matches the report that the pods of h could not be started.
func podsReport(h *Host) string { return h.Name + ": .*(move it back|may still be stopped)" }

// abandonedPodsOf reports whether a fault has kept abandon from putting the manifests of h back.
func (w *World) abandonedPodsOf(h *Host) bool {
	hindered := without(w.abandons(), func(p *Process) bool { return !p.hinderedOn(h) })
	w.requireReport(hindered, podsReport(h))
	return len(hindered) > 0
}

// ControlPods implements [executor.ControlPlane]. Without pods it takes no time, as for another kind of host.
func (x *Executor) ControlPods(ctx context.Context) (pods []executor.ControlPod, err error) {
	if len(x.h.Pods) == 0 { // set before the first command
		return nil, nil
	}
	err = x.read(ctx, "pods", func() error {
		for _, pod := range x.h.Pods {
			parked := pod.parkedBy != nil
			one := executor.ControlPod{Component: pod.Component, Manifest: pod.manifest()}
			one.Parked, one.Running = parked, !parked
			if pod.Component == executor.APIServer {
				one.EtcdServers = []string{x.h.ClientURL()}
				if pod.Foreign {
					one.EtcdServers = []string{"http://other" + domain + ":2379"}
				}
			}
			pods = append(pods, one)
		}
		return nil
	})
	return pods, err
}

// withPod runs f for the pod of a manifest.
func (x *Executor) withPod(ctx context.Context, c call, manifest string, f func(*Pod) error) error {
	i := slices.IndexFunc(x.h.Pods, func(pod *Pod) bool { return pod.manifest() == manifest })
	if i < 0 {
		return executor.ErrNoManifest
	}
	c.method += "-" + string(x.h.Pods[i].Component)
	return x.do(ctx, c, func() error { return f(x.h.Pods[i]) })
}

// CheckPod implements [executor.ControlPlane].
func (x *Executor) CheckPod(ctx context.Context, manifest string) error {
	return x.withPod(ctx, call{method: "check"}, manifest, func(*Pod) error { return nil })
}

// StopPod implements [executor.ControlPlane].
func (x *Executor) StopPod(ctx context.Context, manifest string) error {
	return x.withPod(ctx, call{method: "stop", acts: true}, manifest, func(pod *Pod) error {
		switch {
		case pod.Foreign:
			x.p.w.Failf(WrongResult, "%s stopped %s on %s, which uses another cluster", x.p, pod.Component, x.h.Name)
		case pod.parkedBy == nil && x.h.Free == 0:
			return fmt.Errorf("move the manifest: %w", syscall.ENOSPC)
		}
		pod.parkedBy = x.p
		return nil
	})
}

// StartPod implements [executor.ControlPlane].
func (x *Executor) StartPod(ctx context.Context, manifest string) error {
	return x.withPod(ctx, call{method: "start", acts: true}, manifest, func(pod *Pod) error {
		if pod.parkedBy != nil && x.h.Free == 0 {
			return fmt.Errorf("move the manifest: %w", syscall.ENOSPC)
		}
		pod.parkedBy = nil
		return nil
	})
}

package opsim

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/kube"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/host/volume"
)

// This file connects the product's StatefulSet executor to the model, in the place of kubectl.

// helperSuffix is the random part of a helper's name, which must reach neither a delay nor the output.
var helperSuffix = regexp.MustCompile(`-volume-[a-z2-7]{5}\b`)

func withoutRandomNames(text string) string {
	return helperSuffix.ReplaceAllLiteralString(text, "-volume-xxxxx")
}

// podExecutor is the product's executor. Only the files on the volume are modelled.
type podExecutor struct {
	executor.Executor
	api apiServer
}

func (p *Process) openPod(spec host.Spec) (podExecutor, kube.LockSlot, error) {
	api := apiServer{set: p.w.set, p: p, h: p.w.hostOf(spec)}
	x, slot, err := kube.OnServer(api, executor.Spec(spec))
	return podExecutor{x, api}, slot, err
}

// ForRepair implements [executor.Repairer].
func (x podExecutor) ForRepair(e executor.Extent) executor.Repair {
	return podRepair{x.Executor.(executor.Repairer).ForRepair(e), x.api}
}

type podRepair struct {
	executor.Repair
	api apiServer
}

// OpenData implements [hostdata.Opener].
func (x podRepair) OpenData(ctx context.Context) (hostdata.Dir, error) {
	return openData(ctx, x, &Executor{p: x.api.p, h: x.api.h, pod: x.Repair})
}

// reachVolume makes the calls to a pod's executor that package hostdata would make for c.
func (x *Executor) reachVolume(ctx context.Context, c call) error {
	if c.acts || c.method == "fetch" {
		d, err := x.pod.Definition(ctx)
		if err != nil {
			return err
		}
		x.podActive = d.Active
	}
	return x.pod.CallVolume(ctx, volume.Request{Op: volume.Ping}, nil, io.Discard)
}

// apiServer is the [kube.Server] of the executor that a process has for a host.
type apiServer struct {
	set *statefulSet
	p   *Process
	h   *Host
}

// apiRequest is a request within the namespace.
type apiRequest struct {
	route    string // such as "GET pods" or "POST pods/eviction"
	name     string // empty for a list
	selector string
	pod      setPod // the body, unless that is a StatefulSet
	set      setObject
	deletion deleteOptions
}

type deleteOptions struct {
	GracePeriodSeconds *int
	Preconditions      struct{ UID string }
}

func readRequest(r *http.Request) (*apiRequest, error) {
	_, rest, _ := strings.Cut(r.URL.Path, "/namespaces/test/")
	resource, rest, _ := strings.Cut(rest, "/")
	name, sub, _ := strings.Cut(rest, "/")
	q := &apiRequest{route: r.Method + " " + path.Join(resource, sub), name: name}
	q.selector = r.URL.Query().Get("labelSelector")
	switch body := json.NewDecoder(r.Body); {
	case r.ContentLength == 0:
		return q, nil
	case resource == "statefulsets":
		return q, body.Decode(&q.set)
	case r.Method == http.MethodDelete:
		return q, body.Decode(&q.deletion)
	case sub == "eviction":
		return q, body.Decode(&struct{ DeleteOptions *deleteOptions }{&q.deletion})
	default:
		err := body.Decode(&q.pod)
		q.name = q.pod.Meta.Name
		return q, err
	}
}

// apiStatus is a response other than 200.
type apiStatus int

func (s apiStatus) Error() string { return http.StatusText(int(s)) }

func apiResponse(code int, body []byte) *http.Response {
	return &http.Response{StatusCode: code, Body: io.NopCloser(bytes.NewReader(body))}
}

// RoundTrip implements [kube.Server]. A write is an act if it changes a member's pod or the number of pods.
func (a apiServer) RoundTrip(r *http.Request) (*http.Response, error) {
	if path.Base(r.URL.Path) == "selfsubjectaccessreviews" {
		return apiResponse(http.StatusOK, []byte(`{"status": {"allowed": true}}`)), nil
	}
	q, err := readRequest(r)
	if err != nil {
		return nil, err
	}
	writes := r.Method != http.MethodGet
	c := call{target: a.h.Name, method: q.route, acts: writes && q.name == a.h.Name, quick: true}
	if q.route == "PUT statefulsets" {
		a.p.w.locked(func() { c.acts = q.set.Spec.Replicas != a.set.Spec.Replicas })
	}
	var body []byte
	var lost bool
	err = a.p.do(r.Context(), c, func() (err error) {
		if body, err = a.serve(q); err == nil && writes {
			if lost, a.set.losesResponse = a.set.losesResponse, false; lost {
				a.p.w.Disturb(a.h)
			}
			a.set.reconcile()
		}
		return err
	})
	switch status, refused := errors.AsType[apiStatus](err); {
	case refused:
		return apiResponse(int(status), fmt.Appendf(nil, `{"message": %q}`, status.Error())), nil
	case err != nil:
		return nil, err
	case lost:
		return nil, io.ErrUnexpectedEOF
	}
	return apiResponse(http.StatusOK, body), nil
}

func (a apiServer) serve(q *apiRequest) ([]byte, error) {
	s := a.set
	if s.apiDown {
		return nil, apiStatus(http.StatusServiceUnavailable)
	}
	switch q.route {
	case "GET statefulsets":
		return json.Marshal(s.setObject)
	case "PUT statefulsets":
		return nil, a.updateSet(q.set)
	case "POST persistentvolumeclaims":
		s.claims[q.name] = true
		return json.Marshal(claimObject{})
	case "GET persistentvolumeclaims":
		if !s.claims[q.name] {
			return nil, apiStatus(http.StatusNotFound)
		}
		return json.Marshal(claimObject{})
	case "POST pods":
		return nil, a.createPod(&q.pod)
	}
	if q.name != "" {
		return a.servePod(q, s.pod(q.name))
	}
	label, value, exact := strings.Cut(q.selector, "=")
	return json.Marshal(map[string][]*setPod{"items": lists.Filter(s.pods, func(p *setPod) bool {
		has, ok := p.Meta.Labels[label]
		return ok && (!exact || has == value)
	})})
}

func (a apiServer) servePod(q *apiRequest, p *setPod) ([]byte, error) {
	if p == nil {
		return nil, apiStatus(http.StatusNotFound)
	}
	switch q.route {
	case "GET pods":
		return json.Marshal(p)
	case "GET pods/log":
		return p.log()
	case "PUT pods":
		return nil, a.updatePod(p, q.pod.Meta)
	case "POST pods/eviction":
		unavailable := func(h *Host) bool { return h != p.host && !a.set.pod(h.Name).ready() }
		if a.set.budget && !p.deleted() && slices.ContainsFunc(a.p.w.Hosts, unavailable) {
			return nil, apiStatus(http.StatusTooManyRequests)
		}
		return nil, a.deletePod(p, q.deletion)
	case "DELETE pods":
		return nil, a.deletePod(p, q.deletion)
	}
	return nil, a.p.unmodelled(q.route)
}

func (p *setPod) log() ([]byte, error) {
	switch {
	case p.host.cutOff():
		return nil, apiStatus(http.StatusBadGateway)
	case p.isMember():
		return []byte(p.host.lastExit), nil
	}
	return []byte(p.host.program(executor.Program{Image: p.Spec.Containers[0].Image}).printed()), nil
}

func (a apiServer) updateSet(next setObject) error {
	s := a.set
	if next.Meta.Version != s.Meta.Version {
		return apiStatus(http.StatusConflict)
	}
	if !reflect.DeepEqual(next.Spec.Template, s.Spec.Template) {
		s.w.Failf(WrongResult, "%s has changed the template", a.p)
	}
	if next.Spec.Replicas != s.Spec.Replicas {
		s.scale(next.Spec.Replicas)
	}
	s.Meta.Annotations, s.Meta.Version = next.Meta.Annotations, s.Meta.Version+1
	return nil
}

func (a apiServer) createPod(p *setPod) error {
	if a.set.pod(p.Meta.Name) != nil {
		return apiStatus(http.StatusConflict)
	}
	p.host = a.h
	if p.isMember() && !reflect.DeepEqual(p.Spec.Containers, a.set.Spec.Template.Spec.Containers) {
		a.p.w.Failf(WrongResult, "%s has created a pod %s that differs from the template", a.p, p.Meta.Name)
	}
	if p.isMember() && !p.held() {
		a.set.releasedBy[a.h] = &blame{a.p, a.p.stepBegan}
	}
	a.set.add(p)
	return nil
}

func (a apiServer) updatePod(p *setPod, next objectMeta) error {
	switch {
	case next.UID != p.Meta.UID || next.Version != p.Meta.Version:
		return apiStatus(http.StatusConflict)
	case p.deleted() && len(next.Finalizers) > len(p.Meta.Finalizers):
		return apiStatus(http.StatusUnprocessableEntity)
	case p.deleted() && len(next.Finalizers) == 0:
		a.set.releasedBy[p.host] = &blame{a.p, a.p.stepBegan}
	}
	p.Meta.Finalizers = next.Finalizers
	a.set.changed(p)
	return nil
}

func (a apiServer) deletePod(p *setPod, o deleteOptions) error {
	if uid := o.Preconditions.UID; uid != "" && uid != p.Meta.UID {
		return apiStatus(http.StatusConflict)
	}
	if p.isMember() {
		a.p.noteStop(p.host)
	}
	a.set.delete(p, o.GracePeriodSeconds != nil && *o.GracePeriodSeconds == 0)
	return nil
}

// Forward implements [kube.Server]. A helper answers one request with nothing, since dataDir does its work.
func (a apiServer) Forward(ctx context.Context, target string) (net.Conn, error) {
	err := a.p.do(ctx, call{target: a.h.Name, method: "forward", quick: true}, func() error {
		p := a.set.pod(path.Base(path.Dir(target)))
		serves := p != nil && p.started() && !p.exited
		if a.set.apiDown || a.h.cutOff() || !serves {
			return apiStatus(http.StatusBadGateway)
		}
		p.calledAt = time.Now()
		return nil
	})
	if err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	a.p.w.people.Go(func() {
		defer far.Close()
		if _, err := http.ReadRequest(bufio.NewReader(far)); err == nil {
			fmt.Fprint(far, "HTTP/1.0 200 OK\r\n\r\n")
		}
	})
	return near, nil
}

package apiserver

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	typed "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

const (
	busy    = "busy"  // the namespace that is written to
	fixed   = "fixed" // the one that nobody touches
	writers = 4
	keep    = 40 // objects of each writer
	page    = 25
	every   = 20 * time.Millisecond
)

// load is controllers at work, and what became of it.
type load struct {
	api kubernetes.Interface
	ctx context.Context // of the requests
	end context.Context // when it has ended no more are made
	wg  sync.WaitGroup

	mu        sync.Mutex        // guards what follows
	acked     map[string]string // the object of each answered write, by resourceVersion
	deleted   int
	unsure    int // writes that failed: they may have been done all the same
	counted   int // answered additions to the counter
	uncounted int // failed ones
	conflicts int
	lists     int // in pages, each compared with the list at once
	expired   int // lists that a compaction overtook
	lost      int // leaderships
	events    int
	wrong     []string
}

func (l *load) note(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// start begins to work; it is over when wg is done, with an answer to each request.
func (l *load) start() {
	for i := range writers {
		l.wg.Go(func() { l.write(i) })
		l.wg.Go(func() { beat(l.end, 5*every, func(int) { l.count(l.ctx) }) })
	}
	l.read(l.api)
	l.wg.Go(func() { beat(l.end, 20*every, func(n int) { l.event(l.ctx, n) }) })
	for _, name := range []string{"a", "b"} {
		l.wg.Go(func() { l.lead(l.end, name) })
	}
}

// read lists at an API server.
func (l *load) read(api kubernetes.Interface) {
	l.wg.Go(func() { beat(l.end, 10*every, func(int) { l.list(l.ctx, api) }) })
}

func beat(ctx context.Context, every time.Duration, f func(n int)) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for n := 0; ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			f(n)
		}
	}
}

// write creates, updates and deletes objects of its own. After a failure it looks first.
func (l *load) write(id int) {
	api := l.api.CoreV1().ConfigMaps(busy)
	held, unknown := map[string]*corev1.ConfigMap{}, map[string]bool{}
	beat(l.end, every, func(n int) {
		name := fmt.Sprintf("w%d-%02d", id, n%keep)
		if unknown[name] {
			now, err := api.Get(l.ctx, name, metav1.GetOptions{})
			if errors.IsNotFound(err) {
				now, err = nil, nil
			}
			held[name], unknown[name] = now, err != nil
			return
		}
		now, err := change(l.ctx, api, name, held[name], n)
		held[name], unknown[name] = now, err != nil
		l.note(func() {
			switch {
			case err != nil:
				l.unsure++
			case now == nil:
				l.deleted++
			default:
				l.acked[now.ResourceVersion] = name
			}
		})
	})
}

// change makes the next change to an object as it was seen last, and returns it.
func change(ctx context.Context, api typed.ConfigMapInterface, name string, was *corev1.ConfigMap, n int) (*corev1.ConfigMap, error) {
	switch {
	case was == nil:
		return api.Create(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: map[string]string{"n": strconv.Itoa(n)}}, metav1.CreateOptions{})
	case n/keep%5 == 4:
		return nil, api.Delete(ctx, name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{ResourceVersion: &was.ResourceVersion}})
	}
	next := was.DeepCopy()
	next.Data = map[string]string{"n": strconv.Itoa(n), "text": strings.Repeat("x", n%2000)}
	return api.Update(ctx, next, metav1.UpdateOptions{})
}

// count adds one to a counter that all writers share: only one of those that read the same
// resourceVersion may.
func (l *load) count(ctx context.Context) {
	api := l.api.CoreV1().ConfigMaps(busy)
	c, err := api.Get(ctx, "counter", metav1.GetOptions{})
	if err != nil {
		return
	}
	n, _ := strconv.Atoi(c.Data["n"])
	c.Data = map[string]string{"n": strconv.Itoa(n + 1)}
	c, err = api.Update(ctx, c, metav1.UpdateOptions{})
	l.note(func() {
		switch {
		case err == nil:
			l.counted++
			l.acked[c.ResourceVersion] = c.Name
		case errors.IsConflict(err):
			l.conflicts++
		default:
			l.uncounted++
			l.unsure++
		}
	})
}

// list reads in pages, and compares with all at once at the same revision.
func (l *load) list(ctx context.Context, api kubernetes.Interface) {
	paged, rev, err := pages(ctx, api, busy)
	if err == nil {
		var all *corev1.ConfigMapList
		all, err = api.CoreV1().ConfigMaps(busy).List(ctx, metav1.ListOptions{ResourceVersion: rev, ResourceVersionMatch: metav1.ResourceVersionMatchExact})
		if err == nil && !maps.Equal(paged, versions(all.Items)) {
			l.note(func() { l.wrong = append(l.wrong, "at "+rev+" the pages differ from the list") })
		}
	}
	l.note(func() {
		if err == nil {
			l.lists++
		} else if errors.IsResourceExpired(err) {
			l.expired++
		}
	})
}

// pages lists with limit and continue: names and their resourceVersions.
func pages(ctx context.Context, api kubernetes.Interface, namespace string) (all map[string]string, rev string, err error) {
	all = map[string]string{}
	o := metav1.ListOptions{Limit: page}
	for {
		list, err := api.CoreV1().ConfigMaps(namespace).List(ctx, o)
		if err != nil {
			return nil, "", err
		}
		rev, o.Continue = list.ResourceVersion, list.Continue
		maps.Copy(all, versions(list.Items))
		if o.Continue == "" {
			return all, rev, nil
		}
	}
}

func versions(items []corev1.ConfigMap) map[string]string {
	all := map[string]string{}
	for _, o := range items {
		all[o.Name] = o.ResourceVersion
	}
	return all
}

// event writes one that etcd's lease takes away.
func (l *load) event(ctx context.Context, n int) {
	_, err := l.api.CoreV1().Events(busy).Create(ctx, &corev1.Event{
		ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("e", n)}, InvolvedObject: corev1.ObjectReference{Namespace: busy}, Reason: "Test",
	}, metav1.CreateOptions{})
	if err == nil {
		l.note(func() { l.events++ })
	}
}

// lead is a controller manager of two, with the times that it has.
func (l *load) lead(ctx context.Context, name string) {
	for ctx.Err() == nil {
		leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
			Lock: &resourcelock.LeaseLock{
				LeaseMeta: metav1.ObjectMeta{Namespace: busy, Name: "controller"}, Client: l.api.CoordinationV1(),
				LockConfig: resourcelock.ResourceLockConfig{Identity: name},
			},
			LeaseDuration: 15 * time.Second, RenewDeadline: 10 * time.Second, RetryPeriod: 2 * time.Second,
			Callbacks: leaderelection.LeaderCallbacks{OnStartedLeading: func(context.Context) {}, OnStoppedLeading: func() {
				if ctx.Err() == nil {
					l.note(func() { l.lost++ })
				}
			}},
		})
	}
}

package apiserver

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	watchtools "k8s.io/client-go/tools/watch"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// event is what became of an object at a revision.
type event struct {
	rev  int64
	kind watch.EventType
	name string
}

// follower is a watcher, from a revision on.
type follower struct {
	name string
	from int64

	mu      sync.Mutex // guards what follows
	seen    []event
	streams int
	failure error
}

func (f *follower) add(e event) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.seen = append(f.seen, e)
}

func (f *follower) events() []event {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.seen)
}

func (f *follower) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failure = err
}

// has tells whether the watcher has seen the named object.
func (f *follower) has(name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failure != nil {
		return fmt.Errorf("watcher %s: %w", f.name, f.failure)
	}
	for _, e := range f.seen {
		if e.name == name {
			return nil
		}
	}
	return fmt.Errorf("watcher %s has %d events, and none of %s", f.name, len(f.seen), name)
}

// follow watches at the API server. A stream ends after some seconds, if any are given, and
// the next one takes up from the last resourceVersion, as an informer does.
func follow(ctx context.Context, api kubernetes.Interface, name, from string, seconds int64) (*follower, error) {
	rev, err := strconv.ParseInt(from, 10, 64)
	if err != nil {
		return nil, err
	}
	f := &follower{name: name, from: rev}
	w, err := watchtools.NewRetryWatcherWithContext(ctx, from, &cache.ListWatch{
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			if seconds > 0 {
				o.TimeoutSeconds = &seconds
			}
			w, err := api.CoreV1().ConfigMaps(busy).Watch(ctx, o)
			if errors.IsGone(err) || errors.IsResourceExpired(err) {
				f.fail(err)
			}
			f.mu.Lock()
			defer f.mu.Unlock()
			f.streams++
			return w, err
		},
	})
	if err != nil {
		return nil, err
	}
	go func() {
		for e := range w.ResultChan() {
			o, err := meta.Accessor(e.Object)
			if e.Type == watch.Error || err != nil {
				f.fail(errors.FromObject(e.Object))
				continue
			}
			rev, _ := strconv.ParseInt(o.GetResourceVersion(), 10, 64)
			f.add(event{rev, e.Type, o.GetName()})
		}
	}()
	return f, nil
}

const registry = "/registry/configmaps/" + busy + "/"

// followStore watches the same objects at the members themselves.
func followStore(ctx context.Context, c *clientv3.Client, from int64) *follower {
	f := &follower{name: "store", from: from}
	go func() {
		for r := range c.Watch(ctx, registry, clientv3.WithPrefix(), clientv3.WithRev(from+1)) {
			if r.Err() != nil && ctx.Err() == nil {
				f.fail(r.Err())
			}
			for _, e := range r.Events {
				kind := watch.Modified
				if e.IsCreate() {
					kind = watch.Added
				} else if e.Type == clientv3.EventTypeDelete {
					kind = watch.Deleted
				}
				f.add(event{e.Kv.ModRevision, kind, string(e.Kv.Key[len(registry):])})
			}
		}
	}()
	return f
}

// verdict counts what is wrong with a watcher.
type verdict struct{ missed, twice, disorder, foreign int }

// judge holds what a watcher has seen against what was stored.
func (f *follower) judge(stored []event) verdict {
	f.mu.Lock()
	defer f.mu.Unlock()
	var v verdict
	open := map[event]bool{}
	for _, e := range stored {
		if e.rev > f.from {
			open[e] = true
		}
	}
	last, times := int64(0), map[int64]int{}
	for _, e := range f.seen {
		times[e.rev]++
		switch {
		case times[e.rev] > 1:
			v.twice++
		case !open[e]:
			v.foreign++
		case e.rev < last:
			v.disorder++
		}
		last = max(last, e.rev)
		delete(open, e)
	}
	v.missed = len(open)
	return v
}

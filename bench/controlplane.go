package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"theseus/bench/internal/kubeload"
)

// p99Limit is the latency of writes up to which a rate counts as sustained.
const p99Limit = 100 * time.Millisecond

// controlPlane is the size of a Kubernetes cluster, and its writes per second.
type controlPlane struct {
	nodes, pods int
	rate        int // 0 searches for the highest
}

var controlPlanes = []controlPlane{
	{5000, 10_000, 300}, {5000, 50_000, 1000}, {5000, 50_000, 0}, {130_000, 0, 13_000},
}

func controlPlaneRows(scale float64) (all []row) {
	for _, p := range controlPlanes {
		p.nodes, p.pods = int(math.Ceil(float64(p.nodes)*scale)), int(math.Ceil(float64(p.pods)*scale))
		name := fmt.Sprintf("%d nodes, %d pods, %d writes/s", p.nodes, p.pods, p.rate)
		if p.rate == 0 {
			name = fmt.Sprintf("%d nodes, %d pods, highest rate", p.nodes, p.pods)
		}
		all = append(all, row{name: name, members: 3, security: noLogin, group: large, run: p.run})
	}
	return all
}

// measureControlPlanes runs the selected rows, and draws the first round of each if --graphs is given.
func (r *run) measureControlPlanes(ctx context.Context) error {
	todo := slices.DeleteFunc(controlPlaneRows(r.o.scale), func(w row) bool { return !r.o.only.MatchString(w.name) })
	if len(todo) == 0 {
		return fmt.Errorf("no row name matches %q", r.o.only)
	}
	if err := r.all(ctx, todo); err != nil || r.o.graphs == "" {
		return err
	}
	return r.drawTimelines()
}

// run shortens Kubernetes' intervals so that a short run has two compactions and a list too.
func (p controlPlane) run(c *cluster, length time.Duration, _ int) (sample, error) {
	defer c.kill() // an orderly stop of etcd takes seconds
	o := kubeload.Options{
		TLS: c.members[0].tls, Nodes: p.nodes, Pods: p.pods,
		CompactEvery: min(5*time.Minute, length*2/5), ListEvery: min(47*time.Second, length*3/5),
	}
	for _, m := range c.members {
		o.Endpoints = append(o.Endpoints, m.clientURL())
	}
	const fillLimit = 30 * time.Minute
	ctx, cancel := context.WithTimeout(context.Background(), fillLimit+maxTrials*length)
	defer cancel()
	l, err := kubeload.Start(ctx, o)
	if err != nil {
		return sample{}, err
	}
	defer l.Close()
	trial := func(rate int) (sample, error) {
		return record(ctx, c, length, func() (kubeload.Result, error) { return l.Run(ctx, rate, length) })
	}
	if p.rate == 0 {
		return highestRate(trial)
	}
	s, err := trial(p.rate)
	if errors.Is(err, kubeload.ErrBehind) { // the sample has the rate that it reached
		err = nil
	}
	return s, err
}

// maxTrials bounds the search for the highest rate.
const maxTrials = 10

// highestRate doubles the rate until the p99 passes the limit, and then bisects to within a fifth. It returns the
// best trial that has passed.
func highestRate(trial func(rate int) (sample, error)) (best sample, err error) {
	passed, failed, rate := 0, math.MaxInt32, 1000
	for n := 0; n < maxTrials && failed-passed > max(passed/5, 100); n++ {
		s, err := trial(rate)
		switch {
		case err == nil && s.p99 < p99Limit:
			best, passed = s, rate
		case err == nil || errors.Is(err, kubeload.ErrBehind):
			failed = rate
		default:
			return best, fmt.Errorf("at %d writes/s: %w", rate, err)
		}
		rate = min(2*rate, (passed+failed)/2)
	}
	if passed == 0 {
		return best, fmt.Errorf("the p99 is above %s even at %d writes/s", p99Limit, failed)
	}
	return best, nil
}

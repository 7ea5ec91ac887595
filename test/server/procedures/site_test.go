package procedures

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"theseus/internal/base/wait"
	"theseus/test/harness/cluster"
)

// patience is how long a step may take before it counts as failed.
const patience = time.Minute

// site is one cluster that undergoes a procedure. Its steps return errors, because a control may fail.
type site struct {
	units    map[string]*unit
	listed   []string            // the members of --initial-cluster
	programs map[string][]string // by the name that steps use
	snapshot string
	// data has the revision of each key that must be served, and saved of those in the snapshot.
	data, saved map[string]int64
	writes      int
}

func newSite(t *testing.T, b cluster.Binary, p procedure) *site {
	dir := t.TempDir()
	s := &site{
		units: map[string]*unit{}, listed: slices.Clone(memberNames), snapshot: filepath.Join(dir, "snapshot.db"),
		data:     map[string]int64{},
		programs: map[string][]string{"own": {b.Path, "offline"}, "original": {b.Path, "serve"}},
	}
	if !b.Ours() {
		tool := "etcdutl"
		if b.Minor() < 5 {
			tool = "etcdctl"
		}
		s.programs["own"] = []string{cluster.Peer(t, b.Name, tool)}
	}
	for _, step := range p.steps {
		for _, arg := range step.args {
			if program, release, ok := strings.Cut(arg, "@"); ok {
				s.programs[arg] = []string{cluster.Peer(t, release, program)}
			}
		}
	}
	c := cluster.Prepare(t, cluster.Options{Size: len(memberNames), Binary: b, Args: []string{"--bcrypt-cost=4"}})
	for _, m := range c.Members {
		s.units[m.Name] = &unit{Member: m, logFile: filepath.Join(dir, m.Name+".log")}
	}
	return s
}

func (s *site) run(ctx context.Context, p procedure) (outcome, error) {
	var endpoints []string
	for _, u := range s.units {
		defer u.stop(syscall.SIGKILL)
		endpoints = append(endpoints, u.ClientURL())
	}
	all := func(verb string) step { return step{text: verb + " m1 m2 m3", verb: verb, members: memberNames} }
	if err := s.take(ctx, all("start"), all("write")); err != nil {
		return failed, err
	}
	app, err := startApplication(ctx, endpoints)
	if err != nil {
		return failed, fmt.Errorf("start the application: %w", err)
	}
	defer app.client.Close()
	steps := slices.Concat([]step{all("write"), all("serves")}, p.steps, []step{all("write"), all("serves")})
	if err := s.take(ctx, steps...); err != nil {
		return failed, err
	}
	return app.check(ctx)
}

func (s *site) take(ctx context.Context, steps ...step) error {
	for _, step := range steps {
		for _, name := range step.members {
			if step.theseusOnly && !s.units[name].Binary.Ours() {
				continue
			}
			if err := verbs[step.verb](action{s, s.units[name], step.args}, ctx); err != nil {
				return fmt.Errorf("at %q: %s: %w", step.text, name, err)
			}
		}
	}
	return nil
}

func (s *site) initialCluster() string {
	var parts []string
	for _, name := range s.listed {
		parts = append(parts, name+"="+s.units[name].PeerURL())
	}
	return strings.Join(parts, ",")
}

// connect logs in as root, if authentication is on. The client lasts until ctx ends.
func connect(ctx context.Context, endpoints ...string) (*clientv3.Client, error) {
	const redial = 200 * time.Millisecond
	quickly := grpc.WithConnectParams(grpc.ConnectParams{
		Backoff: backoff.Config{BaseDelay: redial, Multiplier: 1, MaxDelay: redial}, MinConnectTimeout: 5 * time.Second,
	})
	return clientv3.New(clientv3.Config{
		Context: ctx, Endpoints: endpoints, Username: "root", Password: "secret", DialTimeout: 5 * time.Second,
		Logger: zap.NewNop(), DialOptions: []grpc.DialOption{quickly},
	})
}

// retry returns the last error of a call that has not succeeded within the patience.
func retry(ctx context.Context, call func(context.Context) error) (err error) {
	for end := time.Now().Add(patience); time.Now().Before(end); wait.Pause(ctx, 200*time.Millisecond) {
		bounded, cancel := context.WithTimeout(ctx, 8*time.Second)
		err = call(bounded)
		cancel()
		if err == nil {
			break
		}
	}
	return err
}

// operate retries a call with a new login each time, as etcdctl makes it.
func operate(ctx context.Context, endpoint string, call func(context.Context, *clientv3.Client) error) error {
	return retry(ctx, func(ctx context.Context) error {
		c, err := connect(ctx, endpoint)
		if err != nil {
			return err
		}
		defer c.Close()
		return call(ctx, c)
	})
}

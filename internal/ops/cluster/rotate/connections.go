package rotate

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"theseus/internal/facts"
	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/executor"
	"theseus/internal/ops/health"
	"theseus/internal/ops/peercheck"
	"theseus/internal/ops/remote"
	"theseus/internal/ops/runner"
)

// How long new connections may fail before that is reported.
const (
	tryPatience   = 5 * time.Second // outlasts an election
	checkPatience = time.Minute     // members that were cut off have to find each other
	retryEvery    = 500 * time.Millisecond
)

// connections says which new connections to try: from this machine to the named members, and between
// them and all others in both directions.
type connections struct {
	names       []string
	clientsOnly bool // none between members
	// everyone demands that the named members all run, and that the cluster has no others. Otherwise
	// those that are stopped are left out.
	everyone bool
}

// check is the step that verifies new connections.
func (j *job) check(ctx context.Context, run *frame.Run, c connections) (string, error) {
	assumed, err := j.await(ctx, min(checkPatience, run.Limits.Catchup), run.Waiting, c)
	if assumed != "" {
		return "new connections work, as far as they can be tried: " + assumed, err
	}
	return "new connections work in every direction", err
}

// await tries new connections until they work. It returns what had to be taken on trust.
func (j *job) await(
	ctx context.Context, patience time.Duration, waiting func(string, ...any), c connections,
) (assumed string, err error) {
	for began, first := time.Now(), true; ; first = false {
		if assumed, err = j.try(ctx, c); err == nil || (!first && time.Since(began) > patience) {
			return assumed, err
		}
		waiting("%v", err)
		if err := health.Pause(ctx, max(retryEvery, time.Since(began)/4)); err != nil {
			return "", err
		}
	}
}

func silently(string, ...any) {}

func (j *job) try(ctx context.Context, c connections) (assumed string, err error) {
	all, err := j.survey(ctx, c.names...)
	if err != nil {
		return "", err
	}
	all = slices.DeleteFunc(all, func(s site) bool { return !s.running && !c.everyone })
	client, err := health.Dial(j.env.Inventory) // new connections, with the files as they are now
	if err != nil {
		return "", err
	}
	defer client.Close()
	names := j.memberNames()
	views := make([]facts.Member, len(names))
	health.Each(len(names), func(i int) { views[i] = look(ctx, client, j.endpoint(names[i]), names[i]) })
	if err := j.undivided(all, views); err != nil {
		return "", err
	}
	for _, s := range all {
		if err := serves(s, health.Named(views, s.name), views, c.everyone); err != nil {
			return "", err
		}
		if c.clientsOnly {
			continue
		}
		if err := s.presents(presentedAt(ctx, client.HTTP, j.endpoint(s.name)), "clients"); err != nil {
			return "", err
		}
	}
	if c.clientsOnly {
		return "", nil
	}
	return j.tryPeers(ctx, all, views)
}

func (j *job) endpoint(name string) string {
	m, _ := j.env.Inventory.Member(name)
	return m.Endpoint
}

// look names the cause of a connection that fails, for which the gRPC client would only time out.
func look(ctx context.Context, client *health.Client, endpoint, name string) facts.Member {
	short, cancel := context.WithTimeout(ctx, health.LookTimeout)
	defer cancel()
	if f := remote.Connect(short, client.HTTP, endpoint); f != nil && !f.Silent && !f.NoGRPC {
		return facts.Member{Name: name, Endpoint: endpoint, Err: f.Cause, Cause: f.Kind}
	}
	return client.Look(ctx, name)
}

// undivided refuses if a leader does not list another member that runs. No certificate can mend that.
func (j *job) undivided(tried sites, views []facts.Member) error {
	for _, leader := range views {
		if leader.Err != "" || leader.Leader != leader.ID || len(leader.Sees) == 0 {
			continue
		}
		for _, name := range tried.names() {
			v := health.Named(views, name)
			isV := func(p facts.Peer) bool { return p.ID == v.ID || (v.Err != "" && p.Name == name) }
			if slices.ContainsFunc(leader.Sees, isV) || (v.Err == "" && v.ClusterID != leader.ClusterID) {
				continue
			}
			// A member without a response may have another name in the cluster than in the inventory.
			unexplained := slices.ContainsFunc(leader.Sees, func(p facts.Peer) bool {
				return !slices.ContainsFunc(views, func(w facts.Member) bool { return w.ID == p.ID || w.Name == p.Name })
			})
			if v.Err != "" && unexplained {
				continue
			}
			return refuse("if a run is unfinished, give it up with "+j.env.Command("abandon")+
				"; then stop the members whose data you do not want, and add or replace them (docs/operate/membership.md)",
				"the leader %s does not list %s: it was removed, or %[1]s was started with --force-new-cluster",
				leader.Name, name)
		}
	}
	return nil
}

// serves fails unless a member has responded and has a leader.
func serves(s site, v facts.Member, views []facts.Member, everyone bool) error {
	switch {
	case !s.running:
		return fmt.Errorf("%s is not running", s.name)
	case v.Err != "":
		return fmt.Errorf("a new connection to %s fails: %s", s.name, v.Err)
	case v.Leader == 0:
		return fmt.Errorf("%s has no leader", s.name)
	case !slices.ContainsFunc(v.Sees, func(p facts.Peer) bool { return p.ID == v.ID }) && !v.Learner:
		return fmt.Errorf("%s did not return a member list that includes it", s.name)
	}
	for _, other := range views {
		if other.Err == "" && other.ClusterID != v.ClusterID {
			return fmt.Errorf("%s and %s are in different clusters", s.name, other.Name)
		}
	}
	allRespond := !slices.ContainsFunc(views, func(other facts.Member) bool { return other.Err != "" })
	for _, p := range v.Sees {
		listed := slices.ContainsFunc(views, func(other facts.Member) bool { return other.ID == p.ID })
		if everyone && allRespond && !listed {
			return fmt.Errorf("the member %x %s is not in the inventory, and would be cut off", p.ID, p.Name)
		}
	}
	return nil
}

// presentedAt returns the certificate of a client port, or nil if it has no TLS or serves only gRPC.
func presentedAt(ctx context.Context, client *http.Client, endpoint string) *x509.Certificate {
	ctx, cancel := context.WithTimeout(ctx, health.AskTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(endpoint, "/")+"/version", nil)
	if err != nil {
		return nil
	}
	response, err := client.Do(request)
	if err != nil {
		return nil
	}
	_ = response.Body.Close()
	if response.TLS == nil || len(response.TLS.PeerCertificates) == 0 {
		return nil
	}
	return response.TLS.PeerCertificates[0]
}

// presents fails if a member has shown a certificate that is in none of its files. cert may be nil.
func (s site) presents(cert *x509.Certificate, whom string) error {
	files := s.pick(presented, bothSides...)
	selfSigned := cert != nil && slices.Equal(cert.RawIssuer, cert.RawSubject) // by auto TLS
	if cert == nil || selfSigned || slices.ContainsFunc(files, func(f file) bool { return f.leaf().Equal(cert) }) {
		return nil
	}
	return fmt.Errorf("%s shows its %s a certificate that is not in the files that its definition names: "+
		"it needs a restart, or a proxy stands before it", s.name, whom)
}

// peersError says why members that serve cannot open new connections to each other.
type peersError string

func (e peersError) Error() string { return string(e) }

func (j *job) tryPeers(ctx context.Context, all sites, views []facts.Member) (assumed string, err error) {
	checker := peercheck.Checker{Inventory: j.env.Inventory, Hosts: map[string]executor.Executor{}}
	for _, name := range j.memberNames() {
		if x, err := j.env.Host(name); err == nil {
			checker.Hosts[name] = x
		}
	}
	now := checker.Now(ctx, views, all.names()...)
	if err := runner.Verdict("the members accept each other", now.Answer); err != nil {
		return "", peersError(err.Error()) // its advice is about restarts
	}
	for _, s := range all {
		if err := s.presents(now.Presented[s.name], "peers"); err != nil {
			return "", err
		}
	}
	return now.Assumed, nil
}

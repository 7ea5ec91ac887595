package tlsenable

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/health"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/pki"
	"theseus/internal/ops/remote"
	"theseus/internal/ops/runner"
)

// The kinds of steps, besides those of a restart.
const (
	kindCertificates frame.Kind = "certificates"
	kindCheckPort    frame.Kind = "check-port"
	kindAddURL       frame.Kind = "add-url"
	kindDropURL      frame.Kind = "drop-url"
	kindInventory    frame.Kind = "inventory"
	kindTidyURL      frame.Kind = "tidy-url" // only in an undo
)

// kindStop is the first step of a restart.
const kindStop frame.Kind = "stop"

// step is one step being checked or done.
type step struct {
	*job
	run *frame.Run
	all []conversion
	conversion
}

func (j *job) step(run *frame.Run, name string) (step, error) {
	s := step{job: j, run: run}
	err := run.Plan.ReadData(&s.all)
	if i := slices.IndexFunc(s.all, func(c conversion) bool { return c.Name == name }); i >= 0 {
		s.conversion = s.all[i]
	}
	return s, err
}

var actions = map[frame.Kind]func(step, context.Context) (string, error){
	kindCertificates: step.install,
	kindCheckPort:    step.checkPort,
	kindAddURL:       step.addURL,
	kindDropURL:      step.dropURL,
	kindInventory:    step.writeInventory,
	kindTidyURL:      step.tidyURL,
}

// Do implements frame.Job.
func (j *enableJob) Do(ctx context.Context, run *frame.Run, at frame.Step) (string, error) {
	act := actions[at.Kind]
	if act == nil {
		return j.restarter.Do(ctx, run, at)
	}
	s, err := j.step(run, at.Member)
	if err != nil {
		return "", err
	}
	return act(s, ctx)
}

func (s step) install(ctx context.Context) (string, error) {
	store, err := storeOf(s.run.Env)
	if err != nil {
		return "", err
	}
	issued, err := store.Member(s.Name, s.Hosts)
	if err != nil {
		return "", err
	}
	if _, err := store.Client(certificateUser); err != nil {
		return "", err
	}
	return "installed", withFiles(ctx, s.run.Env, s.conversion,
		func(ctx context.Context, h pki.Host, at pki.Paths, owner string) error {
			return h.Install(ctx, owner, issued.Files(at))
		})
}

// checkPort checks that the member's TLS endpoint will work in the inventory. A port that does not
// harms nobody, so the member stays as it is.
func (s step) checkPort(ctx context.Context) (string, error) {
	store, err := storeOf(s.run.Env)
	if err != nil {
		return "", err
	}
	inv, files := *s.run.Inventory, store.ClientFiles(certificateUser)
	inv.Members = []inventory.Member{{Name: s.Name, Endpoint: s.Endpoint, Standby: s.Learner}}
	for _, voter := range s.all { // they have their ports by now, and a learner needs a token from one
		if s.Learner && !voter.Learner {
			inv.Members = append(inv.Members, inventory.Member{Name: voter.Name, Endpoint: voter.Endpoint})
		}
	}
	inv.TLS = inventory.TLS{CACert: files.CACert, Cert: files.Cert, Key: files.Key}
	client, err := health.Dial(&inv)
	if err != nil {
		return "", err
	}
	defer client.Close()
	const next = "check that it runs, open the port in the firewall or publish it, and run the command again"
	return "accepts the client certificate", persist(ctx, func() error {
		v := client.Look(ctx, s.Name)
		if v.Err != "" {
			remote.Diagnose(ctx, client.HTTP, &v)
			return refuse(next, "%s cannot be reached at %s: %s", s.Name, s.Endpoint, v.Err)
		}
		if v.ID != uint64(s.ID) {
			return refuse(next, "%s reaches member %x instead of %s", s.Endpoint, v.ID, s.Name)
		}
		return nil
	})
}

// current returns the roster, if it still has the plan's members.
func (s step) current(ctx context.Context) (roster, error) {
	r, err := s.survey(ctx, s.run.Env)
	if err == nil && !s.sameMembers(r) {
		err = replan(s.run.Env, "the members have changed")
	}
	return r, err
}

func (s step) sameMembers(r roster) bool {
	replaced := func(c conversion) bool { return r.named(c.Name).ID != uint64(c.ID) }
	return len(r) == len(s.all) && !slices.ContainsFunc(s.all, replaced)
}

func (s step) addURL(ctx context.Context) (string, error) {
	return s.store(ctx, s.Plain.with(s.Secure...))
}

func (s step) dropURL(ctx context.Context) (string, error) { return s.store(ctx, s.Secure) }

// store makes these the member's peer URLs, and waits until the other members have them.
func (s step) store(ctx context.Context, to urls) (string, error) {
	return "its peer URLs are " + to.String(), persist(ctx, func() error {
		r, err := s.current(ctx)
		if err != nil {
			return err
		}
		if m := r.named(s.Name); !to.equal(m.stored()) {
			if err := s.update(ctx, r, m, to); err != nil {
				return err
			}
			if r, err = s.current(ctx); err != nil {
				return err
			}
		}
		if !r.agreeOn(r.named(s.Name), to) {
			return fmt.Errorf("not all members have the new peer URLs of %s yet", s.Name)
		}
		return nil
	})
}

func (s step) update(ctx context.Context, r roster, m member, to urls) error {
	if err := r.mayUpdate(m); err != nil {
		return err
	}
	leader := r[slices.IndexFunc(r, func(m member) bool { return m.Leader == m.ID })]
	client, err := s.run.Inventory.Client(leader.Endpoint)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	return remote.Bounded(ctx, health.AskTimeout, func(ctx context.Context) error {
		if _, err := client.MemberUpdate(ctx, m.ID, to); err != nil {
			return fmt.Errorf("update the peer URLs of %s: %w", m.Name, err)
		}
		return nil
	})
}

// reached waits until all other members get new connections to the member at these URLs.
func (s step) reached(ctx context.Context, at urls) error {
	return persist(ctx, func() error { return s.reachedNow(ctx, at) })
}

func (s step) reachedNow(ctx context.Context, at urls) error {
	r, err := s.current(ctx)
	if err != nil {
		return err
	}
	answer, _ := peers(s.run.Env).Reach(ctx, r.views(), map[string][]string{s.Name: at})
	return runner.Verdict("the others reach "+s.Name+" at "+at.String(), answer)
}

// tidyURL leaves only the peer URLs at which the member listens. It does not fail, because both URLs do
// no harm and the next run removes one.
func (s step) tidyURL(ctx context.Context) (string, error) {
	r, err := s.settled(ctx, s.run.Env)
	m := r.named(s.Name)
	if err == nil {
		_, err = m.read(ctx, s.run.Env)
	}
	if err == nil && len(m.listensAt()) > 0 {
		err = s.reached(ctx, m.listensAt())
	}
	text := "nothing to remove"
	if err == nil && len(m.listensAt()) > 0 {
		text, err = s.store(ctx, m.listensAt())
	}
	if err != nil {
		return "it keeps both peer URLs: " + remote.OneLine(err), nil
	}
	return text, nil
}

func (s step) writeInventory(ctx context.Context) (string, error) {
	var endpoints []string
	for _, s.conversion = range s.all {
		if _, err := s.checkPort(ctx); err != nil {
			return "", err
		}
		endpoints = append(endpoints, s.Endpoint)
	}
	store, err := storeOf(s.run.Env)
	if err != nil {
		return "", err
	}
	write, err := editInventory(s.run.Env, store, s.all)
	if err == nil {
		err = write()
	}
	if err != nil {
		return "", fmt.Errorf("edit the inventory: %w", err)
	}
	return "endpoints " + strings.Join(endpoints, ",") + ", CAs in " + store.Dir, nil
}

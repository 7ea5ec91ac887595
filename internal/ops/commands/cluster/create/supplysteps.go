package create

import (
	"cmp"
	"context"
	"errors"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/commands/cluster/provision"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/host/pki"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/runner"
)

// The kinds of steps that complete a member. They are stored in plan.json.
const (
	kindDefine  frame.Kind = "define"
	kindProgram frame.Kind = "program"
	kindAddress frame.Kind = "address"
	kindCertify frame.Kind = "certificates"
)

var supplyActions = map[frame.Kind]func(lack, context.Context, *frame.Run) error{
	kindDefine:  lack.define,
	kindProgram: lack.upload,
	kindAddress: lack.move,
	kindCertify: lack.certify,
}

// crashTime is enough for a member that lacks a file to exit.
const crashTime = time.Second

func lackOf(run *frame.Run, name string) (lack, error) {
	var all supplies
	if err := run.Plan.ReadData(&all); err != nil {
		return lack{}, err
	}
	l := all.Lacks[name]
	entry, _ := run.Inventory.Member(name)
	address, _ := provision.AddressOf(entry)
	if address != l.Member.Address && address != cmp.Or(l.Listed, l.Member.Address) {
		return l, run.Replan("the entry of %s has changed since the plan was made", name)
	}
	return l, nil
}

// Do implements frame.Job.
func (*supplyJob) Do(ctx context.Context, run *frame.Run, at frame.Step) (string, error) {
	l, err := lackOf(run, at.Member)
	if err != nil {
		return "", err
	}
	act := supplyActions[at.Kind]
	if act == nil {
		return "", frame.UnknownKind(at.Kind)
	}
	ctx, cancel := context.WithTimeout(ctx, health.StageTimeout)
	defer cancel()
	if err := l.endCrashLoop(ctx, run.Env); err != nil {
		return "", err
	}
	return "written", act(l, ctx, run)
}

// Destructive implements frame.Guard.
func (*supplyJob) Destructive(k frame.Kind) bool { return k == kindAddress }

// Requires implements frame.Guard. A member whose address is gone cannot be dialed, so it may be stopped.
func (*supplyJob) Requires(run *frame.Run, at frame.Step) []runner.Precondition {
	if at.Kind != kindAddress {
		return nil
	}
	return []runner.Precondition{{What: "the host has lost the old address", Check: func(ctx context.Context) error {
		l, err := lackOf(run, at.Member)
		h := run.Hosts().One(ctx, survey.Flags, at.Member)
		if err := cmp.Or(err, h.DefinitionErr); err != nil || listenAddress(h) == l.Member.Address {
			return err
		}
		return checkMoved(ctx, run.Env, l.Member, listenAddress(h))
	}}}
}

// Outdated implements frame.Guard.
func (*supplyJob) Outdated(context.Context, *frame.Run) (string, error) { return "", nil }

// Undo implements frame.Guard. What was installed stays, because the member could not run without it.
func (*supplyJob) Undo(context.Context, *frame.Run, frame.Ending) ([]frame.Step, error) {
	return nil, nil
}

// endCrashLoop keeps a supervisor from starting the member as soon as it is complete. Members without data could
// otherwise found an empty cluster. A member that keeps running is left alone.
func (l lack) endCrashLoop(ctx context.Context, env *frame.Env) error {
	h := env.Hosts().One(ctx, survey.Flags, l.Member.Name)
	if !h.Active() {
		return nil
	}
	if h.Running {
		if err := probe.Pause(ctx, crashTime); err != nil {
			return err
		}
		now := env.Hosts().One(ctx, survey.Process, h.Name)
		if now.StateErr != nil || now.State.ID == h.State.ID {
			return now.StateErr
		}
	}
	return l.stop(ctx, env)
}

func (l lack) stop(ctx context.Context, env *frame.Env) error {
	_, err := env.Control().Stop(ctx, l.Member.Name)
	return err
}

func (l lack) define(ctx context.Context, run *frame.Run) error {
	return withMachine(run.Env, l.Member, func(m provision.Machine) error { return m.Install(ctx, pki.Member{}) })
}

func (l lack) upload(ctx context.Context, _ *frame.Run) error {
	host := hostshell.New(l.Member.Login)
	return errors.Join(l.Member.Source.Upload(ctx, host, l.Program), host.Close())
}

func (l lack) planEdit(ctx context.Context, env *frame.Env) (*executor.Edit, error) {
	x, err := env.Host(l.Member.Name)
	if err != nil {
		return nil, err
	}
	return x.PlanEdit(ctx, l.URLs)
}

func (l lack) move(ctx context.Context, run *frame.Run) error {
	if err := l.relist(run.Env); err != nil {
		return err
	}
	edit, err := l.planEdit(ctx, run.Env)
	if err != nil || len(edit.Edits) == 0 {
		return err
	}
	if err := l.stop(ctx, run.Env); err != nil {
		return err
	}
	if edit, err = l.planEdit(ctx, run.Env); err != nil {
		return err
	}
	return edit.Apply(ctx)
}

// setup describes the member as a new one, for its certificates.
func (l lack) setup() setup {
	addresses := map[string][]string{l.Member.Name: l.TLS.Addresses}
	return setup{Members: []provision.Member{l.Member}, Certs: l.TLS.Certs, Addresses: addresses}
}

func (l lack) certify(ctx context.Context, run *frame.Run) error {
	cas, pairs, err := l.tlsFiles(ctx, run.Env)
	if err != nil {
		return err
	}
	return run.WithTLSFiles(ctx, l.Member.Name, func(ctx context.Context, h pki.Host) error {
		err := h.Install(ctx, l.TLS.Owner, cas)
		for _, p := range pairs {
			p.Label = run.Label()
			switch {
			case err != nil:
			case p.Key == nil:
				err = h.Replace(ctx, p.CertFile, p.Certs)
			default:
				err = pki.PutPair(ctx, h, l.TLS.Owner, p)
			}
		}
		return err
	})
}

func (l lack) tlsFiles(ctx context.Context, env *frame.Env) (cas []pki.File, pairs []pki.Pair, err error) {
	if len(l.TLS.Pairs) > 0 {
		return l.standardFiles(env)
	}
	for _, p := range l.TLS.Issued {
		id, err := p.Request.fulfill(ctx, env)
		if err != nil {
			return nil, nil, err
		}
		pairs = append(pairs, pki.Pair{CertFile: p.CertFile, KeyFile: p.KeyFile, Certs: id.Cert, Key: id.Key})
	}
	return l.TLS.CAs, pairs, nil
}

func (l lack) standardFiles(env *frame.Env) (cas []pki.File, pairs []pki.Pair, err error) {
	if l.TLS.Certs == "" { // whoever has the lost disk has the old keys
		if err := env.Store().RetireMember(l.Member.Name); err != nil {
			return nil, nil, err
		}
	}
	m, err := l.setup().certificates(env, l.Member)
	at := pki.PathsIn(l.TLS.Dir)
	made := map[keyPair]pki.Pair{
		peerPair:   {CertFile: at.PeerCert, KeyFile: at.PeerKey, Certs: m.Peer.Cert, Key: m.Peer.Key},
		serverPair: {CertFile: at.ServerCert, KeyFile: at.ServerKey, Certs: m.Server.Cert, Key: m.Server.Key},
	}
	return l.TLS.CAs, lists.Map(l.TLS.Pairs, func(p keyPair) pki.Pair { return made[p] }), err
}

// Package retire has the commands that undo `theseus cluster create`: `retire` for a member that has left its
// cluster, and `destroy` for a whole cluster. They touch only hosts that carry the member's claim.
package retire

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/base/wait"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/backupservice"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/commands/cluster/provision"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/pki"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/observe/survey"
)

// The kinds of steps. They are stored in plan.json.
const (
	kindBackup    frame.Kind = "backup"
	kindStop      frame.Kind = "stop"
	kindService   frame.Kind = backupservice.KindEnd
	kindUninstall frame.Kind = "uninstall"
	kindUnlist    frame.Kind = "unlist"
	kindStart     frame.Kind = "start" // only undoes a run
)

// installed is a member as its host has it. Without a Claim, create has nothing there.
type installed struct {
	provision.Member
	Data    string `json:"data,omitempty"` // the directory that its definition names
	Running bool   `json:"running,omitempty"`
	Defined bool   `json:"defined,omitempty"`

	started  bool     // it has a WAL
	peerURLs []string // in its definition
	walDir   string   // if that is outside its data directory
}

// machineTimeout covers the stop of a member, or the deletion of its data.
const machineTimeout = 5 * time.Minute

func withMachine(
	ctx context.Context, env *frame.Env, m provision.Member, f func(context.Context, provision.Machine) error,
) error {
	machine := provision.Open(inventory.WorldFor(env.Inventory), m)
	defer func() { _ = machine.Close() }() // only a connection
	return remote.Bounded(ctx, machineTimeout, func(ctx context.Context) error { return f(ctx, machine) })
}

// find examines the host of an entry. A [*frame.Refusal] means that it has something else than this member.
func find(ctx context.Context, env *frame.Env, entry inventory.Member) (m installed, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*probe.HostTimeout)
	defer cancel()
	byHand := advice.Action("correct the inventory, or remove it with the tool that has installed it")
	m.Member = provision.Listed(env.Inventory.Cluster, entry)
	foreign := verdict.Refuse(byHand, "%s was not set up by 'theseus cluster create'", m.Name)
	if !inventory.Created(m.Cluster, entry) {
		return m, foreign
	}
	var found provision.Survey
	if err := withMachine(ctx, env, m.Member, func(ctx context.Context, machine provision.Machine) (err error) {
		found, err = machine.Survey(ctx)
		return err
	}); err != nil {
		return m, err
	}
	switch {
	case found.Claim == "" && found.Defined != "":
		return m, foreign
	case found.Claim == "":
		return m, nil
	case found.ClaimedFor() != m.Name || trustsOtherCAs(ctx, env, m.Member):
		return m, verdict.Refuse(byHand, "the host of %s has since been set up for another member or cluster", m.Name)
	}
	m.Claim, m.Defined = found.Claim, found.Defined != "" || m.Kind == executor.KindProcess
	if !m.Defined {
		return m, nil
	}
	h := env.Hosts().One(ctx, survey.Definition, m.Name)
	m.Data, m.Running = h.Settings.DataDir, h.Active()
	m.walDir = cmp.Or(h.Settings.WALDir, found.WALLink)
	m.started = found.Started
	m.peerURLs = h.Settings.PeerURLs
	if home := path.Dir(m.Data); path.Base(home) == inventory.ServiceName(m.Cluster) {
		m.Home = home
	}
	return m, h.HostErr
}

// trustsOtherCAs reports whether a host is known to share no CA with the inventory. An old inventory could otherwise
// destroy a later cluster of the same name on the same hosts.
func trustsOtherCAs(ctx context.Context, env *frame.Env, m provision.Member) bool {
	var ours, theirs []*x509.Certificate
	earlier := env.Store().EarlierCAFiles(pki.Peer) // a former host has missed the later rotations
	for _, file := range append(earlier, env.Inventory.TLS.CACert, env.Store().CAFile(pki.Peer)) {
		text, _ := pki.ReadFile(env.Inventory.FS(), file) // a file that is missing proves nothing
		ours = append(ours, pki.ParseCertificates(text)...)
	}
	paths := pki.PathsIn(m.CertDir())
	_ = env.WithTLSFiles(ctx, m.Name, func(ctx context.Context, h pki.Host) error { // likewise
		for _, file := range []string{paths.ClientCA, paths.PeerCA} {
			text, _ := h.Certificates(ctx, file)
			theirs = append(theirs, pki.ParseCertificates(text)...)
		}
		return nil
	})
	related := func(ca *x509.Certificate) bool { return pki.Descends([]*x509.Certificate{ca}, ours) }
	return len(ours) > 0 && len(theirs) > 0 && !slices.ContainsFunc(theirs, related)
}

// addUninstall adds the step that takes m off its host.
func (m installed) addUninstall(p *frame.Plan, fate provision.DataFate) {
	why := "remove what create has installed, and keep the data in " + m.Home
	if fate == provision.DeleteData {
		why = "remove what create has installed, and DELETE " + m.DataDir()
	}
	m.warnOfOtherDisks(p, m.Name)
	p.Add(frame.Step{Kind: kindUninstall, Member: m.Name, Why: why})
}

// warnOfOtherDisks names the data that an uninstall does not reach.
func (m installed) warnOfOtherDisks(p *frame.Plan, who string) {
	if m.Data != "" && m.Data != m.DataDir() {
		p.Warnings = append(p.Warnings, fmt.Sprintf("the data of %s has been moved to %s, and stays there", who, m.Data))
	}
	if m.walDir != "" {
		p.Warnings = append(p.Warnings, fmt.Sprintf("the WAL of %s stays in %s", who, m.walDir))
	}
}

// stopAll stops those of some members that their hosts still have.
func stopAll(ctx context.Context, run *frame.Run, all ...installed) error {
	names, errs := make([]string, len(all)), make([]error, len(all))
	wait.Each(len(all), func(i int) {
		m := all[i]
		errs[i] = withMachine(ctx, run.Env, m.Member, func(ctx context.Context, machine provision.Machine) error {
			found, err := machine.Survey(ctx)
			if err == nil && found.Owned(m.Member) && (found.Defined != "" || m.Kind == executor.KindProcess) {
				names[i] = m.Name
			}
			return err
		})
	})
	names = slices.DeleteFunc(names, func(name string) bool { return name == "" })
	return errors.Join(append(errs, run.Control().StopAll(ctx, names, run.LastJudged().Leader.View.Name))...)
}

// uninstall takes m off its host, and verifies that.
func (m installed) uninstall(ctx context.Context, run *frame.Run, fate provision.DataFate) (result string, err error) {
	if err := stopAll(ctx, run, m); err != nil { // its host may have rebooted
		return "", err
	}
	err = withMachine(ctx, run.Env, m.Member, func(ctx context.Context, machine provision.Machine) error {
		if err := machine.Remove(ctx, fate, run.Label()); err != nil {
			return err
		}
		switch left, err := machine.Survey(ctx); {
		case err != nil:
			return err
		case left.Claim != "" || left.Defined != "" || (fate == provision.DeleteData && len(left.Data) > 0):
			return fmt.Errorf("%s still has a member of cluster %s", m.Where(), m.Cluster)
		case fate == provision.DeleteData:
			result = "removed, and " + m.DataDir() + " deleted"
		case m.Data != m.DataDir() || slices.Contains(left.Data, m.Data):
			result = "removed; its data is in " + cmp.Or(m.Data, m.Home)
		default:
			result = "removed; its data is in " + path.Join(m.Home, run.Label())
		}
		return nil
	})
	return result, err
}

package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/samedata"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/rebuild"
	dataswap "theseus/internal/ops/data/swap"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/control"
	"theseus/internal/statemachine/member"
)

// The steps of both commands.
const (
	stepStop     frame.Kind = "stop"
	stepRebuild  frame.Kind = "rebuild"
	stepActivate frame.Kind = "activate"
	stepStart    frame.Kind = "start"
	stepVerify   frame.Kind = "verify"
)

// builtKey is the journal key of [built].
const builtKey = "built"

// built is what the rebuild step has uploaded.
type built struct {
	rebuild.Result
	// OldHashes are the members whose release may hash the same data differently.
	OldHashes []string `json:"oldHashes,omitempty"`
	// Logs has the end of each member's old log, as recover read it.
	Logs map[string]rebuild.Log `json:"logs,omitempty"`
	// Fingerprints are those of the files that Logs were read from.
	Fingerprints map[string]hostdata.Fingerprint `json:"fingerprints,omitempty"`
	// Auth, Version and HasV2 describe the new data.
	Auth    survey.Auth     `json:"auth,omitempty"`
	Version version.Version `json:"version,omitzero"`
	HasV2   bool            `json:"hasV2,omitempty"`
}

// copiedFrom records the stopped members whose data an upload was chosen from.
func copiedFrom(sites []site) built {
	b := built{Logs: map[string]rebuild.Log{}, Fingerprints: fingerprints(sites)}
	for _, s := range sites {
		if s.Data != nil && !s.isSalvaged() { // later checks read the data without salvaging it
			b.Logs[s.Name] = s.Data.Log
		}
	}
	return b
}

// do runs a step that is the same for both commands.
func (w swap) do(ctx context.Context, s frame.Step) (string, error) {
	switch s.Kind {
	case stepStop:
		return w.stopAll(ctx)
	case stepRebuild:
		return w.rules.rebuild(ctx)
	case stepActivate:
		return w.activate(ctx, s.Member)
	case stepStart:
		result, err := w.start(ctx)
		if err != nil { // one member that fails must not keep Kubernetes down
			_, podsErr := w.startKubernetes(ctx)
			err = errors.Join(err, podsErr)
		}
		return result, err
	case stepStopKubernetes:
		return w.stopKubernetes(ctx)
	case stepStartKubernetes:
		return w.startKubernetes(ctx)
	case stepRestartKubernetes:
		// The pods need not stay up, because the old cluster may have no quorum.
		return w.startPods(ctx, w.Kubernetes.Pods, func(controlPod) bool { return true })
	case stepVerify:
		result, err := w.verify(ctx)
		if errors.Is(err, dataswap.ErrLoginDenied) {
			compare := advice.Command("ctl", "endpoint", "hashkv", "--cluster")
			w.AddGap(outcome.Unverified("the members' hashes were not compared, because "+err.Error(), // a resumed run repeats this step
				advice.Steps(advice.Action("correct the login"), advice.Run(compare))))
			return result + "; their hashes were NOT compared", w.Refine(w.withoutLogin)
		}
		if err != nil {
			return result, err
		}
		return result, w.checkWritable(ctx)
	case stepCheck:
		want := safety.Result{Members: []safety.Expected{{Name: s.Member, State: safety.Running}}}
		found := safety.Outcome{Hosts: hosts(w.Env).Some(ctx, survey.Process, []string{s.Member})}
		return "it runs", w.Judge(ctx, survey.Cluster{}).Reached(want, found)
	case stepRevert, stepRestart, stepDiscard, stepRelease:
		return w.undoStep(ctx, s)
	}
	return "", frame.UnknownKind(s.Kind)
}

// withFinalLogs reads the data of the stopped members, so that use can decide again. The copies are in work.
func (w swap) withFinalLogs(ctx context.Context, use func(sites []site, work string) error) error {
	sites, err := w.recheck(ctx, true)
	if err := cmp.Or(err, RemoveStaleCopies(w.Env)); err != nil {
		return err
	}
	if i := slices.IndexFunc(sites, func(s site) bool { return s.Running }); i >= 0 {
		return fmt.Errorf("%s runs again: stop whatever restarts it", sites[i].Name)
	}
	return withWork(w.Env, func(work string) error {
		w.Waiting("copying and reading the members' data")
		if err := readSources(ctx, w.Env, sites, work); err != nil {
			return err
		}
		return use(sites, work)
	})
}

// upload builds the members' directories from db, and stages them on their hosts. It fills in the
// members of t, and saves b with the result.
func (w swap) upload(
	ctx context.Context, sites []site, db *rebuild.Database, t rebuild.Target, work string, b built,
) (rebuild.Result, error) {
	if len(w.Inherited.Labels) > 0 {
		if err := w.onHosts().Discard(ctx, w.Members, w.Inherited.Labels...); err != nil {
			return b.Result, err
		}
	}
	b.Auth, b.Version, b.HasV2 = survey.AuthOf(db.AuthEnabled), db.Version, db.HasV2
	for _, s := range sites {
		t.Members = append(t.Members, member.Member{
			Name: s.Settings.Name, IsLearner: slices.Contains(w.Standbys, s.Name),
			PeerURLs: slices.Sorted(slices.Values(s.Settings.PeerURLs)),
		})
		if samedata.DropsTombstone(s.Release) {
			b.OldHashes = append(b.OldHashes, s.Name)
		}
	}
	t.Etcd = earlyEtcd(sites)
	w.Waiting("building and uploading the new data")
	var err error
	if b.Result, err = w.onHosts().Stage(ctx, hostsOf(sites), db, t, work); err != nil {
		return b.Result, err
	}
	return b.Result, w.Save(builtKey, b)
}

func (w swap) stopAll(ctx context.Context) (string, error) {
	if err := w.noteWhoIsUp(ctx); err != nil {
		return "", err
	}
	*w.examined = true
	return strings.Join(w.Members, ", ") + " stopped", w.control().StopAll(ctx, w.Members, w.leader)
}

// activate gives a member its new data, if its old files are still those that the run has examined. If
// they are not, as after a restart without a quorum, it examines them again.
func (w swap) activate(ctx context.Context, name string) (string, error) {
	if err := w.stopPods(ctx, w.Kubernetes.on(name)); err != nil { // they may have been started since a kill
		return "", err
	}
	done, err := w.onHosts().Activate(ctx, name, w.known[name], w.reexamine)
	if err == nil && done.Installed != "" {
		err = w.Save(installedKey(name), done.Installed)
	}
	if errors.Is(err, hostdata.ErrChanged) || errors.Is(err, hostdata.ErrRunning) ||
		errors.Is(err, hostdata.ErrNotStaged) {
		err = w.changed(name + ": " + err.Error())
	}
	return "its old files are in " + done.Aside, err
}

// reexamine returns the fingerprint of a stopped member's files, if they hold nothing new.
func (w swap) reexamine(ctx context.Context, name string) (hostdata.Fingerprint, error) {
	s := w.look(ctx, name)
	if s.DataErr != nil {
		return "", s.DataErr
	}
	one := []site{s}
	if err := examine(ctx, w.Env, one, everyone); err != nil || one[0].blank() {
		return s.Usage.Fingerprint, err
	}
	return s.Usage.Fingerprint, cmp.Or(checkWhole(one), w.rules.checkSame(one[0]))
}

// start starts the members together, because a supervisor may wait until its member has a quorum.
func (w swap) start(ctx context.Context) (string, error) {
	return strings.Join(w.Members, ", ") + " started", control.Each(w.Members, func(name string) error {
		return w.startIf(ctx, name, w.checkInstalled)
	})
}

// asFailure turns a refusal into a failure. A refusal would undo the start of the new cluster.
func asFailure(err error) error {
	if r, ok := errors.AsType[*frame.Refusal](err); ok {
		return fmt.Errorf("%s: %s", r.Why, r.Next)
	}
	return err
}

// checkInstalled fails for a member that would not use its new data, or would split the cluster.
func (w swap) checkInstalled(ctx context.Context, s site) error {
	if err := w.Judge(ctx, survey.Cluster{}).MayOn(safety.Boot, s.Host); err != nil {
		return asFailure(err)
	}
	if !s.Activated || !s.Usage.HasWAL {
		return fmt.Errorf("%s lacks the data that this run has installed: correct its directories, or mount its volume",
			s.Settings.DataDir)
	}
	return nil
}

// startIf starts a member that is not running, if check allows it.
func (w swap) startIf(ctx context.Context, name string, check func(context.Context, site) error) error {
	s := w.look(ctx, name)
	if s.Running && !s.State.Stopping {
		return nil
	}
	if err := cmp.Or(s.DataErr, check(ctx, s)); err != nil {
		return err
	}
	_, err := w.control().Start(ctx, name)
	return err
}

package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"theseus/internal/facts"
	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/display"
	"theseus/internal/ops/executor"
	"theseus/internal/ops/health"
	"theseus/internal/ops/hostdata"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/progress"
	"theseus/internal/ops/rebuild"
	"theseus/internal/ops/remote"
	"theseus/member"
	"theseus/version"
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
	// Version and HasV2 describe the new data.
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

// afterwards is the advice after a successful run of a command.
func afterwards(env *frame.Env, command string, sites []site) []string {
	var lines, aside []string
	for _, s := range sites {
		if s.Unreachable != "" {
			lines = append(lines, fmt.Sprintf("give %s a host, and add it with `%s`", s.Name, env.Command("add", s.Name)))
		} else if s.Exists {
			aside = append(aside, path.Join(s.DataDir, ".theseus-aside-"+command+"-*")+" on "+s.Name)
		}
	}
	if len(aside) == 0 {
		return lines
	}
	return append(lines, "once you no longer need the old data, remove "+strings.Join(aside, ", "))
}

// addFinalSteps adds the steps from the first swap on.
func (sc scope) addFinalSteps(p *frame.Plan) {
	for _, name := range sc.Members {
		p.Add(frame.Step{Kind: stepActivate, Member: name, Critical: true, Why: "move its old data aside, and put the new data in place"})
	}
	p.Add(frame.Step{Kind: stepStart, Critical: true, Recheck: true, Why: "start all members"})
	sc.Kubernetes.addStart(p)
	p.Add(frame.Step{Kind: stepVerify, Why: "wait until all members serve, and compare their hashes with the source"})
}

// do runs a step that is the same for both commands.
func (w swap) do(ctx context.Context, s frame.Step) (string, error) {
	switch s.Kind {
	case stepStop:
		return w.stopAll(ctx)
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
		return w.restartKubernetes(ctx)
	case stepVerify:
		result, err := w.verifyAll(ctx)
		if errors.Is(err, errLoginDenied) {
			w.Note("%v; correct it, and compare the hashes with 'theseus ctl endpoint hashkv --cluster'", err)
			return result + "; their hashes were NOT compared", nil
		}
		return result, err
	case stepRevert, stepRestart, stepDiscard, stepRelease:
		return w.undoStep(ctx, s)
	}
	return "", fmt.Errorf("unknown step %q: resume with the release that began this run", s.Kind)
}

// label names the upload and the old data on the hosts.
func label(run *frame.Run) string { return run.Plan.Command + "-" + run.Stamp }

func loadBuilt(run *frame.Run) (b built, err error) {
	found, err := run.Load(builtKey, &b)
	if err == nil && !found {
		err = errors.New("the journal has no record of the rebuilt data")
	}
	return b, err
}

// upload builds the members' directories from db, and stages them on their hosts. It fills in the
// members of t, and saves b with the result.
func (w swap) upload(
	ctx context.Context, sites []site, db *rebuild.Database, t rebuild.Target, work string, b built,
) (rebuild.Result, error) {
	run := w.Run
	if len(w.Inherited.Labels) > 0 {
		if err := w.discard(ctx, w.Inherited.Labels); err != nil {
			return b.Result, err
		}
	}
	b.Version, b.HasV2 = db.Version, db.HasV2
	for _, s := range sites {
		id := tools(w.Env).NewMemberID()
		standby := slices.Contains(w.Standbys, s.Name)
		t.Members = append(t.Members, member.Member{ID: id, Name: s.MemberName, PeerURLs: s.PeerURLs, IsLearner: standby})
		if s.hashesDiffer() {
			b.OldHashes = append(b.OldHashes, s.Name)
		}
	}
	out := filepath.Join(work, "new")
	run.Waiting("building the new data")
	db.OnRead = progress.Begin(ctx, "building the new data", rebuild.BuildPasses*db.Bytes).Add
	var err error
	if b.Result, err = tools(w.Env).Build(db, t, out); err != nil {
		return b.Result, err
	}
	run.Waiting("uploading the new data")
	err = each(names(sites), func(i int, name string) error {
		return withDir(ctx, run.Env, name, func(_ executor.Executor, dir hostdata.Dir) error {
			return dir.Stage(ctx, label(run), rebuild.Dir(out, t.Members[i].ID))
		})
	})
	if err != nil {
		return b.Result, err
	}
	return b.Result, run.Save(builtKey, b)
}

func (w swap) stopAll(ctx context.Context) (string, error) {
	if err := w.noteWhoIsUp(ctx); err != nil {
		return "", err
	}
	*w.examined = true
	run, members := w.Run, w.Members
	run.Waiting("stopping %s", strings.Join(members, ", "))
	return strings.Join(members, ", ") + " stopped", each(members, func(_ int, name string) error {
		x, err := hostOf(run.Env, name)
		if err != nil {
			return err
		}
		return stop(ctx, run, x)
	})
}

// stop does not ask whether the member runs: its supervisor may be about to restart it.
func stop(ctx context.Context, run *frame.Run, x executor.Executor) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), run.Limits.Stop)
	defer cancel()
	return x.Stop(ctx)
}

// activate gives a member its new data, if its old files are still those that the run has examined. If
// they are not, as after a restart without a quorum, it examines them again.
func (w swap) activate(ctx context.Context, name string) (result string, err error) {
	known, err := w.rules.fingerprints()
	if err != nil {
		return "", err
	}
	if err := w.stopPods(ctx, w.Kubernetes.on(name)); err != nil { // they may have been started since a kill
		return "", err
	}
	err = withDir(ctx, w.Env, name, func(x executor.Executor, dir hostdata.Dir) error {
		result = "its old files are in " + dir.AsidePath(label(w.Run))
		state, err := dir.Progress(ctx, label(w.Run))
		if err != nil || state.Activated {
			return err
		}
		if err := stop(ctx, w.Run, x); err != nil {
			return err
		}
		if err = dir.Activate(ctx, label(w.Run), known[name]); errors.Is(err, hostdata.ErrChanged) {
			var now hostdata.Fingerprint
			if now, err = w.reexamine(ctx, name); err == nil {
				err = dir.Activate(ctx, label(w.Run), now)
			}
		}
		if err != nil {
			return err
		}
		return w.noteInstalled(ctx, name, dir)
	})
	if errors.Is(err, hostdata.ErrChanged) || errors.Is(err, hostdata.ErrRunning) ||
		errors.Is(err, hostdata.ErrNotStaged) {
		err = w.changed(name + ": " + err.Error())
	}
	return result, err
}

// noteInstalled spares an undo the copy of the new data, unless the member has started meanwhile.
func (w swap) noteInstalled(ctx context.Context, name string, dir hostdata.Dir) error {
	usage, err := dir.Usage(ctx)
	if err != nil {
		return err
	}
	return w.Save(installedKey(name), usage.Fingerprint)
}

// reexamine returns the fingerprint of a stopped member's files, if they hold nothing new.
func (w swap) reexamine(ctx context.Context, name string) (hostdata.Fingerprint, error) {
	s, err := w.look(ctx, name)
	if err != nil {
		return "", err
	}
	one := []site{s}
	if err := examine(ctx, w.Env, one, everyone); err != nil || one[0].blank() {
		return s.Fingerprint, err
	}
	return s.Fingerprint, cmp.Or(checkWhole(one), w.rules.checkSame(one[0]))
}

// start starts the members together, because a supervisor may wait until its member has a quorum.
func (w swap) start(ctx context.Context) (string, error) {
	return strings.Join(w.Members, ", ") + " started", each(w.Members, func(_ int, name string) error {
		return w.startIf(ctx, name, func(dir hostdata.Dir) error { return checkInstalled(ctx, dir, label(w.Run)) })
	})
}

// startIf starts a member that is not running, if check allows it.
func (w swap) startIf(ctx context.Context, name string, check func(hostdata.Dir) error) error {
	if state, err := inspect(ctx, w.Env, name, health.HostTimeout); err != nil || state.Running {
		return err
	}
	return withDir(ctx, w.Env, name, func(x executor.Executor, dir hostdata.Dir) error {
		if err := check(dir); err != nil {
			return err
		}
		checker := health.Checker{Hosts: map[string]executor.Executor{name: x}}
		_, err := checker.Start(ctx, name)
		return err
	})
}

var errOtherData = errors.New(
	"it runs with other data than this run has installed: correct its --data-dir, and restart it")

var errNotServing = errors.New("it does not serve")

// checkOwnData fails for the members that run with other data than this run has installed. One of them may
// be what the others lack for a quorum.
func checkOwnData(ctx context.Context, run *frame.Run, members []string) error {
	return each(members, func(_ int, name string) error {
		if s, err := (swap{Run: run}).look(ctx, name); err == nil && s.Running && (!s.Activated || s.runsElsewhere()) {
			return errOtherData
		}
		return nil
	})
}

// awaitServing waits until a member completes a linearizable read.
func awaitServing(ctx context.Context, run *frame.Run, name string) error {
	m, _ := run.Inventory.Member(name)
	for begin := time.Now(); ; {
		_, err := read(ctx, run.Inventory, m.Endpoint)
		if err == nil || remote.Denied(err) {
			return nil
		}
		if state, failed := inspect(ctx, run.Env, name, health.HostTimeout); failed == nil && !state.Running {
			x, _ := run.Host(name) // inspect has used it
			checker := health.Checker{Hosts: map[string]executor.Executor{name: x}}
			return fmt.Errorf("it exited (%s); its log ends: %s", state.Detail, strings.Join(checker.LastLines(name), " "))
		}
		if waited := time.Since(begin); waited > run.Limits.Catchup {
			return fmt.Errorf("%w after %s: %w", errNotServing, display.Short(waited), err)
		}
		run.Waiting("%s does not serve yet: %s", name, remote.OneLine(err))
		if err := health.Pause(ctx, health.PollEvery); err != nil {
			return err
		}
	}
}

var errLoginDenied = errors.New("the cluster does not accept the inventory's login as root")

// verify waits until the members serve the new data as one cluster.
func verify(ctx context.Context, run *frame.Run, members []string) (string, error) {
	result, err := verifyData(ctx, run, members)
	if errors.Is(err, errOtherData) {
		return "", err
	}
	return result, cmp.Or(checkUnforked(ctx, run, members), err)
}

func verifyData(ctx context.Context, run *frame.Run, members []string) (string, error) {
	b, err := loadBuilt(run)
	if err != nil {
		return "", err
	}
	if err := tools(run.Env).RemoveStaleWork(run.Inventory.State); err != nil {
		return "", err
	}
	for _, name := range members {
		err := awaitServing(ctx, run, name)
		if errors.Is(err, errNotServing) {
			if cause := checkOwnData(ctx, run, members); cause != nil {
				return "", cause
			}
		}
		if err != nil {
			return "", fmt.Errorf("%s: %w", name, err)
		}
	}
	client, err := health.Dial(run.Inventory)
	if err != nil {
		return "", err
	}
	defer client.Close()
	hashes := make([]facts.Hash, len(members))
	err = each(members, func(i int, name string) (err error) {
		if hashes[i], err = client.Hash(ctx, name, b.Revision); errors.Is(err, rpctypes.ErrCompacted) {
			return nil // the zero hash is comparable with nothing
		}
		if errors.Is(err, rpctypes.ErrFutureRev) {
			return errOtherData
		}
		return err
	})
	healthy := fmt.Sprintf("%d members serve", len(members))
	theirs := "their hashes equal"
	if len(members) == 1 {
		healthy, theirs = "1 member serves", "its hash equals"
	}
	if login := new(inventory.LoginError); errors.As(err, &login) || remote.Denied(err) {
		return healthy, errLoginDenied
	} else if err != nil {
		return "", fmt.Errorf("get the hash: %w", err)
	}
	if equal, err := b.matches(members, hashes); err != nil || equal {
		return fmt.Sprintf("%s; %s the source's at revision %d", healthy, theirs, b.Revision), err
	}
	run.Note("the members' hashes cannot be compared with the source's, because of a compaction")
	checker := health.Checker{Probe: client, Names: members, Limits: run.Limits}
	same, err := checker.SameData(ctx, checker.Observe(ctx), func(string) bool { return false })
	return healthy + "; " + same, err
}

// checkUnforked fails for a member that lists only itself. It serves and has the right hash, but the
// others cannot count on it.
func checkUnforked(ctx context.Context, run *frame.Run, members []string) error {
	if len(members) == 1 {
		return nil
	}
	client, err := health.Dial(run.Inventory)
	if err != nil {
		return err
	}
	defer client.Close()
	checker := health.Checker{Probe: client, Names: members}
	for _, v := range checker.Observe(ctx) {
		if v.Err == "" && len(v.Sees) == 1 {
			return fmt.Errorf("%s runs as a cluster of its own, as after a start with force-new-cluster: "+
				"abandon this run, stop that member, and replace it or recover from the others", v.Name)
		}
	}
	return nil
}

// matches reports whether all hashes equal the source's. It returns false if one is not comparable,
// and an error if one differs.
func (b built) matches(members []string, hashes []facts.Hash) (bool, error) {
	all := true
	for i, h := range hashes {
		switch {
		case h.Revision != b.Revision || h.Compacted != b.Compacted:
			all = false
		case h.Hash == b.Hash:
		case slices.Contains(b.OldHashes, members[i]):
			all = false
		default:
			return false, fmt.Errorf("%s has hash %d at revision %d, and the source has %d: abandon this run, and replace that member", members[i], h.Hash, b.Revision, b.Hash)
		}
	}
	return all, nil
}

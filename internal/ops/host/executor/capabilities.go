package executor

import (
	"context"
	"io"

	"theseus/internal/ops/host/volume"
)

// This file declares everything that an executor may offer beyond [Executor]. Callers find a capability by a type
// assertion, so a renamed method would silently turn it off. Each executor's package therefore asserts what it
// implements, in a file of this name.

// Keeper is an executor that can preserve its member's program for a rollback, so that it survives when
// its file is replaced or its tag is moved. What it keeps outlasts Finish.
type Keeper interface {
	// Keep preserves the program of a member whose state is st, and returns a name that Swap accepts.
	// label distinguishes this run's copy from earlier ones.
	Keep(ctx context.Context, st State, label string) (Program, error)
	// Unchanged reports whether p is still the program that was kept. The error is
	// [errors.ErrUnsupported] if only trying p would tell.
	Unchanged(ctx context.Context, p, kept Program) (bool, error)
	// DiscardKept removes the copies that Keep has made, except those of the given programs.
	DiscardKept(ctx context.Context, except ...Program) error
}

// Recaller is an executor that can tell without a journal what its member ran before. It reads what
// docs/format/hosts.md describes, also as earlier releases wrote it.
type Recaller interface {
	// Recall returns the earlier programs, the latest first. The present one is among them if it has been kept
	// for a swap. Recall changes nothing, and the member may be stopped.
	Recall(ctx context.Context) ([]Earlier, error)
}

// RecordKeeper is an executor that can keep named texts for whoever may manage its member. Such a login may be unable to
// write any file that another can read.
type RecordKeeper interface {
	// KeepRecord replaces a text. The empty text removes it.
	KeepRecord(ctx context.Context, name, text string) error
	// Record returns a text, or "".
	Record(ctx context.Context, name string) (string, error)
}

// Settler is an executor that can hand a member back to the site's own definition after an upgrade to etcd.
type Settler interface {
	// Settle returns what that takes for a member that runs etcd. It changes nothing.
	Settle(ctx context.Context, n Neighbors) (Settlement, error)
}

// Forecaster is a [Settler] that can tell before an upgrade which file it will replace.
type Forecaster interface {
	// WillReplace returns the site's program, if Settle will put the member's next etcd in its place. Otherwise it returns "".
	WillReplace(ctx context.Context, n Neighbors) (string, error)
}

// SwapChecker is an executor that can tell, while its member runs, whether Stop, Swap and Start
// would work for a program. The program need not be installed yet.
type SwapChecker interface {
	CheckSwap(ctx context.Context, program string, words []string) error
}

// Replacer is an executor that can shorten a member's downtime if it knows the next program at the stop.
type Replacer interface {
	// Replace is Stop for a caller that will Swap to p and Start. The supervisor may start p at any time afterwards.
	// If the member does not end, its definition is restored.
	Replace(ctx context.Context, p Program) error
}

// Preparer is an executor that can do most of the work of [Replacer.Replace] before the caller's last checks.
type Preparer interface {
	// Prepare leaves the member's program as it is, and returns what remains of Replace. Start and Finish clean up.
	Prepare(ctx context.Context, p Program) (replace func(context.Context) error, err error)
}

// SlowStarter is an executor whose Start can wait for minutes.
type SlowStarter interface {
	// StartAdvice tells the operator what to do if the wait does not end.
	StartAdvice() string
}

// Dependency is an executor whose member may have a client that cannot turn to another member.
type Dependency interface {
	// CheckDependent returns nil if that client works, or there is none.
	CheckDependent(ctx context.Context) error
}

// Inheritor is an executor whose member has no definition of its user, environment and limits. It keeps those that the
// member had while it ran.
type Inheritor interface {
	// Remember records them, if the member runs. Stop does that too.
	Remember(ctx context.Context) error
	// StartNote says what Start would use because they are not known, or returns "".
	StartNote(ctx context.Context) string
}

// Disabler is an executor whose stopped member would start again when its host boots.
type Disabler interface {
	// Disable prevents that, until the next Start.
	Disable(ctx context.Context) error
}

// Repairer is an executor whose supervisor hides the member's data, or stops and starts members only
// while the cluster is healthy.
type Repairer interface {
	// ForRepair returns an executor of the same member without those limits. It needs no Close of its own.
	ForRepair(Extent) Repair
}

// Repair is the executor of a member whose data is being replaced.
type Repair interface {
	Executor
	// CallVolume runs an operation of package volume on the member's files.
	CallVolume(ctx context.Context, r volume.Request, in io.Reader, out io.Writer) error
	// Release undoes Stop without starting the member: its supervisor decides again whether it runs.
	Release(ctx context.Context) error
}

// ControlPlane is an executor whose member may share its kubelet with a Kubernetes control plane. A pod
// is named by its [ControlPod.Manifest].
type ControlPlane interface {
	// ControlPods returns the pods whose manifests are beside the member's, or parked. It changes nothing.
	ControlPods(ctx context.Context) ([]ControlPod, error)
	// CheckPod returns nil if the pod can be stopped and would come back.
	CheckPod(ctx context.Context, manifest string) error
	// StopPod parks the manifest, and waits until the pod has ended. It is idempotent.
	StopPod(ctx context.Context, manifest string) error
	// StartPod puts the manifest back, and waits until the container runs. It is idempotent. A
	// [*StartError] means that the manifest is back, so the kubelet keeps trying.
	StartPod(ctx context.Context, manifest string) error
}

// KubernetesVersioner is an executor whose member may belong to a kubeadm cluster.
type KubernetesVersioner interface {
	// KubernetesVersion returns the version in kubeadm's configuration, or "" if that is not known.
	KubernetesVersion(ctx context.Context) string
}

// KubernetesNode is an executor whose member may be part of a control plane on its host.
type KubernetesNode interface {
	Dependency
	KubernetesVersioner
	// RestartAPIServer ends the API server's container, and waits until the kubelet has started another. It reports
	// whether one was running. No manifest changes, so the server comes back even if the caller is killed.
	RestartAPIServer(ctx context.Context) (found bool, err error)
}

// Loader is an executor that can make an image for its member without a registry.
type Loader interface {
	// LoadProgram makes the image ref: the member's image, with the local file in place of its server program.
	// The entrypoint, the user, a shell and etcdctl all stay. ref must identify the file's contents.
	LoadProgram(ctx context.Context, file, ref string) error
}

// Puller is an executor whose engine can fetch an image from its registry.
type Puller interface {
	// CheckPull fails if the image is known to be out of reach, or the member to need a shell.
	// It changes nothing. If offline is set, it asks no registry.
	CheckPull(ctx context.Context, ref string, offline bool) error
	// Pull fetches the image, unless the engine has it.
	Pull(ctx context.Context, ref string) error
}

// ShellLoser is an executor whose member may be given an image without the shell that its own has.
type ShellLoser interface {
	// LosesShell reports whether /bin/sh runs in the member's image, and not in ref, which the host has. An empty ref
	// stands for any image without a shell.
	LosesShell(ctx context.Context, ref string) bool
}

// NodeLoader is the [Loader] of a Kubernetes node, whose runtime may not take an image.
type NodeLoader interface {
	Loader
	// CheckLoad returns nil if LoadProgram can work on this node. It changes nothing.
	CheckLoad(ctx context.Context) error
}

// ProgramCopier is an executor that can copy its member's program without root.
type ProgramCopier interface {
	// CopyProgram writes the program, which is called name, to a file on this machine.
	CopyProgram(ctx context.Context, name, file string) error
}

// Contained is an executor whose member is a container that something else may create again.
type Contained interface {
	Origin(ctx context.Context) (Origin, error)
}

// Scripted is an executor whose Swap may edit a start script of the site.
type Scripted interface {
	// StartScript returns the path of that script, or "".
	StartScript(ctx context.Context) (string, error)
}

// Overrider is an executor whose Swap overrides the site's definition, and so may hide later edits of it.
type Overrider interface {
	// HiddenEdit describes such an edit. why is empty if there is none.
	HiddenEdit(ctx context.Context) (why, fix string, err error)
}

// Instructor is an executor whose member only the operator can redefine and restart.
type Instructor interface {
	// Instructions returns what the operator must do, in order, so that the member runs p. It changes nothing.
	Instructions(ctx context.Context, p Program) ([]string, error)
	// NeedsPin says why the cluster version must not rise. Its zero result means that it may.
	NeedsPin(ctx context.Context) (PinNeed, error)
}

// ImageTrier is an executor that can try an image without knowing how its member is created.
type ImageTrier interface {
	// TryImage runs argv in the image, without mounts. It returns the output even if argv fails.
	TryImage(ctx context.Context, image string, argv []string) (string, error)
	// CheckDataKept returns nil if dir, as the running member names it, outlasts the member's container.
	CheckDataKept(ctx context.Context, dir string) error
}

// EditChecker is an executor that edits a definition which may be beyond it.
type EditChecker interface {
	// CheckEditable makes those checks of a swap that need no program and write nothing. Its error matches
	// [launch.ErrOpaque] if only the operator can replace the program.
	CheckEditable(ctx context.Context) error
}

// ExitRecorder is an executor whose supervisor records how its member has ended.
type ExitRecorder interface {
	// Exits returns that record, with up to about this many lines of the log. It changes nothing.
	Exits(ctx context.Context, lines int) (Exits, error)
}

// Objector is an executor whose supervisor can refuse or delay a start.
type Objector interface {
	// Objections returns its reasons for that. It changes nothing.
	Objections(ctx context.Context) ([]Objection, error)
}

// Objection is a reason for which a supervisor does not start a member.
type Objection struct {
	Text string // a clause
	// HidesSettings means that a file with the member's settings is missing, so that its definition misleads.
	HidesSettings bool
}

// BootTeller is an executor that can tell when its member's host has rebooted.
type BootTeller interface {
	// BootID returns a text that is different after each boot.
	BootID(ctx context.Context) (string, error)
}

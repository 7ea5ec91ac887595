package container

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/systemd"
	"theseus/internal/ops/host/hostshell"
)

const (
	engineSocket = "/var/run/docker.sock"
	maxLogBytes  = 4 << 20         // of a container's log that Logs reads
	termAgain    = 2 * time.Second // until a container that has not ended is sent SIGTERM once more
)

// docker runs a member as a container of an engine, here or behind ssh.
type docker struct {
	containers

	engine *client.Client // makes its connection at the first call, and again when that is broken

	options    []client.Opt                  // of engine
	negotiated atomic.Pointer[client.Client] // the result of api, through which all requests go

	lastHash atomic.Pointer[hashChange]
	observed atomic.Pointer[process] // the last result of observe
	podman   atomic.Pointer[string]  // the result of podmanVersion

	mu      sync.Mutex // guards what follows
	givenID string     // host.container, if that is an ID
	ended   string     // see stoppedFor
	endedAt time.Time
}

func NewDocker(spec executor.Spec) (executor.Executor, error) {
	x, err := dockerWith(spec)
	if err != nil || spec.Unit == "" {
		return x, err
	}
	return newWrapped(x)
}

// dockerWith is newDocker with further options of the engine's client.
func dockerWith(spec executor.Spec, more ...client.Opt) (x *docker, err error) {
	spec.Container = strings.TrimPrefix(spec.Container, "/")
	spec.Kind = string(executor.KindDocker)
	x = &docker{containers: containers{spec: spec, host: executor.NewHost(spec), next: spec.Container + nextSuffix}}
	x.on, x.Of = x, x
	opts := []client.Opt{client.FromEnv}
	socket := strings.TrimPrefix(spec.Socket, "unix://")
	switch {
	case spec.SSH != "":
		socket = cmp.Or(socket, engineSocket)
		opts = []client.Opt{client.WithHost("unix://" + socket), client.WithDialContext(x.dial)}
	case strings.Contains(socket, "://"):
		opts = append(opts, client.WithHost(socket))
	case socket != "":
		opts = []client.Opt{client.WithHost("unix://" + socket), client.WithDialContext(x.dial)}
	case os.Getenv(client.EnvOverrideHost) == "":
		opts = append(opts, client.WithDialContext(x.dial))
	}
	x.options = append(opts, more...)
	if x.engine, err = client.New(x.options...); err != nil {
		return nil, fmt.Errorf("create the container engine client: %w: check host.socket and DOCKER_HOST", err)
	}
	return x, nil
}

// requestInspect asks the engine about a container. Podman reads the container's process for its response, and fails
// if that ends meanwhile, so an internal error is retried.
func (x *docker) requestInspect(ctx context.Context, name string) (got client.ContainerInspectResult, err error) {
	const maxTries = 5
	tries := 0
	_ = executor.Until(ctx, func() (bool, error) { // err has the last result
		got, err = x.api(ctx).ContainerInspect(ctx, name, client.ContainerInspectOptions{})
		tries++
		return !errdefs.IsInternal(err) || tries == maxTries, nil
	})
	return got, err
}

// inspect returns the container of a name, and false if there is none.
func (x *docker) inspect(ctx context.Context, name string) (client.ContainerInspectResult, bool, error) {
	got, err := x.requestInspect(ctx, name)
	if closed, ok := errors.AsType[*socketError](err); ok {
		return got, false, closed
	}
	switch {
	case errdefs.IsNotFound(err):
		return got, false, nil
	case err != nil:
		return got, false, fmt.Errorf("inspect container %s: %w: check that the engine is running and that this user has access to it", name, err)
	case strings.TrimPrefix(got.Container.Name, "/") != name && got.Container.ID != name:
		return got, false, nil // the engine also takes the start of an ID
	}
	if state := got.Container.State; state != nil && state.Status == "stopping" { // Podman does not call that running
		state.Running = true
	}
	return got, true, nil
}

// stopPatiently uses the engine's own stop, which overrides the restart policy, and does not let it kill c.
func (x *docker) stopPatiently(ctx context.Context, c container.InspectResponse) error {
	seconds := systemd.StopSeconds
	_, err := x.api(ctx).ContainerStop(ctx, c.ID, client.ContainerStopOptions{Timeout: &seconds})
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("%w: it will not be killed: check its log, then run the command again", executor.ErrStillRunning)
	}
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("stop container %s: %w", x.spec.Container, err)
	}
	return nil
}

// end sends SIGTERM to c until it has ended. Once is not enough: a container's first
// process is process 1 of its own little world, and to that the kernel does not deliver
// a signal that the program has not asked for yet, as in the first moments of its start.
func (x *docker) end(ctx context.Context, c container.InspectResponse) error {
	waiting, cancel := context.WithCancel(ctx)
	var waiter sync.WaitGroup
	defer waiter.Wait()
	defer cancel()
	exited := make(chan error, 1)
	waiter.Go(func() { exited <- x.awaitExit(waiting, c) })
	again := time.NewTicker(termAgain)
	defer again.Stop()
	for {
		if _, err := x.api(ctx).ContainerKill(ctx, c.ID, client.ContainerKillOptions{Signal: "SIGTERM"}); err != nil && ctx.Err() == nil && !errdefs.IsConflict(err) && !errdefs.IsNotFound(err) {
			return fmt.Errorf("send SIGTERM to container %s: %w: check docker ps", x.spec.Container, err)
		}
		select {
		case err := <-exited:
			if err == nil {
				return nil
			}
			if ctx.Err() == nil {
				return fmt.Errorf("wait for container %s to exit: %w: check that the engine is running", x.spec.Container, err)
			}
		case <-again.C:
			continue
		case <-ctx.Done():
		}
		next := "check docker logs, then run the command again"
		if scripted(c) {
			next += "; if " + c.Path + " does not pass the signal on, start the member with exec there"
		}
		return fmt.Errorf("stop container %s: %w: it was sent SIGTERM and will not be killed: %s",
			x.spec.Container, executor.ErrStillRunning, next)
	}
}

// awaitExit returns when c does not run. Before API 1.30, the request itself blocks until then.
func (x *docker) awaitExit(ctx context.Context, c container.InspectResponse) error {
	options := client.ContainerWaitOptions{Condition: container.WaitConditionNotRunning}
	waited := x.api(ctx).ContainerWait(ctx, c.ID, options)
	select {
	case <-waited.Result:
		return nil
	case err := <-waited.Error:
		return err
	}
}

func (x *docker) logs(ctx context.Context, c container.InspectResponse, lines int) ([]string, error) {
	r, err := x.api(ctx).ContainerLogs(ctx, c.ID, client.ContainerLogsOptions{ShowStdout: true, ShowStderr: true, Tail: strconv.Itoa(lines)})
	if err != nil {
		return nil, fmt.Errorf("read the log of %s: %w: the log driver may not support reading: check the driver's destination", strings.TrimPrefix(c.Name, "/"), err)
	}
	defer func() { _ = r.Close() }()
	out := &hostshell.Limited{Left: maxLogBytes}
	if c.Config.Tty {
		_, err = out.ReadFrom(r)
	} else {
		_, err = stdcopy.StdCopy(out, out, r)
	}
	if err != nil {
		return nil, fmt.Errorf("read the log of %s: %w: try docker logs", strings.TrimPrefix(c.Name, "/"), err)
	}
	return hostshell.LastLines(string(bytes.ReplaceAll(out.Bytes(), []byte("\r\n"), []byte("\n"))), lines), nil
}

// Close ends the connections to the engine and the host.
func (x *docker) Close() error {
	return errors.Join(x.engine.Close(), cmp.Or(x.negotiated.Load(), x.engine).Close(), x.host.Close())
}

// restartLabel holds, on the note, the restart policy as name:count.
const restartLabel = "theseus.upgrade.restart"

// changed lists the paths in c's writable layer.
func (x *docker) changed(ctx context.Context, c container.InspectResponse) (paths []string, err error) {
	if err := cmp.Or(x.checkAPI(ctx), x.checkPodman(ctx, c)); err != nil {
		return nil, err
	}
	diff, err := x.api(ctx).ContainerDiff(ctx, c.ID, client.ContainerDiffOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the files changed in container %s: %w: check that the engine is running", x.spec.Container, err)
	}
	for _, f := range diff.Changes {
		paths = append(paths, f.Path)
	}
	return paths, nil
}

// replace makes the next container complete under a name of its own before the member's
// container is renamed, so that what the engine refuses is refused before anything has
// changed, and a tool that is killed leaves nothing half made under the member's name.
func (x *docker) replace(ctx context.Context, c container.InspectResponse, p executor.Program) (err error) {
	fixed, err := x.policyFixed(ctx)
	if err != nil {
		return err
	}
	// First, so that neither Compose nor a boot ever finds two containers to start.
	if composeSees(c) || (fixed && !c.HostConfig.RestartPolicy.IsNone()) {
		if c, err = x.relabel(ctx, c, hideCompose(c.Config.Labels), noRestart); err != nil {
			return err
		}
	}
	if err := x.makeNext(ctx, p); err != nil {
		return err
	}
	if err := x.keep(ctx, c); err != nil {
		return err
	}
	_, err = x.settle(ctx)
	return err
}

// makeNext leaves a complete container of p under the name of the next: a kept one
// that can be reused, or a new one.
func (x *docker) makeNext(ctx context.Context, p executor.Program) error {
	next, ok, err := x.inspect(ctx, x.next)
	if err != nil {
		return err
	}
	if ok {
		is, err := x.runs(ctx, next.Container, p)
		if err != nil {
			return err
		}
		if is && !unused(next.Container) {
			return nil
		}
		// Never started and made by us: it may lack a network, and holds nothing.
		if err := x.dropNext(ctx); err != nil {
			return err
		}
	}
	if k, ok, err := x.reusable(ctx, p); ok || err != nil {
		if err != nil {
			return err
		}
		if hidden(k) {
			return x.copyToNext(ctx, k, showCompose(k.Config.Labels), noRestart)
		}
		return x.rename(ctx, k, x.next)
	}
	version, r, err := x.remake(ctx, p)
	if err != nil {
		return err
	}
	opts, more, err := r.options()
	if err != nil {
		return err
	}
	x.labelForCompose(ctx, r, version, opts.Config)
	return x.create(ctx, x.next, opts, more)
}

// create makes a container, and connects it to the further networks in more.
func (x *docker) create(ctx context.Context, name string, opts client.ContainerCreateOptions, more map[string]*network.EndpointSettings) error {
	opts.Name = name
	if x.givenID != "" {
		opts.Config.Labels[idLabel] = x.givenID
	}
	made, err := x.api(ctx).ContainerCreate(ctx, opts)
	if err != nil {
		return fmt.Errorf("re-create container %s from %s: %w: nothing was changed: fix the error that the engine reports", x.spec.Container, opts.Config.Image, err)
	}
	for name, e := range more {
		if _, err := x.api(ctx).NetworkConnect(ctx, name, client.NetworkConnectOptions{Container: made.ID, EndpointConfig: e}); err != nil {
			return fmt.Errorf("connect container %s to network %s: %w: check that the network exists", x.spec.Container, name, err)
		}
	}
	return nil
}

func (x *docker) named(ctx context.Context, prefix string) (ids []string, err error) {
	all, err := x.api(ctx).ContainerList(ctx, client.ContainerListOptions{All: true})
	if err != nil {
		return nil, fmt.Errorf("list containers: %w: check that the engine is running", err)
	}
	for _, c := range all.Items {
		if slices.ContainsFunc(c.Names, func(n string) bool { return strings.HasPrefix(n, "/"+prefix) }) {
			ids = append(ids, c.ID)
		}
	}
	return ids, nil
}

func (x *docker) image(ctx context.Context, ref string) (image.InspectResponse, error) {
	api := x.api(ctx)
	img, err := api.ImageInspect(ctx, ref, client.ImageInspectWithManifests(listsManifests(api)))
	if err != nil && !errdefs.IsNotFound(err) {
		return image.InspectResponse{}, fmt.Errorf("inspect image %s: %w: check that the engine is running", ref, err)
	}
	return img.InspectResponse, nil
}

func (x *docker) tag(ctx context.Context, id, name string) error {
	_, err := x.api(ctx).ImageTag(ctx, client.ImageTagOptions{Source: id, Target: name})
	return err
}

func (x *docker) launch(ctx context.Context, c container.InspectResponse) (err error) {
	policy, err := x.policyToCreate(ctx, c)
	if err != nil {
		return err
	}
	if hidden(c) || !policy.IsNone() { // it is hidden if a Swap was interrupted, and is being undone
		if c, err = x.relabel(ctx, c, showCompose(c.Config.Labels), policy); err != nil {
			return err
		}
	}
	_, err = x.api(ctx).ContainerStart(ctx, c.ID, client.ContainerStartOptions{})
	return err
}

func (*docker) refused(err error) bool { return !client.IsErrConnectionFailed(err) }

func (x *docker) rename(ctx context.Context, c container.InspectResponse, to string) error {
	if _, err := x.api(ctx).ContainerRename(ctx, c.ID, client.ContainerRenameOptions{NewName: to}); err != nil {
		return fmt.Errorf("rename container %s to %s: %w: remove any container with the new name, then run the command again", strings.TrimPrefix(c.Name, "/"), to, err)
	}
	return nil
}

func (x *docker) remove(ctx context.Context, c container.InspectResponse) error {
	if _, err := x.api(ctx).ContainerRemove(ctx, c.ID, client.ContainerRemoveOptions{}); err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("remove container %s: %w: stop it if it is running", strings.TrimPrefix(c.Name, "/"), err)
	}
	return nil
}

// quiet takes c's restart policy away, after the note has it.
func (x *docker) quiet(ctx context.Context, c container.InspectResponse) error {
	if c.HostConfig.RestartPolicy.IsNone() {
		return nil
	}
	fixed, err := x.policyFixed(ctx)
	if err != nil {
		return err
	}
	if fixed {
		return x.halt(ctx, c)
	}
	if err := x.notePolicy(ctx, c); err != nil {
		return err
	}
	return x.setPolicy(ctx, c, noRestart)
}

// notePolicy saves c's restart policy, if it has one.
func (x *docker) notePolicy(ctx context.Context, c container.InspectResponse) error {
	policy := c.HostConfig.RestartPolicy
	if policy.IsNone() {
		return nil
	}
	text := string(policy.Name) + ":" + strconv.Itoa(policy.MaximumRetryCount)
	note, ok, err := x.inspect(ctx, x.noteName())
	if err != nil {
		return err
	}
	if ok && note.Container.Config.Labels[restartLabel] != text {
		if err := x.remove(ctx, note.Container); err != nil {
			return err
		}
		ok = false
	}
	if !ok {
		if err := x.createNote(ctx, x.noteName(), c.Image, restartLabel, text); err != nil {
			return fmt.Errorf("save the restart policy of %s: %w: check the engine's free disk space", x.spec.Container, err)
		}
	}
	return nil
}

func (x *docker) notedPolicy(note container.InspectResponse) (container.RestartPolicy, error) {
	name, count, _ := strings.Cut(note.Config.Labels[restartLabel], ":")
	n, err := strconv.Atoi(count)
	if err != nil {
		return noRestart, fmt.Errorf("read the saved restart policy from container %s: %q: "+
			"set the policy with docker update --restart, then remove that container", x.noteName(), count)
	}
	return container.RestartPolicy{Name: container.RestartPolicyMode(name), MaximumRetryCount: n}, nil
}

// restore gives c the restart policy that the note has, and removes the note: a later Start must
// not bring back a policy that the operator has taken away since.
func (x *docker) restore(ctx context.Context, c container.InspectResponse) error {
	note, ok, err := x.inspect(ctx, x.noteName())
	if err != nil || !ok {
		return err
	}
	policy, err := x.notedPolicy(note.Container)
	if err != nil {
		return err
	}
	if c.HostConfig.RestartPolicy.IsNone() {
		if err := x.setPolicy(ctx, c, policy); err != nil {
			return err
		}
	}
	// Its volumes are the empty ones that the image declares.
	if _, err := x.api(ctx).ContainerRemove(ctx, note.Container.ID, client.ContainerRemoveOptions{RemoveVolumes: true}); err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("remove container %s: %w: check that the engine is running", x.noteName(), err)
	}
	return nil
}

func (x *docker) setPolicy(ctx context.Context, c container.InspectResponse, policy container.RestartPolicy) error {
	err := retryUpdate(ctx, func() error {
		_, err := x.api(ctx).ContainerUpdate(ctx, c.ID, client.ContainerUpdateOptions{RestartPolicy: &policy})
		return err
	})
	if err != nil {
		return fmt.Errorf("set the restart policy of %s to %s: %w: run the command again when the container is neither starting nor being removed", strings.TrimPrefix(c.Name, "/"), policy.Name, err)
	}
	return nil
}

// updateRetryTime is how long an engine gets to notice that a container has exited.
const updateRetryTime = 30 * time.Second

// retryUpdate repeats the update of a container after an internal error. Docker returns one if the container has
// just exited, with a text that depends on how far runc and containerd have come in removing it.
func retryUpdate(ctx context.Context, update func() error) error {
	ctx, cancel := context.WithTimeout(ctx, updateRetryTime)
	defer cancel()
	var err error
	_ = executor.Until(ctx, func() (bool, error) { // the engine's last error says more than the timeout
		err = update()
		return !errdefs.IsInternal(err), nil
	})
	return err
}

package container

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"theseus/internal/ops/executor"
	"theseus/internal/ops/hostshell"
)

// Stage makes sure that the container can be re-created from p without losing anything, that p
// has what the container needs, and that the engine accepts the new container. It never pulls.
func (x *docker) Stage(ctx context.Context, p executor.Program) (string, error) {
	live, err := x.live(ctx)
	if err != nil {
		return "", err
	}
	version, r, err := x.prepare(ctx, live, p)
	if err != nil {
		return "", err
	}
	opts, more, err := r.options()
	if err != nil {
		return "", err
	}
	all, err := x.needs(ctx, live.Container, opts.Config)
	if err != nil {
		return "", err
	}
	for _, n := range all {
		err := x.try(ctx, r, opts.Config, n.Trial(), func(_ string, notStarted error) error {
			if notStarted != nil && n.MissingBy(notStarted.Error()) {
				return n.Refusal(p.Image)
			}
			return nil
		})
		if err != nil {
			return "", err
		}
	}
	if err := x.clearTrial(ctx); err != nil {
		return "", err
	}
	defer x.dropTrial(ctx)
	opts.Config.Labels = hideCompose(opts.Config.Labels)
	return version, x.create(ctx, x.trial(), opts, more)
}

// try starts argv in r's new image, as the member's user and without mounts or network. It calls
// then with the container's id and the error of its start, and removes the container.
func (x *docker) try(ctx context.Context, r *remake, like *container.Config, argv []string, then func(id string, notStarted error) error) error {
	if err := x.clearTrial(ctx); err != nil {
		return err
	}
	made, err := x.engine.ContainerCreate(ctx, client.ContainerCreateOptions{
		Name: x.trial(),
		Config: &container.Config{Image: r.to.ID, Entrypoint: argv[:1], Cmd: argv[1:], User: like.User, WorkingDir: like.WorkingDir,
			Labels: map[string]string{ofLabel: r.name}, NetworkDisabled: true, Healthcheck: &container.HealthConfig{Test: []string{"NONE"}}},
		HostConfig: &container.HostConfig{NetworkMode: "none"},
	})
	if err != nil {
		return fmt.Errorf("create a container of %s: %w: check that it is built for this architecture", r.ref, err)
	}
	defer x.dropTrial(ctx)
	_, err = x.engine.ContainerStart(ctx, made.ID, client.ContainerStartOptions{})
	return then(made.ID, err)
}

// clearTrial removes the trial container of a run that was killed.
func (x *docker) clearTrial(ctx context.Context) error {
	left, ok, err := x.inspect(ctx, x.trial())
	if err != nil || !ok {
		return err
	}
	if left.Container.Config.Labels[ofLabel] == "" {
		return fmt.Errorf("container %s already exists and was not created by this tool: rename or remove it", x.trial())
	}
	x.dropTrial(ctx)
	return nil
}

// dropTrial removes the trial container, with the empty volumes that its image declares. The
// engine keeps volumes that are mounted by name or that another container uses.
func (x *docker) dropTrial(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), executor.VersionTimeout)
	defer cancel()
	_, _ = x.engine.ContainerRemove(ctx, x.trial(), client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
}

// version runs the program that r would run with --version.
func (x *docker) version(ctx context.Context, r *remake) (string, error) {
	opts, _, err := r.options()
	if err != nil {
		return "", err
	}
	r.argv = slices.Concat(without(opts.Config.Entrypoint, []string{""}), opts.Config.Cmd)
	return x.askVersion(ctx, r)
}

func (x *docker) output(ctx context.Context, r *remake, argv []string) (out string, err error) {
	const maxLines = 1000 // more than etcd's usage text has
	ctx, cancel := context.WithTimeout(ctx, 2*executor.VersionTimeout)
	defer cancel()
	like := &container.Config{User: cmp.Or(r.old.Config.User, "0:0"), WorkingDir: cmp.Or(r.old.Config.WorkingDir, "/")}
	err = x.try(ctx, r, like, argv, func(id string, err error) error {
		if err != nil {
			return err
		}
		// Poll, because Podman's wait misses a container that exits at once.
		var got client.ContainerInspectResult
		if err := executor.Until(ctx, func() (bool, error) {
			got, err = x.engine.ContainerInspect(ctx, id, client.ContainerInspectOptions{})
			return err == nil && !got.Container.State.Running, err
		}); err != nil {
			return err
		}
		lines, err := x.logs(ctx, got.Container, maxLines)
		out = strings.Join(lines, "\n")
		if status := got.Container.State.ExitCode; status != 0 {
			return fmt.Errorf("exited with status %d (%s)", status, hostshell.Clip(strings.Join(lines, " ")))
		}
		return err
	})
	return out, err
}

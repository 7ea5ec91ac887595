package container

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/moby/moby/client"

	"theseus/internal/base/lazy"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/host/executor"
)

// These match the names of etcd's released images, also in a mirror, and of Kubernetes' builds. The groups are
// what stands before and after the version.
var (
	releasedImage = lazy.Regexp(`^([^@]+/(?:coreos|etcd-development)/etcd:v)\d+\.\d+(?:\.\d+)?` +
		`(-(?:amd64|arm64|ppc64le|s390x))?(?:@sha256:\w+)?$`)
	kubernetesImage = lazy.Regexp(`^([^@]+/etcd:v?)\d+\.\d+\.\d+(?:(-)\d+)?(?:@sha256:\w+)?$`)
)

// OfficialImage returns the name of a release of etcd in the repository of an official image, or "" for any other image.
func OfficialImage(image string, release version.Version) string {
	if m := releasedImage().FindStringSubmatch(image); m != nil {
		if release.AtLeast(version.V3_7) { // it has one tag for all processors
			m[2] = ""
		}
		return m[1] + release.String() + m[2]
	}
	m := kubernetesImage().FindStringSubmatch(image)
	switch {
	case m == nil:
		return ""
	case m[2] != "": // only Kubernetes numbers its builds so, and its mirrors have any name
		return m[1] + release.String() + "-0"
	case strings.HasPrefix(image, "registry.k8s.io/"):
		return m[1] + release.String()
	}
	return ""
}

// OfficialHasShell reports whether a result of [OfficialImage] is known to have /bin/sh. Newer ones are distroless.
func OfficialHasShell(image string, release version.Version) bool {
	lastPatch := map[version.Version]int{version.V3_4: 13, version.V3_5: 6}
	if m := kubernetesImage().FindStringSubmatch(image); m != nil && m[2] != "" { // Kubernetes added a shell for longer
		lastPatch[version.V3_5], lastPatch[version.V3_6] = 21, 4
	}
	last, some := lastPatch[version.V(release.Major, release.Minor, 0)]
	return release.Less(version.V3_4) || some && release.Patch <= last
}

// CheckPull implements [executor.Puller].
func (x *docker) CheckPull(ctx context.Context, ref string, offline bool) error {
	live, err := x.live(ctx)
	if err != nil {
		return err
	}
	c := live.Container
	probe := c.Config.Healthcheck
	probesInShell := probe != nil && len(probe.Test) > 0 && probe.Test[0] == "CMD-SHELL"
	if probesInShell || shellLine(c) || scripted(c) {
		return errors.New("the container needs a shell, which newer images lack")
	}
	if id, err := x.imageID(ctx, ref); id != "" || err != nil {
		return err
	}
	if offline {
		return errors.New("it is not on the host, and with --releases no registry is asked")
	}
	if podman, _ := x.podmanVersion(ctx); podman != "" { // before version 6, it cannot look into a registry
		return nil
	}
	if _, err := x.api(ctx).DistributionInspect(ctx, ref, client.DistributionInspectOptions{}); err != nil {
		return fmt.Errorf("find it in its registry: %w", err)
	}
	return nil
}

// Pull implements [executor.Puller].
func (x *docker) Pull(ctx context.Context, ref string) error {
	if id, err := x.imageID(ctx, ref); id != "" || err != nil {
		return err
	}
	progress, err := x.api(ctx).ImagePull(ctx, ref, client.ImagePullOptions{})
	if err == nil {
		err = errors.Join(progress.Wait(ctx), progress.Close())
	}
	if err == nil {
		_, err = x.requireImage(ctx, ref)
	}
	if err != nil {
		return fmt.Errorf("pull it: %w", err)
	}
	return nil
}

// CheckOfficial fails if the member of x is known not to be able to run the image ref. It changes nothing.
func CheckOfficial(ctx context.Context, x executor.Executor, ref string, offline bool) error {
	engine, ok := x.(executor.Puller)
	if !ok {
		return errNoPull
	}
	return engine.CheckPull(ctx, ref, offline)
}

var errNoPull = errors.New("this tool cannot pull an image there")

// TryOfficial pulls the image ref, and returns nil if the member of x can run it and it has the release.
func TryOfficial(ctx context.Context, x executor.Executor, ref string, release version.Version) error {
	engine, ok := x.(executor.Puller)
	if !ok {
		return errNoPull
	}
	if err := engine.Pull(ctx, ref); err != nil {
		return err
	}
	printed, err := x.Stage(ctx, executor.Program{Image: ref})
	if is := facts.ParseRelease(printed); err == nil && (is.Theseus || is.Version != release) {
		return fmt.Errorf("it contains %s", is)
	}
	return err
}

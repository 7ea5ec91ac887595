package container

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/client"

	"theseus/internal/ops/executor"
)

const maxLinks = 8 // that are followed to a program in an image

// Extract copies the program that an image starts into dir, under its own name, and returns
// its path. The image must be on this machine, in Docker's engine or, for members that nerdctl
// runs, in the same namespace of containerd; nothing of it is run.
func Extract(ctx context.Context, of executor.Spec, ref, dir string) (file string, err error) {
	if executor.Kind(of.Kind) == executor.KindNerdctl {
		return extractNerdctl(ctx, of, ref, dir)
	}
	e, err := NewDocker(executor.Spec{Kind: string(executor.KindDocker)})
	if err != nil {
		return "", err
	}
	x := e.(*docker)
	defer func() { _ = x.Close() }()
	img, err := x.requireImage(ctx, ref)
	if err != nil {
		return "", err
	}
	program, places := programPlaces(img)
	made, err := x.engine.ContainerCreate(ctx, client.ContainerCreateOptions{Config: &container.Config{Image: img.ID, Entrypoint: []string{program}}, HostConfig: &container.HostConfig{NetworkMode: "none"}})
	if err != nil {
		return "", fmt.Errorf("open image %s: %w", ref, err)
	}
	defer func() {
		gone, cancel := context.WithTimeout(context.WithoutCancel(ctx), executor.VersionTimeout)
		defer cancel()
		_, rerr := x.engine.ContainerRemove(gone, made.ID, client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
		err = errors.Join(err, rerr)
	}()
	file = filepath.Join(dir, path.Base(program))
	for _, p := range places {
		if err = x.copyOut(ctx, made.ID, p, file); err == nil {
			return file, nil
		}
	}
	return "", fmt.Errorf("extract %s from image %s: %w", program, ref, err)
}

// programPlaces returns the program that an image starts, and where in the image it may be.
func programPlaces(img image.InspectResponse) (program string, places []string) {
	c := imageConfig(img)
	program = "etcd"
	if words := executor.ProgramWords(slices.Concat(c.Entrypoint, c.Cmd)); len(words) > 0 {
		program = words[len(words)-1]
	}
	if path.IsAbs(program) {
		return program, []string{program}
	}
	return program, []string{"/usr/local/bin/" + program, "/usr/bin/" + program, "/bin/" + program, "/" + program}
}

func extractNerdctl(ctx context.Context, of executor.Spec, ref, dir string) (file string, err error) {
	e, err := NewNerdctl(executor.Spec{Kind: of.Kind, Namespace: of.Namespace, Socket: of.Socket, Sudo: of.Sudo})
	if err != nil {
		return "", err
	}
	x := e.(*nerdctl)
	defer func() { _ = x.Close() }()
	img, err := x.image(ctx, ref)
	if err == nil && img.ID == "" {
		err = fmt.Errorf("image %s is not in containerd's namespace %s on this machine", ref, x.spec.Namespace)
	}
	if err != nil {
		return "", err
	}
	program, places := programPlaces(img)
	id, err := x.run(ctx, "create", "--pull", "never", "--network", "none", "--label", ofLabel+"="+ref, "--entrypoint", program, ref)
	if err != nil {
		return "", fmt.Errorf("open image %s: %w", ref, err)
	}
	id = strings.TrimSpace(id)
	defer func() {
		gone, cancel := context.WithTimeout(context.WithoutCancel(ctx), executor.VersionTimeout)
		defer cancel()
		_, rerr := x.run(gone, "rm", "--volumes", id)
		err = errors.Join(err, rerr)
	}()
	file = filepath.Join(dir, path.Base(program))
	for _, p := range places {
		if _, err = x.run(ctx, "cp", "--follow-link", id+":"+p, file); err == nil {
			return file, nil
		}
	}
	return "", fmt.Errorf("extract %s from image %s: %w", program, ref, err)
}

// copyOut writes a file of a container that does not run, behind its links, as a program.
func (x *docker) copyOut(ctx context.Context, id, from, to string) error {
	for range maxLinks {
		got, err := x.engine.CopyFromContainer(ctx, id, client.CopyFromContainerOptions{SourcePath: from})
		if err != nil {
			return err
		}
		r := tar.NewReader(got.Content)
		h, err := r.Next()
		if err == nil && h.Typeflag == tar.TypeReg {
			err = writeProgram(to, r)
		}
		_ = got.Content.Close()
		if err != nil || h.Typeflag == tar.TypeReg {
			return err
		}
		if h.Typeflag != tar.TypeSymlink {
			return fmt.Errorf("%s is not a file", from)
		}
		if from = path.Join(path.Dir(from), h.Linkname); strings.HasPrefix(h.Linkname, "/") {
			from = h.Linkname
		}
	}
	return fmt.Errorf("%s: more than %d symbolic links", from, maxLinks)
}

func writeProgram(name string, r io.Reader) error {
	f, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o700)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, r)
	return errors.Join(err, f.Close())
}

package kube

import (
	"cmp"
	"context"
	_ "embed" // for staticpodimage.sh
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/host/podimage"
)

//go:embed staticpodimage.sh
var imageScript string

// imageOperation is the first argument of staticpodimage.sh.
type imageOperation string

const (
	importImage   imageOperation = "import"
	pinImage      imageOperation = "pin"
	saveImage     imageOperation = "save"
	findSaved     imageOperation = "saved"
	reloadImage   imageOperation = "reload"
	listImages    imageOperation = "list"
	discardImages imageOperation = "discard"
)

const (
	// imageRoom is the free space that an image needs. Its disk may be the member's data disk.
	imageRoom     = 1 << 30
	maxShellBytes = 16 << 20
	pinPatience   = 2 * time.Second // containerd tells its CRI plugin of a change by an event
)

func (x *staticPod) onImages(ctx context.Context, op imageOperation, in io.Reader, images ...string) error {
	f, err := x.read(ctx)
	if err != nil {
		return err
	}
	args := []string{string(op), f.pod}
	for _, image := range images {
		args = append(args, executor.FullImage(image))
	}
	return x.runtime().Script(ctx, in, io.Discard, imageScript, args...)
}

// CheckLoad returns nil if LoadProgram can work on this node. It changes nothing.
func (x *staticPod) CheckLoad(ctx context.Context) error {
	if err := x.checkContainerd(ctx); err != nil {
		return fmt.Errorf("%w: push the released image to a registry, or load it on each node. Then set target.image "+
			"and host.tryImage in the inventory, as docs/operate/kubernetes.md shows, and run the command again", err)
	}
	return nil
}

func (x *staticPod) checkContainerd(ctx context.Context) error {
	out, err := x.runtime().Version(ctx)
	if err != nil {
		return fmt.Errorf("query the container runtime: %w", err)
	}
	if !strings.Contains(out, "containerd") {
		return fmt.Errorf("the runtime%s is not containerd, so this tool cannot load an image into it", x.Where())
	}
	if err := x.runtime().Script(ctx, nil, io.Discard, "run_ctr version"); err != nil {
		return fmt.Errorf("reach containerd with ctr, whose command host.ctr can name: %w", err)
	}
	return nil
}

func (x *staticPod) checkImageRoom(ctx context.Context, dir string) error {
	if free := x.FreeBytes(ctx, dir); free < imageRoom {
		return fmt.Errorf("df shows %d MiB free for %s%s: make %d MiB free there", free>>20, dir, x.Where(), imageRoom>>20)
	}
	return nil
}

// LoadProgram makes the image ref from a local file. Of the member's image, only the user, the working directory,
// the shell and [executor.ArchVariable] stay:
// containerd may have discarded the layers, and the image must be complete to be copied to a new node.
// After [podimage.ErrNoShell], the image is loaded all the same.
func (x *staticPod) LoadProgram(ctx context.Context, file, ref string) error {
	if _, err := x.findImage(ctx, ref); err == nil {
		return x.retain(ctx, ref)
	}
	if err := x.checkImageRoom(ctx, containerdRoot(ctx, x)); err != nil {
		return err
	}
	st, err := x.Inspect(ctx)
	if err != nil {
		return err
	}
	old, _ := x.findImage(ctx, st.Program.Image) // Stage compares the users
	shell, unread := x.shellOf(ctx, fmt.Sprintf("/proc/%d/root", st.PID))
	image := podimage.Image{Name: ref, User: old.user(), WorkDir: old.workDir(), Env: old.archEnv(), Shell: shell}
	if err := image.Read(file); err != nil {
		return err
	}
	archive, err := image.Archive()
	if err != nil {
		return err
	}
	if err := x.onImages(ctx, importImage, archive); err != nil {
		return fmt.Errorf("load the image %s: %w", ref, err)
	}
	return cmp.Or(x.retain(ctx, ref), unread)
}

// CheckPull implements [executor.Puller]. A runtime cannot be asked about an image without pulling it.
func (x *staticPod) CheckPull(ctx context.Context, _ string, _ bool) error {
	if len(x.try) > 0 {
		return nil
	}
	return x.checkContainerd(ctx) // which is needed to try the image
}

// Pull implements [executor.Puller]. It keeps the image from the kubelet's garbage collection if it can.
func (x *staticPod) Pull(ctx context.Context, ref string) error {
	if _, err := x.findOrReload(ctx, ref); err != nil {
		if err := x.runtime().Pull(ctx, ref); err != nil {
			if cause, failed := pullFailure(err); failed {
				err = errors.New(cause)
			}
			return fmt.Errorf("pull it: %w", err)
		}
	}
	_ = x.retain(ctx, ref) // the registry has it too
	return nil
}

// LosesShell implements [executor.ShellLoser].
func (x *staticPod) LosesShell(ctx context.Context, ref string) bool {
	f, err := x.read(ctx)
	hasShell := func(name string) bool {
		image, _ := x.findImage(ctx, name) // the trial then goes by the name
		_, err := x.tryImage(ctx, f, name, image, []string{"/bin/sh", "-c", ":"})
		return err == nil
	}
	return err == nil && f.image != ref && hasShell(f.image) && (ref == "" || !hasShell(ref))
}

// containerdRoot returns the directory in which containerd keeps images.
func containerdRoot(ctx context.Context, x *staticPod) string {
	type settings struct {
		Config struct{ ContainerdRootDir string }
	}
	info, _ := fromRuntime[settings](x.runtime().Info(ctx)) // the default is the best guess
	return cmp.Or(info.Config.ContainerdRootDir, "/var/lib/containerd")
}

// shellOf returns the /bin/sh below a container's root, or nil if it has none. Backup jobs run etcdctl through it.
func (x *staticPod) shellOf(ctx context.Context, root string) ([]byte, error) {
	const script = `if [ ! -d "$1/." ] || [ -e "$1/bin/sh" ] || [ -L "$1/bin/sh" ]; then cat -- "$1/bin/sh"; fi`
	shell := hostshell.Limited{Left: maxShellBytes}
	err := x.StreamScript(ctx, nil, &shell, script, root)
	if err == nil && shell.Left == 0 {
		err = fmt.Errorf("it has %d MiB or more%s", maxShellBytes>>20, x.Where())
	}
	if err != nil {
		return nil, fmt.Errorf("%w: read that of the running member: %w", podimage.ErrNoShell, err)
	}
	return shell.Bytes(), nil
}

// retain pins an image against the kubelet's garbage collection, and saves a copy for findOrReload. The pin alone
// does not survive the loss of containerd's directory, and early releases of containerd 1.6 and 1.7 ignore it.
// It must do for an image from a registry that cannot be saved, as when containerd has discarded the layers.
func (x *staticPod) retain(ctx context.Context, name string) error {
	pinned := func() (bool, error) {
		image, _ := x.findImage(ctx, name) // a new image appears a moment later
		return image.Status.Pinned, nil
	}
	already, _ := pinned()
	if err := x.checkContainerd(ctx); err != nil {
		if already {
			return nil
		}
		return err
	}
	if !already {
		if err := x.onImages(ctx, pinImage, nil, name); err != nil {
			return fmt.Errorf("pin the image %s: %w", name, err)
		}
	}
	unsaved := x.save(ctx, name)
	if unsaved == nil || podimage.IsBuilt(name) {
		return unsaved
	}
	if pollFor(ctx, pinPatience, pinned) == nil {
		return nil
	}
	return unsaved
}

func (x *staticPod) save(ctx context.Context, name string) error {
	if x.onImages(ctx, findSaved, nil, name) == nil {
		return nil
	}
	if err := x.checkImageRoom(ctx, "/var/lib"); err != nil {
		return err
	}
	if err := x.onImages(ctx, saveImage, nil, name); err != nil {
		return fmt.Errorf("save the image %s: %w", name, err)
	}
	return nil
}

// findOrReload is findImage, but loads the copy of an image that the runtime has lost.
func (x *staticPod) findOrReload(ctx context.Context, name string) (image criImage, err error) {
	found := func() (bool, error) {
		image, err = x.findImage(ctx, name)
		return err == nil, nil
	}
	if ok, _ := found(); !ok && x.onImages(ctx, reloadImage, nil, name) == nil {
		_ = pollFor(ctx, executor.VersionTimeout, found) // err has the result
	}
	return image, err
}

// DiscardKept leaves to the kubelet the images that retain has protected, except those of the given programs.
// The member's own image needs protection only if no registry has it.
func (x *staticPod) DiscardKept(ctx context.Context, except ...executor.Program) error {
	f, err := x.read(ctx)
	if err != nil || x.checkContainerd(ctx) != nil { // nothing is kept in another runtime
		return err
	}
	var needed []string
	for _, p := range except {
		if p.Image != f.image || podimage.IsBuilt(p.Image) {
			needed = append(needed, p.Image)
		}
	}
	return x.onImages(ctx, discardImages, nil, needed...)
}

package hosts

import (
	"crypto/sha256"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"theseus/test/cluster"
	"theseus/test/hosttest"
	"theseus/test/short"
)

const image = "theseus-test-hosts:bookworm"

//go:embed rootfs.sh
var recipe string

// recipeID marks everything that is cached, so that nothing built by another recipe is used.
func recipeID() string { return fmt.Sprintf("%.6x", sha256.Sum256([]byte(recipe))) }

// programs returns the name of a volume that holds the image's /usr.
func programs() string { return "theseus-test-hosts-usr-" + recipeID() }

// Image returns the name of the hosts' image. It builds the image if it is missing or out of date.
func Image(t testing.TB) string {
	t.Helper()
	short.SkipExternal(t)
	if _, err := hosttest.Command(t, time.Minute, "docker", "version"); err != nil {
		cluster.Missing(t, "this test needs a Docker engine: %v", err)
	}
	cache := hosttest.Repository(t, "build/systemd")
	defer lock(t, cache)()
	id, err := hosttest.Command(t, time.Minute, "docker", "image", "inspect", "-f", "{{.Config.Labels.recipe}}", image)
	if err != nil || id != recipeID() {
		build(t, "docker", "import", "-c", "LABEL recipe="+recipeID(), rootFS(t, cache), image)
	}
	// Docker fills an empty volume from the image.
	build(t, "docker", "run", "--rm", "--network", "none", "-v", programs()+":/usr", image, "true")
	return image
}

// lock creates a directory and locks it against the tests of other packages.
func lock(t testing.TB, dir string) (unlock func()) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	return func() { _ = f.Close() }
}

// rootFS returns the path of an archive of the root file system.
func rootFS(t testing.TB, cache string) string {
	t.Helper()
	tar := filepath.Join(cache, "hosts-"+recipeID()+".tar")
	if _, err := os.Stat(tar); err == nil {
		return tar
	}
	if _, err := exec.LookPath("debootstrap"); err != nil || os.Getuid() != 0 {
		cluster.Missing(t, "this test needs root and debootstrap, to build %s", tar)
	}
	dir := t.TempDir()
	build(t, "sh", "-c", recipe, "rootfs.sh", dir)
	build(t, "tar", "-C", dir, "-cf", tar+".new", ".")
	build(t, "mv", tar+".new", tar)
	return tar
}

func build(t testing.TB, argv ...string) {
	t.Helper()
	if _, err := hosttest.Command(t, 15*time.Minute, argv...); err != nil {
		t.Fatal(err)
	}
}

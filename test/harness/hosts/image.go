package hosts

import (
	"crypto/sha256"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/short"
)

// Debian is a release of Debian.
type Debian int

const (
	// Debian12 is the default. It has systemd 252, OpenSSH 9.2, Docker 20.10, Compose 1 and etcd 3.4.
	Debian12 Debian = iota
	// Debian13 has systemd 257, OpenSSH 10, Docker 26, Compose 2 and etcd 3.5.
	Debian13
)

func (d Debian) codename() string { return [...]string{Debian12: "bookworm", Debian13: "trixie"}[d] }

func (d Debian) image() string { return "theseus-test-hosts:" + d.codename() }

//go:embed rootfs.sh
var recipe string

// recipeID marks everything that is cached, so that nothing built by another recipe is used.
func (d Debian) recipeID() string {
	return fmt.Sprintf("%s-%.6x", d.codename(), sha256.Sum256([]byte(recipe)))
}

// programs returns the name of a volume that holds the image's /usr.
func (d Debian) programs() string { return "theseus-test-hosts-usr-" + d.recipeID() }

// Image returns the name of the hosts' image. It builds the image if it is missing or out of date.
func (d Debian) Image(t testing.TB) string {
	t.Helper()
	short.SkipExternal(t)
	if _, err := hosttest.Command(t, time.Minute, "docker", "version"); err != nil {
		cluster.Missing(t, "this test needs a Docker engine: %v", err)
	}
	image := d.image()
	cache := hosttest.Repository(t, "build/images")
	defer cluster.LockDir(t, cache)()
	id, err := hosttest.Command(t, time.Minute, "docker", "image", "inspect", "-f", "{{.Config.Labels.recipe}}", image)
	if err != nil || id != d.recipeID() {
		build(t, "docker", "import", "-c", "LABEL recipe="+d.recipeID(), d.rootFS(t, cache), image)
	}
	// Docker fills an empty volume from the image.
	build(t, "docker", "run", "--rm", "--network", "none", "-v", d.programs()+":/usr", image, "true")
	return image
}

// rootFS returns the path of an archive of the root file system.
func (d Debian) rootFS(t testing.TB, cache string) string {
	t.Helper()
	tar := filepath.Join(cache, "hosts-"+d.recipeID()+".tar")
	if _, err := os.Stat(tar); err == nil {
		return tar
	}
	if _, err := exec.LookPath("debootstrap"); err != nil || os.Getuid() != 0 {
		cluster.Missing(t, "this test needs root and debootstrap, to build %s", tar)
	}
	dir := t.TempDir()
	build(t, "sh", "-c", recipe, "rootfs.sh", dir, d.codename())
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

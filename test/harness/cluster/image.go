package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"theseus/test/harness/short"
)

// Image loads the container image that the project ships into the local Docker engine and
// returns its name. It is the amd64 image in THESEUS_DIST if that is set; otherwise
// packaging/image builds it from this tree. The test is skipped where no engine runs.
func Image(t testing.TB) string {
	t.Helper()
	short.SkipExternal(t)
	if out, err := exec.Command("docker", "version", "--format", "{{.Server.Version}}").CombinedOutput(); err != nil {
		Missing(t, "no container engine is running: %s", out)
	}
	dist := os.Getenv("THESEUS_DIST")
	if dist == "" {
		return BuildImage(t, Root(), Theseus(t).Path)
	}
	files, err := filepath.Glob(filepath.Join(dist, "theseus_*_linux_amd64.image.tar"))
	if err != nil || len(files) != 1 {
		Missing(t, "%s has no image for amd64: %v", dist, err)
	}
	return LoadImage(t, files[0])
}

// BuildImage packs binary with the packaging/image of the source tree at root, and loads it.
func BuildImage(t testing.TB, root, binary string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "image.tar")
	tag := fmt.Sprintf("theseus-test:%d-%d", os.Getpid(), time.Now().UnixNano())
	PackImage(t, root, binary, file, tag)
	return LoadImage(t, file)
}

// PackImage writes an image file with the packaging/image of the source tree at root.
func PackImage(t testing.TB, root, binary, file string, tags ...string) {
	t.Helper()
	cmd := exec.Command("go", "run", "./image", "-out", file, "-tag", strings.Join(tags, ","), binary)
	cmd.Dir, cmd.Env = filepath.Join(root, "packaging"), append(os.Environ(), "GOWORK=off")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build the image: %v\n%s", err, out)
	}
}

// LoadImage loads an image file and returns its first name. All its names are removed when the test ends.
func LoadImage(t testing.TB, file string) string {
	t.Helper()
	out, err := exec.Command("docker", "load", "-q", "-i", file).CombinedOutput()
	var names []string
	for line := range strings.Lines(string(out)) {
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), "Loaded image: "); ok {
			names = append(names, name)
		}
	}
	if err != nil || len(names) == 0 {
		t.Fatalf("docker load: %v\n%s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("docker", append([]string{"rmi", "--force"}, names...)...).CombinedOutput(); err != nil {
			t.Errorf("docker rmi: %v\n%s", err, out)
		}
	})
	return names[0]
}

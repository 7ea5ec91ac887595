package hosttest

import (
	"archive/tar"
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// OpenRCMachine is a container in which OpenRC believes that it has booted: this machine's
// programs, and folders of its own for all that a service writes. It returns what runs a
// command in it.
func OpenRCMachine(t *testing.T, dir string, services map[string]string, programs ...executor.Program) []string {
	t.Helper()
	if _, err := os.Stat("/sbin/openrc-run"); err != nil {
		cluster.Missing(t, "no /sbin/openrc-run on this machine (openrc): OpenRC is not tried here")
	}
	e := NewEngine(t)
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	add := func(h tar.Header, text string) {
		h.Size = int64(len(text))
		must(t, w.WriteHeader(&h))
		_, err := w.Write([]byte(text))
		must(t, err)
	}
	for _, d := range strings.Fields("run/openrc/daemons run/openrc/exclusive run/openrc/failed run/openrc/hotplugged run/openrc/inactive run/openrc/options " +
		"run/openrc/scheduled run/openrc/started run/openrc/starting run/openrc/stopping run/openrc/tmp run/openrc/wasinactive tmp opt etc/apt " +
		"var/log var/lib/dpkg/info var/lib/dpkg/updates var/lib/dpkg/triggers var/lib/apt/lists/partial var/cache/apt/archives/partial") {
		add(tar.Header{Name: d + "/", Typeflag: tar.TypeDir, Mode: 0o755}, "")
	}
	for _, l := range []string{"bin", "sbin", "lib", "lib64"} {
		add(tar.Header{Name: l, Typeflag: tar.TypeSymlink, Linkname: "usr/" + l}, "")
	}
	add(tar.Header{Name: "var/run", Typeflag: tar.TypeSymlink, Linkname: "/run"}, "")
	for name, text := range map[string]string{"run/openrc/softlevel": "", "var/lib/dpkg/status": "", "etc/insserv.conf": "", "etc/rc.conf": "", "etc/passwd": "root:x:0:0:root:/root:/bin/sh\n"} {
		add(tar.Header{Name: name, Mode: 0o644}, text)
	}
	for name, text := range services {
		add(tar.Header{Name: "etc/" + name, Mode: 0o755}, text)
	}
	must(t, w.Close())
	image := e.imported("openrc", &b)
	argv := []string{"run", "-d", "--name", e.Name + "-openrc", "--network", "host", "-v", "/usr:/usr:ro", "-v", filepath.Join(dir, "local") + ":/usr/local", "-v", dir + ":" + dir}
	for _, p := range programs {
		real, err := filepath.EvalSymlinks(p.Binary)
		must(t, err)
		argv = append(argv, "-v", real+":"+p.Binary+":ro")
	}
	// The first process takes leave of those whose parents are gone.
	MustCommand(t, append(append([]string{"docker"}, argv...), image, "/bin/sh", "-c", "while sleep 1; do :; done")...)
	pid := MustCommand(t, "docker", "inspect", "-f", "{{.State.Pid}}", e.Name+"-openrc")
	return []string{"nsenter", "-m", "-p", "-t", pid, "--"} // docker exec takes a second on a busy machine
}

// Supervise starts a real supervisor of the folder dir, which ends with the test.
func Supervise(t *testing.T, dir, by string, end syscall.Signal) {
	t.Helper()
	short.SkipExternal(t)
	if _, err := exec.LookPath(by); err != nil {
		cluster.Missing(t, "no %s on this machine: it is not tried here", by)
	}
	cmd := exec.Command(by, dir)
	cmd.Stderr = os.Stderr
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Signal(end)
		_ = cmd.Wait()
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		must(t, executor.Until(ctx, func() (bool, error) { return !inUse(dir), nil })) // it does not wait for its services
	})
}

// inUse tells whether a process has its working directory below dir.
func inUse(dir string) bool {
	links, _ := filepath.Glob("/proc/[0-9]*/cwd")
	return slices.ContainsFunc(links, func(l string) bool {
		at, err := os.Readlink(l)
		return err == nil && strings.HasPrefix(at, dir)
	})
}

package packages

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"theseus/test/harness/cluster"
)

const emulator = "qemu-aarch64-static"

// made is the path of a package, by the end of its name.
func made(t *testing.T, end string) string {
	t.Helper()
	return madeFor(t, "linux", end)
}

func madeFor(t *testing.T, system, end string) string {
	t.Helper()
	dir := os.Getenv("THESEUS_DIST")
	if dir == "" {
		t.Skip("there are no packages to test: run `make long AREA=packages`")
	}
	all, err := filepath.Glob(filepath.Join(dir, "theseus_*_"+system+"_"+end))
	if err != nil || len(all) != 1 {
		cluster.Missing(t, "%s has no package *_%s_%s (%v)", dir, system, end, all)
	}
	return all[0]
}

// need fails a test whose program is missing, and says what brings it.
func need(t *testing.T, program, debian string) string {
	t.Helper()
	path, err := exec.LookPath(program)
	if err != nil {
		t.Fatalf("%s is missing: apt-get install %s", program, debian)
	}
	return path
}

// run runs a program to its end and returns what it says.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	return must(t, exec.Command(name, args...))
}

func must(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v\n%s", cmd.Args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// debian is a small Debian, as root sees it, that the test may change. The first is kept in
// build, since it takes a minute.
type debian string

func newDebian(t *testing.T) debian {
	t.Helper()
	if os.Getuid() != 0 {
		cluster.Missing(t, "only root can install packages")
	}
	kept, err := filepath.Abs(filepath.Join(cluster.Root(), "build", "images", "debian"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(kept); err != nil {
		part := kept + ".part"
		run(t, "mkdir", "-p", filepath.Dir(kept))
		run(t, "rm", "-rf", part)
		run(t, need(t, "debootstrap", "debootstrap"), "--variant=minbase", "--include=systemd,rpm", "stable", part)
		if err := os.Rename(part, kept); err != nil {
			t.Fatal(err)
		}
	}
	root := filepath.Join(t.TempDir(), "root")
	run(t, "cp", "-a", kept, root)
	return debian(root)
}

// command is one in it, by a user.
func (d debian) command(uid, gid uint32, args ...string) *exec.Cmd {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: string(d), Credential: &syscall.Credential{Uid: uid, Gid: gid}}
	cmd.Dir, cmd.Env = "/", []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C"}
	return cmd
}

func (d debian) run(t *testing.T, args ...string) string {
	t.Helper()
	return must(t, d.command(0, 0, args...))
}

// has tells whether there is something at a path, be it a link that leads nowhere.
func (d debian) has(path string) bool {
	_, err := os.Lstat(filepath.Join(string(d), path))
	return err == nil
}

// TestInstalled installs the packages beside another program of the name etcdutl, starts the
// member as its own user, and removes them: only the data stays, and that program.
func TestInstalled(t *testing.T) {
	for kind, verbs := range map[string][2][]string{
		"deb": {{"/usr/bin/dpkg", "-i"}, {"/usr/bin/dpkg", "--purge"}},
		"rpm": {{"/usr/bin/rpm", "-i", "--nodeps", "--noplugins"}, {"/usr/bin/rpm", "-e", "--noplugins"}},
	} {
		t.Run(kind, func(t *testing.T) {
			file := made(t, "amd64."+kind)
			d := newDebian(t)
			run(t, "cp", file, filepath.Join(string(d), "p."+kind))
			if err := os.WriteFile(filepath.Join(string(d), "usr/bin/etcdutl"), []byte("#!/bin/sh\necho another\n"), 0o755); err != nil {
				t.Fatal(err)
			}
			said := d.run(t, append(verbs[0], "/p."+kind)...)
			if !strings.Contains(said, "/usr/bin/etcdutl belongs to another program and was not changed") {
				t.Errorf("it says %s", said)
			}
			if got := d.run(t, "/usr/bin/etcdutl"); got != "another" {
				t.Errorf("/usr/bin/etcdutl is now %s", got)
			}
			d.run(t, "/usr/bin/systemd-analyze", "verify", "--man=no", "/usr/lib/systemd/system/theseus.service",
				"/usr/lib/systemd/system/theseus-backup.service")
			d.member(t)
			d.run(t, append(verbs[1], "theseus")...)
			for path, stays := range map[string]bool{
				"/usr/bin/theseus": false, "/usr/bin/etcd": false, "/usr/bin/etcdctl": false, "/usr/lib/theseus": false, "/usr/share/man/man1/theseus.1.gz": false,
				"/etc/alternatives/etcd": false, "/etc/default/theseus": false, "/usr/lib/systemd/system/theseus.service": false, "/usr/share/doc/theseus": false,
				"/usr/bin/etcdutl": true, "/var/lib/theseus/default/member": true,
			} {
				if d.has(path) != stays {
					t.Errorf("after its removal: is %s there? %v", path, !stays)
				}
			}
		})
	}
}

// member starts what the unit starts, as its user and in its folder, and asks it by etcd's
// command.
func (d debian) member(t *testing.T) {
	t.Helper()
	var uid, gid uint32
	entry := d.run(t, "/usr/bin/getent", "passwd", "theseus")
	if _, err := fmt.Sscanf(strings.ReplaceAll(entry, ":", " "), "theseus x %d %d", &uid, &gid); err != nil {
		t.Fatalf("user %q: %v", entry, err)
	}
	d.run(t, "/usr/bin/install", "-d", "-m", "0700", "-o", "theseus", "-g", "theseus", "/var/lib/theseus") // StateDirectory=
	host := cluster.FreeHost(t)
	url := "http://" + host + ":2379"
	peer := "http://" + host + ":2380"
	m := d.command(uid, gid, "/bin/sh", "-ec", `
		set -a
		. /etc/default/theseus
		ETCD_LISTEN_CLIENT_URLS=$1 ETCD_ADVERTISE_CLIENT_URLS=$1 ETCD_LISTEN_PEER_URLS=$2 ETCD_INITIAL_ADVERTISE_PEER_URLS=$2 ETCD_INITIAL_CLUSTER=default=$2
		cd /var/lib/theseus
		exec /usr/bin/theseus serve`, "sh", url, peer)
	var log strings.Builder
	m.Stdout, m.Stderr = &log, &log
	if err := m.Start(); err != nil {
		t.Fatal(err)
	}
	err := cluster.Eventually(t, func(context.Context) error {
		out, err := d.command(uid, gid, "/usr/bin/etcdctl", "--endpoints", url, "put", "greeting", "hello").CombinedOutput()
		if err != nil {
			return errors.New(string(out))
		}
		return nil
	})
	got := ""
	if err == nil {
		got = d.run(t, "/usr/bin/theseus", "ctl", "--endpoints", url, "get", "greeting", "--print-value-only")
	}
	_ = m.Process.Signal(syscall.SIGTERM)
	if end := m.Wait(); got != "hello" || !stopped(end) {
		t.Fatalf("put: %v; get: %q; end: %v\n%s", err, got, end, log.String())
	}
}

// stopped tells whether a member ended as it does when it is told to.
func stopped(err error) bool {
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		status, ok := exit.Sys().(syscall.WaitStatus)
		return ok && status.Signal() == syscall.SIGTERM
	}
	return err == nil
}

// TestOtherArchitecture runs the programs of the packages for arm64 under an emulator, and a
// cluster of one.
func TestOtherArchitecture(t *testing.T) {
	for kind, unpack := range map[string]string{
		"deb": `dpkg-deb -x "$1" "$2"`, "rpm": `cd "$2" && rpm2cpio "$1" | cpio -id --quiet`, "tar.gz": `tar -xzf "$1" -C "$2" --strip-components=1`,
	} {
		t.Run(kind, func(t *testing.T) {
			file := made(t, "arm64."+kind)
			qemu, dir := need(t, emulator, "qemu-user-static"), t.TempDir()
			if kind == "rpm" {
				need(t, "rpm2cpio", "rpm2cpio")
				need(t, "cpio", "cpio")
			}
			run(t, "sh", "-ec", unpack, "sh", file, dir)
			program := filepath.Join(dir, "usr/bin/theseus")
			if kind == "tar.gz" {
				program = filepath.Join(dir, "bin/theseus")
			}
			if got := run(t, qemu, program, "version"); !strings.HasSuffix(got, "linux/arm64") {
				t.Errorf("it says %s", got)
			}
			if kind != "deb" {
				return
			}
			c := cluster.New(t, cluster.Options{Binary: cluster.Binary{Name: "theseus", Path: qemu, Args: []string{program, "serve"}}})
			if _, err := c.Client().Put(t.Context(), "greeting", "hello"); err != nil {
				t.Fatal(err)
			}
			if got := run(t, qemu, program, "ctl", "--endpoints", c.Members[0].ClientURL(), "get", "greeting", "--print-value-only"); got != "hello" {
				t.Errorf("greeting = %q", got)
			}
		})
	}
}

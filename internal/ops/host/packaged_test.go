package host

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/short"
	"theseus/test/harness/tier"
)

// deb makes a package with a member's program, and returns its file.
func deb(t *testing.T, dir, version string, program []byte, more ...string) string {
	t.Helper()
	root := filepath.Join(dir, version)
	must(t, os.MkdirAll(filepath.Join(root, "DEBIAN"), 0o755))
	must(t, os.MkdirAll(filepath.Join(root, "opt/kv/bin"), 0o755))
	must(t, os.WriteFile(filepath.Join(root, "DEBIAN/control"), fmt.Appendf(nil, "Package: kv\nVersion: %s\nArchitecture: all\nMaintainer: nobody <n@example.org>\nDescription: a member\n%s", version, strings.Join(more, "")), 0o644))
	must(t, os.WriteFile(filepath.Join(root, "opt/kv/bin/etcd"), program, 0o755))
	hosttest.MustCommand(t, "dpkg-deb", "-Znone", "--root-owner-group", "--build", root, root+".deb")
	return root + ".deb"
}

// TestPackages moves a member to another version of its package, and back, with the real apt
// and dpkg of a machine of their own.
func TestPackages(t *testing.T) {
	tier.Need(t, tier.Long)
	dir := t.TempDir()
	program, err := os.ReadFile(hosttest.Sleeper(t))
	must(t, err)
	old, next := deb(t, dir, "1", program), deb(t, dir, "2", append(program, "rebuilt"...))
	machine := hosttest.OpenRCMachine(t, dir, map[string]string{"init.d/etcd": "#!/sbin/openrc-run\nsupervisor=supervise-daemon\ncommand=/opt/kv/bin/etcd\n"})
	hosttest.MustCommand(t, append(machine, "dpkg", "-i", old)...)
	spec := Spec{Kind: "openrc", Service: "etcd"}
	inner := open(t, spec)
	x := WithPackages(inner, spec, []string{next}).(*packaged)
	inner.(interface{ SetPrefix([]string) }).SetPrefix(machine)
	x.host.SetPrefix(machine)
	ctx, before, target := t.Context(), executor.Program{Binary: "/opt/kv/bin/etcd", Package: "kv=1"}, executor.Program{Package: next}
	must(t, x.Start(ctx))
	if st := hosttest.Inspect(t, x); st.Program != before || !st.Running {
		t.Fatalf("State: %+v", st)
	}
	if _, err := x.Stage(ctx, target); err == nil || !strings.Contains(err.Error(), "kv=1 would be replaced, but its package is no longer available") {
		t.Fatalf("Stage without a way back: %v", err)
	}
	hosttest.MustCommand(t, append(machine, "cp", old, "/var/lib/theseus-upgrade/")...)
	if _, err := x.Stage(ctx, executor.Program{Package: deb(t, dir, "3", program, "Depends: nobody-has-this\n")}); err == nil || !strings.Contains(err.Error(), "nobody-has-this") {
		t.Fatalf("Stage of what cannot be installed: %v", err)
	}
	version, err := x.Stage(ctx, target)
	must(t, err)
	if version != "etcd Version: 3.9.9" || x.Runs(ctx, target) {
		t.Fatalf("Stage: %q", version)
	}
	for _, p := range []executor.Program{target, before, target} {
		must(t, x.CheckStart(ctx, p))
		must(t, x.Stop(ctx))
		must(t, x.Swap(ctx, p))
		must(t, x.Swap(ctx, p))
		must(t, x.Start(ctx))
		if st := hosttest.Inspect(t, x); st.Program != p || !st.Running || !x.Runs(ctx, p) {
			t.Fatalf("State: %+v, want %s", st, p)
		}
	}
	must(t, x.Stop(ctx))
}

// TestExtractPackage takes a member's program out of a package, and installs nothing.
func TestExtractPackage(t *testing.T) {
	short.SkipSlow(t)
	if _, err := exec.LookPath("dpkg-deb"); err != nil {
		cluster.Missing(t, "no dpkg-deb on this machine")
	}
	program, err := os.ReadFile(hosttest.Sleeper(t))
	must(t, err)
	dir := t.TempDir()
	file, err := ExtractPackage(t.Context(), deb(t, t.TempDir(), "1", program), dir)
	must(t, err)
	if !strings.HasPrefix(file, dir+"/") || hosttest.MustCommand(t, file, "--version") != "etcd Version: 3.9.9" {
		t.Errorf("it is at %s", file)
	}
	if _, err := ExtractPackage(t.Context(), "nobody-has-this=1", t.TempDir()); err == nil {
		t.Error("a package that is nowhere was found")
	}
}

func TestPackageTrialWithNoexecTemporaryDirectory(t *testing.T) {
	if err := exec.Command("unshare", "-m", "dpkg-deb", "--version").Run(); err != nil {
		cluster.Missing(t, "needs dpkg-deb, and the right to mount: %v", err)
	}
	file := deb(t, t.TempDir(), "1", []byte("#!/bin/sh\necho it runs\n"))
	x := WithPackages(nil, Spec{Kind: "process"}, []string{file}).(*packaged)
	const harden = `mount -t tmpfs -o noexec none "$0" && TMPDIR=$0 exec "$@"`
	x.host.SetPrefix([]string{"unshare", "-m", "sh", "-c", harden, t.TempDir()})
	if out, err := x.try(t.Context(), executor.Program{Package: file}, nil); err != nil || out != "it runs\n" {
		t.Errorf("got %q, %v", out, err)
	}
}

// TestPackagesAreOfHosts: in a mixed cluster, members that run images are not asked for one.
func TestPackagesAreOfHosts(t *testing.T) {
	for _, r := range registry {
		kind := string(r.kind)
		_, asked := WithPackages(nil, Spec{Kind: kind}, []string{"theseus=0.2.0"}).(*packaged)
		if want := slices.Contains([]string{"process", "systemd", "openrc", "runit", "s6"}, kind); asked != want {
			t.Errorf("%s: asked for packages: %t, want %t", kind, asked, want)
		}
	}
}

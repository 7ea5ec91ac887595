package executor

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"theseus/test/harness/tier"
)

func TestWhichProgramsMayBeReplaced(t *testing.T) {
	tier.Need(t, tier.Long)
	dir := t.TempDir()
	host := NewHost(Spec{Kind: string(KindProcess), PIDFile: dir + "/pid"})
	run := func(name string, args ...string) {
		if out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	copyOf := func(program, name string) string {
		file := filepath.Join(dir, name)
		run("install", "-D", program, file)
		return file
	}
	copyOf("/bin/sleep", "pid"+KeptSuffix+"/time/etcd")
	running := exec.CommandContext(t.Context(), copyOf("/bin/sleep", "shared/etcd"), "600")
	if err := running.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = running.Wait() }) // the context has killed it
	run("ln", "-s", "etcd-v3.4/etcd", dir+"/link")
	run("ln", "-s", "gone", dir+"/broken")
	run("ln", "-s", "etcd-v3.4", dir+"/current")
	run("ln", "-s", "bin", dir+"/3.4")
	run("sh", "-c", `echo "#!/bin/sh" >"$0"`, dir+"/script")
	cases := map[string]string{
		copyOf("/bin/sleep", "bin/etcd"):       "",
		copyOf("/bin/sleep", "etcd-v3.4/etcd"): "has a version in its path",
		copyOf("/bin/true", "replaced/etcd"):   "has no copy for a rollback",
		running.Path:                           "is run by another process",
		copyOf("/bin/sleep", "etcd34/etcd"):    "has a version in its path",
		copyOf("/bin/sleep", "v3_4/bin/etcd"):  "has a version in its path",
		copyOf("/bin/sleep", "etcd3/etcd"):     "", // the third member's
		dir + "/current/etcd":                  "has a version in its path",
		dir + "/3.4/etcd":                      "has a version in its path",
		dir + "/link":                          "",
		dir + "/broken":                        "is a broken link",
		dir + "/script":                        "is a script",
	}
	if _, err := os.Stat("/var/lib/dpkg/info/coreutils.list"); err == nil {
		cases["/usr/bin/sleep"] = "belongs to a package" // which may list /bin/sleep
	}
	for file, want := range cases {
		if got, err := host.Irreplaceable(t.Context(), file, nil); got != want || err != nil {
			t.Errorf("%s: got %q, %v, want %q", file, got, err, want)
		}
	}
}

func TestLinkGivesWayAndComesBack(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	shell := func(line string) {
		t.Helper()
		if out, err := exec.CommandContext(t.Context(), "sh", "-ec", line).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", line, err, out)
		}
	}
	replace := func(from string) {
		t.Helper()
		if err := NewHost(Spec{}).ReplaceProgram(t.Context(), dir+"/bin/etcd", from); err != nil {
			t.Fatal(err)
		}
	}
	shell("install -D -m 750 /bin/sleep v3.4/etcd; cp v3.4/etcd kept; mkdir bin; ln -s ../v3.4/etcd bin/etcd")
	replace("/bin/true")
	shell(`cmp bin/etcd /bin/true; cmp v3.4/etcd kept; [ "$(stat -c %a bin/etcd)" = 750 ]`)
	replace(dir + "/kept")
	shell(`[ "$(readlink bin/etcd)" = ../v3.4/etcd ]; [ "$(ls -A bin)" = etcd ]`)
}

func TestUnreadableServiceMayUseTheProgram(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	const files = `chmod 755 . ..; mkdir etcd other; echo "exec /bin/etcd" >etcd/run; : >other/run; chmod 0 other/run`
	if out, err := exec.CommandContext(t.Context(), "sh", "-ec", files).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	host := NewHost(Spec{Kind: string(KindRunit), Service: dir + "/etcd"})
	if os.Getuid() == 0 {
		host.Prefix = []string{"setpriv", "--reuid=4321", "--regid=4321", "--clear-groups"}
	}
	out, err := host.Script(t.Context(), deliveredScript(), "users", "/bin/etcd", "etcd.service", dir+"/other")
	if got := linesOf(out); err != nil || !slices.Equal(got, []string{dir + "/other/run"}) {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestLinkedUnitMayUseTheProgram(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	const files = `mkdir units srv srv/dropins; for f in srv/own srv/other srv/dropins/a.conf; do
		echo ExecStart=/bin/etcd >$f; done; cd units
		ln -s ../srv/own etcd.service; ln -s etcd.service alias.service; ln -s /dev/null masked.service
		ln -s gone broken.service; ln -s ../srv/other linked.service; ln -s ../srv/dropins third.service.d; ln -s . loop`
	if out, err := exec.CommandContext(t.Context(), "sh", "-ec", files).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	out, err := NewHost(Spec{}).Script(t.Context(), deliveredScript(), "users", "/bin/etcd", "etcd.service", dir+"/units")
	linked, third := dir+"/units/linked.service", dir+"/units/third.service.d/a.conf"
	if got := slices.Sorted(slices.Values(linesOf(out))); err != nil || !slices.Equal(got, []string{linked, third, "? " + linked, "? " + third}) {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestServiceMayFindOrComputeTheProgram(t *testing.T) {
	dir := t.TempDir()
	program := dir + "/etcd"
	must(t, os.WriteFile(program, nil, 0o700))
	must(t, os.Mkdir(dir+"/units", 0o700))
	must(t, os.WriteFile(dir+"/start-etcd", []byte("#!/bin/sh\nexec \"$(dirname \"$0\")/etcd\"\n"), 0o700))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	for command, uses := range map[string]bool{
		"etcd --name b": true, "/bin/sh -c 'exec etcd'": true, "/usr/bin/env ${BIN}/etcd": true, dir + "/start-etcd": true,
		"/other/etcd": false, "etcdctl snapshot save /backup/etcd.db": false, "/bin/apiserver --etcd-servers=a": false,
	} {
		must(t, os.WriteFile(dir+"/units/b.service", []byte("[Service]\nExecStart="+command+"\n"), 0o600))
		user, err := NewHost(Spec{}).userAmong(t.Context(), program, "a.service", []string{dir + "/units"})
		if err != nil || (user != "") != uses {
			t.Errorf("%s: got %q, %v", command, user, err)
		}
	}
}

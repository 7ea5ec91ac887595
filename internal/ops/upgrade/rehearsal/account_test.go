package rehearsal

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/host/executor/process/profile"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/upgrade/gather"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
)

// openDir returns a temporary directory that every user can enter.
func openDir(t *testing.T) string {
	dir := t.TempDir()
	must(t, errors.Join(os.Chmod(dir, 0o755), os.Chmod(filepath.Dir(dir), 0o755)))
	return dir
}

// withAccount returns a rehearsal that has chosen its directory and its account.
func withAccount(t *testing.T) *rehearsal {
	return &rehearsal{dir: openDir(t), account: pickAccount()}
}

func needRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		cluster.Missing(t, "needs root")
	}
}

func TestRootRunsOnlyItsOwnPrograms(t *testing.T) {
	needRoot(t)
	const onlyForRoot = `echo '[ "$(id -u)" = 0 ]' >>etcd; `
	for setUp, want := range map[string]string{
		"true":                                "account",
		"chmod 700 . etcd":                    "account",
		"chown 4400 etcd; chmod 700 etcd":     "account",
		onlyForRoot + "true":                  "root",
		"chmod 700 $COPY/..":                  "root",
		onlyForRoot + "chown 4400 etcd":       "skipped",
		onlyForRoot + "chmod 777 .":           "skipped",
		"chmod 700 $COPY/..; chown 4400 etcd": "skipped",
	} {
		t.Run("", func(t *testing.T) {
			t.Chdir(openDir(t))
			r := &rehearsal{dir: filepath.Join(openDir(t), "copy"), o: Options{From: "./etcd", To: "./etcd"}}
			must(t, os.Mkdir(r.dir, 0o700))
			must(t, os.WriteFile("etcd", []byte("#!/bin/sh\necho etcd Version: 3.5.1\n"), 0o755))
			hosttest.MustCommand(t, "env", "COPY="+r.dir, "sh", "-ec", setUp)
			r.facts.Members = []facts.Member{{Server: version.V(3, 5, 1)}}
			r.facts.Target.Version = version.V(3, 5, 1)
			_, err := r.findPrograms(t.Context())
			got := "root"
			if errors.Is(err, ErrSkipped) {
				got = "skipped"
			} else if r.account != 0 {
				got = "account"
			}
			if got != want || err != nil && got != "skipped" {
				t.Errorf("after %q: %s, %v; want %s", setUp, got, err, want)
			}
		})
	}
}

func TestCopyRunsAsAUserOfItsOwn(t *testing.T) {
	needRoot(t)
	_, file := production(t, cluster.Options{Binary: cluster.Etcd(t, "3.5")}, cluster.Etcd(t, "3.6").Path)
	inv, err := inventory.Load(file)
	must(t, err)
	r := &rehearsal{dir: filepath.Join(openDir(t), "copy"), o: Options{Inventory: inv, Out: t.Output()}}
	must(t, os.Mkdir(r.dir, 0o700))
	r.facts, err = gather.All(t.Context(), inv, true)
	must(t, err)
	r.facts.Members[0].Binary = "/only/on/the/host"

	if _, err := r.oldPrograms(t.Context()); !errors.Is(err, ErrSkipped) {
		t.Errorf("root has run a fetched program: %v", err)
	}
	must(t, r.open(t.Context()))
	defer func() { _ = r.s.close() }()
	_, err = r.s.start(t.Context(), r.facts.Members[0].Cluster)
	must(t, err)
	st, err := r.s.hosts[r.s.members[0].Name].Inspect(t.Context())
	must(t, err)
	process, err := os.Stat(fmt.Sprint("/proc/", st.PID))
	must(t, err)
	runs := profile.OwnerOf(process)
	if runs.UID < firstAccount || runs.UID >= firstAccount+accounts || runs.GID != runs.UID {
		t.Errorf("the copy runs as %+v", runs)
	}
	for name, flags := range map[string]int{r.s.file(): os.O_RDONLY, r.dir + "/planted": os.O_CREATE, st.Program.Binary: os.O_WRONLY} {
		if _, err := runs.Open(name, flags); !errors.Is(err, os.ErrPermission) {
			t.Errorf("its user opens %s: %v", name, err)
		}
	}
	if account(65534).reads(r.dir + "/" + throwawayMember) {
		t.Error("the user nobody can read its key")
	}
}

func TestPrivateTempDirIsAvoided(t *testing.T) {
	needRoot(t)
	dir := openDir(t)
	t.Setenv("TMPDIR", dir)
	for mode, stays := range map[os.FileMode]bool{0o711: true, 0o700: false} {
		must(t, os.Chmod(dir, mode))
		if got := TempDir(nil); (got == dir) != stays {
			t.Errorf("with mode %o: %s", mode, got)
		}
	}
}

func TestRemovalFollowsNoLinkOfTheCopy(t *testing.T) {
	for _, plant := range []string{"ln -s $0 member/snap", "mkdir member/snap; ln -s $0/db member/snap"} {
		other, data := t.TempDir(), filepath.Join(t.TempDir(), "m.etcd")
		hosttest.MustCommand(t, "sh", "-ec", "echo data >$0/db; mkdir -p $1/member; cd $1; "+plant, other, data)
		_ = removeDatabase(data) // it may refuse
		if text, err := os.ReadFile(other + "/db"); string(text) != "data\n" {
			t.Errorf("after %q: %q, %v", plant, text, err)
		}
	}
}

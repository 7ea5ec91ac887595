package leftover

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"theseus/internal/etcd/removal"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/inventory"
)

func TestPrintedCommandsRemoveOnlyLeftovers(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "it's here")
	// Every process on the machine is searched for these names, so none may be the start of a real build's hex ID.
	stays := map[string]bool{
		"upgrade-c/lock": true, "data/member/snap/db": true,
		"programs-c/build-old/theseus": false, "programs-c/build-now/theseus": true, "programs-c/build-next/theseus": true,
		"data/.theseus-aside-1/db": false, "data/.theseus-aside-2/db": false, "data/member/snap/db.corrupt-7": false,
	}
	for name := range stays {
		file := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o700)); err != nil {
			t.Fatal(err)
		}
	}
	file := filepath.Join(dir, "cluster.yaml")
	inv, err := inventory.Parse(nil, file, []byte(`{cluster: c, target: {binary: programs-c/build-next/theseus}, members: [
  {name: m1, endpoint: "http://127.0.0.1:1", host: {kind: process, dir: ., pidFile: pid,
   command: [programs-c/build-now/theseus, serve, --data-dir=data]}}]}`))
	if err != nil {
		t.Fatal(err)
	}
	s := Start(t.Context(), inv, file)
	defer s.Close()
	if text := s.Report(t.Context(), time.Minute, false).Text(); strings.Contains(text, "rm -r") {
		t.Errorf("a cluster that is down may need its old data:%s", text)
	}
	for _, item := range s.Report(t.Context(), time.Minute, true).Leftovers {
		if item.Kind == OldProgram {
			if !strings.Contains(item.Next.String(), "theseus upgrade clean -f") {
				t.Errorf("%+v", item)
			}
			readPrograms(t.Context(), ProgramQuery{Inventory: inv, File: file}, []string{dir}).Remove(t.Context())
			continue
		}
		_, line, _ := strings.Cut(item.Next.String(), ": ")
		if out, err := exec.Command("sh", "-c", line).CombinedOutput(); err != nil || item.Bytes == 0 {
			t.Errorf("%+v: %s, %v", item, out, err)
		}
	}
	for name, want := range stays {
		if _, err := os.Stat(filepath.Join(dir, name)); (err == nil) != want {
			t.Errorf("%s: it should stay: %t; %v", name, want, err)
		}
	}
}

func TestReportDoesNotWaitForASilentHost(t *testing.T) {
	s := &Scanner{inv: &inventory.Inventory{State: t.TempDir()}, began: time.Now(), places: []place{
		{entry: inventory.Member{Name: "m1"}, listed: true, err: errPending},
		{entry: inventory.Member{Name: "former"}, err: errPending},
	}}
	if got := s.Report(t.Context(), 0, true).Text(); !strings.Contains(got, "leftovers: m1 (no response yet") {
		t.Errorf("got %q", got)
	}
}

func TestRemovalUsesTheInventorysLogin(t *testing.T) {
	p := place{login: hostshell.Login{SSH: "admin@[fd00::1]:2222", SSHKey: "/k", Sudo: true}}
	const want = "later: ssh -t -i /k -l admin -p 2222 fd00::1 'sudo rm -r /a'"
	if got := remove(p, []file{{path: "/a"}}, "later").String(); got != want {
		t.Errorf("got %s", got)
	}
}

func TestFormerHostNeedsTheMarker(t *testing.T) {
	shell := hostshell.New(hostshell.Login{})
	defer shell.Close()
	for marked, want := range map[string]int{"elsewhere": 0, "retire-1Z/data": 1, "data": 3} {
		home := t.TempDir()
		const fill = `cd "$1" && mkdir -p data/member retire-1Z destroy-2Z "$2/member" && touch "$2/$3"`
		_, fillErr := shell.Script(t.Context(), fill, home, marked, removal.FirstMarker)
		files, err := list(t.Context(), shell, []string{"member", home + "/data", home, removal.FirstMarker, "", ""})
		if err := errors.Join(fillErr, err); err != nil {
			t.Fatal(err)
		}
		f := findings{inv: &inventory.Inventory{}, serving: true}
		f.addMember(place{entry: inventory.Member{Name: "m1"}, files: files, removed: true})
		advised := 0
		for _, item := range f.out.Leftovers {
			advised += strings.Count(item.Next.String(), home)
		}
		if advised != want {
			t.Errorf("with a marker in %s:%s", marked, f.out.Text())
		}
	}
}

func TestRemovedMembersDataComesWithItsRisk(t *testing.T) {
	f := findings{inv: &inventory.Inventory{}, serving: true}
	files := []file{{role: roleData, path: "/data/member"}, {role: roleMarker}}
	f.addMember(place{entry: inventory.Member{Name: "m1"}, files: files, removed: true})
	if text := f.out.Text(); !strings.Contains(text, removal.Risk) {
		t.Error(text)
	}
}

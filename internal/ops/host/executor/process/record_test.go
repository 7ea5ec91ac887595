package process

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/process/profile"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/short"
)

const memberUID = 4321

// site is a member of another user, whose program is sleep.
type site struct {
	*process
	t   *testing.T
	dir string
}

func newSite(t *testing.T, launcher ...string) site {
	if os.Geteuid() != 0 {
		cluster.Missing(t, "needs root")
	}
	dir := t.TempDir()
	s := site{t: t, dir: dir}
	s.shell(`chmod 755 . ..; cp /bin/sleep etcd; mkdir -p srv/data; chown -R 4321:4321 srv`)
	s.process = open(t, executor.Spec{
		Kind: "process", Command: append(launcher, dir+"/etcd", "600"), PIDFile: dir + "/pid",
		Env: []string{"ETCD_DATA_DIR=" + dir + "/srv/data"},
	}).(*process)
	t.Cleanup(func() { _ = s.Stop(context.Background()) }) // some tests leave it refusing
	t.Setenv("ETCD_AUTO_COMPACTION_RETENTION", "the operator's")
	return s
}

func (s site) shell(line string) {
	s.t.Helper()
	cmd := exec.Command("sh", "-ec", line)
	cmd.Dir = s.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("%s: %v: %s", line, err, out)
	}
}

// startByHand runs the member as a start script would.
func (s site) startByHand(before string) {
	s.t.Helper()
	cmd := exec.Command("sh", "-ec", before+" "+s.dir+"/etcd 600")
	cmd.Dir = s.dir
	cmd.Env = append([]string{"PATH=/usr/bin:/bin", "ETCD_ROOT_PASSWORD=hidden", "OWN=a b\nc"}, s.spec.Env...)
	must(s.t, cmd.Start())
	s.t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	hosttest.WaitFor(s.t, "the member", func() bool { return len(proc{pid: cmd.Process.Pid}.args()) == 2 })
	hosttest.WriteFile(s.t, s.spec.PIDFile, fmt.Sprint(cmd.Process.Pid))
}

const asMember = "setpriv --reuid 4321 --regid 4321 --clear-groups"

func (s site) running() profile.Profile {
	s.t.Helper()
	p, err := profile.Read(hosttest.Inspect(s.t, s).PID)
	must(s.t, err)
	slices.Sort(p.Env)
	return p
}

// restart uses a new executor for the start, as a later command does.
func (s site) restart() {
	s.t.Helper()
	must(s.t, s.Stop(s.t.Context()))
	spec := s.spec
	spec.Command = slices.Concat(s.launcher, spec.Command)
	must(s.t, open(s.t, spec).Start(s.t.Context()))
}

func (s site) wantFile(name string, uid int, mode os.FileMode) {
	s.t.Helper()
	info, err := os.Stat(filepath.Join(s.dir, name))
	must(s.t, err)
	if got := profile.OwnerOf(info).UID; got != uid || info.Mode().Perm() != mode {
		s.t.Errorf("%s belongs to %d with mode %o, want %d and %o", name, got, info.Mode().Perm(), uid, mode)
	}
}

func TestRestartKeepsTheProfile(t *testing.T) {
	s := newSite(t)
	s.startByHand("cd srv; umask 027; ulimit -n 700; ulimit -Sn 600; echo 300 >/proc/self/oom_score_adj; " +
		"exec nice -n 3 ionice -c 2 -n 6 chrt -b 0 setpriv --reuid 4321 --regid 4322 --groups 77,78 --no-new-privs " +
		"--bounding-set -sys_boot --inh-caps +net_bind_service --ambient-caps +net_bind_service")
	s.shell("chown 4321 pid")
	want := s.running()
	if want.UID != memberUID || want.Umask != 0o027 || want.Resources.Limits["nofile"] != (profile.Limit{Soft: 600, Hard: 700}) {
		t.Fatalf("read as %+v", want)
	}
	for range 2 {
		s.restart()
		if diff := cmp.Diff(want, s.running()); diff != "" {
			t.Errorf("after a restart (-want +got):\n%s", diff)
		}
	}
	if fds, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", hosttest.Inspect(t, s).PID)); len(fds) != 3 {
		t.Errorf("it has %d descriptors", len(fds))
	}
	s.wantFile("pid", memberUID, 0o600)
	s.wantFile("pid.log", memberUID, 0o600)
	s.wantFile("pid.launch", 0, 0o600)
	if d, err := s.Definition(t.Context()); err != nil || d.Owner != "4321:4322" {
		t.Errorf("new data would belong to %q: %v", d.Owner, err)
	}
}

func TestStartWithoutARecord(t *testing.T) {
	s := newSite(t)
	s.shell("mkdir srv/data/member")
	if note := s.StartNote(t.Context()); !strings.Contains(note, "as user 4321, with a clean environment") {
		t.Errorf("the note is %q", note)
	}
	must(t, s.Start(t.Context()))
	if p := s.running(); p.UID != memberUID || p.GID != memberUID || len(p.Groups) != 0 || len(p.Env) != 2 {
		t.Errorf("it runs as %+v", p)
	}
	s.wantFile("pid", memberUID, 0o644)
	must(t, s.Stop(t.Context()))
	if note := s.StartNote(t.Context()); note != "" {
		t.Errorf("with a record, the note is %q", note)
	}
}

func TestRecordGivesNoPrivileges(t *testing.T) {
	short.SkipSlow(t)
	for name, c := range map[string]struct {
		change  func(*launchRecord)
		then    string
		refused bool
	}{
		"root":              {func(r *launchRecord) { r.UID = 0 }, "chown 4321 pid.launch", false},
		"a third user":      {func(r *launchRecord) { r.UID = 4400 }, "chown 4400 pid.launch", false},
		"writable":          {func(r *launchRecord) { r.UID = 0 }, "chmod 666 pid.launch", false},
		"a link":            {func(r *launchRecord) { r.UID = 0 }, "mv pid.launch other; ln -s other pid.launch", false},
		"another member's":  {func(r *launchRecord) { r.UID, r.PIDFile, r.DataDir = 0, "/a", "/b" }, "", false},
		"data handed over":  {func(r *launchRecord) { r.UID, r.DataOwner = 0, 0 }, "", false},
		"root's group":      {func(r *launchRecord) { r.Groups = []int{0} }, "chown 4321 pid.launch", true},
		"a capability":      {func(r *launchRecord) { r.Resources.Ambient = 2 }, "chown 4321 pid.launch", true},
		"a higher priority": {func(r *launchRecord) { r.Resources.Nice = -20 }, "chown 4321 pid.launch", true},
		"its own":           {func(*launchRecord) {}, "chown 4321 pid.launch", false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.startByHand("exec " + asMember)
			must(t, s.Stop(t.Context()))
			var r launchRecord
			raw, err := os.ReadFile(s.recordFile())
			must(t, errors.Join(err, json.Unmarshal(raw, &r)))
			c.change(&r)
			raw, err = json.Marshal(r)
			must(t, errors.Join(err, os.WriteFile(s.recordFile(), raw, 0o600)))
			s.shell(c.then)
			if err := s.Start(t.Context()); (err != nil) != c.refused {
				t.Fatalf("Start: %v", err)
			}
			if !c.refused && s.running().UID != memberUID {
				t.Errorf("it runs as %d", s.running().UID)
			}
		})
	}
}

func TestRecordStaysItsUsers(t *testing.T) {
	for groups, want := range map[string]int{"--clear-groups": memberUID, "--groups 77": 0} {
		s := newSite(t)
		s.startByHand("exec setpriv --reuid 4321 --regid 4321 " + groups)
		must(t, s.Remember(t.Context()))
		s.shell("chown 4321 pid.launch")
		s.restart()
		s.wantFile("pid.launch", want, 0o600)
	}
}

func TestRefusalsComeBeforeTheStop(t *testing.T) {
	for want, c := range map[string]struct{ start, then string }{
		"user 4321 cannot execute":     {"exec " + asMember, "chmod 700 etcd"},
		"link to a file that is not":   {"exec " + asMember, ": >target; ln -s target pid.log; chown -h 4321 pid.log"},
		"pid is not root's":            {"exec", "chown 4321 pid"},
		"has its own network namespac": {"exec unshare -n", ""},
	} {
		t.Run(want, func(t *testing.T) {
			s := newSite(t)
			if exec.Command("unshare", "-n", "true").Run() != nil && strings.Contains(c.start, "unshare") {
				cluster.Missing(t, "needs a network namespace")
			}
			s.startByHand(c.start)
			s.shell(c.then)
			if err := s.CheckSwap(t.Context(), s.dir+"/etcd", nil); !strings.Contains(hosttest.ErrorText(err), want) {
				t.Errorf("CheckSwap: %v", err)
			}
		})
	}
}

func TestRemovedVariablesStayAway(t *testing.T) {
	s := newSite(t)
	s.spec.Env = append(s.spec.Env, "ETCD_MAX_WALS=3")
	s.startByHand("export ETCD_ENABLE_V2=true; exec " + asMember)
	must(t, s.Remember(t.Context()))
	s.spec.Env = s.spec.Env[:1]
	must(t, s.Stop(t.Context()))
	e, err := s.PlanEdit(t.Context(), []setting.Change{{Flag: "enable-v2", Unset: true}})
	must(t, err)
	must(t, e.Commit(t.Context()))
	s.restart()
	if env := setting.Environment(s.running().Env); env["ETCD_MAX_WALS"]+env["ETCD_ENABLE_V2"] != "" || env["OWN"] == "" {
		t.Errorf("it runs with %q", env)
	}
}

func TestLauncherIsNotAppliedTwice(t *testing.T) {
	launcher := "nice -n 2 " + asMember
	s := newSite(t, strings.Fields(launcher)...)
	s.startByHand("exec " + launcher)
	for range 2 {
		s.restart()
		hosttest.WaitFor(t, "the member", func() bool { return len(proc{pid: hosttest.Inspect(t, s).PID}.args()) == 2 })
		p := s.running()
		if env := setting.Environment(p.Env); p.UID != memberUID || p.Resources.Nice != 2 || env["ETCD_ROOT_PASSWORD"] == "" {
			t.Errorf("it runs as %+v, %+v", p, p.Resources)
		}
	}
}

func TestKeptProgramIsWithinReach(t *testing.T) {
	dirs := executor.KeptDirs(executor.Spec{PIDFile: "/root/a.pid"})
	if want := []string{"/root/a.pid.theseus-kept", "/opt/theseus-upgrade/kept-_root_a.pid"}; !slices.Equal(dirs, want) {
		t.Errorf("got %q", dirs)
	}
}

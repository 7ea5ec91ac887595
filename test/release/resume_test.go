package release

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"theseus/internal/base/wait"
	"theseus/internal/etcd/version"
	"theseus/test/harness/cluster"
)

// handover runs commands with a release's binary, kills them, and resumes them with the current one.
type handover struct {
	t            *testing.T
	release      version.Version
	old, current string
	dir          string
	percent      int // of a plan's steps that are done before the kill
}

// eachHandover runs f for every release since first, with an early, a middle or a late kill in turn.
func eachHandover(t *testing.T, first version.Version, f func(handover)) {
	for i, release := range released(t) {
		if release.Less(first) {
			continue
		}
		t.Run(release.String(), func(t *testing.T) {
			old := cluster.Release(t, release).Path
			percents := []int{20, 50, 80}
			f(handover{t, release, old, cluster.Theseus(t).Path, t.TempDir(), percents[i%len(percents)]})
		})
	}
}

func (h handover) run(binary, line string) string {
	h.t.Helper()
	return run(h.t, h.dir, binary, strings.Fields(line+" -f c.yaml")...)
}

// resume runs one command whose journal is in the directory state.
func (h handover) resume(state, line string) {
	h.t.Helper()
	state = filepath.Join(h.dir, "upgrade-c", state)
	run(h.t, h.dir, "rm", "-rf", state)
	before := h.interrupt(state, line+" --yes")
	if strings.Contains(before, `"kind":"end"`) {
		h.t.Logf("%s ended before the kill", line)
		return
	}
	h.run(h.current, line+" --yes")
	if line == "upgrade apply" {
		h.run(h.current, "upgrade finish --yes")
	}
	begin, after := lines(before)[0], read(h.t, state, "journal.jsonl")
	if !strings.HasPrefix(after, begin) || !strings.Contains(after, `"kind":"end"`) {
		h.t.Fatalf("%s did not finish the release's journal:\n%s", line, after)
	}
}

// interrupt kills the release's command in the middle of its plan, and returns its journal.
func (h handover) interrupt(state, line string) string {
	h.t.Helper()
	var out strings.Builder
	cmd := exec.CommandContext(h.t.Context(), h.old, strings.Fields(line+" -f c.yaml")...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = h.dir, &out, &out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		h.t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for range wait.Every(h.t.Context(), time.Millisecond, nil) {
		if len(ended) > 0 {
			break
		}
		if h.due(state) {
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
			break
		}
	}
	if err := <-ended; !h.due(state) {
		h.t.Fatalf("%s of the release: %v\n%s", line, err, &out)
	}
	return read(h.t, state, "journal.jsonl")
}

func (h handover) due(state string) bool {
	journal, _ := os.ReadFile(filepath.Join(state, "journal.jsonl")) // absent until the plan is stored
	begun := strings.Count(string(journal), `"kind":"intent"`)
	if begun == 0 {
		return false
	}
	plan := decode[struct{ Steps []struct{} }](h.t, read(h.t, state, "plan.json"))
	return begun > len(plan.Steps)*h.percent/100
}

// start starts three members, and writes their inventory and the key k.
func (h handover) start(b cluster.Binary) *cluster.Cluster {
	c := cluster.New(h.t, cluster.Options{Size: 3, Binary: b})
	inventory := fmt.Sprintf("cluster: c\nbackup: {archive: %q}\ntarget: {binary: %q}\nlimits: {stall: 30s}\nmembers:\n",
		"dir:"+h.t.TempDir(), h.old)
	for _, m := range c.Members {
		inventory += inventoryEntry(h.t, h.dir, m)
	}
	write(h.t, filepath.Join(h.dir, "c.yaml"), inventory)
	h.run(h.current, "ctl put k 1")
	return c
}

// cluster resumes each command in turn, and checks that the key k is still there.
func (h handover) cluster(commands ...string) {
	h.t.Helper()
	for _, line := range commands {
		h.resume("cluster", "cluster "+line)
	}
	if got := h.run(h.current, "ctl get k --print-value-only"); got != "1\n" {
		h.t.Fatalf("after %q, k is %q", commands, got)
	}
}

func TestResumeUpgrade(t *testing.T) {
	eachHandover(t, version.V(0, 1, 0), func(h handover) {
		c := h.start(cluster.Etcd(h.t, "3.5"))
		h.resume("", "upgrade apply")
		for _, m := range c.Members {
			if body, err := m.HTTP("/version"); !strings.Contains(body, "theseus") {
				h.t.Errorf("%s reports %s, %v", m.Name, body, err)
			}
			if got := keys(h.t, m, 0); !strings.Contains(got, "k=1@2") {
				h.t.Errorf("%s has the keys %s", m.Name, got)
			}
		}
	})
}

func TestResumeClusterCommands(t *testing.T) {
	eachHandover(t, version.V(0, 3, 0), func(h handover) {
		b := cluster.Theseus(h.t)
		b.Path = h.old
		members := h.start(b).Members
		last := members[2].Name
		h.cluster("restart", "replace "+last, "remove "+last, "add "+last)
		h.run(h.current, "backup take")
		h.run(h.current, "ctl put k 2")
		h.cluster("restore")
		for _, m := range members[1:] {
			killStarted(filepath.Join(h.dir, m.Name+".pid"))
			run(h.t, h.dir, "mv", m.Dir, m.Dir+".lost")
		}
		h.cluster("recover")
		if h.release.AtLeast(version.V(0, 4, 0)) {
			h.cluster("tls enable --cert-dir "+h.t.TempDir(), "tls close-plain --ignore-clients --watch 1s")
		}
	})
}

func TestResumeOnCreatedCluster(t *testing.T) {
	eachHandover(t, version.V(0, 4, 0), func(h handover) {
		reserveRecordedAddresses(h.t)
		for _, name := range []string{"m1", "m2", "m3"} {
			h.t.Cleanup(func() { killStarted(filepath.Join(h.dir, "data-c", name, "pid")) })
		}
		h.resume("cluster", "cluster create c --local 3 --port 9179")
		h.run(h.current, "ctl put k 1")
		write(h.t, filepath.Join(h.dir, "new"), "changed")
		h.cluster("stop", "start", "restart --set snapshot-count=777", "tls renew", "tls rotate-ca peer",
			"tls rotate-ca client", "tls rotate-ca client --clients-ready", "reset-password --new-password-file new")
		h.run(h.current, "ctl get k --user root:changed")
	})
}

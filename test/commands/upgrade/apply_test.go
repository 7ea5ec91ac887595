package upgrade

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"theseus/internal/ops/host"
	"theseus/internal/ops/upgrade/rollout"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// handover is how many requests may wait in vain because a real etcd that leads drops what
// reaches it while it hands over or ends; others are told at once. The tool cannot prevent
// that; Theseus as the old leader loses none.
const handover = 4

// summary reads what the last run has left.
func (l *live) summary() (s rollout.Summary) {
	l.t.Helper()
	text, err := os.ReadFile(filepath.Join(l.dir, "upgrade-live", "summary.json"))
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err != nil {
		l.t.Fatal(err)
	}
	return s
}

// felt logs what the tool says that clients felt, and holds it against what they did. A summary
// adds up the parts of an operation, so mayFail is for the failures since the last call.
func (l *live) felt(mayFail int) {
	l.t.Helper()
	s := l.summary()
	away := 0.0
	for _, m := range s.Members {
		away += m.Down
	}
	l.t.Logf("%s → %s: %s, wall %.1f s (members away %.1f s), clients %+v", s.From, s.To, s.Result, s.Wall, away, s.Clients)
	failed := s.Clients.Failed
	if s.Began.Equal(l.checked.Began) {
		failed -= l.checked.Clients.Failed
	}
	l.checked = s
	if failed > mayFail || s.Clients.Missed > 0 || s.Clients.LeasesLost > 0 {
		l.t.Errorf("the tool's canary: %+v", s.Clients)
	}
}

// TestApply_held: all members run Theseus, and the real etcd takes one of them back as it
// is. The version rises when the operator says so.
func TestApply_held(t *testing.T) {
	tier.Need(t, tier.Long)
	const from = "3.5"
	l := start(t, cluster.Etcd(t, from), cluster.Theseus(t), nil)
	held := func(verb, out string) {
		t.Helper()
		for _, want := range []string{"live: etcd " + from, ": version pinned", "the cluster version is pinned at " + from + " since ", "upgrade finish -f "} {
			if !strings.Contains(out, want) || strings.Contains(out, "] lower") {
				t.Errorf("%s lacks %q, or lowers something:\n%s", verb, want, out)
			}
		}
	}
	held("apply", l.must("apply"))
	held("status", l.must("status"))
	if out := l.must("rollback", "--member", "m2"); strings.Contains(out, "] lower") || !strings.Contains(out, "m2           "+from) {
		t.Errorf("m2 was not taken back as it is:\n%s", out)
	}
	if code, out := l.run("finish", "-f", l.file); code != 1 || !strings.Contains(out, "not all members are upgraded yet") {
		t.Errorf("finish with a member taken back: exit code %d\n%s", code, out)
	}
	held("apply again", l.must("apply"))
	l.versions("Theseus")
	if out := l.must("finish"); !strings.Contains(out, "all members are at cluster version 3.7") {
		t.Error(out)
	}
	l.felt(handover)
	if out := l.must("status"); !strings.Contains(out, "done, 24 of 24 steps") || !strings.Contains(out, "rollback: downgrade the cluster version") {
		t.Error(out)
	}
}

// TestApply_killed ends the tool at one line of the journal after the other, chosen at
// random, by kill -9 and now and then by Ctrl-C, and runs it again until it is through.
func TestApply_killed(t *testing.T) {
	tier.Need(t, tier.Long)
	l := start(t, cluster.Etcd(t, "3.4"), cluster.Theseus(t), nil)
	x := l.load()
	rnd := rand.New(rand.NewPCG(7, uint64(time.Now().UnixNano())))
	lines, kills := 0, 0
	var shown strings.Builder
	for {
		lines += 1 + rnd.IntN(8)
		var out bytes.Buffer
		cmd := exec.Command(l.bin, "upgrade", "apply", "-f", l.file, "--yes")
		cmd.Stdout, cmd.Stderr = &out, &out
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() { ended <- cmd.Wait() }()
		sig := syscall.SIGKILL
		if kills%4 == 3 {
			sig = syscall.SIGINT
		}
		err, over := l.endAt(cmd, sig, lines, ended)
		shown.Write(out.Bytes())
		if over {
			if err != nil {
				t.Fatalf("after %d kills: %v\n%s", kills, err, out.String())
			}
			break
		}
		kills++
	}
	x.end(handover)
	l.versions("Theseus")
	t.Logf("killed %d times", kills)
	if out := l.must("status"); !strings.Contains(out, "all members upgraded, version pinned\n") {
		t.Error(out)
	}
	if !strings.Contains(shown.String(), "took a fresh backup: ") {
		t.Errorf("no resumed run took a fresh backup:\n%s", &shown)
	}
}

// endAt sends the signal when the journal has so many lines; over says that the tool was
// through before.
func (l *live) endAt(cmd *exec.Cmd, sig syscall.Signal, lines int, ended chan error) (err error, over bool) {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case err := <-ended:
			return err, true
		case <-tick.C:
		}
		text, _ := os.ReadFile(filepath.Join(l.dir, "upgrade-live", "journal.jsonl")) // not there yet: no lines
		if bytes.Count(text, []byte("\n")) >= lines {
			_ = cmd.Process.Signal(sig)
			if err := <-ended; sig == syscall.SIGINT {
				l.t.Logf("interrupted at line %d: %v", lines, err)
				for _, m := range l.inv.Members { // brought back before it stopped
					if _, err := os.Stat("/proc/" + l.pid(m.Host)); err != nil {
						l.t.Errorf("%s was left down", m.Name)
					}
				}
				return err, err == nil
			}
			return nil, false
		}
	}
}

// pid is what the pid file of a member says.
func (l *live) pid(s host.Spec) string {
	raw, err := os.ReadFile(s.PIDFile)
	if err != nil {
		l.t.Fatal(err)
	}
	return strings.TrimSpace(string(raw))
}

func TestApply_etcd36ToTheseus(t *testing.T) {
	tier.Need(t, tier.Long)
	l := start(t, cluster.Etcd(t, "3.6"), cluster.Theseus(t), nil)
	x := l.load()
	l.must("apply", "--yes")
	x.end(handover)
	l.felt(handover)
	l.versions("Theseus")
}

func TestApply_theseusTo36(t *testing.T) {
	tier.Need(t, tier.Long)
	l := start(t, cluster.Theseus(t), cluster.Etcd(t, "3.6"), nil)
	x := l.load()
	l.must("apply", "--yes")
	x.end(0)
	l.felt(0)
	l.versions("3.6.")
}

// TestRollback goes forward, one member back and forth, all the way back, and forward without a pin.
func TestRollback(t *testing.T) {
	tier.Need(t, tier.Long)
	l := start(t, cluster.Etcd(t, "3.4"), cluster.Theseus(t), nil)
	x := l.load()
	l.must("apply", "--yes")
	l.must("rollback", "--member", "m2")
	l.must("apply", "--yes")
	l.versions("Theseus")
	l.must("rollback")
	x.end(handover)
	l.felt(handover)
	l.versions("3.4.")

	l.must("apply", "--yes", "--no-hold")
	l.versions("Theseus")
	if s := l.summary(); s.Result != "done" {
		t.Errorf("without a pin, the result is %q", s.Result)
	}
}

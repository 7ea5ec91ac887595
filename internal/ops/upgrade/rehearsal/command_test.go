package rehearsal_test

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/commands/upgradecmd"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/ops/upgrade/rehearsal"
	"theseus/internal/storage/vfs"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// script writes a program that tells the version of another and then does its own.
func script(t *testing.T, real, body string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "etcd")
	text := "#!/bin/sh\nif [ \"$1\" = --version ]; then exec " + real + " --version; fi\n" + body + "\n"
	if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestRehearsePredicts rehearses a target that ends right after its start: production
// is told before it meets that.
func TestRehearsePredicts(t *testing.T) {
	tier.Need(t, tier.Long)
	const passesTrial = `case "$*" in *--version*) exit 0;; esac; ` // so that it fails only at the real start
	bad := script(t, cluster.Theseus(t).Path, passesTrial+"echo 'panic: no such thing' >&2; exit 2")
	c, file := rehearsal.Production(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, "3.4")}, bad)
	was, tmp := rehearsal.PIDs(c), rehearsal.OpenDir(t)
	t.Setenv("TMPDIR", tmp)
	var out, errs bytes.Buffer
	if code := command.Main(upgradecmd.Command(), []string{"rehearse", "-f", file, "-o", "json"}, &out, &errs); code != 3 {
		t.Fatalf("exit code %d, want 3\n%s%s", code, out.String(), errs.String())
	}
	lines := bytes.Split(bytes.TrimSpace(out.Bytes()), []byte("\n"))
	var r rehearsal.Rehearsal
	if err := json.Unmarshal(lines[len(lines)-1], &r); err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	if r.Outcome != "problem" || len(r.Predictions) == 0 || !strings.Contains(r.Predictions[0].Step, "m") {
		t.Fatalf("predicted %+v", r.Predictions)
	}
	if testing.Verbose() {
		t.Log(out.String())
	}
	p := r.Predictions[0]
	if !strings.Contains(strings.Join(p.Log, "\n")+p.Seen, "no such thing") || !strings.Contains(p.Means, "runs its previous version again") {
		t.Errorf("predicted %+v", p)
	}
	if r.Load == nil || r.Load.Lost+r.Load.Missed > 0 {
		t.Errorf("load: %+v", r.Load)
	}
	if left := rehearsal.Scratches(t, tmp); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
	rehearsal.Untouched(t, c, was)
}

// TestLearnerLeft: a learner that a killed rehearsal has left in the cluster is told of, blocks
// an upgrade, and is removed by the next one, or when asked for.
func TestLearnerLeft(t *testing.T) {
	t.Parallel()
	c, file := rehearsal.Production(t, cluster.Options{}, cluster.Theseus(t).Path)
	inv, err := inventory.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	const peer = "http://127.0.0.1:1"
	if err := journal.MakeDir(vfs.OS, inv.State); err != nil {
		t.Fatal(err)
	}
	if err := gather.WriteLearner(vfs.OS, inv.State, peer); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Client().MemberAddAsLearner(t.Context(), []string{peer}); err != nil {
		t.Fatal(err)
	}
	for _, k := range []struct {
		verb string
		code int
		says string
	}{
		{"check", 3, "LEARNER-LEFT"},
		{"status", 0, "--remove-learner removes it"},
		{"rehearse --remove-learner", 0, "removed     the learner at " + peer},
		{"rehearse --remove-learner", 0, ""},
	} {
		var out bytes.Buffer
		if code := command.Main(upgradecmd.Command(), append(strings.Fields(k.verb), "-f", file), &out, &out); code != k.code || !strings.Contains(out.String(), k.says) {
			t.Errorf("%s: %d\n%s", k.verb, code, out.String())
		}
	}
	if list, err := c.Client().MemberList(t.Context()); err != nil || len(list.Members) != 1 {
		t.Errorf("members: %v, %v", list, err)
	}
	if _, err := os.Stat(filepath.Join(inv.State, gather.LearnerFile)); !os.IsNotExist(err) {
		t.Errorf("the note: %v", err)
	}
}

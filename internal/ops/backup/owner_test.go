package backup_test

import (
	"bytes"
	"errors"
	"os"
	"strconv"
	"strings"
	"testing"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/ownership"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/commands/backupcmd"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// expect runs a command line, and checks its exit code and a part of its output.
func expect(t *testing.T, line string, code int, part string) string {
	t.Helper()
	var out bytes.Buffer
	if got := command.Main(backupcmd.Command(), strings.Fields(line), &out, &out); got != code || !strings.Contains(out.String(), part) {
		t.Fatalf("%s: exit code %d, want %d and %q\n%s", line, got, code, part, &out)
	}
	return out.String()
}

// TestTakeIsCurrent lists a member first that is cut off and behind.
func TestTakeIsCurrent(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, "3.5"), Proxied: true})
	behind := (c.Leader() + 1) % 3
	others := []int{(behind + 1) % 3, (behind + 2) % 3}
	c.Isolate(behind)
	fill(t, c.Client(others...))
	dir := t.TempDir()
	archive := " --archive " + dir + " --cluster prod"
	alone := "take" + archive + " --endpoints " + c.Endpoints(behind)[0]

	expect(t, alone+","+strings.Join(c.Endpoints(others...), ","), 0, "40 keys")
	t.Run("without a quorum", func(t *testing.T) {
		t.Run("refused", func(t *testing.T) {
			t.Parallel()
			expect(t, alone+" --require-quorum", 1, "leave out --require-quorum")
		})
		t.Run("by default", func(t *testing.T) {
			t.Parallel()
			expect(t, alone, 3, "incomplete: backup prod-")
		})
	})
	if f, err := backup.Latest(t.Context(), "dir:"+dir, "prod"); err != nil || f.Stale {
		t.Errorf("the last backup is %+v, %v", f, err)
	}
	expect(t, "list --archive "+dir, 0, "POSSIBLY STALE")
	expect(t, "diff rev:1 now"+archive, 0, "+last") // a revision of a stale backup is exact
	expect(t, "verify -o json"+archive, 3, `"outcome": "incomplete"`)
	expect(t, "verify --all -o json"+archive, 3, `{"outcome":"incomplete"`)
	expect(t, "verify --all --allow-stale"+archive, 0, "POSSIBLY STALE")
	expect(t, "prune --keep daily=1"+archive, 0, "removed: 0 of 2")
	expect(t, "get last"+archive, 0, "one\n") // the stale backup is newer, but is not the latest state
}

// TestOneClusterPerName follows a name through a second cluster and through restores.
func TestOneClusterPerName(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	o := cluster.Options{Size: 1, Binary: cluster.Etcd(t, "3.5")}
	first, second := cluster.New(t, o), cluster.New(t, o)
	fill(t, first.Client())
	if _, err := second.Client().Put(t.Context(), "event", "1"); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	archive := " --archive " + dir + " --cluster prod"
	of := func(c *cluster.Cluster) string { return archive + " --endpoints " + c.Endpoints()[0] }
	restoreTo := func(c *cluster.Cluster) {
		m := c.Members[0]
		if err := os.RemoveAll(m.Dir); err != nil {
			t.Fatal(err)
		}
		expect(t, "restore --kubernetes --initial-cluster-token new --initial-cluster "+c.InitialCluster()+
			" --data-dir "+m.Dir+archive, 0, m.Dir+"\n")
		m.Start()
		c.WaitHealthy()
		end, err := backup.End(t.Context(), "dir:"+dir, "prod")
		if st, _ := m.Status(t.Context()); err != nil || end.Term < 2 || st.GetRaftTerm() <= end.Term {
			t.Errorf("term %d follows term %d: %v", st.GetRaftTerm(), end.Term, err)
		}
	}

	expect(t, "take"+of(first), 0, "40 keys")
	err := backup.Run(t.Context(), backup.RunOptions{
		Archive: "dir:" + dir, Cluster: "prod", Endpoints: second.Endpoints(), Connect: connect, Tell: func(string) {},
	})
	if left := names(t, dir); !errors.Is(err, ownership.ErrOtherCluster) || len(left) != 2 {
		t.Fatalf("run: %v; the archive holds %v", err, left)
	}

	first.Members[0].Kill()
	restoreTo(first)
	expect(t, "take"+of(first), 0, "40 keys") // the record of the revision bump is no key
	expect(t, "prune --keep daily=30"+archive, 0, "removed: 1 of 2")
	raised, err := first.Client().Get(t.Context(), "last")
	noError(t, err)
	at := strconv.FormatInt(raised.Header.Revision, 10)
	expect(t, "undelete --all --revision "+at+of(first), 0, "restored 0 keys as of revision "+at+"; 40 already")

	drill := cluster.Prepare(t, o)
	restoreTo(drill)
	drilled, err := drill.Client().Put(t.Context(), "last", "drill")
	noError(t, err)
	expect(t, "take"+of(drill), 3, "SEPARATE HISTORY")
	expect(t, "get last"+archive, 0, "one\n")
	out := expect(t, "restore --file "+t.TempDir()+"/db"+archive, 0, "use --id ")
	_, id, _ := strings.Cut(out, "use --id ")
	expect(t, "restore --file "+t.TempDir()+"/db --id "+strings.Fields(id)[0]+archive, 0, "revision "+strconv.FormatInt(drilled.Header.Revision, 10)+",")
	if f, err := backup.Latest(t.Context(), "dir:"+dir, "prod"); err != nil || strings.HasPrefix(id, f.Backup) {
		t.Errorf("the last backup is %+v, %v", f, err)
	}

	first.Members[0].Kill()
	expect(t, "take --allow-stale"+of(second), 3, "--replace-cluster")
	moved := cluster.Prepare(t, o)
	restoreTo(moved)
	expect(t, "take"+of(moved), 0, "1 live member\n")
	expect(t, "take --replace-cluster"+of(second), 0, "1 live member\n")
	expect(t, "get event"+archive, 0, "1\n")
	expect(t, "prune --keep daily=30"+archive, 0, "removed: 1 of 5")
}

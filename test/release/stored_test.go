package release

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/consensus/startup/dataloss"
	"theseus/internal/etcd/version"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestStored opens, with the current binary, what record.sh made each release write. Beyond the data, the journal and
// the archive, CI checks each format only as its first release wrote it.
func TestStored(t *testing.T) {
	for _, release := range released(t) {
		t.Run(release.String(), func(t *testing.T) {
			since := func(minor int) bool {
				first := version.V(0, minor, 0)
				return release.AtLeast(first) && (release == first || tier.Runs(tier.Long))
			}
			dir := t.TempDir()
			reserveRecordedAddresses(t)
			run(t, ".", "tar", "-xzf", "testdata/"+release.String()+".tar.gz", "--no-same-owner", "-C", dir)
			checkBirthRecord(t, dir)
			m := start(t, filepath.Join(dir, "data"))
			checkData(t, dir, m)
			checkJournal(t, dir, m)
			checkArchive(t, dir, release)
			if since(6) {
				checkHistory(t, filepath.Join(dir, "history"))
				checkArchiveRecords(t, filepath.Join(dir, "history"), release)
				checkKnownHosts(t, dir)
			}
			if since(3) {
				checkMixedCluster(t, dir)
			}
			if since(4) {
				checkCreatedCluster(t, dir, release)
			}
			if since(5) {
				checkSeparateBackup(t, dir)
				checkKeptProgram(t, dir)
			}
			if since(7) {
				emptied := filepath.Join(dir, "emptied")
				checkLineage(t, emptied)
				checkSavedKeys(t, emptied, checkToken(t, emptied))
				checkOverruledPeer(t, dir)
			}
			if since(8) {
				checkRouteRecord(t, dir)
				checkStagedRollback(t, dir)
				checkDowngradeRecord(t, dir)
				checkBreakMarks(t, filepath.Join(dir, "breaks"), release)
			}
			if since(9) {
				checkEditRecord(t, dir)
				checkRepairJournal(t, dir)
				checkPutBackJournal(t, dir)
			}
		})
	}
}

// start runs a member on an existing data directory.
func start(t *testing.T, dataDir string) *cluster.Member {
	t.Helper()
	m := cluster.Prepare(t, cluster.Options{}).Members[0]
	m.Name, m.Dir = "m", dataDir
	m.Start()
	m.WaitHealthy()
	return m
}

func decode[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
	return v
}

// recordedHash is the release's own hash of its store, taken before it was killed.
func recordedHash(t *testing.T, dir string) *pb.HashKVResponse {
	t.Helper()
	return decode[[]struct{ HashKV *pb.HashKVResponse }](t, read(t, dir, "hashkv.json"))[0].HashKV
}

func checkBirthRecord(t *testing.T, dir string) {
	t.Helper()
	record, err := dataloss.DecodeRecord("data.birth", []byte(read(t, dir, "data.birth")))
	if err != nil {
		t.Fatal(err)
	}
	if want := recordedHash(t, dir).Header; uint64(record.ClusterID) != want.ClusterId || uint64(record.MemberID) != want.MemberId {
		t.Errorf("birth record %+v, want the IDs of %v", record, want)
	}
}

// keys returns the whole store at a revision, or at the newest one for 0.
func keys(t *testing.T, m *cluster.Member, revision int64) string {
	t.Helper()
	resp, err := m.Client().Get(t.Context(), "", clientv3.WithPrefix(), clientv3.WithRev(revision))
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, kv := range resp.Kvs {
		all = append(all, fmt.Sprintf("%s=%s@%d", kv.Key, kv.Value, kv.ModRevision))
	}
	return strings.Join(all, " ")
}

func checkData(t *testing.T, dir string, m *cluster.Member) {
	t.Helper()
	ctx, client, want := t.Context(), m.Client(), recordedHash(t, dir)
	got, err := m.HashKV(ctx, 0)
	if err != nil || got.Hash != want.Hash || got.Header.ClusterId != want.Header.ClusterId || got.Header.MemberId != want.Header.MemberId {
		t.Errorf("hash: %v, %v; want %v", got, err, want)
	}
	for revision, want := range map[int64]string{0: "a=2@4 b=1@7 c=1@8 leased=yes@6", 3: "a=1@3 compacted=1@2"} {
		if got := keys(t, m, revision); got != want {
			t.Errorf("revision %d: %s, want %s", revision, got, want)
		}
	}
	if _, err := client.Get(ctx, "a", clientv3.WithRev(2)); !errors.Is(err, rpctypes.ErrCompacted) {
		t.Errorf("revision 2: %v, want it compacted", err)
	}
	leases, err := client.Leases(ctx)
	if err != nil || len(leases.Leases) != 1 {
		t.Fatalf("leases: %v, %v", leases, err)
	}
	if l, err := client.TimeToLive(ctx, leases.Leases[0].ID, clientv3.WithAttachedKeys()); err != nil || l.GrantedTTL != 86400 || len(l.Keys) != 1 {
		t.Errorf("lease: %v, %v", l, err)
	}
	if u, err := client.UserGet(ctx, "alice"); err != nil || !slices.Equal(u.Roles, []string{"reader"}) {
		t.Errorf("user: %v, %v", u, err)
	}
	if r, err := client.RoleGet(ctx, "reader"); err != nil || len(r.Perm) != 1 || string(r.Perm[0].Key) != "a" {
		t.Errorf("role: %v, %v", r, err)
	}
	if err := cluster.Eventually(t, func(ctx context.Context) error {
		_, err := client.Put(ctx, "d", "1")
		return err
	}); err != nil {
		t.Errorf("write: %v", err)
	}
}

// checkJournal compares `upgrade status` with what the release reported. The
// upgraded cluster is gone, so the inventory names m, and only what comes from the
// journal and the summary is compared.
func checkJournal(t *testing.T, dir string, m *cluster.Member) {
	t.Helper()
	write(t, filepath.Join(dir, "upgrade.yaml"), fmt.Sprintf(`cluster: c
state: journal
target: {binary: %q}
members: [{name: s1, endpoint: %q, host: {kind: process, pidFile: s1.pid, command: [%[1]q]}}]
`, m.Binary.Path, m.ClientURL()))
	type status struct {
		Done, Of int
		Summary  struct{ From, To, Result string }
	}
	got := decode[status](t, run(t, dir, m.Binary.Path, "upgrade", "status", "-o", "json"))
	want := decode[status](t, read(t, dir, "status.json"))
	if diff := cmp.Diff(want, got); diff != "" || want.Done == 0 {
		t.Errorf("upgrade status %+v (-release +now):\n%s", got, diff)
	}
}

func checkArchive(t *testing.T, dir string, release version.Version) {
	t.Helper()
	theseus := cluster.Theseus(t).Path
	run(t, dir, theseus, "backup", "verify", "--archive", "dir:archive", "--all")

	// The full backup is at revision 6. Revision 7 is in a segment, which 0.1.0 did not write.
	revision, want := "7", "a=2@4 b=1@7 leased=yes@6"
	if release.Less(version.V(0, 2, 0)) {
		revision, want = "6", "a=2@4 leased=yes@6"
	}
	run(t, dir, theseus, "backup", "restore", "--archive", "dir:archive", "--revision", revision, "--data-dir", "restored", "--name", "m",
		"--initial-cluster", "m=http://127.0.0.1:0")
	restored := start(t, filepath.Join(dir, "restored"))
	if got := keys(t, restored, 0); got != want {
		t.Errorf("restored: %s, want %s", got, want)
	}
	if release.AtLeast(version.V(0, 3, 0)) {
		checkArchivedUsers(t, restored)
	}
}

// checkSeparateBackup checks that the newest backup, which is of another cluster, is not the latest state.
func checkSeparateBackup(t *testing.T, dir string) {
	t.Helper()
	theseus := cluster.Theseus(t).Path
	if list := run(t, dir, theseus, "backup", "list", "--archive", "dir:archive"); !strings.Contains(list, "SEPARATE") {
		t.Errorf("no backup is listed as separate:\n%s", list)
	}
	run(t, dir, theseus, "backup", "restore", "--archive", "dir:archive", "--data-dir", "latest", "--name", "m",
		"--initial-cluster", "m=http://127.0.0.1:0")
	if got := keys(t, start(t, filepath.Join(dir, "latest")), 0); got != "a=2@4 b=1@7 leased=yes@6" {
		t.Errorf("the latest state is %q", got)
	}
}

// checkArchivedUsers checks the user and the role that were added after the full backup.
func checkArchivedUsers(t *testing.T, restored *cluster.Member) {
	t.Helper()
	ctl := func(args ...string) string {
		t.Helper()
		return run(t, ".", restored.Binary.Path, append([]string{"ctl", "--endpoints", restored.ClientURL()}, args...)...)
	}
	ctl("user", "add", "root:root")
	ctl("user", "grant-role", "root", "root")
	ctl("auth", "enable")
	ctl("--user", "bob:archived", "put", "b", "2") // needs the password, the role and its permission
	if got := ctl("--user", "alice:secret", "get", "a", "--print-value-only"); got != "2\n" {
		t.Errorf("the user of the full backup read %q", got)
	}
}

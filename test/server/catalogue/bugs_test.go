package catalogue

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

// bugs are the rows of the catalogue: what etcd did, and the tests that meet it with
// Theseus, as "folder Test". What needs a power cut, a damaged disk or one exact order of
// events is met in the room that it concerns, on simulated disks and data.
var bugs = []struct {
	number int
	what   string // with etcd's issue or pull request
	tests  string
}{
	{1, "data differs after a crash under load (#13766)", "test/server/catalogue TestBug01, internal/consensus/node TestSimulation, internal/statemachine/machine TestBatchesAndRestarts"},
	{2, "a lone member loses an acknowledged write (#14370)", "test/server/catalogue TestBug02, internal/consensus/node TestSimulation, internal/storage/wal TestCrashEverywhere"},
	{3, "users are not read when a snapshot is received (#14571)", "test/server/catalogue TestBug03"},
	{4, "entries are applied twice after a crash in a defragmentation (#14685)", "test/server/catalogue TestBug04, internal/statemachine/machine TestBatchesAndRestarts"},
	{5, "a snapshot is installed beside a defragmentation (#20553)", "test/server/catalogue TestBug05, internal/storage/backend TestDefragBesideReplacement"},
	{6, "the revision goes down after a crash in a compaction (#17780)", "test/server/catalogue TestBug06, internal/statemachine/mvcc TestRevisionAfterRestart"},
	{7, "a compaction drops a tombstone that a watch needs (#18089)", "test/server/catalogue TestBug07, internal/statemachine/mvcc TestTombstoneAtTheCompactedRevision"},
	{8, "a watch from the compacted revision misses a deletion (#19179)", "test/server/catalogue TestBug08, internal/statemachine/mvcc TestTombstoneAtTheCompactedRevision"},
	{9, "events are lost on a shared stream (#17529)", "test/server/catalogue TestBug09, internal/serving/watch TestModel"},
	{10, "a progress notification ahead of its events (#15220)", "test/server/catalogue TestBug10, internal/serving/watch TestProgressWaits"},
	{11, "a watch goes back in time after a snapshot (#15271)", "test/server/catalogue TestBug11"},
	{12, "a watch from a future revision is sent old events (#20221)", "test/server/catalogue TestBug12, internal/serving/watch TestFutureStart, internal/serving/watch TestProgressOfTheFuture"},
	{13, "an event twice, from the store and from what is pending (#17247)", "test/server/catalogue TestBug13, internal/statemachine/mvcc TestEventsStopWhereTold"},
	{14, "events twice when a stream moves (#15274)", "test/server/catalogue TestBug14, test/server/faults TestHistoriesUnderFaults"},
	{15, "watches end a member that is restored (#9086, #9775)", "test/server/catalogue TestBug15"},
	{16, "a transaction that reads at a compacted revision (#18667)", "test/server/catalogue TestBug16, test/server/interop TestTrapFailingTxn"},
	{17, "half a transaction is applied (#18799)", "test/server/catalogue TestBug17, test/server/interop TestTrapFailingTxn"},
	{18, "a stale linearizable read after a pause (#20418)", "test/server/catalogue TestBug18, test/server/faults TestHistoriesUnderFaults, internal/consensus/node TestLateAnswersConfirmNoOtherRead"},
	{19, "a read index meets a change of leader (#21378)", "test/server/catalogue TestBug19, internal/serving/inflight TestReadsRetryAndTimeOut"},
	{20, "two snapshots in quick succession (#18055)", "test/server/catalogue TestBug20, internal/consensus/node TestTwoSnapshotsAtOnce"},
	{21, "a deposed leader revokes leases that live (#15247, #12528)", "test/server/catalogue TestBug21"},
	{22, "a revoked lease is renewed (#20615)", "test/server/catalogue TestBug22"},
	{23, "each election gives leases their whole time again (#9395, #17132)", "test/server/catalogue TestBug23, test/server/interop TestTrapCheckpoints"},
	{24, "the expiry of a lease under authentication, versions mixed (#11691)", "test/server/catalogue TestBug24, internal/serving/server TestLeaseExpiresUnderAuth"},
	{25, "applied index, log and snapshot do not fit each other (#11652, #11613, #11888)", "internal/statemachine/machine TestBatchesAndRestarts, internal/consensus/node TestLostLogIsFatal, internal/storage/snap TestCrashEverywhere, internal/storage/wal TestSnapshotsUpToCommit"},
	{26, "a member of 3.4 ends at a request that it does not know (#12987)", "test/server/catalogue TestBug26, test/server/interop TestTrapEveryRequest"},
	{27, "members disagree on who is one (#13196, #19557, #20793, #20967, #21694)", "test/server/catalogue TestBug27"},
	{28, "--force-new-cluster leaves members behind (#20071, #20896)", "test/server/catalogue TestBug28, internal/consensus/node TestForceNewCluster"},
	{29, "a restored snapshot keeps its old members", "test/server/catalogue TestBug29, internal/ops/data/offline TestRestoreStarts"},
	{30, "a damaged or torn log (#6191, #11488, #11220, #14098, #14127, #15069)", "internal/storage/wal TestFlipEveryByte, internal/storage/wal TestCutEverywhere, test/server/operator TestTornTailIsRepaired"},
	{31, "pages of the database after a power loss (#10722, #18096, #16596)", "internal/storage/backend TestDamageIsRefusedByName, internal/storage/backend TestOneTornMetaPageIsFine, internal/serving/server TestInterruptedBirth"},
	{32, "a rename is not durable in its directory (#6368)", "internal/storage/wal TestCrashEverywhere, internal/storage/snap TestCrashEverywhere"},
	{33, "a member with an alarm does not start again (#14382)", "test/server/catalogue TestBug33"},
	{34, "a database shorter than it says (#13406)", "internal/storage/backend TestDamageIsRefusedByName, test/server/operator TestDamageIsRefusedByName"},
	{35, "a closed transaction after a snapshot (#13494)", "test/server/catalogue TestBug35"},
	{36, "a comparison passes where there was no answer (#7125, #13766)", "internal/serving/server TestUnknownIsNotClean"},
	{37, "a foreign cluster's hash convicts a member (#15548)", "test/server/operator TestHashKVEdges, internal/serving/corruption TestImageIsOfTheMember"},
	{38, "a difference passes the first comparison (#20059)", "internal/serving/server TestCorruptMemberIsRepaired, test/server/operator TestFlippedByteIsRepaired"},
	{39, "ways around the permissions (CVE-2026-33343, CVE-2026-33413, CVE-2026-44283, GHSA-xg4h)", "test/server/catalogue TestBug39"},
	{40, "requests that end a member (#13553, #13554, #14899, #15676, #20707)", "test/server/catalogue TestBug40, internal/serving/rpc TestNonsense"},
	{41, "memory and space without a bound (GHSA-6vch, #22147, #22139)", "test/server/catalogue TestBug41Handshakes, test/server/catalogue TestBug41Lease, test/server/catalogue TestBug41Txn"},
	{42, "tools that lose the data themselves (etcd-manager 197, etcd-operator 1301)", "internal/ops/upgrade/rollout TestRun_killedAnywhere, internal/ops/upgrade/rollout TestRollback_killedAnywhere, test/server/operator TestAllWiped, test/server/operator TestTwoOfThreeWiped"},
}

// TestCatalogueIsComplete: every bug has a number, tests that are there, and a mutant
// that brings it back.
func TestCatalogueIsComplete(t *testing.T) {
	root := cluster.Root()
	mutants := mutated(t, root)
	for i, b := range bugs {
		if b.number != i+1 {
			t.Errorf("row %d has number %d", i+1, b.number)
		}
		if !mutants[b.number] {
			t.Errorf("bug %d (%s) has no mutant in test/tools/mutants", b.number, b.what)
		}
		for _, test := range strings.Split(b.tests, ", ") {
			folder, name, ok := strings.Cut(test, " ")
			if !ok || !hasTest(t, filepath.Join(root, folder), name) {
				t.Errorf("bug %d: there is no test %q", b.number, test)
			}
		}
	}
	if len(bugs) != 42 {
		t.Errorf("%d rows", len(bugs))
	}
}

// mutated are the numbers that stand in the patches' field Bug; our own issues' numbers are others.
func mutated(t *testing.T, root string) map[int]bool {
	files, err := filepath.Glob(filepath.Join(root, "test", "tools", "mutants", "*.patch"))
	if err != nil || len(files) == 0 {
		t.Fatal("no mutants", err)
	}
	numbers := map[int]bool{}
	for _, file := range files {
		b := string(got[[]byte](t)(os.ReadFile(file)))
		_, list, _ := strings.Cut(b, "Bug: ")
		list, _, _ = strings.Cut(list, "\n")
		list = regexp.MustCompile(`\(.*?\)|issue \d+, \d+`).ReplaceAllString(list, "")
		for _, n := range regexp.MustCompile(`\d+`).FindAllString(list, -1) {
			number, err := strconv.Atoi(n)
			must(t, err)
			numbers[number] = true
		}
	}
	return numbers
}

// hasTest reports whether a folder's tests have a function of this name.
func hasTest(t *testing.T, folder, name string) bool {
	files, err := filepath.Glob(filepath.Join(folder, "*_test.go"))
	must(t, err)
	for _, file := range files {
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		must(t, err)
		for _, d := range f.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Name.Name == name {
				return true
			}
		}
	}
	return false
}

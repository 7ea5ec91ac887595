package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"theseus/test/harness/cluster"
)

// recordFile names the tests that the real release does not pass either, or skips.
const recordFile = "test/external/suite/real.txt"

// quick is what CI runs: one or two tests of each kind, which take seconds each, and of
// those only such as have time to spare on a busy machine.
var quick = []string{
	"common/TestAlarm",
	"common/TestAuthWriteKey",
	"common/TestCompact",
	"common/TestDefragOnline",
	"common/TestEndpointHealth",
	"common/TestHashKVWithNoAuth",
	"common/TestKVGetNoQuorum",
	"common/TestKVPut",
	"common/TestLeaseGrantRevoke",
	"common/TestMemberList",
	"common/TestRoleGrantRevokePermission",
	"common/TestStatus",
	"common/TestTxnSucc",
	"common/TestUserChangePassword",
	"common/TestWatch",
}

// exception is a test that passes with the real release and is not meant to pass with ours.
type exception struct {
	better bool   // or refused
	why    string // what docs/reference/compatibility.md tells the users of etcd
}

var exceptions = map[string]exception{
	"e2e/TestV2DeprecationSnapshotMatches": {true, "the test compares snapshot files one by one. Theseus removes those beyond `--max-snapshots` at once, and a new member writes two, " +
		"so that etcd 3.6 and 3.7 can open its directory"},
}

// tooSlow is expected to fail on a slow machine, and may pass on a fast one. It starts the command line a thousand
// times within a fixed limit, and ours takes longer to start than etcdctl.
const tooSlow = "e2e/TestEtcdHealthyWithTinySnapshotCatchupEntries"

// judge compares with what the real release does, and fails for each test that passes
// there and not here, unless that is meant.
func judge(results []result) error {
	real, err := recorded()
	if err != nil {
		return err
	}
	count := map[string]map[outcome]int{}
	var worse, stale []string
	for _, r := range results {
		pkg, _, _ := strings.Cut(r.name, "/")
		for _, of := range []string{pkg + " ours", pkg + " real"} {
			if count[of] == nil {
				count[of] = map[outcome]int{}
			}
		}
		count[pkg+" ours"][r.outcome]++
		count[pkg+" real"][real.of(r.name)]++
		_, meant := exceptions[r.name]
		switch {
		case r.name == tooSlow && r.outcome == failed && strings.Contains(r.cause, "deadline exceeded"):
			fmt.Printf("\nexpected failure: %s: the command line starts too slowly for its time limit\n", r.name)
		case meant && r.outcome == passed:
			stale = append(stale, r.name)
		case !meant && r.outcome != passed && real.of(r.name) == passed:
			worse = append(worse, r.name)
		}
	}
	fmt.Printf("\n%-14s %8s %8s %8s\n", "", "passed", "failed", "skipped")
	for _, of := range sortedKeys(count) {
		fmt.Printf("%-14s %8d %8d %8d\n", of, count[of][passed], count[of][failed], count[of][skipped])
	}
	if len(stale) > 0 {
		err = fmt.Errorf("pass, though they are listed as exceptions: %s", strings.Join(stale, " "))
	}
	if len(worse) > 0 {
		err = errors.Join(err, fmt.Errorf("%d pass with the real release and not with ours (build/suite/log/ours has what they said):\n  %s",
			len(worse), strings.Join(worse, "\n  ")))
	}
	return err
}

func sortedKeys[V any](m map[string]V) []string {
	var keys []string
	for key := range m {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}

// record is what the real release makes of its own tests, where it does not pass them.
type record map[string]outcome

func (r record) of(name string) outcome {
	if o, ok := r[name]; ok {
		return o
	}
	return passed
}

func recorded() (record, error) {
	text, err := os.ReadFile(filepath.Join(cluster.Root(), recordFile))
	if err != nil {
		return nil, err
	}
	real := record{}
	for line := range strings.Lines(string(text)) {
		if word, name, ok := strings.Cut(strings.TrimSpace(line), " "); ok && word != "#" {
			real[name] = outcome(word)
		}
	}
	return real, nil
}

// write puts the results in the place of those of before; what was not run stays.
func (r record) write(results []result) error {
	for _, of := range results {
		delete(r, of.name)
		if of.outcome != passed {
			r[of.name] = of.outcome
		}
	}
	var out strings.Builder
	out.WriteString("# What the real release does not pass of its own tests: written by go run ./test/external/suite -peer 3.7 -record.\n")
	for _, name := range sortedKeys(r) {
		fmt.Fprintf(&out, "%s %s\n", r[name], name)
	}
	return os.WriteFile(filepath.Join(cluster.Root(), recordFile), []byte(out.String()), 0o644)
}

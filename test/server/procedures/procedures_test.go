package procedures

import (
	"flag"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

var (
	etcdRelease = flag.String("etcd", "3.5", "the release of etcd that is the control")
	firstSeed   = flag.Uint64("seed", 1, "the seed of the first combination")
)

const combinations = 6

func TestMain(m *testing.M) { cluster.RunParallel(m, 2) }

func TestProcedures(t *testing.T) {
	tier.Need(t, tier.Long)
	controls := controls(t)
	for _, p := range load(t) {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			own, best := compare(t, p, controls)
			endsWorse := p.exception != "" && !p.hasWayOn()
			switch {
			case best == failed && !p.beyond:
				t.Error("no control passes, so the procedure shows nothing")
			case endsWorse && own >= best:
				t.Error("this is no exception any more")
			case own < watchCanceled, !endsWorse && own < best:
				t.Errorf("this build: %s; the best control: %s", own, best)
			}
		})
	}
}

// TestCombinations runs three procedures in a row, so that each meets what the others leave behind.
func TestCombinations(t *testing.T) {
	tier.Need(t, tier.Long)
	controls := controls(t)
	all := slices.DeleteFunc(load(t), func(p procedure) bool { return p.beyond || p.exception != "" })
	for seed := *firstSeed; seed < *firstSeed+combinations; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			var p procedure
			for _, next := range combine(all, seed) {
				t.Log(next.name)
				p.steps = append(p.steps, next.steps...)
			}
			// A compaction in one procedure and a restart in another may cancel the watch.
			if own, best := compare(t, p, controls); own < min(best, watchCanceled) {
				t.Errorf("this build: %s; the best control: %s; repeat it with -seed %d", own, best, seed)
			}
		})
	}
}

// combine draws three procedures. A restore by etcdctl 3.4 comes last, because a later step may force a member with
// etcd 3.7. That release takes the voters from the WAL's snapshot record, where etcdctl 3.4 does not write them.
func combine(all []procedure, seed uint64) []procedure {
	restoresWithOldTool := func(s step) bool { return slices.Contains(s.args, "etcdctl@3.4") }
	var first, last []procedure
	for _, i := range rand.New(rand.NewPCG(seed, 0)).Perm(len(all))[:3] {
		if slices.ContainsFunc(all[i].steps, restoresWithOldTool) {
			last = append(last, all[i])
		} else {
			first = append(first, all[i])
		}
	}
	return append(first, last...)
}

// testedElsewhere has the exceptions that a site cannot stage. Each names its test, and the source text of
// the case or assertion in that test.
var testedElsewhere = []struct{ exception, file, test, text string }{
	{"Start a new member whose clock", "internal/consensus/startup/joincheck/gate_test.go", "TestGate", "its clock is five minutes ahead"},
	{"Let the database fill its volume", "test/server/faults/volume_test.go", "TestHistoryFillsTheVolume", "ErrNoSpace"},
	{"Stop a member in order", "internal/serving/watch/finish_test.go", "TestFinishNotifiesOnlyWatchersThatCouldNotResume", "s.Finish()"},
}

// testSource returns the body of a test without its comments. The file's path is relative to the repository.
func testSource(t *testing.T, file, test string) string {
	t.Helper()
	files := token.NewFileSet()
	parsed, err := parser.ParseFile(files, filepath.Join(cluster.Root(), file), nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for _, declaration := range parsed.Decls {
		if f, ok := declaration.(*ast.FuncDecl); ok && f.Name.Name == test {
			var source strings.Builder
			if err := format.Node(&source, files, f.Body); err != nil {
				t.Fatal(err)
			}
			return source.String()
		}
	}
	t.Fatalf("%s has no %s", file, test)
	return ""
}

func TestExceptionsMatchTheManual(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/exceptions.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	tested := map[string]string{}
	for _, e := range testedElsewhere {
		if !strings.Contains(testSource(t, e.file, e.test), e.text) {
			t.Errorf("%s in %s no longer has %q, which covers %q", e.test, e.file, e.text, e.exception)
		}
		tested[e.exception] = e.test
	}
	for _, p := range load(t) {
		if p.exception != "" {
			tested[p.exception] = p.name
		}
	}
	untested := strings.Split(strings.TrimSpace(table), "\n")
	for text, test := range tested {
		i := slices.IndexFunc(untested, func(row string) bool { return strings.HasPrefix(row, "| "+text) })
		if i < 0 {
			t.Fatalf("%s: no row begins with %q", test, text)
		}
		untested = slices.Delete(untested, i, i+1)
	}
	for _, row := range untested {
		t.Errorf("no procedure covers this row: %s", row)
	}
}

// server is a program, with its name in the report.
type server struct {
	name   string
	binary cluster.Binary
}

// controls returns real etcd and the last release.
func controls(t *testing.T) []server {
	releases := cluster.OwnReleases(t)
	last := releases[len(releases)-1]
	return []server{{"etcd " + *etcdRelease, cluster.Etcd(t, *etcdRelease)}, {"Theseus " + last.String(), cluster.Release(t, last)}}
}

// compare runs a procedure on this build and on the controls at once.
func compare(t *testing.T, p procedure, controls []server) (own, best outcome) {
	if p.hasWayOn() {
		controls = controls[:1] // the last release would take the way on too, and so shows nothing
	}
	servers := append([]server{{"this build", cluster.Theseus(t)}}, controls...)
	if !p.control.IsZero() {
		servers = append(servers, server{"Theseus " + p.control.String(), cluster.Release(t, p.control)})
	}
	var sites []*site
	for _, s := range servers {
		sites = append(sites, newSite(t, s.binary, p))
	}
	outcomes := make([]outcome, len(servers))
	var wg sync.WaitGroup
	for i, s := range sites {
		wg.Go(func() {
			var err error
			if outcomes[i], err = s.run(t.Context(), p); err != nil {
				t.Logf("%s: %s: %v", servers[i].name, outcomes[i], err)
			} else {
				t.Logf("%s: %s", servers[i].name, outcomes[i])
			}
		})
	}
	wg.Wait()
	t.Cleanup(func() {
		for _, name := range memberNames {
			if t.Failed() {
				t.Logf("--- log of %s in this build\n%s", name, sites[0].units[name].logTail())
			}
		}
	})
	return outcomes[0], slices.Max(outcomes[1:])
}

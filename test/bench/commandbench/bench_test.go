package commandbench

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/test/commands/clusterops"
	"theseus/test/harness/bigstore"
	"theseus/test/harness/cluster"
)

// store is the data that the members hold.
type store struct {
	name string
	bigstore.Shape
}

// Three values of 1,000 bytes fill a page of 4 KiB.
var stores = []store{
	{"3MB", bigstore.Shape{Keys: 2_200, ValueBytes: 1000}},
	{"300MB", bigstore.Shape{Keys: 220_000, ValueBytes: 1000}},
	{"1.3GB", bigstore.Shape{Keys: 950_000, ValueBytes: 1000}},
	{"small-keys", bigstore.Shape{Keys: 2_000_000, ValueBytes: 16}},
	{"large-values", bigstore.Shape{Keys: 300, ValueBytes: 1_000_000}},
}

// transport is how the operator reaches the members' hosts.
type transport string

const (
	local   transport = "local"
	overSSH transport = "ssh"
)

// selected is a job with the transport over which it runs.
type selected struct {
	job
	via transport
}

// selectJobs returns the jobs that have a row whose name, STORE/TRANSPORT/JOB, matches.
func selectJobs(only *regexp.Regexp, s store) (all []selected) {
	for _, via := range []transport{local, overSSH} {
		matches := func(name string) bool { return only.MatchString(rowName(s, via, name)) }
		for _, j := range jobs {
			if j.then != nil && !matches(j.then.name) {
				j.then = nil
			}
			wanted := matches(j.name) || j.then != nil || j.timesPlan && matches(planRow)
			if wanted && (via == local || !j.localOnly) {
				all = append(all, selected{j, via})
			}
		}
	}
	return all
}

func rowName(s store, via transport, job string) string {
	return s.name + "/" + string(via) + "/" + job
}

// BenchmarkCommands runs the rows that the regular expression THESEUS_ONLY matches. docs/benchmarks.md has the method.
func BenchmarkCommands(b *testing.B) {
	only, err := regexp.Compile(os.Getenv("THESEUS_ONLY"))
	if err != nil {
		b.Fatalf("THESEUS_ONLY: %v", err)
	}
	stores := slices.DeleteFunc(slices.Clone(stores), func(s store) bool { return len(selectJobs(only, s)) == 0 })
	if len(stores) == 0 {
		b.Fatalf("THESEUS_ONLY=%s matches no row; the names are like 300MB/ssh/cluster-restart", only)
	}
	l := newLab(b)
	var rows []row
	defer func() { fmt.Print("\n", table(rows)) }()
	for _, s := range stores {
		b.Run(s.name, func(b *testing.B) {
			seed := l.fill(b, s)
			for _, j := range selectJobs(only, s) {
				b.Run(string(j.via)+"/"+j.name, func(b *testing.B) {
					compare(b, seed, j, func(r row) {
						rows = append(rows, r)
						fmt.Print(r)
					})
				})
			}
		})
	}
}

// planLine is the first step of the plan that an upgrade shows.
var planLine = regexp.MustCompile(`^ +1\. `)

// compare runs a job by hand and with Theseus, and reports its rows.
func compare(b *testing.B, seed *seed, j selected, report func(row)) {
	s := seed.open(b, j.via)
	byHand, _ := s.measure(j.job, j.prepareByHand, func() clusterops.Cost {
		began := time.Now()
		j.byHand(s)
		return clusterops.Cost{Took: time.Since(began)}
	})
	if !j.readOnly {
		s.close()
		s = seed.open(b, j.via)
	}
	for next := &j.job; next != nil; next = next.then {
		ours, out := s.measure(*next, next.prepareCommand, func() clusterops.Cost { return s.theseus(next.command(s)...) })
		if next.timesPlan {
			at, found := out.Until(planLine)
			if !found {
				b.Fatalf("%s has shown no plan", next.name)
			}
			report(row{name: rowName(seed.store, j.via, planRow), allowance: planAllowance, ours: result{took: at}})
		}
		report(row{name: rowName(seed.store, j.via, next.name), allowance: next.allowance(), byHand: byHand, ours: ours})
	}
}

// measure prepares a job, runs it beside the client, and verifies its result.
func (s *site) measure(j job, prepare func(*site), run func() clusterops.Cost) (result, *cluster.Transcript) {
	s.clearWork()
	if prepare != nil {
		prepare(s)
	}
	if !j.readOnly {
		s.awaitReconfigurable()
	}
	l := s.startLoad()
	defer l.stop()
	if j.before != nil {
		j.before(s)
	}
	var echo io.Writer
	if testing.Verbose() {
		echo = os.Stdout
	}
	l.begin()
	out := cluster.NewTranscript(echo)
	s.out = out
	cost := run()
	felt, acknowledged := l.end()
	s.out = cluster.NewTranscript(nil)
	if j.rewinds {
		acknowledged = nil
	}
	s.verifyCluster(acknowledged)
	if j.verify != nil {
		j.verify(s)
	}
	return result{took: cost.Took, peakBytes: cost.ResidentBytes, felt: felt}, out
}

// theseus runs a command that must succeed. Its standard output is kept in s.printed.
func (s *site) theseus(args ...string) clusterops.Cost {
	s.t.Helper()
	fmt.Fprintln(s.out, "$ theseus", strings.Join(args, " "))
	var stdout strings.Builder
	cmd := exec.CommandContext(s.t.Context(), s.binary, args...)
	cmd.Dir = s.work("")
	cmd.Env = append(os.Environ(), "THESEUS_INVENTORY="+s.path("cluster.yaml"), "XDG_CACHE_HOME="+s.path("cache"),
		"PATH="+s.tools()+string(filepath.ListSeparator)+os.Getenv("PATH"))
	cmd.Stdout, cmd.Stderr = io.MultiWriter(&stdout, s.out), s.out
	cost, err := clusterops.CostOf(cmd)
	if err != nil {
		s.fail(fmt.Errorf("theseus %s: %w", strings.Join(args, " "), err))
	}
	s.printed = stdout.String()
	return cost
}

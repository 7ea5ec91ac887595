package upgrade

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	generator "theseus/internal/ops/client/traffic"
	"theseus/test/harness/bigstore"
	"theseus/test/harness/cluster"
)

const (
	keysPerGB  = 750_000 // three fill a 4 KiB page
	valueBytes = 1100
	logPerGB   = 10_000 // entries in the WAL, which every start reads
	gapTarget  = 300 * time.Millisecond
	migrate    = "migrate --yes"
)

// BenchmarkLargeUpgrade checks, migrates, restarts and rolls back three etcd 3.5 members with THESEUS_GB
// gigabytes each (default 2), and fails if a target is missed. docs/benchmarks.md has the method.
func BenchmarkLargeUpgrade(b *testing.B) {
	for _, cache := range []string{"warm", "cold"} {
		b.Run(cache, func(b *testing.B) {
			l := startLarge(b, "3.5", gigabytes(b, "2"))
			l.target(cluster.Theseus(b))
			for _, miss := range measureUpgrade(l, cache == "cold") {
				b.Error(miss)
			}
		})
	}
}

func gigabytes(t testing.TB, byDefault string) float64 {
	gb, err := strconv.ParseFloat(cmp.Or(os.Getenv("THESEUS_GB"), byDefault), 64)
	if err != nil || gb*keysPerGB < 1 {
		t.Fatalf("THESEUS_GB=%s: want a positive number of gigabytes", os.Getenv("THESEUS_GB"))
	}
	return gb
}

// measureUpgrade prints one table, and returns the targets that were missed.
func measureUpgrade(l *live, cold bool) (missed []string) {
	fmt.Printf("\n%s\n| step | took | requests | failed | in flight at a stopping etcd | longest write gap | stop | start | downtime |\n|%s\n",
		l.t.Name(), strings.Repeat("---|", 9))
	step := func(name string, do func()) observed {
		o := observe(l, cold, do)
		fmt.Printf("| %s | %.1f s | %d | %d | %d | %d ms | %s | %s | %s |\n", name, o.took.Seconds(), o.requests, len(o.failed),
			o.inFlight, o.gap.Milliseconds(), seconds(o.stops), seconds(o.starts), seconds(o.downtimes))
		return o
	}
	etcd := step("restart etcd", func() { restartAll(l) })
	for _, verb := range []string{"upgrade check", migrate, "cluster restart --yes", "upgrade rollback"} {
		var out []byte
		o := step(verb, func() { out = runUnbounded(l, verb) })
		before := len(missed)
		if len(o.failed) > 0 {
			missed = append(missed, fmt.Sprintf("%s: %d requests failed; the first: %s", verb, len(o.failed), o.failed[0]))
		}
		if o.gap > gapTarget {
			missed = append(missed, fmt.Sprintf("%s: write gap of %s %s; the target is %s", verb, o.gap, o.gapAt, gapTarget))
		}
		if verb == migrate && median(o.starts) > median(etcd.starts) {
			missed = append(missed, fmt.Sprintf("a first start took %s, etcd's restart %s", median(o.starts), median(etcd.starts)))
		}
		if len(missed) > before || testing.Verbose() {
			fmt.Printf("%s", out) // the log of a benchmark is cut after ten lines
		}
	}
	return missed
}

// runUnbounded runs a subcommand that must succeed, however long it takes.
func runUnbounded(l *live, verb string) []byte {
	out := cluster.NewTranscript(nil)
	cmd := exec.CommandContext(l.t.Context(), l.bin, append(strings.Fields(verb), "-f", l.file)...)
	cmd.Stdout = out
	cmd.Stderr = out
	if err := cmd.Run(); err != nil {
		l.t.Fatalf("%s: %v\n%s", verb, err, out)
	}
	return []byte(out.String())
}

// restartAll restarts the members in turn, with the executors that the tool uses.
func restartAll(l *live) {
	hosts, err := l.inv.Hosts()
	noError(l.t, err)
	for _, m := range l.inv.Members {
		h := hosts[m.Name]
		noError(l.t, h.Stop(l.t.Context()))
		noError(l.t, h.Start(l.t.Context()))
		noError(l.t, h.Close())
		l.healthy()
	}
}

// startLarge starts three members of an etcd release from one database, and writes some entries to their log.
func startLarge(t testing.TB, release string, gb float64) *live {
	db := filepath.Join(t.TempDir(), "db")
	noError(t, bigstore.Shape{Keys: int(gb * keysPerGB), ValueBytes: valueBytes}.Write(db))
	l := prepare(t, "http")
	for i := 1; i <= 3; i++ {
		l.process(i, cluster.Etcd(t, release), "--quota-backend-bytes", strconv.FormatInt(64<<30, 10))
		command, args := l.inv.Members[i-1].Host.Command, []string{"snapshot", "restore", db, "--skip-hash-check"}
		for _, flag := range []string{"--name", "--data-dir", "--initial-cluster", "--initial-advertise-peer-urls"} {
			args = append(args, flag, command[slices.Index(command, flag)+1])
		}
		if out, err := restoreTool(t, release, args...).CombinedOutput(); err != nil {
			t.Fatalf("restore: %v\n%s", err, out)
		}
	}
	noError(t, os.Remove(db))
	l.up()
	c, value := l.client(), strings.Repeat("v", valueBytes)
	const writers = 64
	noError(t, generator.Loop(writers, generator.Counted(int64(gb*logPerGB)), func(w, n int) error {
		_, err := c.Put(t.Context(), bigstore.Key(n*writers+w), value)
		return err
	}).Err)
	return l
}

func median(all []time.Duration) time.Duration { return slices.Sorted(slices.Values(all))[len(all)/2] }

// seconds formats one duration for each member.
func seconds(all []time.Duration) string {
	if len(all) == 0 {
		return "-"
	}
	var texts []string
	for _, d := range all {
		texts = append(texts, fmt.Sprintf("%.1f", d.Seconds()))
	}
	return strings.Join(texts, ", ") + " s"
}

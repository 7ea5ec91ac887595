package commandbench

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"
)

// A command may take twice as long as the job by hand, plus an allowance.
const (
	timeFactor       = 2
	upgradeAllowance = 15 * time.Second
	commandAllowance = 5 * time.Second
	planAllowance    = 5 * time.Second

	latencyFactor = 3
	megabyte      = 1_000_000
	memoryTarget  = 512 * megabyte
)

// result is one job's measurement.
type result struct {
	took      time.Duration
	peakBytes int64
	felt
}

// row compares a command with the job by hand. The row of a plan has only ours.took.
type row struct {
	name         string
	allowance    time.Duration
	byHand, ours result
}

func (r row) target() time.Duration { return timeFactor*r.byHand.took + r.allowance }

// missed names the targets that the command has missed.
func (r row) missed() (names []string) {
	note := func(name string, missed bool) {
		if missed {
			names = append(names, name)
		}
	}
	note("time", r.ours.took > r.target())
	note("failures", r.ours.failed > r.byHand.failed)
	note("p99", r.ours.p99 > latencyFactor*r.byHand.p99)
	note("memory", r.ours.peakBytes > memoryTarget)
	return names
}

func (r row) String() string {
	seconds := func(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }
	var byHand, ratio, failed, p99, memory string
	if r.byHand.took > 0 {
		byHand, ratio = seconds(r.byHand.took), fmt.Sprintf("%.1f", r.ours.took.Seconds()/r.byHand.took.Seconds())
		failed = fmt.Sprintf("%d / %d", r.byHand.failed, r.ours.failed)
		p99 = fmt.Sprintf("%.0f / %.0f ms", r.byHand.p99.Seconds()*1000, r.ours.p99.Seconds()*1000)
		memory = fmt.Sprintf("%d MB", r.ours.peakBytes/megabyte)
	}
	verdict := "yes"
	if missed := r.missed(); len(missed) > 0 {
		verdict = "no: " + strings.Join(missed, ", ")
	}
	cells := []string{r.name, byHand, seconds(r.ours.took), ratio, seconds(r.target()), failed, p99, memory, verdict}
	for i, cell := range cells {
		cells[i] = cmp.Or(cell, "-")
	}
	return "| " + strings.Join(cells, " | ") + " |\n"
}

// table formats the rows as Markdown.
func table(rows []row) string {
	var text strings.Builder
	text.WriteString("| Row | By hand | Theseus | Ratio | Target | Failed, by hand / Theseus | p99, by hand / Theseus | Memory | Met |\n")
	text.WriteString("|---|---|---|---|---|---|---|---|---|\n")
	met := 0
	for _, r := range rows {
		if text.WriteString(r.String()); len(r.missed()) == 0 {
			met++
		}
	}
	fmt.Fprintf(&text, "\n%d of %d rows meet all their targets.\n", met, len(rows))
	return text.String()
}

func TestRow(t *testing.T) {
	byHand := result{took: 10 * time.Second, felt: felt{failed: 1, p99: 10 * time.Millisecond}}
	atLimit := result{took: 25 * time.Second, peakBytes: memoryTarget, felt: felt{failed: 1, p99: 30 * time.Millisecond}}
	beyond := result{took: 26 * time.Second, peakBytes: 513 * megabyte, felt: felt{failed: 2, p99: 31 * time.Millisecond}}
	for want, r := range map[string]row{
		"| a | 10.0 s | 25.0 s | 2.5 | 25.0 s | 1 / 1 | 10 / 30 ms | 512 MB | yes |\n":                             {"a", commandAllowance, byHand, atLimit},
		"| b | 10.0 s | 26.0 s | 2.6 | 25.0 s | 1 / 2 | 10 / 31 ms | 513 MB | no: time, failures, p99, memory |\n": {"b", commandAllowance, byHand, beyond},
		"| c | - | 6.0 s | - | 5.0 s | - | - | - | no: time |\n":                                                   {"c", planAllowance, result{}, result{took: 6 * time.Second}},
	} {
		if got := r.String(); got != want {
			t.Errorf("got  %swant %s", got, want)
		}
	}
}

// Package results counts test results and says which tests were skipped, and why.
//
// A command that runs other test commands names a file in THESEUS_RESULTS. They add their results to it
// with [Save], and it reads them with [Load].
package results

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

// FileVariable is the environment variable that names the file of results.
const FileVariable = "THESEUS_RESULTS"

// Outcome is how a test ended, in the words of `go test -json`.
type Outcome string

// The outcomes of a test.
const (
	Passed  Outcome = "pass"
	Failed  Outcome = "fail"
	Skipped Outcome = "skip"
)

// Test is the result of one test or subtest.
type Test struct {
	Package string
	Name    string // empty for a package that failed outside its tests
	Outcome Outcome
	Reason  string // why it was skipped, or some messages of a failed test
	Elapsed time.Duration
}

func (t Test) String() string { return strings.TrimSpace(t.Package + " " + t.Name) }

var logLine = regexp.MustCompile(`(?m)^\s+\S+\.go:\d+: (.*)$`)

// SkipReason returns the first line of the last message in the output of a skipped test.
func SkipReason(output string) string {
	messages := logLine.FindAllStringSubmatch(output, -1)
	if len(messages) == 0 {
		return "no reason given"
	}
	return strings.TrimSpace(messages[len(messages)-1][1])
}

// FailureReason returns the first line of the first and the last few messages of a failed test. The logs among
// them can be so long that a reader of a CI log sees only its end.
func FailureReason(output string) string {
	var reason string
	const first, last = 4, 8
	messages := logLine.FindAllString(output, -1)
	if len(messages) > first+last {
		messages = slices.Concat(messages[:first], []string{"..."}, messages[len(messages)-last:])
	}
	for _, message := range messages {
		reason += fmt.Sprintf("    %.300s\n", strings.TrimSpace(message))
	}
	return reason
}

// Save adds tests to the file of results, if there is one.
func Save(tests []Test) error {
	path := os.Getenv(FileVariable)
	if path == "" {
		return nil
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return fmt.Errorf("save results: %w", err)
	}
	return errors.Join(json.NewEncoder(file).Encode(tests), file.Close())
}

// Load reads a file of results. A test that several commands selected counts once: as failed if it
// ever failed, and as skipped only if it never ran.
func Load(r io.Reader) ([]Test, error) {
	rank := map[Outcome]int{Skipped: 1, Passed: 2, Failed: 3}
	merged := map[string]Test{}
	for decoder := json.NewDecoder(r); decoder.More(); {
		var tests []Test
		if err := decoder.Decode(&tests); err != nil {
			return nil, fmt.Errorf("load results: %w", err)
		}
		for _, t := range tests {
			if rank[t.Outcome] >= rank[merged[t.String()].Outcome] {
				merged[t.String()] = t
			}
		}
	}
	return slices.Collect(maps.Values(merged)), nil
}

// Summary lists the failed tests, counts the outcomes, groups the skipped tests by reason, and names the slowest.
func Summary(tests []Test) string {
	count := map[Outcome]int{}
	var failures []string
	for _, t := range tests {
		count[t.Outcome]++
		if t.Outcome == Failed {
			failures = append(failures, fmt.Sprintf("failed: %s\n%s", t, t.Reason))
		}
	}
	slices.Sort(failures)
	totals := fmt.Sprintf("%d passed, %d failed, %d skipped\n", count[Passed], count[Failed], count[Skipped])
	return strings.Join(failures, "") + totals + SkipReasons(tests) + slowest(tests)
}

// slowest lists the tests that took longest. A parent is left out if one of its subtests is listed.
func slowest(tests []Test) (text string) {
	const limit, most = 20 * time.Second, 15
	slow := slices.DeleteFunc(slices.Clone(tests), func(t Test) bool { return t.Elapsed < limit })
	slow = slices.DeleteFunc(slices.Clone(slow), func(parent Test) bool {
		return slices.ContainsFunc(slow, func(t Test) bool { return strings.HasPrefix(t.String(), parent.String()+"/") })
	})
	slices.SortFunc(slow, func(a, b Test) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	for _, t := range slow[:min(most, len(slow))] {
		text += fmt.Sprintf("slow: %s (%s)\n", t, t.Elapsed.Round(time.Second))
	}
	return text
}

// SkipReasons has a line for each reason to skip, the most frequent first, with a count and an example.
func SkipReasons(tests []Test) string {
	byReason := map[string][]string{}
	for _, t := range tests {
		if t.Outcome == Skipped {
			byReason[t.Reason] = append(byReason[t.Reason], t.String())
		}
	}
	reasons := slices.SortedFunc(maps.Keys(byReason), func(a, b string) int {
		return cmp.Or(len(byReason[b])-len(byReason[a]), cmp.Compare(a, b))
	})
	var text string
	for _, reason := range reasons {
		names := byReason[reason]
		example := slices.Min(names)
		if len(names) > 1 {
			example += ", ..."
		}
		text += fmt.Sprintf("%5d skipped: %s (%s)\n", len(names), reason, example)
	}
	return text
}

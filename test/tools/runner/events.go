package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"theseus/test/tools/results"
)

// event is a line of `go test -json`; see `go doc test2json` and `go help buildjson`.
type event struct {
	Action  string
	Package string
	Test    string
	Output  string
	Elapsed float64 // seconds
}

// printer turns events back into the output of go test: a line for each package, and everything that
// a failed test or package wrote.
type printer struct {
	verbose bool
	// held is the output that is not printed yet, by package and test. A package's own is under "".
	held  map[string]map[string][]string
	tests []results.Test
}

// printEvents prints the events of go test as they arrive, and returns the results.
func printEvents(w io.Writer, events io.Reader, verbose bool) ([]results.Test, error) {
	p := &printer{verbose: verbose, held: map[string]map[string][]string{}}
	for lines := bufio.NewReader(events); ; {
		line, readErr := lines.ReadString('\n')
		text := line
		var e event
		if json.Unmarshal([]byte(line), &e) == nil {
			text = p.handle(e)
		}
		if readErr != nil { // go test was killed if any package is left
			for _, pkg := range slices.Sorted(maps.Keys(p.held)) {
				text += p.endPackage(pkg, results.Failed)
			}
		}
		_, writeErr := io.WriteString(w, text)
		if errors.Is(readErr, io.EOF) {
			return p.tests, writeErr
		}
		if err := errors.Join(readErr, writeErr); err != nil {
			return p.tests, err
		}
	}
}

// handle returns what to print for an event.
func (p *printer) handle(e event) string {
	switch outcome := results.Outcome(e.Action); outcome {
	case results.Passed, results.Failed, results.Skipped:
		if e.Test == "" {
			return p.endPackage(e.Package, outcome)
		}
		return p.endTest(e.Package, e.Test, outcome, time.Duration(e.Elapsed*float64(time.Second)))
	}
	if e.Action == "output" {
		if p.held[e.Package] == nil {
			p.held[e.Package] = map[string][]string{}
		}
		p.held[e.Package][e.Test] = append(p.held[e.Package][e.Test], e.Output)
	}
	if p.verbose || e.Action == "build-output" {
		return e.Output
	}
	return ""
}

func (p *printer) endTest(pkg, name string, outcome results.Outcome, elapsed time.Duration) string {
	output := p.held[pkg][name]
	delete(p.held[pkg], name)
	test := results.Test{Package: pkg, Name: name, Outcome: outcome, Elapsed: elapsed}
	switch outcome {
	case results.Skipped:
		test.Reason = results.SkipReason(strings.Join(output, ""))
	case results.Failed:
		test.Reason = results.FailureReason(strings.Join(output, ""))
	}
	p.tests = append(p.tests, test)
	if p.verbose || outcome != results.Failed {
		return ""
	}
	return strings.Join(output, "")
}

func (p *printer) endPackage(pkg string, outcome results.Outcome) string {
	own := p.held[pkg][""]
	delete(p.held[pkg], "")
	var text string
	if outcome == results.Failed {
		// After a panic, a timeout or an exit, the tests that were running have no event of their end.
		for _, name := range slices.Sorted(maps.Keys(p.held[pkg])) {
			text += p.endTest(pkg, name, results.Failed, 0)
		}
		failedHere := func(t results.Test) bool { return t.Package == pkg && t.Outcome == results.Failed }
		if !slices.ContainsFunc(p.tests, failedHere) {
			p.tests = append(p.tests, results.Test{Package: pkg, Outcome: results.Failed})
		}
	}
	delete(p.held, pkg)
	switch {
	case p.verbose || len(own) == 0:
		return text
	case outcome == results.Failed:
		return text + strings.Join(own, "")
	case outcome == results.Passed:
		return own[len(own)-1] // ok, the package and its time
	default:
		return "" // it has no test files
	}
}

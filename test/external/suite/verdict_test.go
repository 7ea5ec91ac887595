package main

import (
	"errors"
	"testing"

	"theseus/test/harness/compat"
)

// TestExceptions holds the page against the list by which the runner judges.
func TestExceptions(t *testing.T) {
	real, err := recorded()
	if err != nil {
		t.Fatal(err)
	}
	var rows []compat.Row
	for _, name := range sortedKeys(exceptions) {
		if real.of(name) != passed {
			t.Errorf("%s is an exception, but it does not pass with the real release either", name)
		}
		is := compat.Refused
		if exceptions[name].better {
			is = compat.Better
		}
		rows = append(rows, compat.Row{Name: name, Is: is, Note: exceptions[name].why})
	}
	compat.Table(t, "suite", "test", rows)
}

// TestCause tries what is said of a failure on logs in the three forms that the suites have.
func TestCause(t *testing.T) {
	for log, want := range map[string]string{
		"    kv_test.go:18: \n        \tError Trace:\tkv_test.go:18\n        \tError:      \tNot equal: \n        \t            \texpected: 1\n        \t            \tactual  : 2\n        \tTest: \tTestKV\n--- FAIL: TestKV (0.1s)\n": "Not equal: expected: 1 actual : 2",
		"    execute.go:47: ---> Test failed: test timed out after 9s\n    execute.go:47: goroutine 1\n--- FAIL: TestKV (9s)\n":                                                                                                          "Test failed: test timed out after 9s",
		"    e2e.go:98: starting\n    e2e.go:99: could not start\n--- FAIL: TestKV (9s)\n":                                                                                                                                               "e2e.go:99: could not start",
		"killed\n": "no reason found: signal: killed",
	} {
		if got := cause(log, errors.New("signal: killed")); got != want {
			t.Errorf("cause of\n%s\nis %q, want %q", log, got, want)
		}
	}
}

func TestOnlyTheNamedTimeoutIsExpected(t *testing.T) {
	const timeout = "context done before matching log found: context deadline exceeded"
	for _, c := range []struct {
		name, cause string
		expected    bool
	}{
		{tooSlow, timeout, true},
		{tooSlow, "could not start etcd process cluster", false},
		{"common/TestKVPut", timeout, false},
	} {
		err := judge([]result{{name: c.name, outcome: failed, cause: c.cause}})
		if (err == nil) != c.expected {
			t.Errorf("%s failed with %q: got %v, want an expected failure: %t", c.name, c.cause, err, c.expected)
		}
	}
}

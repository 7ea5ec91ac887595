package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"theseus/test/tools/results"
)

// TestMain lets the test binary act as the runner.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "runner" {
		main()
		return
	}
	m.Run()
}

// run runs the runner in the module under testdata, and returns its output without the times.
func run(t *testing.T, wantCode int, args ...string) string {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	runner := filepath.Join(t.TempDir(), "runner")
	if err := os.Symlink(self, runner); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(runner, args...)
	cmd.Dir = "testdata"
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(runner)+":"+os.Getenv("PATH"), results.FileVariable+"=")
	out, err := cmd.CombinedOutput()
	if code := cmd.ProcessState.ExitCode(); code != wantCode {
		t.Fatalf("exit code %d, want %d: %v\n%s", code, wantCode, err, out)
	}
	return regexp.MustCompile(`[ \t]+([\d.ms]+s|\(cached\))`).ReplaceAllString(string(out), "")
}

func TestPassingRunPrintsPackagesAndSkips(t *testing.T) {
	t.Parallel()
	got := run(t, 0, "test", "-run", "Pass|Skip", "./sample")
	want := `ok  	fixture/sample

2 passed, 0 failed, 3 skipped
    2 skipped: needs a disk (fixture/sample TestSkip/a, ...)
    1 skipped: set WANTED (fixture/sample TestSkipUnlessWanted)
`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestFailuresStayVisible(t *testing.T) {
	const failed = "failed: fixture/sample "
	for args, wants := range map[string][]string{
		"-run Fail|Pass ./sample":        {"got 1, want 2", "FAIL\tfixture/sample", failed + "TestFail\n", "1 passed"},
		"-run Panic ./sample":            {"panic: in a goroutine", "sample_test.go:", failed + "TestPanic\n"},
		"-run Hang -timeout 1s ./sample": {"test timed out", "sample.TestHang", failed + "TestHang\n"},
		"-run Exit ./sample":             {"last words", failed + "TestExit\n"},
		"-v -run Fail|Pass ./sample":     {"got 1, want 2", "all is well"},
		"./broken":                       {"undefined: missing", "[build failed]", "failed: fixture/broken\n"},
		"./sample TestPass TestGone":     {"TestGone did not run"},
		"./sample TestSkip/a":            {"TestSkip/a did not run"},
		"./absent":                       {"directory not found"},
	} {
		t.Run(args, func(t *testing.T) {
			t.Parallel()
			got := run(t, 1, strings.Fields("test "+args)...)
			for _, want := range wants {
				if !strings.Contains(got, want) {
					t.Errorf("no %q in\n%s", want, got)
				}
			}
		})
	}
}

func TestGroupsGoOnAfterAFailureAndMergeResults(t *testing.T) {
	t.Parallel()
	_, got, _ := strings.Cut(run(t, 1, "groups", "groups.txt", "ci"), "\nSummary")
	_, got, _ = strings.Cut(got, "\n") // the commit
	want := `FAILED  first
passed  second (over its budget of)
failed: fixture/sample TestFail
    sample_test.go:10: got 1, want 2
3 passed, 1 failed, 2 skipped
    2 skipped: needs a disk (fixture/sample TestSkip/a, ...)
`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestCasesSelectExactlyTheirTests(t *testing.T) {
	t.Parallel()
	if got := run(t, 0, "test", "./sample", "TestPass"); !strings.Contains(got, "1 passed, 0 failed, 0 skipped") {
		t.Error(got)
	}
	if got, want := runPattern([]string{"TestA/3.5", "TestB"}), `^TestA$/^3\.5$|^TestB$`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAnUnknownGroupIsRefused(t *testing.T) {
	t.Parallel()
	for _, names := range [][]string{{"long"}, {"long", "absent"}, {"ci", "first", "third"}} {
		if got := run(t, 1, append([]string{"groups", "groups.txt"}, names...)...); !strings.Contains(got, "name one or more of") {
			t.Errorf("%q: %s", names, got)
		}
	}
}

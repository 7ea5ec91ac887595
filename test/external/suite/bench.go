package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"theseus/test/tools/results"
)

// bench is a folder laid out as the tests expect that of etcd's repository:
//
//	bin/WHOSE/        etcd, etcdctl, etcdutl, etcd-last-release
//	tests/            fixtures, and a folder for each test while it runs
//	log/WHOSE/        what each test said
type bench struct {
	dir   string
	whose string // "ours", or the real release that runs in its place

	packages []string // of the module: common and e2e, or robustness
	caged    bool     // each test is shut off from all others
}

const module = "go.etcd.io/etcd/tests/v3"

// build fetches and builds the tests of the module beside this file, and lays out the bench.
func build(root, peer string, packages []string) (*bench, error) {
	b := &bench{dir: filepath.Join(root, "build", "suite"), whose: cmp.Or(peer, "ours"), packages: packages}
	src := filepath.Join(root, "test", "external", "suite", "etcd")
	tests, err := goTool(src, "list", "-m", "-f", "{{.Dir}}", module)
	if err != nil {
		return nil, err
	}
	etcd, err := goTool(src, "list", "-m", "-f", "{{.Dir}}", "go.etcd.io/etcd/v3")
	if err != nil {
		return nil, err
	}
	if err := b.binaries(root, peer); err != nil {
		return nil, err
	}
	release, err := b.release()
	if err != nil {
		return nil, err
	}
	// Some tests expect the server to report their own patch release.
	ldflags := "-s -w -X go.etcd.io/etcd/api/v3/version.Version=" + release
	args := []string{"test", "-c", "-tags", "e2e", "-vet", "off", "-ldflags", ldflags, "-o", b.dir + "/"}
	if slices.Contains(packages, robustness) {
		modfile, err := b.adaptRobustness(src, tests)
		if err != nil {
			return nil, err
		}
		args = append(args, "-modfile", modfile)
	}
	for _, name := range packages {
		args = append(args, module+"/"+name)
	}
	if err := os.MkdirAll(filepath.Join(b.dir, "tests"), 0o755); err != nil {
		return nil, err
	}
	if _, err := goTool(src, args...); err != nil {
		return nil, err
	}
	return b, errors.Join(
		link(filepath.Join(tests, "fixtures"), filepath.Join(b.dir, "tests", "fixtures")),
		link(filepath.Join(etcd, "etcd.conf.yml.sample"), filepath.Join(b.dir, "etcd.conf.yml.sample")),
	)
}

// release returns the etcd version that the server under test prints.
func (b *bench) release() (string, error) {
	program := filepath.Join(b.bin(), "etcd")
	out, err := exec.Command(program, "--version").Output()
	if err != nil {
		return "", fmt.Errorf("run %s --version: %w", program, err)
	}
	for line := range strings.Lines(string(out)) {
		if release, ok := strings.CutPrefix(line, "etcd Version: "); ok {
			return strings.TrimSpace(release), nil
		}
	}
	return "", fmt.Errorf("%s --version printed no etcd version", program)
}

// goTool runs the go command in the module of the tests, which fetches what is missing.
func goTool(dir string, args ...string) (string, error) {
	if args[0] == "list" {
		if _, err := goTool(dir, "mod", "download", args[len(args)-1]); err != nil {
			return "", err
		}
	}
	cmd := exec.Command("go", args...)
	cmd.Dir = dir
	// The same as in test/harness/peers/build.sh, so that most of it is compiled already.
	cmd.Env = append(os.Environ(), "GOWORK=off", "GOFLAGS=-mod=readonly -trimpath", "CGO_ENABLED=0")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s in %s: %w", strings.Join(args, " "), dir, err)
	}
	return strings.TrimSpace(string(out)), nil
}

func (b *bench) bin() string { return filepath.Join(b.dir, "bin", b.whose) }

// binaries puts ours, or the real ones, under the names that the tests start. The last
// release, for clusters of two releases and for the way back, is always a real one.
func (b *bench) binaries(root, peer string) error {
	peers := cmp.Or(os.Getenv("THESEUS_PEERS"), filepath.Join(root, "build", "peers"))
	if err := os.MkdirAll(b.bin(), 0o755); err != nil {
		return err
	}
	for _, name := range []string{"etcd", "etcdctl", "etcdutl"} {
		from := cmp.Or(os.Getenv("THESEUS_BINARY"), filepath.Join(root, "build", "theseus"))
		if peer != "" {
			from = filepath.Join(peers, peer, name)
		}
		if err := link(from, filepath.Join(b.bin(), name)); err != nil {
			return err
		}
	}
	last := filepath.Join(b.bin(), "etcd-last-release")
	if _, err := os.Stat(filepath.Join(peers, "3.6", "etcd")); err != nil {
		fmt.Println("suite: no real 3.6 (make peers): the tests with two releases are skipped")
		return os.RemoveAll(last)
	}
	return link(filepath.Join(peers, "3.6", "etcd"), last)
}

// link makes the name point at what exists.
func link(from, name string) error {
	if _, err := os.Stat(from); err != nil {
		return fmt.Errorf("%w; run make build peers", err)
	}
	if err := os.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return os.Symlink(from, name)
}

// tests are the names of all tests, as package/Name.
func (b *bench) tests() ([]string, error) {
	if slices.Contains(b.packages, robustness) {
		return b.scenarios()
	}
	var names []string
	for _, pkg := range b.packages {
		cmd := exec.Command(filepath.Join(b.dir, pkg+".test"), "-test.list", ".")
		cmd.Dir = filepath.Join(b.dir, "tests")
		out, err := cmd.Output()
		if err != nil {
			return nil, fmt.Errorf("list the tests of %s: %w", pkg, err)
		}
		for name := range strings.FieldsSeq(string(out)) {
			if strings.HasPrefix(name, "Test") {
				names = append(names, pkg+"/"+name)
			}
		}
	}
	return names, nil
}

// runOne runs one test.
func (b *bench) runOne(name string, limit time.Duration) result {
	r := result{name: name}
	pkg, test, _ := strings.Cut(name, "/")
	args := []string{filepath.Join(b.dir, pkg+".test")}
	if pkg == robustness {
		args, test = append(args, "-scenario", test), "TestScenario"
	}
	dir, err := os.MkdirTemp(filepath.Join(b.dir, "tests"), test+".")
	if err != nil {
		r.outcome, r.cause = failed, err.Error()
		return r
	}
	defer func() { _ = os.RemoveAll(dir) }()
	// The test's own limit prints where it hangs; ours, a little later, ends it for sure.
	ctx, cancel := context.WithTimeout(context.Background(), limit+20*time.Second)
	defer cancel()
	args = append(args, "-test.v", "-test.run", "^"+test+"$", "-test.timeout", limit.String(), "-bin-dir", b.bin())
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	if b.caged {
		cmd = caged(ctx, args...)
	}
	cmd.Dir = dir
	reports := filepath.Join(b.dir, "log", b.whose, name) // of a robustness scenario that fails
	cmd.Env = append(os.Environ(), "RESULTS_DIR="+reports)
	cmd.WaitDelay = 5 * time.Second
	start := time.Now()
	out, err := cmd.CombinedOutput()
	r.took = time.Since(start)
	// The test's own word counts, and not the exit status: that also tells of goroutines
	// that the suite itself has left behind, which elsewhere end while the next test runs.
	switch {
	case strings.Contains(string(out), "\n--- PASS: "+test+" "):
		r.outcome = passed
	case strings.Contains(string(out), "\n--- SKIP: "+test+" "):
		r.outcome, r.cause = skipped, results.SkipReason(string(out))
	default:
		r.outcome, r.cause = failed, cause(string(out), err)
	}
	log := reports + ".log"
	if err := errors.Join(os.MkdirAll(filepath.Dir(log), 0o755), os.WriteFile(log, out, 0o644)); err != nil {
		r.outcome, r.cause = failed, err.Error()
	}
	return r
}

// reasons match the lines of a log that tell why a test failed, the best first: what
// testify says, a time that ran out or a panic, and the last words of a t.Fatal or t.Error.
var reasons = []*regexp.Regexp{
	regexp.MustCompile(`(?m)^\s+Error:\s+(.*(?:\n\s+\t {12}\t.*){0,3})`),
	regexp.MustCompile(`(?m)^.*(Test failed: .*|panic: .*)`),
	regexp.MustCompile(`(?m)^    ((?:main_test|theseus_test|traffic)\.go:\d+: .*)`), // robustness
	regexp.MustCompile(`(?m)^    (\w+\.go:\d+: .*)\n--- FAIL`),
}

func cause(log string, exit error) string {
	for _, reason := range reasons {
		if m := reason.FindStringSubmatch(log); m != nil {
			return fmt.Sprintf("%.300s", strings.Join(strings.Fields(m[1]), " "))
		}
	}
	return fmt.Sprint("no reason found: ", exit)
}

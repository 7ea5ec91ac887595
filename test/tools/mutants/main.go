// Command mutants checks that the tests catch known bugs. It applies each patch in this
// directory to a copy of the tree and runs the tests that the patch names, which must fail.
//
//	go run ./test/tools/mutants                  # all patches
//	go run ./test/tools/mutants -run '07|lease'  # those whose name matches
//
// A patch is a unified diff that follows a header:
//
//	Bug: 7 (etcd #18089)
//	What: a compaction drops the tombstone of its own revision
//	Kill: go test ./internal/statemachine/mvcc -run TestTombstoneAtTheCompactedRevision
//
// There may be several Kill lines, and one failure is enough. Each Kill command must pass
// without the patch. Only a failed test kills a mutant; a timeout or any other error does not.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// killTime is how long the tests of one mutant may take.
const killTime = 10 * time.Minute

// notBuilt matches the output of a test that did not compile, or could not build the program.
var notBuilt = regexp.MustCompile(`\[(build|setup) failed\]|build theseus: `)

// The output of a test that failed or crashed, and of one that go test ended.
var (
	testFailed = regexp.MustCompile(`(?m)^\s*--- FAIL: `)
	crashed    = regexp.MustCompile(`(?m)^(panic|fatal error): (?s:.*)^FAIL\t`)
	cutShort   = regexp.MustCompile(`(?m)^(panic: test timed out|fatal error: .*(out of|allocate) memory)`)
)

// showsFailure reports whether the output of a command that ended with an error shows a failed test.
func showsFailure(out []byte) bool {
	return testFailed.Match(out) || (crashed.Match(out) && !cutShort.Match(out))
}

func main() {
	filter := flag.String("run", "", "only the mutants whose name matches this regular expression")
	workers := flag.Int("j", 2, "mutants tried at the same time")
	flag.Parse()
	if err := run(*filter, *workers); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(filter string, workers int) error {
	root, err := topFolder()
	if err != nil {
		return err
	}
	all, err := load(filepath.Join(root, "test", "tools", "mutants"))
	if err != nil {
		return err
	}
	wanted, err := regexp.Compile(filter)
	if err != nil {
		return fmt.Errorf("-run: %w", err)
	}
	chosen := slices.DeleteFunc(slices.Clone(all), func(m mutant) bool { return !wanted.MatchString(m.name) })
	if len(chosen) == 0 {
		return fmt.Errorf("no mutant's name matches %q; ls test/tools/mutants/*.patch shows them", filter)
	}
	results, err := tryAll(root, chosen, workers)
	if err != nil {
		return err
	}
	survived := 0
	for _, r := range results {
		if !r.killed() {
			survived++
		}
	}
	fmt.Printf("%d mutants: %d killed, %d survived\n", len(results), len(results)-survived, survived)
	fmt.Printf("%d skipped because -run does not select them\n", len(all)-len(chosen))
	if survived > 0 {
		return fmt.Errorf("%d survived: the tests have holes", survived)
	}
	return nil
}

// topFolder is that of the repository.
func topFolder() (string, error) {
	out, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	if err != nil {
		return "", fmt.Errorf("find the top of the repository: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
}

// result is what became of one mutant.
type result struct {
	mutant
	by   string        // the command that failed, "" when none did
	took time.Duration // of that command
	err  error         // why nothing could be said
}

func (r *result) killed() bool { return r.err == nil && r.by != "" }

// tryAll tries mutants side by side, each worker in a copy of the tree of its own.
func tryAll(root string, all []mutant, workers int) ([]result, error) {
	results := make([]result, len(all))
	next := make(chan int)
	var wg sync.WaitGroup
	failed := make(chan error, workers)
	for range min(workers, len(all)) {
		wg.Go(func() {
			dir, err := copyTree(root)
			if err != nil {
				failed <- err
			}
			defer func() { _ = os.RemoveAll(dir) }()
			passing := map[string]bool{}
			for i := range next {
				if err == nil {
					results[i] = try(dir, all[i], passing)
					fmt.Println(results[i].String())
				}
			}
		})
	}
	for i := range all {
		next <- i
	}
	close(next)
	wg.Wait()
	select {
	case err := <-failed:
		return nil, err
	default:
		return results, nil
	}
}

func (r *result) String() string {
	switch {
	case r.err != nil:
		return fmt.Sprintf("BROKEN    %-34s %v", r.name, r.err)
	case r.by == "":
		return fmt.Sprintf("SURVIVED  %-34s %s", r.name, r.what)
	default:
		return fmt.Sprintf("killed    %-34s in %5.1fs by %s", r.name, r.took.Seconds(), r.by)
	}
}

// copyTree copies what git tracks, or would, as it is in the work tree, and lends it the
// real peers that are built already.
func copyTree(root string) (string, error) {
	dir, err := os.MkdirTemp("", "theseus-mutant-")
	if err != nil {
		return "", err
	}
	list := exec.Command("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	list.Dir = root
	names, err := list.Output()
	if err != nil {
		return dir, fmt.Errorf("list the files of the repository: %w", err)
	}
	for name := range strings.SplitSeq(strings.TrimSuffix(string(names), "\x00"), "\x00") {
		if err := copyFile(filepath.Join(root, name), filepath.Join(dir, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return dir, err
		}
	}
	if err := os.MkdirAll(filepath.Join(dir, "build"), 0o755); err != nil {
		return dir, err
	}
	return dir, os.Symlink(filepath.Join(root, "build", "peers"), filepath.Join(dir, "build", "peers"))
}

func copyFile(from, to string) error {
	info, err := os.Lstat(from)
	if err != nil {
		return err
	}
	data, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	return os.WriteFile(to, data, info.Mode().Perm())
}

// try brings one bug back in the copy and takes it out again. passing remembers the commands
// that pass without a bug, because many mutants share one.
func try(dir string, m mutant, passing map[string]bool) (r result) {
	r.mutant = m
	for _, kill := range m.kills {
		if passing[kill] {
			continue
		}
		if out, err := shell(dir, kill); err != nil {
			r.err = fmt.Errorf("%s fails without the bug, too:\n%s", kill, tail(out))
			return r
		}
		passing[kill] = true
	}
	if out, err := git(dir, m.file, "apply"); err != nil {
		r.err = fmt.Errorf("the patch does not apply: %s", tail(out))
		return r
	}
	defer func() {
		if out, err := git(dir, m.file, "apply", "--reverse"); err != nil && r.err == nil {
			r.err = fmt.Errorf("the patch cannot be taken out again: %s", tail(out))
		}
	}()
	for _, kill := range m.kills {
		start := time.Now()
		out, err := shell(dir, kill)
		if notBuilt.Match(out) {
			r.err = fmt.Errorf("it does not compile: %s", tail(out))
			return r
		}
		switch {
		case err == nil:
		case showsFailure(out):
			return result{mutant: m, by: kill, took: time.Since(start)}
		default: // a later command may still kill it
			r.err = fmt.Errorf("%s ended without a failed test: %w\n%s", kill, err, tail(out))
		}
	}
	return r
}

func git(dir, patch string, args ...string) ([]byte, error) {
	cmd := exec.Command("git", append(args, patch)...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GIT_CEILING_DIRECTORIES="+filepath.Dir(dir)) // the copy belongs to no repository
	return cmd.CombinedOutput()
}

// shell runs a test command afresh: a result that was kept would prove nothing.
func shell(dir, command string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), killTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", command)
	cmd.WaitDelay = time.Second // a child that outlives the timeout keeps the output open
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GOFLAGS="+strings.TrimSpace(os.Getenv("GOFLAGS")+" -buildvcs=false"))
	if strings.HasPrefix(command, "go test ") {
		cmd.Env = append(cmd.Env, "THESEUS_REQUIRE_PEERS=1")
		cmd.Args[2] = "go test -count=1 -vet=off " + strings.TrimPrefix(command, "go test ")
	}
	return cmd.CombinedOutput()
}

// tail is the end of an output, enough to see what went wrong.
func tail(out []byte) string {
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	return strings.Join(lines[max(0, len(lines)-15):], "\n")
}

package main

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// robustness is the package of etcd's tests that checks histories under faults. Each of its scenarios counts
// as a test. docs/internals/testing.md lists what is adapted.
const robustness = "robustness"

//go:embed testdata/scenarios.go
var scenariosSource []byte

// adaptRobustness makes an adapted copy of the module, since the go command allows no overlay in its
// cache. It returns a go.mod like that in src, which uses the copy.
func (b *bench) adaptRobustness(src, original string) (modfile string, err error) {
	dir := filepath.Join(b.dir, "adapted")
	if err := os.RemoveAll(dir); err != nil {
		return "", err
	}
	copied := filepath.Join(dir, "tests")
	if err := errors.Join(os.CopyFS(dir, os.DirFS(src)), os.CopyFS(copied, os.DirFS(original))); err != nil {
		return "", err
	}
	reader := filepath.Join(copied, robustness, "report", "wal.go")
	_, err = goTool(dir, "mod", "edit", "-replace", module+"="+copied)
	return filepath.Join(dir, "go.mod"), errors.Join(err,
		os.WriteFile(filepath.Join(copied, robustness, "theseus_test.go"), scenariosSource, 0o644),
		// The WAL reader panics on any kind of entry that etcd does not write by default, and Theseus records the
		// members' releases in Range entries.
		insertAfter(reader, "raftReq.DowngradeInfoSet != nil", ", raftReq.Range != nil"),
		// It means to skip v2 requests, but knows them by an error text that its protobuf library does not use.
		insertAfter(reader, `wrong wireType")`, ` || bytes.Contains(ent.Data, []byte("PUT\x1a"))`),
		insertAfter(filepath.Join(copied, "framework", "e2e", "etcd_process.go"), "<-ep.proxy.Ready():", logProxyErrors),
	)
}

// logProxyErrors reads the errors of the proxy in front of a peer port. Once 16 are unread, as after attempts to
// reach a killed member, the proxy blocks at the next one and accepts no further connection.
const logProxyErrors = `
go func(p proxy.Server) {
	for {
		select {
		case err := <-p.Error():
			fmt.Println("proxy of", ep.cfg.Name, "failed:", err)
		case <-p.Done():
			return
		}
	}
}(ep.proxy)`

// insertAfter adds text to a source file, after the first occurrence of anchor.
func insertAfter(file, anchor, text string) error {
	source, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	before, after, found := strings.Cut(string(source), anchor)
	if !found {
		return fmt.Errorf("adapt %s: it no longer has %q", file, anchor)
	}
	return os.WriteFile(file, []byte(before+anchor+text+after), 0o644)
}

// scenarios are the names of all robustness scenarios, as robustness/Name.
func (b *bench) scenarios() (names []string, err error) {
	cmd := exec.Command(filepath.Join(b.dir, robustness+".test"), "-test.run", "^TestListScenarios$", "-bin-dir", b.bin())
	cmd.Dir = filepath.Join(b.dir, "tests")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("list the robustness scenarios: %w: %s", err, out)
	}
	for line := range strings.Lines(string(out)) {
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), "scenario "); ok {
			names = append(names, robustness+"/"+name)
		}
	}
	return names, nil
}

// judgeScenarios requires every scenario to pass. One that skips itself has checked nothing.
func (b *bench) judgeScenarios(results []result) error {
	var bad []string
	for _, r := range results {
		if r.outcome != passed {
			bad = append(bad, r.name)
		}
	}
	fmt.Printf("\n%d of %d scenarios passed\n", len(results)-len(bad), len(results))
	if len(bad) > 0 {
		return fmt.Errorf("these did not pass; build/suite/log/%s has their logs, histories and data:\n  %s",
			b.whose, strings.Join(bad, "\n  "))
	}
	return nil
}

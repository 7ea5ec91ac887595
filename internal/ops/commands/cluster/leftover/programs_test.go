package leftover

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/inventory"
	"theseus/test/harness/short"
)

// programsIn fills a directory with a script, and returns the query for a cluster whose only member is there.
func programsIn(t *testing.T, dir, fill string) ProgramQuery {
	t.Helper()
	const start = `set -e; mkdir -p "$1"; cd "$1"; P=$PWD/programs-c
build() { mkdir -p "$P/build-$1"; cp /bin/sh "$P/build-$1/etcd"; }
`
	if out, err := exec.Command("sh", "-c", start+fill, "sh", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	file := filepath.Join(dir, "cluster.yaml")
	inv, err := inventory.Parse(nil, file, []byte(`{cluster: c, members: [{name: m1, endpoint: "http://127.0.0.1:1",
  host: {kind: process, dir: ., pidFile: pid, command: [programs-c/build-own/etcd, --data-dir=data]}}]}`))
	if err != nil {
		t.Fatal(err)
	}
	return ProgramQuery{Inventory: inv, File: file}
}

func TestRemoveKeepsWhatIsNeeded(t *testing.T) {
	short.SkipSlow(t)
	dir := filepath.Join(t.TempDir(), "site")
	q := programsIn(t, dir, `for b in own free script variable unit link runs files comment twin notes late foreign linked service net named layer; do build $b; done
mkdir -p other/programs-d/build-twin pid.theseus-kept/20270101T000000.000 other/pid.theseus-kept
cp /bin/sh pid.theseus-kept/20270101T000000.000/etcd
echo "{\"binary\":\"$P/build-free/etcd\"}" >pid.theseus-kept/route.json
echo "{\"binary\":\"$P/build-foreign/etcd\"}" >other/pid.theseus-kept/route.json
printf '#!/bin/sh\n# %s\nexec %s\n' "$P/build-comment/etcd" "$P/build-script/etcd" >other/start
echo 'ETCD=$BASE/build-variable/etcd' >other/vars
printf 'ExecStart=-%s\nExecStart=%s\n' "$P/build-unit/etcd" "$PWD/other/programs-d/build-twin/etcd" >other/x.service
echo "we have copied $P/build-notes/etcd" >other/notes.txt
ln -s ../programs-c/build-link/etcd other/etcd
mkdir -p ../elsewhere/sv other/service; ln -s ../../elsewhere/y.service other; ln -s ../../../elsewhere/sv other/service
echo "ExecStart=$P/build-linked/etcd" >../elsewhere/y.service; echo "exec $P/build-service/etcd" >../elsewhere/sv/run
mkdir -p overlay-net overlay engine/overlay2/l engine/overlay2/1
echo "exec $P/build-net/etcd" >overlay-net/start.sh; echo "exec $P/build-named/etcd" >overlay/start.sh
echo "exec $P/build-layer/etcd" >engine/overlay2/1/start.sh
echo data >"$P/build-files/db"`)
	running := exec.CommandContext(t.Context(), filepath.Join(dir, "programs-c/build-runs/etcd"), "-c", "read x")
	running.Args[0] = "sh"
	input, err := running.StdinPipe()
	if err == nil {
		err = running.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = input.Close(), running.Wait() }()

	ps := readPrograms(t.Context(), q, []string{dir})
	if err := os.WriteFile(filepath.Join(dir, "late.sh"), []byte("programs-c/build-late/etcd"), 0o600); err != nil {
		t.Fatal(err)
	}
	ps.Remove(t.Context())
	needed := map[string]string{"own": "m1", "script": "other/start", "variable": "other/vars", "unit": "x.service",
		"link": "other/etcd is a link", "runs": "runs it", "files": "db is not a program", "late": "late.sh", "foreign": "route.json",
		"linked": "elsewhere/y.service", "service": "elsewhere/sv/run", "net": "overlay-net/start.sh", "named": "overlay/start.sh"}
	for _, p := range ps.All {
		why, stays := needed[strings.TrimPrefix(filepath.Base(p.Path), "build-")]
		_, err := os.Stat(p.Path)
		if (err == nil) != stays || (p.Verdict == Removed) == stays || !strings.Contains(p.Why, why) {
			t.Errorf("%+v: want %q: %v", p, why, err)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "pid.theseus-kept/route.json")); err != nil || len(ps.All) != 19 {
		t.Errorf("%d programs: %v", len(ps.All), err)
	}
}

func TestRemoveKeepsWhatCannotBeChecked(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "site")
	q := programsIn(t, dir, `build own; build free; mkdir bin
printf '#!/bin/sh\n[ "$1" != -H ] || echo "find: /etc: Input/output error" >&2\n' >bin/find; chmod +x bin/find`)
	expect := func(why string) {
		t.Helper()
		ps := readPrograms(t.Context(), q, []string{dir})
		ps.Remove(t.Context())
		kept := ps.With(Unknown)
		if _, err := os.Stat(filepath.Join(dir, "programs-c/build-free/etcd")); err != nil || len(kept) != 1 || !strings.Contains(kept[0].Why, why) {
			t.Errorf("%+v: %v", ps.All, err)
		}
	}
	q.Down = []string{"m1"}
	expect("m1 does not respond")
	q.Down = nil
	t.Setenv("PATH", filepath.Join(dir, "bin")+":"+os.Getenv("PATH"))
	expect("Input/output error")
}

func TestRemoveFollowsNoLinkToKeptPrograms(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "site")
	q := programsIn(t, dir, `build own; mkdir -p tools/mine; cp /bin/sh tools/mine; ln -s tools pid.theseus-kept`)
	readPrograms(t.Context(), q, []string{dir}).Remove(t.Context())
	if _, err := os.Stat(filepath.Join(dir, "tools/mine/sh")); err != nil {
		t.Error(err)
	}
}

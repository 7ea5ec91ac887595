package hostdata

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/volume"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
	"theseus/test/harness/sshd"
	"theseus/test/harness/tier"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// tree is the content of files by their relative paths.
type tree map[string]string

func (files tree) write(t *testing.T, dir string) string {
	t.Helper()
	for name, text := range files {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755))
	}
	return dir
}

func wantTree(t *testing.T, dir string, want tree) {
	t.Helper()
	got := tree{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		text, err := os.ReadFile(filepath.Join(dir, name))
		got[name] = string(text)
		return err
	}))
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("%s (-want +got):\n%s", dir, diff)
	}
}

func newExecutor(t *testing.T, spec host.Spec) executor.Executor {
	t.Helper()
	x, err := host.New(spec)
	must(t, err)
	t.Cleanup(func() { must(t, x.Close()) })
	return x
}

func openDir(t *testing.T, spec host.Spec, x executor.Executor) *directory {
	t.Helper()
	d, err := Open(t.Context(), spec, x)
	must(t, err)
	t.Cleanup(func() { must(t, d.Close()) })
	return d.(*directory)
}

func examine(t *testing.T, d *directory) Fingerprint {
	t.Helper()
	l, err := d.list(t.Context(), volume.List)
	must(t, err)
	return l.sum
}

// neverStarted opens the data of a process in dir that has no pid file.
func neverStarted(t *testing.T, login host.Spec, dir string, flags ...string) *directory {
	t.Helper()
	return openDir(t, login, newExecutor(t, host.Spec{Kind: "process", Dir: dir, PIDFile: filepath.Join(t.TempDir(), "pid"), Command: append([]string{"etcd"}, flags...)}))
}

func overSSH(t *testing.T) host.Spec {
	t.Helper()
	s := sshd.Start(t)
	return host.Spec{SSH: s.Target, SSHKey: filepath.Join(s.Dir, "id")}
}

var newData = tree{"member/snap/db": "new db", "member/wal/0.wal": "new 0", "member/wal/1.wal": "new 1"}

func newArchive(t *testing.T) *bytes.Buffer {
	t.Helper()
	local, archive := newData.write(t, t.TempDir()), new(bytes.Buffer)
	entries, _, err := localEntries(local)
	must(t, err)
	must(t, withUpload(local, entries, func(upload io.Reader) error {
		_, err := archive.ReadFrom(upload)
		return err
	}))
	return archive
}

// layouts are a member's files before and after an activation under the label L.
var layouts = map[string]struct {
	flags         []string
	before, after tree
}{
	"plain": {
		[]string{"--data-dir=it's data"},
		tree{"it's data/member/snap/db": "db", "it's data/member/wal/0.wal": "0", "it's data/.theseus-fence.json": "fence", "it's data.birth": "birth", "it's data/.theseus-aside-K/member/snap/db": "earlier"},
		tree{"it's data/member/snap/db": "new db", "it's data/member/wal/0.wal": "new 0", "it's data/member/wal/1.wal": "new 1", "it's data/.theseus-aside-K/member/snap/db": "earlier",
			"it's data/.theseus-aside-L/member/snap/db": "db", "it's data/.theseus-aside-L/member/wal/0.wal": "0", "it's data/.theseus-aside-L/.theseus-fence.json": "fence",
			"it's data/.theseus-aside-L/birth": "birth", "it's data/.theseus-aside-L/.moved": "", "it's data/.theseus-aside-L/.activated": ""},
	},
	"separate WAL": {
		[]string{"--data-dir=d", "--wal-dir=w", "--birth-record=b"},
		tree{"d/member/snap/db": "db", "w/0.wal": "0", "w/other": "other", "b": "birth", "d/.theseus-replace.json": "replace"},
		tree{"d/member/snap/db": "new db", "w/0.wal": "new 0", "w/1.wal": "new 1", "w/other": "other", "d/.theseus-aside-L/member/snap/db": "db", "d/.theseus-aside-L/member/wal/0.wal": "0",
			"d/.theseus-aside-L/birth": "birth", "d/.theseus-aside-L/.theseus-replace.json": "replace", "d/.theseus-aside-L/.moved": "", "d/.theseus-aside-L/.activated": ""},
	},
	"lost disk": {
		[]string{"--data-dir=a/b/d", "--wal-dir=c/w"},
		tree{},
		tree{"a/b/d/member/snap/db": "new db", "c/w/0.wal": "new 0", "c/w/1.wal": "new 1", "a/b/d/.theseus-aside-L/.moved": "", "a/b/d/.theseus-aside-L/.activated": ""},
	},
}

func TestReplace(t *testing.T) {
	short.SkipSlow(t)
	for by, login := range map[string]func(*testing.T) host.Spec{
		"local": func(*testing.T) host.Spec { return host.Spec{} },
		"ssh":   overSSH,
		"sudo": func(t *testing.T) host.Spec {
			if os.Getuid() != 0 || exec.Command("sudo", "-n", "true").Run() != nil {
				cluster.Missing(t, "needs root and sudo")
			}
			return host.Spec{Sudo: true}
		},
	} {
		for name, l := range layouts {
			if by != "local" && name != "separate WAL" {
				continue
			}
			t.Run(by+"/"+name, func(t *testing.T) {
				ctx, dir, local := t.Context(), l.before.write(t, t.TempDir()), newData.write(t, t.TempDir())
				d := neverStarted(t, login(t), dir, l.flags...)
				u, err := d.Usage(ctx)
				if had := len(l.before) > 0; err != nil || u.Exists != had || u.HasWAL != had || u.Free == 0 || u.Fenced != (name == "plain") {
					t.Fatalf("Usage: %+v, %v", u, err)
				}
				if err := d.Activate(ctx, "L", examine(t, d)); !errors.Is(err, ErrNotStaged) {
					t.Fatalf("Activate before Stage: %v", err)
				}
				must(t, d.Stage(ctx, "L", local))
				must(t, d.Discard(ctx, "L"))
				wantTree(t, dir, l.before)
				for range 2 {
					must(t, d.Stage(ctx, "L", local))
					must(t, d.MoveAside(ctx, "L", examine(t, d)))
					must(t, d.Activate(ctx, "L", examine(t, d)))
					wantTree(t, dir, l.after)
				}
				if p, err := d.Progress(ctx, "L"); err != nil || p != (Progress{true, true, true, true, false}) {
					t.Fatalf("Progress: %+v, %v", p, err)
				}
				copied := filepath.Join(t.TempDir(), "copy")
				must(t, d.Fetch(ctx, copied))
				wantTree(t, copied, newData)
			})
		}
	}
}

// TestKilledAnywhere kills the script before its first, second, third… change, and repeats the steps.
func TestKilledAnywhere(t *testing.T) {
	tier.Need(t, tier.Long)
	archive := newArchive(t)
	for name, l := range layouts {
		t.Run(name, func(t *testing.T) {
			if name != "separate WAL" {
				tier.Need(t, tier.Long)
			}
			for _, step := range []volume.Op{volume.Stage, volume.Activate} {
				for n, killed := 1, true; killed; n++ {
					ctx, dir := t.Context(), l.before.write(t, t.TempDir())
					d := neverStarted(t, host.Spec{}, dir, l.flags...)
					examined := examine(t, d)
					steps := func() error {
						_, err := d.run(ctx, volume.Stage, "L", "", bytes.NewReader(archive.Bytes()))
						if err == nil {
							_, err = d.run(ctx, volume.Activate, "L", examined, nil)
						}
						return err
					}
					d.script = killedAt(step, n)
					err := steps()
					if killed = err != nil; killed && !strings.Contains(err.Error(), "status -1") || !killed && n < 4 {
						t.Fatalf("%s, change %d: %v", step, n, err)
					}
					d.script = noSync + dataScript
					must(t, steps())
					wantTree(t, dir, l.after)
				}
			}
		})
	}
}

func TestStageSyncsInSteps(t *testing.T) {
	short.SkipSlow(t)
	const steps = 4
	files := tree{"member/snap/db": strings.Repeat("xyz", steps*8<<20/3), "member/wal/0.wal": "0"}
	local, dir := files.write(t, t.TempDir()), t.TempDir()
	d := neverStarted(t, host.Spec{}, dir, "--data-dir=d")
	atSync := func(action string) string {
		// Some versions of dd translate their report, whatever LC_ALL says.
		return `dd() { command dd "$@" 2>/dev/null && echo 32+0 enregistrements lus >&2 && case $* in *conv=fsync*) ` + action + " ;; esac; }\n" + dataScript
	}
	d.script = atSync("return 1")
	if err := d.Stage(t.Context(), "L", local); err == nil || !strings.Contains(err.Error(), "check the disk") {
		t.Errorf("after a failed sync: %v", err)
	}
	d.script = atSync(fmt.Sprintf("echo >>%q", dir+"/syncs"))
	must(t, d.Stage(t.Context(), "L", local))
	for name, want := range files {
		if got, err := os.ReadFile(dir + "/d/.theseus-stage-L/" + name); string(got) != want {
			t.Errorf("%d of %d bytes of %s arrived: %v", len(got), len(want), name, err)
		}
	}
	if syncs, err := os.ReadFile(dir + "/syncs"); len(syncs) < steps {
		t.Errorf("%d syncs: %v", len(syncs), err)
	}
}

func TestFetchCopiesWholeBlocksAndTheRest(t *testing.T) {
	block := strings.Repeat("abc", bulkBytes)[:bulkBytes]
	files := tree{"member/snap/db": block + block + "rest", "member/wal/0.wal": block, "member/wal/1.wal": ""}
	dir, copied := t.TempDir(), filepath.Join(t.TempDir(), "copy")
	files.write(t, filepath.Join(dir, "d"))
	must(t, neverStarted(t, host.Spec{}, dir, "--data-dir=d").Fetch(t.Context(), copied))
	wantTree(t, copied, files)
}

// TestStartedInBetween keeps the data that a member has created between two steps, too.
func TestStartedInBetween(t *testing.T) {
	ctx, dir := t.Context(), tree{"d/member/snap/db": "first"}.write(t, t.TempDir())
	d := neverStarted(t, host.Spec{}, dir, "--data-dir=d")
	must(t, d.Stage(ctx, "L", tree{"member/snap/db": "new"}.write(t, t.TempDir())))
	must(t, d.MoveAside(ctx, "L", examine(t, d)))
	if err := d.Fetch(ctx, filepath.Join(dir, "copy")); !errors.Is(err, ErrNoData) {
		t.Fatalf("Fetch: %v", err)
	}
	tree{"d/member/snap/db": "second"}.write(t, dir)
	must(t, d.Activate(ctx, "L", examine(t, d)))
	wantTree(t, dir, tree{"d/member/snap/db": "new", "d/.theseus-aside-L/member/snap/db": "first", "d/.theseus-aside-L/member.1/snap/db": "second",
		"d/.theseus-aside-L/.moved": "", "d/.theseus-aside-L/.activated": ""})
}

// TestMoveAsideKeepsBirthRecord checks that a member without data is left with a record that blocks its start.
func TestMoveAsideKeepsBirthRecord(t *testing.T) {
	for _, record := range []string{"d.birth", "d/.theseus-birth.json"} {
		for _, suffix := range []string{"", ".removed"} {
			dir := tree{"d/member/snap/db": "db", record + suffix: "birth"}.write(t, t.TempDir())
			d := neverStarted(t, host.Spec{}, dir, "--data-dir=d")
			must(t, d.MoveAside(t.Context(), "L", examine(t, d)))
			wantTree(t, dir, tree{record: "birth", "d/.theseus-aside-L/member/snap/db": "db", "d/.theseus-aside-L/.moved": ""})
		}
	}
}

func TestRefusals(t *testing.T) {
	files := tree{"d/member/snap/db": "db"}
	ctx, dir, local := t.Context(), files.write(t, t.TempDir()), newData.write(t, t.TempDir())
	d := neverStarted(t, host.Spec{}, dir, "--data-dir=d")
	for _, label := range []string{"", "../x", "a b", "-a"} {
		if err := d.MoveAside(ctx, label, examine(t, d)); err == nil {
			t.Errorf("label %q was accepted", label)
		}
	}
	if err := d.Stage(ctx, "L", t.TempDir()); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Stage of an empty directory: %v", err)
	}

	upload := newArchive(t).Bytes()
	for _, size := range []int{0, 1, 4, len(upload) - 3*512} { // the last one ends between two files
		_, err := d.run(ctx, volume.Stage, "L", "", bytes.NewReader(upload[:size]))
		if err == nil || !strings.Contains(err.Error(), "ended early") {
			t.Errorf("an upload that ends after %d bytes: %v", size, err)
		}
	}
	if err := d.Activate(ctx, "L", examine(t, d)); !errors.Is(err, ErrNotStaged) {
		t.Errorf("Activate after half an upload: %v", err)
	}

	must(t, d.Stage(ctx, "L", local))
	db, err := os.Open(filepath.Join(dir, "d/member/snap/db"))
	must(t, err)
	defer func() { must(t, db.Close()) }()
	must(t, syscall.Flock(int(db.Fd()), syscall.LOCK_EX))
	for _, err := range []error{d.MoveAside(ctx, "L", examine(t, d)), d.Activate(ctx, "L", examine(t, d)),
		d.Fetch(ctx, filepath.Join(dir, "copy")), d.Unused(ctx)} {
		if !errors.Is(err, ErrRunning) {
			t.Errorf("beside a server that the executor does not know: %v", err)
		}
	}
	must(t, d.Discard(ctx, "L"))
	wantTree(t, dir, files)
}

// TestOtherUser reads a directory that the login may not search, which must not look empty.
func TestOtherUser(t *testing.T) {
	if _, err := exec.LookPath("setpriv"); err != nil || os.Getuid() != 0 {
		cluster.Missing(t, "needs root and setpriv")
	}
	dir := tree{"d/member/snap/db": "db"}.write(t, t.TempDir())
	must(t, os.Chmod(dir, 0o700))
	d := neverStarted(t, host.Spec{}, dir, "--data-dir=d")
	d.shell.Prefix = []string{"setpriv", "--reuid=4321", "--regid=4321", "--clear-groups"}
	if u, err := d.Usage(t.Context()); err == nil || !strings.Contains(err.Error(), "host.sudo") {
		t.Fatalf("%+v, %v", u, err)
	}
}

// TestMountPoints has the data and the WAL on file systems of their own, in a private mount namespace.
func TestMountPoints(t *testing.T) {
	short.SkipSlow(t)
	ctx, dir := t.Context(), tree{"d/x": "", "w/x": "", "e/member/wal/x": ""}.write(t, t.TempDir())
	holder := exec.Command("unshare", "-m", "sh", "-ec", `for d in d w e/member/wal; do mount -t tmpfs none $d; done; echo ready; read -r _`)
	holder.Dir = dir
	in, err := holder.StdinPipe()
	must(t, err)
	out, err := holder.StdoutPipe()
	must(t, err)
	if holder.Start() != nil {
		cluster.Missing(t, "needs unshare")
	}
	defer func() { _ = in.Close(); _ = holder.Wait() }()
	if _, err := out.Read(make([]byte, 8)); err != nil {
		cluster.Missing(t, "needs the right to mount")
	}
	enter := []string{"nsenter", "-m", "-t", fmt.Sprint(holder.Process.Pid)}
	l, inside := layouts["separate WAL"], fmt.Sprintf("/proc/%d/root%s", holder.Process.Pid, dir)
	l.before.write(t, inside)
	local := newData.write(t, t.TempDir())
	below := neverStarted(t, host.Spec{}, dir, "--data-dir=e")
	below.shell.Prefix = enter
	err = below.MoveAside(ctx, "L", examine(t, below))
	if err == nil || !strings.Contains(err.Error(), "is mounted at or below") {
		t.Errorf("with a mount at member/wal: %v", err)
	}
	d := neverStarted(t, host.Spec{}, dir, l.flags...)
	d.shell.Prefix = enter
	must(t, d.Stage(ctx, "L", local))
	must(t, d.Activate(ctx, "L", examine(t, d)))
	wantTree(t, inside, l.after)
}

func FuzzParseListing(f *testing.F) {
	for _, name := range []string{"db", "../x", "/etc/x", "a/b", "..", ".", ""} {
		f.Add("snap\x00" + name + "\x0012 2026-01-01\x00")
	}
	f.Add("..\x00x\x001\x00")
	f.Add("wal\x00x\x00-1\x00")
	f.Fuzz(func(t *testing.T, out string) {
		l, _ := parseListing(out)
		for _, file := range l.files {
			if dir := filepath.Dir(filepath.Join("/m", string(file.dir), file.name)); dir != "/m/snap" && dir != "/m/wal" || file.size < 0 {
				t.Fatalf("accepted %+v", file)
			}
		}
	})
}

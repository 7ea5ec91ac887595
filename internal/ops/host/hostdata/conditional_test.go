package hostdata

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/host"
	"theseus/internal/ops/host/volume"
	"theseus/internal/storage/vfs"
	"theseus/test/harness/short"
	"theseus/test/harness/tier"
)

func TestSwapRefusesChangedFiles(t *testing.T) {
	short.SkipSlow(t)
	for _, file := range []string{"d/member/snap/db", "w/0.wal", "w/1.wal"} {
		ctx, dir := t.Context(), tree{"d/member/snap/db": "db", "w/0.wal": "0"}.write(t, t.TempDir())
		d := neverStarted(t, host.Spec{}, dir, "--data-dir=d", "--wal-dir=w")
		examined := examine(t, d)
		must(t, d.Stage(ctx, "L", newData.write(t, t.TempDir())))
		tree{file: "written"}.write(t, dir)
		for _, err := range []error{d.MoveAside(ctx, "L", examined), d.Activate(ctx, "L", examined)} {
			if !errors.Is(err, ErrChanged) {
				t.Errorf("after a write to %s: %v", file, err)
			}
		}
		must(t, d.Activate(ctx, "L", examine(t, d)))
		examined = examine(t, d)
		tree{file: "written again"}.write(t, dir)
		if err := d.Revert(ctx, "L", examined); !errors.Is(err, ErrChanged) {
			t.Errorf("Revert after a write to %s: %v", file, err)
		}
	}
}

func TestSharedWAL(t *testing.T) {
	short.SkipSlow(t)
	ctx, dir := t.Context(), tree{"a/member/snap/db": "db", "w/0.wal": "0"}.write(t, t.TempDir())
	must(t, os.Symlink("w", filepath.Join(dir, "link")))
	usage := func(flags ...string) Usage {
		u, err := neverStarted(t, host.Spec{}, dir, flags...).Usage(ctx)
		must(t, err)
		return u
	}
	a := usage("--data-dir=a", "--wal-dir=w")
	for flags, want := range map[string]bool{
		"--data-dir=a": true, "--data-dir=b --wal-dir=link": true, "--data-dir=w": true,
		"--data-dir=b": false, "--data-dir=b --wal-dir=w2": false,
	} {
		if a.Shares(usage(strings.Fields(flags)...)) != want {
			t.Errorf("%s: want %v", flags, want)
		}
	}

	segment, err := vfs.OS.OpenFile(filepath.Join(dir, "w/0.wal"), os.O_WRONLY, 0)
	must(t, err)
	must(t, vfs.OS.Lock(segment))
	b := neverStarted(t, host.Spec{}, dir, "--data-dir=b", "--wal-dir=link")
	for _, err := range []error{b.Unused(ctx), b.MoveAside(ctx, "L", examine(t, b))} {
		if !errors.Is(err, ErrRunning) {
			t.Errorf("beside a process that writes the WAL: %v", err)
		}
	}
	must(t, segment.Close())
	must(t, b.Unused(ctx))
}

func TestRevert(t *testing.T) {
	short.SkipSlow(t)
	for _, l := range layouts {
		ctx, dir := t.Context(), l.before.write(t, t.TempDir())
		d := neverStarted(t, host.Spec{}, dir, l.flags...)
		must(t, d.Stage(ctx, "L", newData.write(t, t.TempDir())))
		must(t, d.Activate(ctx, "L", examine(t, d)))
		must(t, d.Revert(ctx, "L", examine(t, d)))
		wantTree(t, dir, l.before)
	}
}

// TestRevertKilledAnywhere kills an activation or its reversal before each change, and reverts again.
func TestRevertKilledAnywhere(t *testing.T) {
	tier.Need(t, tier.Long)
	l, archive := layouts["separate WAL"], newArchive(t)
	for _, step := range []volume.Op{volume.Activate, volume.Revert} {
		t.Run(string(step), func(t *testing.T) {
			if step != volume.Revert {
				tier.Need(t, tier.Long)
			}
			t.Parallel()
			for n, killed := 1, true; killed; n++ {
				ctx, dir := t.Context(), l.before.write(t, t.TempDir())
				d := neverStarted(t, host.Spec{}, dir, l.flags...)
				run := func(op volume.Op) error {
					_, err := d.run(ctx, op, "L", examine(t, d), bytes.NewReader(archive.Bytes()))
					return err
				}
				d.script = killedAt(step, n)
				must(t, run(volume.Stage))
				killed = run(volume.Activate) != nil || run(volume.Revert) != nil
				d.script = noSync + dataScript
				must(t, run(volume.Revert))
				wantTree(t, dir, l.before)
			}
		})
	}
}

const noSync = "sync() { :; }\n" // it changes nothing that a process can see

// killedAt returns a script that kills itself before the nth change of an operation.
func killedAt(op volume.Op, n int) string {
	return noSync + fmt.Sprintf(`changes=0
change() { [ "$op" != %s ] || [ $((changes += 1)) != %d ] || kill -9 $$; command "$@"; }
for c in mv rm ln mkdir tar; do eval "$c() { change $c \"\$@\"; }"; done
`, op, n) + dataScript
}

func TestRoom(t *testing.T) {
	const mb = 1_000_000
	disk := func(name string, free int64) Place { return Place{FileSystem: name, Free: free * mb, FreeKnown: true} }
	for _, c := range []struct {
		data, wal Place
		want      string
	}{
		{disk("a", 100), disk("a", 100), ""},
		{disk("a", 0), disk("a", 0), "has 0 B free"},
		{Place{FileSystem: "a"}, disk("a", 100), "does not report"},
		{disk("a", 100), disk("b", 100), "a copy of its WAL"},
		{disk("a", 200), disk("b", 100), ""},
		{disk("a", 200), disk("b", 0), "its WAL directory has"},
	} {
		err := Usage{HasWAL: true, WALBytes: 10 * mb, Place: c.data, WAL: c.wal}.Room(100 * mb)
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func FuzzParseUsage(f *testing.F) {
	f.Add("boot\x001 2\n\x00head\n/dev/a 9 9 -4 100% /\n\x001 2\n/wal\x00\x007\n\x00snap\x00db\x001 now\x00")
	f.Fuzz(func(t *testing.T, out string) {
		if u, _, _ := parseUsage(out); u.Free < 0 || u.WAL.Free < 0 || u.Reached < 0 || u.WALBytes > u.Bytes {
			t.Fatalf("accepted %+v", u)
		}
	})
}

func TestListWhileAFileVanishes(t *testing.T) {
	dir := tree{"d/member/snap/db": "db", "d/member/wal/0.wal": "0", "d/member/wal/1.wal": "one"}.write(t, t.TempDir())
	d := neverStarted(t, host.Spec{}, dir, "--data-dir=d")
	d.script = `stat() { rm -f "$data/member/wal/0.wal"; command stat "$@"; }` + "\n" + dataScript
	during := examine(t, d)
	d.script = dataScript
	if after := examine(t, d); during != after {
		t.Errorf("the fingerprint is %s while the file vanishes, and %s afterwards", during, after)
	}
}

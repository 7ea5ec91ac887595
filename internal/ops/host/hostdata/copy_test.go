package hostdata

import (
	"errors"
	"maps"
	"os"
	"strings"
	"syscall"
	"testing"

	"theseus/internal/ops/host"
	"theseus/internal/ops/host/volume"
	"theseus/test/harness/short"
)

// wantCopy compares a copy with the files that it should have, besides its marker.
func wantCopy(t *testing.T, dir string, want tree) {
	t.Helper()
	marker, err := os.ReadFile(dir + "/.copied")
	must(t, err)
	want = maps.Clone(want)
	want[".copied"] = string(marker)
	wantTree(t, dir, want)
}

var copiedData = tree{"member/snap/db": "db", "member/wal/0.wal": "0"}

func TestCopyAside(t *testing.T) {
	short.SkipSlow(t)
	for _, wal := range []string{"inside", "separate", "linked"} {
		t.Run(wal, func(t *testing.T) {
			ctx, root := t.Context(), beforeLink.write(t, t.TempDir())
			flags, segment := []string{"--data-dir=d"}, root+"/d/member/wal/0.wal"
			switch wal {
			case "inside":
				must(t, os.Rename(root+"/w", root+"/d/member/wal"))
			case "separate":
				flags, segment = append(flags, "--wal-dir=w"), root+"/w/0.wal"
			case "linked":
				must(t, os.Symlink(linkText, root+"/d/member/wal"))
			}
			d := neverStarted(t, host.Spec{}, root, flags...)
			first := examine(t, d)
			for range 2 {
				must(t, d.CopyAside(ctx, "L", first))
			}
			if p, err := d.Progress(ctx, "L"); err != nil || p != (Progress{Copied: true}) || examine(t, d) != first {
				t.Fatalf("after the copy: %+v, %v", p, err)
			}

			must(t, os.WriteFile(segment, []byte("longer"), 0o600))
			wantCopy(t, d.AsidePath("L"), copiedData)
			if err := d.CopyAside(ctx, "L", first); !errors.Is(err, ErrChanged) {
				t.Errorf("after a write: %v", err)
			}
			must(t, d.CopyAside(ctx, "L", examine(t, d)))
			wantCopy(t, d.AsidePath("L.1"), copiedData)
			wantCopy(t, d.AsidePath("L"), tree{"member/snap/db": "db", "member/wal/0.wal": "longer"})
		})
	}
}

func TestCopyKeepsOwnersAndModes(t *testing.T) {
	root := copiedData.write(t, t.TempDir())
	modes := map[string]os.FileMode{"/member": 0o750, "/member/wal": 0o710, "/member/snap/db": 0o640}
	owner := os.Geteuid()
	if owner == 0 {
		owner = 4321
	}
	for name, mode := range modes {
		must(t, errors.Join(os.Chmod(root+name, mode), os.Chown(root+name, owner, -1)))
	}
	d := neverStarted(t, host.Spec{}, root, "--data-dir=.")
	must(t, d.CopyAside(t.Context(), "L", examine(t, d)))
	for name, mode := range modes {
		info, err := os.Stat(d.AsidePath("L") + name)
		must(t, err)
		if uid := int(info.Sys().(*syscall.Stat_t).Uid); uid != owner || info.Mode().Perm() != mode {
			t.Errorf("%s has the owner %d and the mode %v", name, uid, info.Mode())
		}
	}
}

func TestBadCopyIsRemoved(t *testing.T) {
	root := copiedData.write(t, t.TempDir())
	d := neverStarted(t, host.Spec{}, root, "--data-dir=.")
	d.script = `cp() { command cp "$@" && echo >>"$3"; }` + "\n" + dataScript
	if err := d.CopyAside(t.Context(), "L", examine(t, d)); err == nil || !strings.Contains(err.Error(), "differs") {
		t.Errorf("a copy that differs: %v", err)
	}
	wantTree(t, root, copiedData)
}

func TestCopyKilledAnywhere(t *testing.T) {
	short.SkipSlow(t)
	for n, killed := 1, true; killed; n++ {
		d := neverStarted(t, host.Spec{}, copiedData.write(t, t.TempDir()), "--data-dir=.")
		examined := examine(t, d)
		d.script = killedAt(volume.CopyAside, n)
		_, err := d.run(t.Context(), volume.CopyAside, "L", examined, nil)
		if killed = err != nil; killed && !strings.Contains(err.Error(), "status -1") || !killed && n < 4 {
			t.Fatalf("change %d: %v", n, err)
		}
		d.script = noSync + dataScript
		_, err = d.run(t.Context(), volume.CopyAside, "L", examined, nil)
		must(t, err)
		wantCopy(t, d.AsidePath("L"), copiedData)
	}
}

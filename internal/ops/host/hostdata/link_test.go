package hostdata

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"theseus/internal/ops/host"
	"theseus/internal/ops/host/volume"
	"theseus/test/harness/tier"
)

var beforeLink = tree{"d/member/snap/db": "db", "w/0.wal": "0"}

// linked is a member whose member/wal is a link.
type linked struct {
	*directory
	t    *testing.T
	root string
}

const linkText = "../../w"

func newLinked(t *testing.T) linked {
	root := beforeLink.write(t, t.TempDir())
	must(t, os.Symlink(linkText, root+"/d/member/wal"))
	l := linked{neverStarted(t, host.Spec{}, root, "--data-dir=d"), t, root}
	l.script = noSync + dataScript
	must(t, l.do(volume.Stage, "L"))
	return l
}

func (l linked) do(op volume.Op, label string) error {
	_, err := l.run(l.t.Context(), op, label, examine(l.t, l.directory), bytes.NewReader(newArchive(l.t).Bytes()))
	return err
}

func (l linked) wantNew(label string) {
	l.t.Helper()
	wantTree(l.t, l.root+"/w", tree{"0.wal": "new 0", "1.wal": "new 1"})
	wantTree(l.t, l.AsidePath(label)+"/member", tree{"snap/db": "db", "wal/0.wal": "0"})
	if u, err := l.Usage(l.t.Context()); err != nil || filepath.Base(u.WALLink) != "w" {
		l.t.Fatalf("the WAL is linked to %q: %v", u.WALLink, err)
	}
}

func (l linked) wantOld() {
	l.t.Helper()
	if text, err := os.Readlink(l.root + "/d/member/wal"); text != linkText {
		l.t.Fatalf("the link is %q: %v", text, err)
	}
	must(l.t, os.Remove(l.root+"/d/member/wal"))
	wantTree(l.t, l.root, beforeLink)
}

func TestLinkedWALStaysOnItsDisk(t *testing.T) {
	l := newLinked(t)
	must(t, l.do(volume.Activate, "L"))
	l.wantNew("L")
	must(t, l.do(volume.Revert, "L"))
	l.wantOld()

	l = newLinked(t) // removed, and added again
	must(t, l.do(volume.MoveAside, "K"))
	must(t, l.do(volume.Activate, "L"))
	l.wantNew("K")
}

func TestLinkedWALKilledAnywhere(t *testing.T) {
	tier.Need(t, tier.Long)
	for _, c := range []struct{ killed, then volume.Op }{
		{volume.Activate, volume.Activate}, {volume.Activate, volume.Revert}, {volume.Revert, volume.Revert},
	} {
		killed := true
		for n := 1; killed; n++ {
			l := newLinked(t)
			l.script = killedAt(c.killed, n)
			killed = l.do(volume.Activate, "L") != nil
			if c.killed == volume.Revert {
				killed = l.do(volume.Revert, "L") != nil
			}
			l.script = noSync + dataScript
			must(t, l.do(c.then, "L"))
			if c.then == volume.Revert {
				l.wantOld()
			} else {
				l.wantNew("L")
			}
		}
	}
}

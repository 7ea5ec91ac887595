package opsim

import (
	"context"
	"fmt"
	"io/fs"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/data/rebuild"
)

// restoreSnapshot restores a file into a cluster that serves, is dead, or has lost every disk. Sometimes the
// file is replaced during the run.
func restoreSnapshot(w *World) Script {
	d := prepareDisaster(w)
	w.Snapshot = w.Leader().Data.Last
	w.Write()
	later := w.Leader().Data.Last
	w.Write()
	Pick(w, func() {}, func() {}, d.loseQuorum, d.loseAll, d.blockClients, d.startAlone)()
	script := d.script("cluster restore --snapshot " + root + "nightly.db" + d.flags())
	script.Faults = append(script.Faults, Fault{Name: "replace the snapshot file", OnProcess: func(*Process) func() {
		w.Snapshot, later = later, w.Snapshot
		return nil
	}})
	return script
}

func (d *disaster) loseAll() { lose(d.w.Hosts...) }

// lose stops members for good, and deletes their data.
func lose(hosts ...*Host) {
	for _, h := range hosts {
		h.Stop()
		h.Enabled = false
		h.Wipe()
	}
}

// ReadSnapshot implements [recovery.Tools].
func (p *Process) ReadSnapshot(ctx context.Context, from, _ string, _ int64) (s rebuild.Snapshot, err error) {
	err = p.do(ctx, call{method: "read", target: from}, func() error {
		e := p.w.Snapshot
		if e == nil {
			return fs.ErrNotExist
		}
		s = rebuild.Snapshot{Database: p.database(e), SHA256: fmt.Sprint(e.Revision), Checksummed: true}
		return nil
	})
	return s, err
}

// Catalog implements [recovery.Tools].
func (p *Process) Catalog(ctx context.Context, url string, _ ...manifest.ID) (*backup.Catalog, error) {
	found, err := p.Locate(ctx, url, "", backup.Point{})
	if err != nil {
		return nil, err
	}
	found.Backup.Cluster, found.Backup.Revision = "test", found.Revision
	return &backup.Catalog{Backups: []backup.Listed{{Manifest: found.Backup}}}, nil
}

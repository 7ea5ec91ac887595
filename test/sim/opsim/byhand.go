package opsim

import (
	"errors"
	"path"
	"regexp"
	"strings"
	"time"

	"theseus/internal/ops/host/pki"
	"theseus/internal/storage/vfs"
)

// This file follows the advice that is neither a command nor the repair of a fault.

// namedMembers matches an advice that begins with the members to start or stop.
var namedMembers = regexp.MustCompile(`^(start|stop) ([\w-]+(?:, [\w-]+)*)(?:;| with )`)

// startOrStop starts or stops the members that an advice names, and reports whether there were any.
func (w *World) startOrStop(advice string) bool {
	m := namedMembers.FindStringSubmatch(advice)
	if m == nil {
		return false
	}
	for name := range strings.SplitSeq(m[2], ", ") {
		h := w.Host(name)
		if w.set != nil {
			w.set.startOrStop(h, advice)
		} else if m[1] == "start" {
			_ = h.Start() // a fault may prevent it
		} else {
			h.Stop()
		}
		w.Disturb(h)
	}
	w.settle()
	return true
}

// correctDirectories edits each definition of which p has said that it does not name the installed data. That
// happens if the data was installed between MoveDataDir and its repair.
func (p *Process) correctDirectories() {
	for _, h := range p.w.Hosts {
		dir := h.Flag("data-dir")
		named := strings.Contains(p.Output(), dir+" lacks the data that this run") ||
			strings.Contains(p.Output(), " has no data in "+dir+"\n")
		if named && h.pointAtInstalled() && p.Args[1] == "abandon" { // no run is left to start it
			h.startOrOwe()
		}
	}
}

// pointAtInstalled reports whether it has changed the definition. It leaves that of a host with a fault to the repair.
func (h *Host) pointAtInstalled() bool {
	if h.impaired() || h.Dirs[h.installed] == nil || h.installed == h.Flag("data-dir") {
		return false
	}
	h.w.Logf("the operator sets --data-dir of %s to %s", h.Name, h.installed)
	h.SetFlag("data-dir", h.installed)
	h.w.Disturb(h)
	return true
}

// fetchCA copies the other operator's certificates, if p has asked for them.
func (p *Process) fetchCA() {
	if !strings.HasPrefix(Advice(p.Output()), "copy the directory of that CA") {
		return
	}
	for _, other := range without(p.w.operators, func(o *Operator) bool { return o == p.Operator }) {
		if err := copyDir(other.disk, p.Operator.disk, root+pki.DefaultDir("test")); err != nil {
			p.w.Failf(BadAdvice, "copy the CA of %s: %v", other.Name, err)
		}
		p.w.disturbedAt = time.Now()
	}
}

func copyDir(from, to vfs.FS, dir string) error {
	entries, err := from.ReadDir(dir)
	err = errors.Join(err, to.MkdirAll(dir, 0o700))
	for _, entry := range entries {
		name := path.Join(dir, entry.Name())
		if entry.IsDir() {
			err = errors.Join(err, copyDir(from, to, name))
			continue
		}
		data, readErr := vfs.ReadFile(from, name)
		err = errors.Join(err, readErr, vfs.WriteFileAtomic(to, name, data, 0o600))
	}
	return err
}

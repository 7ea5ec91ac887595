package opsim

import (
	"cmp"
	"strings"

	"theseus/internal/ops/data/rebuild"
	"theseus/internal/storage/vfs"
)

const (
	firstPassword = "secret"
	lostPassword  = "forgotten"
	newPassword   = "correct-horse"
	resetLine     = "cluster reset-password --new-password-file " + root + "password"
)

// resetPassword gives root a new password in a cluster that is whole, lacks a member, is stopped, or has
// lost its quorum. No write may be lost.
func resetPassword(w *World) Script {
	w.RandomCluster()
	w.losePassword()
	w.Write()
	d := &disaster{w: w}
	Pick(w, func() {}, func() {}, func() {}, d.loseOne, d.loseOne, d.stopAll, d.loseQuorum)()
	script := d.script(resetLine + d.flags())
	script.MayLose = func(*Entry) bool { return false }
	script.Announced = warnedOfOutage
	script.Check = w.checkPassword
	return script
}

// password returns the one with which operators log in.
func (w *World) password() string {
	if leader := w.Leader(); w.learnsPassword && leader != nil {
		return cmp.Or(leader.State().Password, firstPassword)
	}
	return firstPassword
}

func (w *World) losePassword() {
	w.EnableAuth()
	w.Leader().Propose(func(s *State) { s.Password = lostPassword })
}

func (d *disaster) loseOne() {
	if h := Pick(d.w, d.w.Hosts...); len(d.w.Hosts) >= 3 {
		d.gone = append(d.gone, h)
		h.PowerOff()
	}
}

// checkPassword makes sure that the new password is in force after a success, and is written nowhere.
func (w *World) checkPassword(last *Process) {
	leader := w.Leader()
	if last.Code == 0 && last.Args[1] != "abandon" && leader != nil && leader.State().Password != newPassword {
		w.Failf(WrongResult, "%s has succeeded, but root has the old password", last)
	}
	if strings.Contains(w.transcript.String(), newPassword) {
		w.Failf(WrongResult, "a command line or an output has the password")
	}
	for _, o := range w.operators {
		if file := fileWith(o.disk, root, newPassword); file != "" {
			w.Failf(WrongResult, "%s has the password", file)
		}
	}
}

// fileWith returns a file below dir that contains text, or "".
func fileWith(disk vfs.FS, dir, text string) string {
	entries, _ := disk.ReadDir(dir) // an operator who has run nothing has no files
	for _, e := range entries {
		name := dir + e.Name()
		if e.IsDir() {
			if found := fileWith(disk, name+"/", text); found != "" {
				return found
			}
		} else if content, err := vfs.ReadFile(disk, name); err != nil || strings.Contains(string(content), text) {
			return name
		}
	}
	return ""
}

// Password implements [recovery.Tools].
func (p *Process) Password(string) (string, error) { return newPassword, nil }

// SetRootPassword implements [recovery.Tools].
func (p *Process) SetRootPassword(db *rebuild.Database, password string) error {
	return p.local("passwd", "", func() error {
		e := p.databases[db]
		p.databases[db] = e.Next(e.Term, func(s *State) { s.Password = password })
		return nil
	})
}

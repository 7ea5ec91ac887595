package hostscan

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"theseus/internal/base/lists"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/hostshell"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/sshd"
	"theseus/test/harness/tier"
)

func TestHiddenSettingsAreNotDefaults(t *testing.T) {
	hidden := Found{hidden: true, SudoErr: hostshell.ErrSudoDenied}
	if err := Unidentified(hidden); !errors.Is(err, hostshell.ErrSudoDenied) {
		t.Errorf("without settings: %v", err)
	}
	hidden.Args = []string{"--name", "m1"}
	must(t, Unidentified(hidden))
}

func TestFindWithSudoPassword(t *testing.T) {
	tier.Need(t, tier.Long)
	program := hosttest.Sleeper(t)
	server := sshd.StartWithSudo(t, sshd.SudoWithPassword)
	dir := filepath.Join(t.TempDir(), "m")
	flag := "--data-dir=" + dir
	must(t, os.Mkdir(dir, 0o755))
	must(t, os.WriteFile(filepath.Join(dir, "run"), []byte("#!/bin/sh\nexec "+program+" "+flag+" >log\n"), 0o755))
	hosttest.Supervise(t, filepath.Dir(dir), "runsvdir", syscall.SIGHUP)
	hosttest.WaitFor(t, "the member to run", func() bool {
		log, _ := os.ReadFile(filepath.Join(dir, "log"))
		return len(log) > 0
	})
	find := func() Found {
		all, err := Find(t.Context(), host.Spec{SSH: server.Target, SSHKey: server.Dir + "/id"})
		must(t, err)
		m, _ := lists.Find(all, func(m Found) bool { return slices.Contains(m.Args, flag) })
		return m
	}
	if m := find(); !errors.Is(m.SudoErr, hostshell.ErrSudoPassword) {
		t.Errorf("without a password: %v, %q", m.SudoErr, m.Note)
	}
	hostshell.AskWith(func(string) string { return sshd.SudoPassword })
	defer hostshell.AskWith(nil)
	if m := find(); !m.Spec.Sudo || m.Spec.Service != dir {
		t.Errorf("with a password: %+v, %q", m.Spec, m.Note)
	}
}

package hostshell

import (
	"errors"
	"os"
	"strings"
	"sync"
	"testing"

	"theseus/test/harness/sshd"
)

func sudoShell(t *testing.T, server *sshd.Server) *Shell {
	s := shellOf(t, server)
	s.UseSudo()
	return s
}

// answer makes the operator type these passwords, and returns the number of questions so far.
func answer(t *testing.T, typed ...string) (asked *int) {
	asked = new(int)
	AskWith(func(string) string {
		*asked++
		return typed[min(*asked, len(typed))-1]
	})
	t.Cleanup(func() { AskWith(nil) })
	return asked
}

func TestSudoPasswordIsAskedOnce(t *testing.T) {
	server := sshd.StartWithSudo(t, sshd.SudoWithPassword)
	asked := answer(t, "mistyped", sshd.SudoPassword)
	var all sync.WaitGroup
	for range 3 {
		s := sudoShell(t, server)
		all.Go(func() { tryArguments(t, s) })
	}
	all.Wait()
	s := sudoShell(t, server)
	must(t, s.WriteFile(t.Context(), server.Dir+"/file", []byte("a stream comes first")))
	seen, err := s.Script(t.Context(), `id -u; env; p=$$
		for _ in 1 2 3 4; do cat /proc/$p/cmdline; p=$(awk '/^PPid/ {print $2}' /proc/$p/status); done`)
	must(t, err)
	if !strings.HasPrefix(seen, "0\n") || !strings.Contains(seen, "sudo\x00-S") || *asked != 2 {
		t.Errorf("after %d questions: %q", *asked, seen)
	}
	log, err := os.ReadFile(server.Dir + "/sudo.log")
	must(t, err)
	if word := strings.Fields(sshd.SudoPassword)[0]; strings.Contains(seen+string(log), word) {
		t.Error("the password is in a command line, the environment or sudo's log")
	}
	server.SetSudoers(t, "admin ALL=(ALL) NOPASSWD: ALL")
	must(t, s.Close())
	tryArguments(t, s) // sudo no longer consumes the password
}

func TestLoginWithoutSudoIsAskedOnce(t *testing.T) {
	asked := answer(t, sshd.SudoPassword)
	for range 2 {
		server := sshd.StartWithSudo(t, "root ALL=(ALL) ALL")
		if err := shellOf(t, server).UnlockSudo(t.Context()); !errors.Is(err, ErrSudoDenied) || *asked != 1 {
			t.Errorf("after %d questions: %v", *asked, err)
		}
	}
}

func TestSudoWithoutTerminal(t *testing.T) {
	server := sshd.StartWithSudo(t, "")
	for _, c := range []struct {
		name, rules, file string
		want              error
		advice            string
	}{
		{"right", sshd.SudoWithPassword, sshd.SudoPassword + "\n", nil, ""},
		{"not needed", "admin ALL=(ALL) NOPASSWD: ALL", "wrong", nil, ""},
		{"missing", sshd.SudoWithPassword, "", ErrSudoPassword, SudoPasswordVariable},
		{"two lines", sshd.SudoWithPassword, "a\nb\n", ErrSudoPassword, "only line"},
		{"wrong", sshd.SudoWithPassword, "wrong", ErrSudoRejected, "correct it"},
		{"no rule", "root ALL=(ALL) ALL", sshd.SudoPassword, ErrSudoDenied, "log in as root"},
		{"requiretty", "Defaults requiretty\n" + sshd.SudoWithPassword, "", ErrSudoTerminal, "!requiretty"},
		{"noexec", "Defaults noexec\n" + noPassword, "", errSudoNoexec, "!noexec"},
		{"noexec with a password", "Defaults noexec\n" + sshd.SudoWithPassword, sshd.SudoPassword, errSudoNoexec, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			AskWith(nil)
			server.SetSudoers(t, c.rules)
			if c.file != "" {
				writeTest(t, server.Dir+"/password", c.file)
				t.Setenv(SudoPasswordVariable, server.Dir+"/password")
			}
			s := sudoShell(t, server)
			for range 2 {
				_, err := s.Run(t.Context(), "true")
				if !errors.Is(Unanswered(err), c.want) || !strings.Contains(errorText(err), c.advice) {
					t.Errorf("got %v, want %v", err, c.want)
				}
			}
		})
	}
	log, err := os.ReadFile(server.Dir + "/sudo.log")
	must(t, err)
	if n := strings.Count(string(log), "incorrect password"); n != 1 {
		t.Errorf("the wrong password was tried %d times", n)
	}
}

package hostshell

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"sync"
	"testing"

	"theseus/test/harness/sshd"
	"theseus/test/harness/tier"
)

const (
	noPassword = "admin ALL=(ALL) NOPASSWD: ALL"
	sudoRan    = "admin : PWD=" // a refusal has its reason before PWD
)

// useAsRoot runs commands and uploads at once, beside a relay.
func useAsRoot(t *testing.T, s *Shell) {
	t.Helper()
	relay, err := s.DialScript(t.Context(), "echo; read -r word; echo $word $(id -u)")
	must(t, err)
	defer relay.Close()
	var all sync.WaitGroup
	for range 3 {
		all.Go(func() { tryArguments(t, s) })
	}
	all.Wait()
	_, err = io.WriteString(relay, "user\n")
	must(t, err)
	if got, err := io.ReadAll(relay); string(got) != "user 0\n" {
		t.Errorf("the relay: %q, %v", got, err)
	}
}

func wantLogged(t *testing.T, server *sshd.Server, text string, want int) {
	t.Helper()
	if n := server.Logged(text); n != want {
		t.Errorf("%q was logged %d times, want %d", text, n, want)
	}
}

func TestSudoWithOneTimeCode(t *testing.T) {
	tier.Need(t, tier.Long)
	server := sshd.StartWithSudo(t, sshd.SudoWithPassword)
	server.RequireCode(t, "sudo")
	asked := answer(t, sshd.SudoPassword, sshd.Codes[0], sshd.Codes[1])
	s := sudoShell(t, server)
	useAsRoot(t, s)
	tryShell(t, s) // with large files, and a canceled command
	wantLogged(t, server, sudoRan, 1)

	must(t, s.link.root.parent.conn.client.Close())
	useAsRoot(t, s)
	wantLogged(t, server, sudoRan, 2)
	wantLogged(t, server, "incorrect password", 0)
	if *asked != 3 {
		t.Errorf("%d questions, want one password, and a code for each connection", *asked)
	}
}

func TestSudoRunsOnce(t *testing.T) {
	tier.Need(t, tier.Long)
	server := sshd.StartWithSudo(t, "")
	login, err := os.ReadFile(server.Dir + "/login")
	must(t, err)
	for name, c := range map[string]struct{ rules, sh string }{
		"only sh":    {rules: "admin ALL=(root) NOPASSWD: /bin/sh -c *"},
		"hardened":   {rules: "Defaults use_pty, timestamp_timeout=0, lecture=always\n" + sshd.SudoWithPassword},
		"own prompt": {rules: `Defaults passprompt="Kennwort> ", passprompt_override` + "\n" + sshd.SudoWithPassword},
		"bash":       {rules: noPassword, sh: "bash"},
		"busybox":    {rules: noPassword, sh: "busybox"},
	} {
		t.Run(name, func(t *testing.T) {
			answer(t, sshd.SudoPassword)
			server.SetSudoers(t, c.rules)
			replaceSh := ""
			if c.sh != "" {
				replaceSh = "mount --bind " + lookPath(t, c.sh) + " /bin/sh\n"
			}
			writeTest(t, server.Dir+"/login", replaceSh+"printf welcome:\n"+string(login))
			before := server.Logged(rootShellName) - server.Logged("password is required")
			useAsRoot(t, sudoShell(t, server))
			wantLogged(t, server, rootShellName, before+server.Logged("password is required")+1)
		})
	}
}

// TestSudoStillRecords: a site that records what passes through sudo gets every command and upload.
func TestSudoStillRecords(t *testing.T) {
	server := sshd.StartWithSudo(t, "")
	server.SetSudoers(t, "Defaults log_input, !compress_io, iolog_flush, iolog_dir="+server.Dir+"/io\n"+noPassword)
	s := sudoShell(t, server)
	useAsRoot(t, s)
	must(t, s.WriteFile(t.Context(), server.Dir+"/its-name", []byte("its-content")))
	recorded, err := New(Login{}).Script(t.Context(), `cat "$1"/io/*/*/*/stdin`, server.Dir)
	if !strings.Contains(recorded, "its-name") || !strings.Contains(recorded, "its-content") {
		t.Errorf("the upload was not recorded: %v", err)
	}
}

func TestSudoLogsSubcommands(t *testing.T) {
	server := sshd.StartWithSudo(t, "Defaults log_subcmds\n"+noPassword)
	_, err := sudoShell(t, server).Run(t.Context(), "uname", "-s")
	must(t, err)
	wantLogged(t, server, "/uname -s", 1)
}

func TestRootShellEnds(t *testing.T) {
	server := sshd.StartWithSudo(t, noPassword)
	for _, s := range []*Shell{sudoShell(t, server), New(Login{Sudo: true})} {
		useAsRoot(t, s)
		out, err := s.Script(t.Context(), `stat -L -c %u /proc/$PPID/fd/0; echo $PPID; cut -d' ' -f4 /proc/$PPID/stat`)
		must(t, err)
		owner, shells, _ := strings.Cut(out, "\n")
		if owner != "0" {
			t.Errorf("the root shell's input belongs to user %s", owner)
		}
		must(t, s.Close())
		for pid := range strings.FieldsSeq(shells) {
			waitUntil(t, "root shell "+pid+" has ended", func() bool { return !fileExists("/proc/" + pid + "/exe") })
		}
	}
}

// TestSudoOutlastsItsCommand: the command's time is up while the operator types.
func TestSudoOutlastsItsCommand(t *testing.T) {
	server := sshd.StartWithSudo(t, sshd.SudoWithPassword)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	AskWith(func(string) string {
		cancel()
		return sshd.SudoPassword
	})
	defer AskWith(nil)
	s := sudoShell(t, server)
	if _, err := s.Run(ctx, "true"); !errors.Is(err, context.Canceled) {
		t.Errorf("the canceled command: %v", err)
	}
	must(t, s.TrySudo(t.Context()))
	wantLogged(t, server, sudoRan, 1)
}

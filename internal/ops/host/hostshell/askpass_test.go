package hostshell

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"

	"theseus/internal/base/shellquote"
	"theseus/test/harness/sshd"
)

const passwordOnly = "PasswordAuthentication yes\nKbdInteractiveAuthentication no\n"

func TestLoginPasswordIsAskedOnce(t *testing.T) {
	needOpenSSH(t)
	// Each command beyond the first needs another login.
	server := sshd.StartWithPassword(t, noPassword, passwordOnly+"MaxSessions 1")
	server.Knows(t, server.Known+strings.Replace(server.Known, "127.0.0.1", "localhost", 1))
	if err := loginAs(t, Login{SSH: server.Target}); !strings.Contains(errorText(err), "at a terminal") {
		t.Errorf("without a terminal: %v", err)
	}
	asked := answer(t, "mistyped", sshd.SudoPassword)
	var all sync.WaitGroup
	for _, host := range []string{"127.0.0.1", "localhost"} {
		s := New(Login{SSH: strings.Replace(server.Target, "127.0.0.1", host, 1), Sudo: true})
		defer s.Close()
		all.Go(func() { tryArguments(t, s) })
	}
	all.Wait()
	wantLogged(t, server, "Failed password", 1)
	wantLogged(t, server, sudoRan, 2)
	if *asked != 2 {
		t.Errorf("%d questions, want 2", *asked)
	}
}

func TestLoginWithOneTimeCode(t *testing.T) {
	needOpenSSH(t)
	server := sshd.StartWithPassword(t, noPassword, "MaxSessions 3")
	server.RequireCode(t, "sshd")
	asked := answer(t, sshd.SudoPassword, sshd.Codes[0], sshd.Codes[1])
	s := sudoShell(t, server)
	useAsRoot(t, s)
	wantLogged(t, server, "Accepted ", 1)
	must(t, s.link.current.client.Close())
	tryArguments(t, s)
	if *asked != 3 {
		t.Errorf("%d questions, want one password, and a code for each connection", *asked)
	}
}

func TestLoginPasswordIsNotGiven(t *testing.T) {
	needOpenSSH(t)
	for typed, want := range map[string]struct {
		err      error
		failures int
	}{"": {errNoAnswer, 0}, "wrong": {errAnswerRejected, maxPrompts}} {
		server := sshd.StartWithPassword(t, "", passwordOnly)
		answer(t, typed)
		for range 2 {
			if err := loginAs(t, Login{SSH: server.Target}); !errors.Is(err, want.err) {
				t.Errorf("%q: %v, want %v", typed, err, want.err)
			}
		}
		wantLogged(t, server, "Failed password", want.failures)
	}
}

func TestJumpHostAsksForItself(t *testing.T) {
	needOpenSSH(t)
	server := sshd.StartWithPassword(t, "", passwordOnly)
	server.Knows(t, server.Known+strings.Replace(server.Known, "127.0.0.1", "localhost", 1))
	writeTest(t, inHome(userConfig), "UserKnownHostsFile "+inHome("~/.ssh/known_hosts")+
		"\nHost 127.0.0.1\nProxyJump "+strings.Replace(server.Target, "127.0.0.1", "localhost", 1)+"\n")
	asked := answer(t, sshd.SudoPassword)
	for range 2 {
		must(t, loginAs(t, Login{SSH: server.Target}))
	}
	if *asked != 2 {
		t.Errorf("%d questions, want one for each host", *asked)
	}
}

func TestCodesAreNotRemembered(t *testing.T) {
	for text, remembered := range map[string]bool{
		"[sudo] password for code-ops: ":      true,
		"admin@token's password: ":            true,
		"\x1b[2JKennwort: ":                   true,
		"(admin@db) Verification code: ":      false,
		"1. Push\nPasscode or option (1-1): ": false,
		"Password+OTP: ":                      false,
	} {
		d := &dialog{keys: &keyring{}, prompt: func(shown string) string { return shown }}
		shown, err := d.answer(question{text: text})
		must(t, err)
		if (len(d.attempt.passwords) > 0) != remembered || strings.Contains(shown, "\x1b") {
			t.Errorf("%q is shown as %q; want remembered: %v", text, shown, remembered)
		}
	}
}

// shareConnection logs in as an operator would in another window.
func shareConnection(t *testing.T, server *sshd.Server) {
	t.Helper()
	writeTest(t, inHome(userConfig), "ControlPath "+server.Dir+"/%r\nUserKnownHostsFile "+inHome("~/.ssh/known_hosts"))
	ask := "#!/bin/sh\n" + shellquote.Join("printf", `%s\n`, sshd.SudoPassword)
	must(t, os.WriteFile(server.Dir+"/ask", []byte(ask), 0o700))
	master := exec.CommandContext(t.Context(), "ssh", "-F", inHome(userConfig), "-MN", "ssh://"+server.Target)
	master.Env = append(os.Environ(), "SSH_ASKPASS="+server.Dir+"/ask", "SSH_ASKPASS_REQUIRE=force")
	must(t, master.Start())
	t.Cleanup(func() { _ = master.Wait() })
	waitUntil(t, "the connection is shared", func() bool { return fileExists(server.Dir + "/admin") })
}

func TestSharedConnection(t *testing.T) {
	needOpenSSH(t)
	server := sshd.StartWithPassword(t, noPassword, "MaxSessions 4")
	shareConnection(t, server)
	before := server.Logged("Connection from")
	s := New(Login{SSH: server.Target, Sudo: true})
	useAsRoot(t, s)
	tryForward(t, &Forward{link: s.link})
	must(t, s.Close())
	wantLogged(t, server, "Connection from", before)
	wantLogged(t, server, sudoRan, 1)
	// The operator's connection has survived. A key is tried before it, but only once.
	for range 3 {
		must(t, loginAs(t, Login{SSH: server.Target, SSHKey: server.Dir + "/id"}))
	}
	wantLogged(t, server, "Connection from", before+1)
}

func tryForward(t *testing.T, f *Forward) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	near, err := f.Dial(t.Context(), l.Addr().String())
	must(t, err)
	defer near.Close()
	far, err := l.Accept()
	must(t, err)
	_, err = io.WriteString(near, "hello")
	must(t, err)
	_, err = io.CopyN(far, far, int64(len("hello")))
	must(t, errors.Join(err, far.Close(), l.Close()))
	if got, err := io.ReadAll(near); string(got) != "hello" {
		t.Errorf("read %q, %v", got, err)
	}
	if _, err := f.Dial(t.Context(), l.Addr().String()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a closed port: %v", err)
	}
}

func FuzzReadMux(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x08\x00\x00\x00\x01\x00\x00\x00\x04rest"))
	f.Add([]byte("\x00\x00\x00\x01\x00\x00\x00\x01"))
	f.Fuzz(func(t *testing.T, data []byte) {
		r := bytes.NewReader(data)
		kind, err := readMux(r)
		if err != nil {
			return
		}
		message := data[:len(data)-r.Len()]
		var again bytes.Buffer
		must(t, writeMux(&again, kind, message[8:]))
		if !bytes.Equal(again.Bytes(), message) {
			t.Errorf("read %x as %x", message, again.Bytes())
		}
	})
}

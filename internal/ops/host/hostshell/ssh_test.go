package hostshell

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/ssh/agent"

	"theseus/test/harness/sshd"
)

func shellOf(t *testing.T, s *sshd.Server) *Shell {
	t.Helper()
	sh := New(Login{SSH: s.Target, SSHKey: filepath.Join(s.Dir, "id")})
	t.Cleanup(func() { must(t, sh.Close()) })
	return sh
}

// TestShell runs the same commands here and over ssh.
func TestShell(t *testing.T) {
	t.Run("here", func(t *testing.T) { tryShell(t, New(Login{})) })
	withEachClient(t, func(t *testing.T) {
		s := shellOf(t, sshd.Start(t))
		tryShell(t, s)
		// 255 is also the status with which ssh reports its own failures.
		_, err := s.Script(t.Context(), "exit 255")
		if exit, ok := errors.AsType[*ExitError](err); !ok || exit.Code != 255 {
			t.Errorf("exit 255: %v", err)
		}
	})
}

func tryShell(t *testing.T, s *Shell) {
	t.Helper()
	ctx := t.Context()
	words := []string{"plain", "", "a b", `'"$HOME"'`, "new\nline", `back\slash`, "!x", "*", "~", "ünï", "-n", "$(id)", "`id`", ";true", "#"}
	out, err := s.Run(ctx, append([]string{"printf", `%s\0`}, words...)...)
	if err != nil || out != strings.Join(words, "\x00")+"\x00" {
		t.Fatalf("words: %q, %v", out, err)
	}
	var exit *ExitError
	if _, err := s.Script(ctx, "echo oh dear >&2; exit 7"); !errors.As(err, &exit) || exit.Code != 7 || !strings.Contains(err.Error(), "oh dear") {
		t.Fatalf("exit: %v", err)
	}
	file := filepath.Join(t.TempDir(), "a folder", "it's a file")
	if _, err := s.ReadFile(ctx, file); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("read of no file: %v", err)
	}
	big := make([]byte, 3<<20)
	_, _ = rand.Read(big)
	for _, content := range [][]byte{nil, []byte("x\n"), big} {
		must(t, s.WriteFile(ctx, file, content))
		if got, err := s.ReadFile(ctx, file); err != nil || !bytes.Equal(got, content) {
			t.Fatalf("read %d bytes: %v, want %d", len(got), err, len(content))
		}
	}
	found, err := s.ReadFiles(ctx, "/dev/null", file+".missing", file)
	if err != nil || len(found) != 2 || found[file] != string(big) {
		t.Fatalf("read %d of 2 files: %v", len(found), err)
	}
	must(t, os.Chmod(file, 0o640))
	must(t, s.WriteFile(ctx, file, []byte("y")))
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o640 {
		t.Fatalf("mode %v, %v", info.Mode(), err)
	}
	// Input that ends early, as when a connection does, leaves the old content.
	if err := s.StreamScript(ctx, strings.NewReader("z"), io.Discard, writeScript, file, "2"); err == nil {
		t.Fatal("half a file was taken for one")
	}
	if got, err := s.ReadFile(ctx, file); err != nil || string(got) != "y" {
		t.Fatalf("after half a write: %q, %v", got, err)
	}
	if s.FreeBytes(ctx, filepath.Join(file, "not", "there")) == 0 {
		t.Fatal("no free bytes")
	}
	must(t, s.RemoveFile(ctx, file))
	must(t, s.RemoveFile(ctx, file))
	if there, err := s.Exists(ctx, file); err != nil || there {
		t.Fatalf("exists: %v, %v", there, err)
	}
	short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	if _, err := s.Run(short, "sleep", "60"); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("a command that takes too long: %v", err)
	}
	if _, err := s.Run(ctx, "true"); err != nil {
		t.Fatalf("after it: %v", err)
	}
}

func TestSSHLogin(t *testing.T) { withEachClient(t, tryLogins) }

func tryLogins(t *testing.T) {
	s := sshd.Start(t)
	key := filepath.Join(s.Dir, "id")
	other := sshd.NewKey(t, filepath.Join(s.Dir, "other"))
	_, port, _ := strings.Cut(s.Target, ":")
	stranger := "[127.0.0.1]:" + port + " " + other + "\n"
	for _, c := range []struct{ name, known, key, want string }{
		{"good", s.Known, key, ""},
		{"unknown host", "", key, "-p " + port + " 127.0.0.1 "},
		{"another host key", stranger, key, "host key differs from"},
		{"the place of the known key", stranger, key, "known_hosts:1"},
		{"revoked", s.Known + "@revoked " + s.Known, key, "revoked"},
		{"another key", s.Known, filepath.Join(s.Dir, "other"), "no key was accepted"},
		{"no key", s.Known, "", "ssh-add"},
		{"no such key", s.Known, filepath.Join(s.Dir, "nowhere"), "host.sshKey"},
	} {
		s.Knows(t, c.known)
		conn, err := dialSSH(t.Context(), Login{SSH: s.Target, SSHKey: c.key}, notAwaited)
		if err == nil {
			_ = conn.client.Close()
		}
		if (c.want == "") != (err == nil) || (err != nil && !strings.Contains(err.Error(), c.want)) || (err != nil && strings.Contains(err.Error(), "\n")) {
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		}
	}
	s.Knows(t, s.Known)
	defaults := filepath.Join(s.Dir, "home", ".ssh", "id_ed25519")
	must(t, os.Link(key, defaults))
	tryLogin(t, s, "the default key")
	must(t, os.Remove(defaults))
	t.Setenv("SSH_AUTH_SOCK", startAgent(t, key))
	tryLogin(t, s, "the agent")
}

func tryLogin(t *testing.T, s *sshd.Server, by string) {
	t.Helper()
	conn, err := dialSSH(t.Context(), Login{SSH: s.Target}, notAwaited)
	if err != nil {
		t.Fatalf("by %s: %v", by, err)
	}
	must(t, conn.client.Close())
}

// startAgent serves the private keys of files and returns its socket.
func startAgent(t *testing.T, files ...string) string {
	t.Helper()
	ring := agent.NewKeyring()
	for _, file := range files {
		must(t, ring.Add(agent.AddedKey{PrivateKey: privateKey(t, file)}))
	}
	sock := filepath.Join(t.TempDir(), "agent")
	l, err := net.Listen("unix", sock)
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() { _ = agent.ServeAgent(ring, conn) }()
		}
	}()
	return sock
}

// TestSSHAgain loses the connection between two commands.
func TestSSHAgain(t *testing.T) { withEachClient(t, tryAgain) }

func tryAgain(t *testing.T) {
	s := shellOf(t, sshd.Start(t))
	for range 2 {
		if out, err := s.Run(t.Context(), "echo", "here"); err != nil || out != "here\n" {
			t.Fatalf("%q, %v", out, err)
		}
		s.link.mu.Lock()
		_ = s.link.current.client.Close()
		s.link.mu.Unlock()
	}
}

// TestSSHSilent dials a host that accepts and says nothing.
func TestSSHSilent(t *testing.T) { withEachClient(t, trySilent) }

func trySilent(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer func() { _ = l.Close() }()
	key := filepath.Join(t.TempDir(), "id")
	sshd.NewKey(t, key)
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	_, err = dialSSH(ctx, Login{SSH: "root@" + l.Addr().String(), SSHKey: key}, notAwaited)
	if err == nil || ctx.Err() == nil {
		t.Fatalf("a host that says nothing: %v", err)
	}
	must(t, l.Close())
	if err := loginAs(t, Login{SSH: "root@" + l.Addr().String(), SSHKey: key}); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Fatalf("a closed port: %v", err)
	}
}

func TestParseLogin(t *testing.T) {
	me, err := user.Current()
	must(t, err)
	for in, want := range map[string]string{
		"root@h": "root h:22", "h": me.Username + " h:22", "a@b@h:2222": "a@b h:2222", "u@[::1]:22": "u [::1]:22", "u@::1": "u [::1]:22",
		"": "", "@h": "", "u@": "", "u@-oProxyCommand=x": "", "ssh://h": "",
	} {
		login, addr, err := parseLogin(in)
		if got := login + " " + addr; (err != nil) != (want == "") || (err == nil && got != want) {
			t.Errorf("%q: %q, %v, want %q", in, got, err, want)
		}
	}
}

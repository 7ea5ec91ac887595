package hostshell

import (
	"crypto/ed25519"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/crypto/ssh"

	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeTest(t *testing.T, name, content string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func needOpenSSH(t *testing.T) {
	t.Helper()
	short.SkipExternal(t)
	if _, err := exec.LookPath("ssh"); err != nil {
		cluster.Missing(t, "no ssh: apt-get install openssh-client")
	}
}

// hideOpenSSH leaves no program on the path, as in the Theseus image.
func hideOpenSSH(t *testing.T) { t.Setenv("PATH", t.TempDir()) }

// withEachClient runs a test with OpenSSH and with the built-in client.
func withEachClient(t *testing.T, test func(*testing.T)) {
	t.Run("openssh", func(t *testing.T) {
		needOpenSSH(t)
		test(t)
	})
	t.Run("builtin", func(t *testing.T) {
		hideOpenSSH(t)
		test(t)
	})
}

// loginAs logs in and runs a command.
func loginAs(t *testing.T, login Login) error {
	t.Helper()
	s := New(login)
	out, err := s.Run(t.Context(), "echo", "here")
	if err == nil && out != "here\n" {
		t.Errorf("%s: the command printed %q", login.SSH, out)
	}
	must(t, s.Close())
	return err
}

func privateKey(t *testing.T, file string) ed25519.PrivateKey {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)
	key, err := ssh.ParseRawPrivateKey(text)
	must(t, err)
	return *key.(*ed25519.PrivateKey)
}

func notAwaited() bool { return false }

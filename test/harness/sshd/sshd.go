package sshd

import (
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// Server is a real sshd on loopback, of the user that runs the test.
type Server struct {
	Dir, Target string
	Known       string // the line of its host key
	cmd         *exec.Cmd
	launcher    []string // stands before sshd in its command line
}

// Start starts one that takes the key dir/id and nothing else, unless one of more returns
// further lines for its configuration.
func Start(t testing.TB, more ...func(*Server) string) *Server {
	t.Helper()
	short.SkipExternal(t)
	sshd, err := exec.LookPath("/usr/sbin/sshd")
	if err != nil {
		cluster.Missing(t, "no /usr/sbin/sshd on this machine (openssh-server): ssh is not tried here")
	}
	me, err := user.Current()
	must(t, err)
	s := &Server{Dir: t.TempDir()}
	public := NewKey(t, filepath.Join(s.Dir, "id"))
	hostPublic := NewKey(t, filepath.Join(s.Dir, "host"))
	writeTest(t, filepath.Join(s.Dir, "authorized"), public+"\n")
	free, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	_, port, err := net.SplitHostPort(free.Addr().String())
	must(t, err)
	must(t, free.Close())
	s.Target = me.Username + "@127.0.0.1:" + port
	if me.Uid == "0" {
		must(t, os.MkdirAll("/run/sshd", 0o755)) // where an sshd that root starts puts itself
	}
	lines := "SetEnv HOME=" + s.Dir + "\n" // so that no session runs the user's login scripts
	for _, f := range more {
		lines += f(s)
	}
	writeTest(t, filepath.Join(s.Dir, "config"), lines+fmt.Sprintf("ListenAddress 127.0.0.1:%s\nHostKey %s\nAuthorizedKeysFile %s\nPidFile none\nStrictModes no\nUsePAM no\nPasswordAuthentication no\nPermitRootLogin prohibit-password\n",
		port, filepath.Join(s.Dir, "host"), filepath.Join(s.Dir, "authorized")))
	argv := append(s.launcher, sshd, "-D", "-e", "-o", "LogLevel=VERBOSE", "-f", filepath.Join(s.Dir, "config"))
	s.cmd = exec.Command(argv[0], argv[1:]...)
	log, err := os.Create(filepath.Join(s.Dir, "sshd.log"))
	must(t, err)
	defer log.Close()
	s.cmd.Stderr = log
	must(t, s.cmd.Start())
	t.Cleanup(func() {
		_ = s.cmd.Process.Kill()
		_ = s.cmd.Wait()
		if t.Failed() {
			said, _ := os.ReadFile(log.Name())
			t.Log(string(said))
		}
	})
	waitFor(t, "sshd", func() bool {
		conn, err := net.Dial("tcp", "127.0.0.1:"+port)
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	})
	key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(hostPublic))
	must(t, err)
	s.Known = knownhosts.Line([]string{"[127.0.0.1]:" + port}, key) + "\n"
	home := filepath.Join(s.Dir, "home")
	must(t, os.MkdirAll(filepath.Join(home, ".ssh"), 0o700))
	SetHome(t, home)
	t.Setenv("SSH_AUTH_SOCK", "")
	s.Knows(t, s.Known)
	return s
}

// Logged counts a text in the logs of sshd and sudo.
func (s *Server) Logged(text string) (n int) {
	for _, name := range []string{"sshd.log", "sudo.log"} {
		log, _ := os.ReadFile(filepath.Join(s.Dir, name)) // sudo need not have run
		n += strings.Count(string(log), text)
	}
	return n
}

// Knows makes lines the known hosts.
func (s *Server) Knows(t testing.TB, lines string) {
	t.Helper()
	writeTest(t, filepath.Join(s.Dir, "home", ".ssh", "known_hosts"), lines)
}

// NewKey writes a private key and returns the line of its public one.
func NewKey(t testing.TB, file string) string {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	block, err := ssh.MarshalPrivateKey(private, "")
	if err != nil {
		t.Fatal(err)
	}
	writeTest(t, file, string(pem.EncodeToMemory(block)))
	key, err := ssh.NewPublicKey(public)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
}

package hostshell

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"theseus/test/harness/cluster"
	"theseus/test/harness/sshd"
	"theseus/test/harness/tier"
)

// configured is a real sshd whose user has an ssh_config.
type configured struct {
	*sshd.Server
	user, port string
}

func startConfigured(t *testing.T, more ...func(*sshd.Server) string) configured {
	t.Helper()
	c := configured{Server: sshd.Start(t, more...)}
	c.user, _, _ = strings.Cut(c.Target, "@")
	_, c.port, _ = strings.Cut(c.Target, ":")
	return c
}

// configure writes ~/.ssh/config, with the server's DIR, PORT and LOGIN filled in.
func (c configured) configure(t *testing.T, text string) {
	t.Helper()
	writeTest(t, inHome(userConfig), strings.NewReplacer("DIR", c.Dir, "PORT", c.port, "LOGIN", c.user).Replace(text))
}

func (c configured) file(name string) string { return filepath.Join(c.Dir, name) }

// TestSSHConfig reaches a real sshd by what only ~/.ssh/config says.
func TestSSHConfig(t *testing.T) {
	needOpenSSH(t)
	s := startConfigured(t, func(s *sshd.Server) string {
		writeTest(t, filepath.Join(s.Dir, "ca.pub"), sshd.NewKey(t, filepath.Join(s.Dir, "ca"))+"\n")
		return "TrustedUserCAKeys " + s.Dir + "/ca.pub\n"
	})
	sshd.NewKey(t, s.file("certified"))
	certify(t, s.file("ca"), s.file("certified"), ssh.Certificate{
		CertType: ssh.UserCert, ValidPrincipals: []string{s.user}, ValidBefore: ssh.CertTimeInfinity,
	})
	must(t, os.Link(s.file("id"), s.file(s.user+" at 127.0.0.1 tokens")))
	_, key, _ := strings.Cut(s.Known, " ")
	writeTest(t, s.file("known"), "member "+key)
	s.Knows(t, "")
	t.Setenv("KEYS", s.Dir)
	s.configure(t, `
Host certified
	IdentityFile DIR/certified
Host tokens
	IdentityFile "${KEYS}/%u at %h %n"
Host jumped
	ProxyJump plain
Host proxied
	ProxyCommand ssh -F DIR/home/.ssh/config -W %h:%p plain
Host broken
	ProxyCommand sh -c 'echo no route today >&2'
Host interactive
	RemoteCommand touch DIR/ran
	RequestTTY force
	PermitLocalCommand yes
	LocalCommand touch DIR/ran
	LocalForward 127.0.0.1:PORT 127.0.0.1:PORT
	ExitOnForwardFailure yes
	ControlMaster auto
	ControlPath DIR/ran
	ControlPersist yes
	ForkAfterAuthentication yes
Host !certified !tokens *
	IdentityFile DIR/id
Host *
	HostName 127.0.0.1
	Port PORT
	User LOGIN
	HostKeyAlias member
	UserKnownHostsFile DIR/known
`)
	for _, host := range []string{"plain", "certified", "tokens", "jumped", "proxied", "interactive"} {
		if err := loginAs(t, Login{SSH: host}); err != nil {
			t.Error(err)
		}
	}
	if fileExists(s.file("ran")) {
		t.Error("a setting for interactive logins was applied")
	}
	if err := loginAs(t, Login{SSH: "broken"}); !strings.Contains(errorText(err), "no route today") {
		t.Errorf("broken proxy: %v", err)
	}
	s.configure(t, "NoSuchKeyword yes\n")
	if err := loginAs(t, Login{SSH: s.Target}); !strings.Contains(errorText(err), "nosuchkeyword") {
		t.Errorf("broken configuration: %v", err)
	}
}

// TestTrustSettings: OpenSSH applies the settings that decide which host keys are trusted, and the
// built-in client refuses them.
func TestTrustSettings(t *testing.T) {
	needOpenSSH(t)
	s := startConfigured(t)
	_, key, _ := strings.Cut(s.Known, " ")
	writeTest(t, s.file("host.key"), key)
	writeTest(t, s.file("good"), s.Known)
	writeTest(t, s.file("revoking"), "@revoked "+s.Known)
	writeTest(t, inHome("~/.ssh/more"), "RevokedHostKeys="+s.file("host.key")+"\n")
	const off = "StrictHostKeyChecking no\nUserKnownHostsFile /dev/null"
	for name, c := range map[string]struct {
		config, known string
		want          error  // with OpenSSH
		builtin       string // part of the built-in client's error
	}{
		"revoked":            {"RevokedHostKeys DIR/host.key", s.Known, errRevokedHost, "sets RevokedHostKeys"},
		"included":           {"Include DIR/home/.ssh/mor?", s.Known, errRevokedHost, "sets RevokedHostKeys"},
		"for another host":   {"Host db*\nRevokedHostKeys DIR/host.key", s.Known, nil, ""},
		"command trusts":     {"KnownHostsCommand /bin/cat DIR/good", "", nil, "sets KnownHostsCommand"},
		"command revokes":    {"KnownHostsCommand /bin/cat DIR/revoking", s.Known, errRevokedHost, "sets KnownHosts"},
		"file trusts":        {"UserKnownHostsFile DIR/good", "", nil, "sets UserKnownHostsFile"},
		"file replaces":      {"UserKnownHostsFile DIR/empty", s.Known, errUnknownHost, "sets UserKnownHostsFile"},
		"check off, known":   {off, s.Known, nil, ""},
		"check off, unknown": {off, "", errUnknownHost, "unknown host key"},
		"accept new":         {"StrictHostKeyChecking accept-new", "", errUnknownHost, "unknown host key"},
	} {
		t.Run(name, func(t *testing.T) {
			s.configure(t, c.config+"\n")
			s.Knows(t, c.known)
			login := Login{SSH: s.Target, SSHKey: s.file("id")}
			if err := loginAs(t, login); !errors.Is(err, c.want) {
				t.Errorf("with OpenSSH: %v, want %v", err, c.want)
			}
			hideOpenSSH(t)
			err := loginAs(t, login)
			if (err == nil) != (c.builtin == "") || !strings.Contains(errorText(err), c.builtin) {
				t.Errorf("built-in client: %v, want %q", err, c.builtin)
			}
			if known, err := os.ReadFile(inHome("~/.ssh/known_hosts")); err != nil || string(known) != c.known {
				t.Errorf("known_hosts is now %q, %v", known, err)
			}
		})
	}
}

// TestSystemTrustSettings: the system's configuration revokes a key although $HOME is not the home
// directory that ssh knows.
func TestSystemTrustSettings(t *testing.T) {
	needOpenSSH(t)
	s := startConfigured(t)
	defer func(file string) { systemConfig = file }(systemConfig)
	systemConfig = s.file("system")
	_, key, _ := strings.Cut(s.Known, " ")
	writeTest(t, s.file("host.key"), key)
	writeTest(t, s.file("revoking"), "@revoked "+s.Known)
	s.configure(t, "IdentityFile DIR/id\n")
	for _, line := range []string{"RevokedHostKeys DIR/host.key", "KnownHostsCommand /bin/cat DIR/revoking"} {
		writeTest(t, systemConfig, strings.ReplaceAll(line, "DIR", s.Dir)+"\n")
		if err := loginAs(t, Login{SSH: s.Target}); !errors.Is(err, errRevokedHost) {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func FuzzFindTrustSetting(f *testing.F) {
	f.Add("Host a !b\n Include \"x y\"\nMatch all\nRevokedHostKeys=k\n")
	f.Fuzz(func(t *testing.T, text string) {
		if setting, _ := findTrustSetting(text+"\nHost a\nRevokedHostKeys k\n", "a"); setting == "" {
			t.Error("the last line was not found")
		}
	})
}

// TestJumpHostIPv6 jumps through the same sshd at its IPv6 address.
func TestJumpHostIPv6(t *testing.T) {
	needOpenSSH(t)
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		cluster.Missing(t, "no IPv6 loopback: %v", err)
	}
	must(t, l.Close())
	s := startConfigured(t, func(s *sshd.Server) string {
		return "ListenAddress [::1]" + s.Target[strings.LastIndex(s.Target, ":"):] + "\n"
	})
	writeTest(t, s.file("known"), s.Known+strings.Replace(s.Known, "127.0.0.1", "::1", 1))
	s.configure(t, "IdentityFile DIR/id\nUserKnownHostsFile DIR/known\nHost 127.0.0.1\nProxyJump LOGIN@[::1]:PORT\n")
	must(t, loginAs(t, Login{SSH: s.Target}))
	must(t, loginAs(t, Login{SSH: s.user + "@[::1]:" + s.port}))
}

// TestUserWithAt: no such account exists, so the test reads the name that sshd was asked for from
// the refusal.
func TestUserWithAt(t *testing.T) {
	needOpenSSH(t)
	s := startConfigured(t)
	const name = "ann@example.org"
	err := loginAs(t, Login{SSH: name + "@127.0.0.1:" + s.port, SSHKey: s.file("id")})
	if !errors.Is(err, errNoKeyAccepted) || !strings.Contains(err.Error(), name+"@127.0.0.1: Permission denied") {
		t.Errorf("host: %v", err)
	}
	s.configure(t, "UserKnownHostsFile DIR/home/.ssh/known_hosts\nHostName 127.0.0.1\nPort PORT\n"+
		"Host member\nProxyJump "+name+"@jump\n")
	err = loginAs(t, Login{SSH: "member"})
	if !errors.Is(err, errNotConnected) || !strings.Contains(err.Error(), name+"@127.0.0.1: Permission denied") {
		t.Errorf("jump host: %v", err)
	}
}

// TestJumpHostDoesNotPrompt: the jump host's key is unknown, and a dialog program is at hand.
func TestJumpHostDoesNotPrompt(t *testing.T) {
	needOpenSSH(t)
	s := startConfigured(t)
	must(t, os.WriteFile(s.file("ask"), []byte("#!/bin/sh\ntouch \"$0ed\"\n"), 0o700))
	t.Setenv("SSH_ASKPASS", s.file("ask"))
	t.Setenv("SSH_ASKPASS_REQUIRE", "force")
	s.configure(t, "UserKnownHostsFile DIR/empty\n"+
		"Host member\nProxyJump 127.0.0.1:PORT\nHostName 127.0.0.1\nPort PORT\n")
	if err := loginAs(t, Login{SSH: "member"}); err == nil || fileExists(s.file("asked")) {
		t.Errorf("%v; prompted: %v", err, fileExists(s.file("asked")))
	}
}

// TestIdentitiesOnly: the accepted key is only in the agent, behind more keys than sshd lets one try.
func TestIdentitiesOnly(t *testing.T) {
	needOpenSSH(t)
	s := startConfigured(t)
	var keys []string
	for i := range 7 {
		keys = append(keys, s.file(fmt.Sprint("other", i)))
		sshd.NewKey(t, keys[i])
	}
	const config = "IdentityFile DIR/other0\nIdentityFile DIR/authorized\n"
	t.Setenv("SSH_AUTH_SOCK", startAgent(t, append(keys, s.file("id"))...))
	s.configure(t, "IdentitiesOnly yes\n"+config)
	must(t, loginAs(t, Login{SSH: s.Target}))
	s.configure(t, "IdentitiesOnly yes\nIdentityFile DIR/other0\n")
	if err := loginAs(t, Login{SSH: s.Target}); !errors.Is(err, errNoKeyAccepted) {
		t.Errorf("with a key that is not listed: %v", err)
	}
	s.configure(t, "")
	must(t, loginAs(t, Login{SSH: s.Target, SSHKey: s.file("id")}))
}

// TestKeyFiles logs in with key files that ssh by itself would ignore.
func TestKeyFiles(t *testing.T) { withEachClient(t, tryKeyFiles) }

func tryKeyFiles(t *testing.T) {
	s := startConfigured(t)
	text, err := os.ReadFile(s.file("id"))
	must(t, err)
	pkcs8, err := x509.MarshalPKCS8PrivateKey(privateKey(t, s.file("id")))
	must(t, err)
	for name, content := range map[string]string{
		"readable":     string(text),
		"crlf":         strings.ReplaceAll(string(text), "\n", "\r\n"),
		"no newline":   strings.TrimSpace(string(text)),
		"pkcs8":        string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: pkcs8})),
		`100%h "sure"`: string(text),
	} {
		writeTest(t, s.file(name), content)
		if name == "readable" {
			must(t, os.Chmod(s.file(name), 0o644))
		}
		if err := loginAs(t, Login{SSH: s.Target, SSHKey: s.file(name)}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	block, err := ssh.MarshalPrivateKeyWithPassphrase(privateKey(t, s.file("id")), "", []byte("secret"))
	must(t, err)
	writeTest(t, s.file("locked"), string(pem.EncodeToMemory(block)))
	locked := Login{SSH: s.Target, SSHKey: s.file("locked")}
	if err := loginAs(t, locked); !strings.Contains(errorText(err), "run ssh-add "+locked.SSHKey) {
		t.Errorf("a key with a passphrase: %v", err)
	}
	t.Setenv("SSH_AUTH_SOCK", startAgent(t, s.file("id")))
	must(t, loginAs(t, locked))
}

// TestSlowProxy: the proxy takes longer than a host that is reached directly may.
func TestSlowProxy(t *testing.T) {
	needOpenSSH(t)
	tier.Need(t, tier.Long)
	s := startConfigured(t)
	s.configure(t, "IdentityFile DIR/id\nUserKnownHostsFile DIR/home/.ssh/known_hosts\nHostName 127.0.0.1\nPort PORT\n"+
		"Host slow\nProxyCommand sh -c 'sleep "+seconds(sshConnect*3/2)+";"+
		" exec ssh -F DIR/home/.ssh/config -W %h:%p jump'\n")
	must(t, loginAs(t, Login{SSH: "slow"}))
}

// TestOtherSSHProgram: an ssh that is not OpenSSH leaves the login to the built-in client.
func TestOtherSSHProgram(t *testing.T) {
	s := startConfigured(t)
	program, err := exec.LookPath("false")
	must(t, err)
	must(t, os.Symlink(program, s.file("ssh")))
	t.Setenv("PATH", s.Dir+":"+os.Getenv("PATH"))
	must(t, loginAs(t, Login{SSH: s.Target, SSHKey: s.file("id")}))
}

// TestUnixSocket reaches a socket on the host, as the Docker executor does.
func TestUnixSocket(t *testing.T) { withEachClient(t, tryUnixSocket) }

func tryUnixSocket(t *testing.T) {
	s := startConfigured(t)
	l, err := net.Listen("unix", s.file("socket"))
	must(t, err)
	defer func() { _ = l.Close() }()
	client := New(Login{SSH: s.Target, SSHKey: s.file("id")})
	defer func() { _ = client.Close() }()
	_, err = client.DialUnix(t.Context(), s.file("missing"))
	if _, refused := errors.AsType[*ssh.OpenChannelError](err); !refused {
		t.Errorf("a missing socket: %v", err)
	}
	near, err := client.DialUnix(t.Context(), s.file("socket"))
	must(t, err)
	far, err := l.Accept()
	must(t, err)
	_, err = io.WriteString(far, "hello")
	must(t, errors.Join(err, far.Close()))
	if got, err := io.ReadAll(near); err != nil || string(got) != "hello" {
		t.Errorf("read %q, %v", got, err)
	}
}

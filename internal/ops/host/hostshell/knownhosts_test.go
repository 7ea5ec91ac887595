package hostshell

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"theseus/test/harness/sshd"
	"theseus/test/harness/tier"
)

func publicLine(key ssh.PublicKey) string {
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
}

// certify writes the certificate of a key file, signed by the key in the file ca.
func certify(t *testing.T, ca, file string, cert ssh.Certificate) {
	t.Helper()
	authority, err := readKey(ca)
	must(t, err)
	key, err := readKey(file)
	must(t, err)
	// SignCert refuses a certificate without principals, which ssh-keygen issues.
	cert.Key, cert.SignatureKey, cert.Nonce = key.PublicKey(), authority.PublicKey(), []byte(rand.Text())
	unsigned := cert.Marshal() // ends with the four-byte length of the empty signature
	cert.Signature, err = authority.Sign(rand.Reader, unsigned[:len(unsigned)-4])
	must(t, err)
	writeTest(t, file+"-cert.pub", publicLine(&cert)+"\n")
}

// TestKnownHosts gives the same known_hosts to OpenSSH and to the built-in client, against a real
// sshd that has a certified Ed25519 key and a plain ECDSA key.
func TestKnownHosts(t *testing.T) {
	tier.Need(t, tier.Long)
	withEachClient(t, tryKnownHosts)
}

func tryKnownHosts(t *testing.T) {
	dir := t.TempDir()
	ca, other := sshd.NewKey(t, filepath.Join(dir, "ca")), sshd.NewKey(t, filepath.Join(dir, "other"))
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	block, err := ssh.MarshalPrivateKey(private, "")
	must(t, err)
	writeTest(t, filepath.Join(dir, "ecdsa"), string(pem.EncodeToMemory(block)))
	second, err := ssh.NewPublicKey(&private.PublicKey)
	must(t, err)
	type line struct{ known, refusal string }
	for name, c := range map[string]struct {
		cert  ssh.Certificate
		lines []line
	}{
		"valid": {ssh.Certificate{ValidPrincipals: []string{"127.0.0.1"}, ValidBefore: ssh.CertTimeInfinity}, []line{
			{"@cert-authority HOST CA", ""},
			{"@cert-authority * CA", ""},
			{"@cert-authority 127.0.0.? CA", ""},
			{"@cert-authority HASHED CA\nHOST OTHER", ""},
			{"@cert-authority * OTHER\nHOST KEY", ""},
			{"HOST SECOND", ""},
			{"127.0.0.1 KEY", ""},
			{"example.org,[127.*]:* KEY a comment\r", ""},
			{"nonsense\nHOST 1024 35 123\nHOST ssh-future AAAA\n@new HOST OTHER\n|1|x KEY\n" + strings.Repeat("x", 70_000) + " OTHER\n  HASHED\tKEY", ""},
			{"@revoked example.org KEY\nHOST KEY", ""},
			{"@cert-authority *,!*127* CA", "unknown host key"},
			{"@cert-authority * OTHER", "add it|none from the authority in"},
			{"@cert-authority * CA\n@revoked * CA", "revoked"},
			{"@cert-authority * CA\n@revoked * KEY", "revoked"},
			{"HOST CA", "differs from"},
			{"HOST OTHER\n127.0.0.1 KEY", ""},
			{"HOST OTHER\n127.0.0.1 SECOND", "differs from"},
		}},
		"expired": {ssh.Certificate{ValidPrincipals: []string{"127.0.0.1"}, ValidBefore: 1}, []line{
			{"@cert-authority * CA", "expired"},
			{"@cert-authority * CA\nHOST KEY", ""},
		}},
		"of another host": {ssh.Certificate{ValidPrincipals: []string{"example.org"}, ValidBefore: ssh.CertTimeInfinity}, []line{
			{"@cert-authority * CA", "sign a new one for 127.0.0.1"},
		}},
	} {
		s := sshd.Start(t, func(s *sshd.Server) string {
			c.cert.CertType = ssh.HostCert
			certify(t, filepath.Join(dir, "ca"), filepath.Join(s.Dir, "host"), c.cert)
			return "HostCertificate " + s.Dir + "/host-cert.pub\nHostKey " + dir + "/ecdsa\n"
		})
		host, key, _ := strings.Cut(strings.TrimSpace(s.Known), " ")
		fill := strings.NewReplacer("HOST", host, "HASHED", knownhosts.HashHostname(host), "KEY", key, "CA", ca, "OTHER", other, "SECOND", publicLine(second))
		for _, l := range c.lines {
			s.Knows(t, fill.Replace(l.known)+"\n")
			conn, err := dialSSH(t.Context(), Login{SSH: s.Target, SSHKey: filepath.Join(s.Dir, "id")}, notAwaited)
			if err == nil {
				must(t, conn.client.Close())
			}
			if (err == nil) != (l.refusal == "") || !regexp.MustCompile(l.refusal).MatchString(errorText(err)) {
				t.Errorf("%s certificate, %.80q: %v, want %q", name, l.known, err, l.refusal)
			}
		}
	}
}

// TestCertificatePrincipals: versions of OpenSSH differ here. Where it is installed, its own result
// counts; the built-in client follows the newest.
func TestCertificatePrincipals(t *testing.T) {
	needOpenSSH(t)
	caFile := filepath.Join(t.TempDir(), "ca")
	ca := sshd.NewKey(t, caFile)
	for principals, want := range map[string]bool{"": false, "db 127.0.0.*": true, "127.0.1.?": false} {
		t.Run(principals, func(t *testing.T) {
			s := sshd.Start(t, func(s *sshd.Server) string {
				certify(t, caFile, filepath.Join(s.Dir, "host"), ssh.Certificate{
					CertType: ssh.HostCert, ValidPrincipals: strings.Fields(principals),
					ValidBefore: ssh.CertTimeInfinity,
				})
				return "HostCertificate " + s.Dir + "/host-cert.pub\n"
			})
			s.Knows(t, "@cert-authority * "+ca+"\n")
			login := Login{SSH: s.Target, SSHKey: filepath.Join(s.Dir, "id")}
			direct := exec.Command("ssh", "-F", "/dev/null", "-o", "BatchMode=yes", "-i", login.SSHKey,
				"-o", "UserKnownHostsFile="+inHome("~/.ssh/known_hosts"), "ssh://"+s.Target, "true").Run()
			if err := loginAs(t, login); (err == nil) != (direct == nil) {
				t.Errorf("with OpenSSH: %v, but ssh itself: %v", err, direct)
			}
			hideOpenSSH(t)
			if err := loginAs(t, login); (err == nil) != want || (err != nil && !errors.Is(err, errCertificate)) {
				t.Errorf("built-in client: %v, want success: %v", err, want)
			}
		})
	}
}

func FuzzKnownHosts(f *testing.F) {
	f.Add("@cert-authority *,![a]:2? ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\n|1|AA==|AA== ssh-rsa AAAA")
	f.Fuzz(func(t *testing.T, text string) {
		k := &knownHosts{name: "a", port: "2"}
		k.parse("file", text)
		if got := k.algorithms(); len(got) != len(hostKeyAlgorithms) {
			t.Errorf("algorithms: %q", got)
		}
	})
}

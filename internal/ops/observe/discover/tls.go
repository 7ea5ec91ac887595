package discover

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/pki"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/hostscan"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/output/human"
)

// errKeyNotCopied means that a host has a client certificate, and the operator has not agreed to use it.
var errKeyNotCopied = errors.New("the members require a client certificate")

var errNoClientCertificate = errors.New("the members require a client certificate, and no valid one can be read")

// keyPair names a certificate and its key, as a member sees them.
type keyPair struct{ cert, key string }

// maxKeyPairs bounds the certificates that are read from a member's directory.
const maxKeyPairs = 32

// aboutProcess runs a script on the host of a process, with the process's directory in /proc as $1. It
// returns what the script printed, even if it failed.
func aboutProcess(ctx context.Context, f hostscan.Found, script string, args ...string) (string, error) {
	h := executor.NewHost(executor.Spec(f.Spec))
	defer func() { _ = h.Close() }() // only a connection
	ctx, cancel := context.WithTimeout(ctx, probe.HostTimeout)
	defer cancel()
	dir := "/proc/" + strconv.Itoa(f.PID)
	if f.PID == 0 { // the host's own network stands in
		dir = "/proc/self"
	}
	return h.Script(ctx, script, append([]string{dir}, args...)...)
}

// etcdctlFiles returns the TLS files that an installer has named for etcdctl among a member's variables.
func etcdctlFiles(ctx context.Context, f hostscan.Found) (ca string, pair keyPair) {
	out, _ := aboutProcess(ctx, f, `tr '\0' '\n' <"$1/environ" | grep -E '^ETCDCTL_(CA|CERT|KEY)'`)
	env := setting.Environment(strings.Split(out, "\n"))
	if f.PID == 0 {
		env = f.Env
	}
	pair.cert = cmp.Or(env["ETCDCTL_CERT"], env["ETCDCTL_CERT_FILE"])
	pair.key = cmp.Or(env["ETCDCTL_KEY"], env["ETCDCTL_KEY_FILE"])
	return cmp.Or(env["ETCDCTL_CACERT"], env["ETCDCTL_CA_FILE"]), pair
}

// readCertificates returns the certificates in a file of a member. It never transfers a file that holds its key.
func readCertificates(ctx context.Context, f hostscan.Found, name string) []*x509.Certificate {
	if name == "" {
		return nil
	}
	text := certificatesIn(ctx, f, name)
	set := settingsOf(f)
	holdsKey := slices.Contains([]string{set["key-file"], set["peer-key-file"], set["client-key-file"]}, name)
	if len(text) == 0 && !holdsKey && f.Spec.Container != "" {
		text, _ = f.ReadFile(ctx, name) // the caller tries other files
	}
	return pki.ParseCertificates(text)
}

// takeTLS completes the operator's TLS files from the directory of CAs beside the inventory, and from the host of f.
func (d *discovery) takeTLS(ctx context.Context, f hostscan.Found) error {
	if !usesTLS(f) {
		return nil
	}
	if !d.anyState {
		d.useStore(nil)
	}
	return d.takeKey(ctx, f)
}

func clientCAFile(f hostscan.Found) string {
	set := settingsOf(f)
	return cmp.Or(set["trusted-ca-file"], set["ca-file"])
}

// takeKey sets a client certificate and its key, if f requires them and the operator has given none.
func (d *discovery) takeKey(ctx context.Context, f hostscan.Found) error {
	t := &d.reach.TLS
	clientCAs := clientCAFile(f)
	if t.CertFile != "" || clientCAs == "" { // with a CA, etcd requires a certificate even without --client-cert-auth
		return nil
	}
	cas := readCertificates(ctx, f, clientCAs)
	issued := d.store().ClientFiles("root")
	if text, err := os.ReadFile(issued.Cert); err == nil && d.anyState && acceptedAsClient(pki.ParseCertificates(text), cas, "") {
		t.CertFile = issued.Cert
		t.KeyFile = issued.Key
		return nil
	}
	pair, chain := chooseKeyPair(ctx, f, cas, acceptedAsClient)
	if chain == nil && d.anyState { // the failure then names the expiry, and a renewal has a certificate to renew
		pair, chain = chooseKeyPair(ctx, f, cas, issuedToClient)
	}
	if chain == nil {
		return fmt.Errorf("%w on %s: give one with --cert and --key", errNoClientCertificate, hostOf(f))
	}
	if readableHere(f, pair.cert) && readableHere(f, pair.key) {
		t.CertFile = pair.cert
		t.KeyFile = pair.key
		return nil
	}
	what := fmt.Sprintf("the private key %s from %s", human.Plain(pair.key), hostOf(f))
	if !d.mayCopy("The members require a client certificate. Copy " + what + ", readable only by you?") {
		return fmt.Errorf("%w: add --copy-secrets to copy %s, or give your own with --cert and --key", errKeyNotCopied, what)
	}
	key, err := f.ReadFile(ctx, pair.key)
	if err != nil {
		return fmt.Errorf("copy %s: %w: give a client certificate with --cert and --key", what, err)
	}
	if _, unusable := tls.X509KeyPair(pki.EncodeCertificates(chain...), key); unusable != nil && d.anyState {
		return nil //nolint:nilerr // that may be why the member is down, which its host shows without a certificate
	}
	name := "client.key"
	if d.forUpgrade {
		name = inventory.UpgradeKey
	}
	if t.KeyFile, err = d.saveSecret(name, key); err != nil {
		return err
	}
	t.CertFile, err = d.saveSecret("client.crt", pki.EncodeCertificates(chain...))
	return err
}

// readableHere reports whether this command can open a member's file under the same name.
func readableHere(f hostscan.Found, name string) bool {
	if f.Spec.SSH != "" || f.Spec.Container != "" || !path.IsAbs(name) {
		return false
	}
	file, err := os.Open(name)
	return err == nil && file.Close() == nil
}

// chooseKeyPair returns a certificate on the host of f that the member accepts from a client, or a nil chain.
// It prefers that of the user root, who needs no password.
func chooseKeyPair(
	ctx context.Context, f hostscan.Found, cas []*x509.Certificate, accepts func(chain, cas []*x509.Certificate, hosts string) bool,
) (best keyPair, chain []*x509.Certificate) {
	set := settingsOf(f)
	_, named := etcdctlFiles(ctx, f)
	dir := path.Dir(set["cert-file"])
	files, _ := aboutProcess(ctx, f, `[ -z "$2" ] || ls "$2/"`, hostscan.PathOf(ctx, f, dir))
	var issued keyPair
	issued.cert, issued.key = hostscan.DistroOf(f).ClientFiles(dir)
	pairs := lists.AppendNew([]keyPair{named, issued}, clientPairs(dir, strings.Split(files, "\n"))...)
	for _, prefix := range []string{"client-", "", "peer-"} {
		pairs = lists.AppendNew(pairs, keyPair{set[prefix+"cert-file"], set[prefix+"key-file"]})
	}
	for _, pair := range pairs {
		certs := readCertificates(ctx, f, pair.cert)
		if pair.key == "" || !accepts(certs, cas, set["client-cert-allowed-hostname"]) {
			continue
		}
		if certs[0].Subject.CommonName == "root" {
			return pair, certs
		}
		if chain == nil {
			best = pair
			chain = certs
		}
	}
	return best, chain
}

// acceptedAsClient never accepts a CA, whose key must stay on its host.
func acceptedAsClient(chain, cas []*x509.Certificate, allowedHosts string) bool {
	if len(chain) == 0 || chain[0].IsCA {
		return false
	}
	return slices.ContainsFunc(strings.Split(allowedHosts, ","), func(name string) bool {
		return pki.Verify(chain, cas, name, x509.ExtKeyUsageClientAuth, time.Now()) == nil
	})
}

// issuedToClient is acceptedAsClient without regard to dates and names.
func issuedToClient(chain, cas []*x509.Certificate, _ string) bool {
	if len(chain) == 0 || chain[0].IsCA || !pki.Descends(chain, cas) {
		return false
	}
	usages := chain[0].ExtKeyUsage
	return len(usages) == 0 || slices.Contains(usages, x509.ExtKeyUsageClientAuth)
}

// clientPairs returns the files of a directory that are named like a client's certificate and key.
func clientPairs(dir string, files []string) (pairs []keyPair) {
	for _, cert := range files {
		ext := path.Ext(cert)
		stem := strings.TrimSuffix(cert, ext)
		inName := func(word string) bool { return strings.Contains(stem, word) }
		if !slices.ContainsFunc([]string{"client", "admin", "root"}, inName) || ext == ".key" {
			continue
		}
		for _, key := range []string{stem + ".key", stem + "-key.pem", stem + ".key.pem"} {
			if slices.Contains(files, key) {
				pairs = append(pairs, keyPair{path.Join(dir, cert), path.Join(dir, key)})
			}
		}
	}
	return pairs[:min(len(pairs), maxKeyPairs)]
}

// trust makes the clients accept the certificate that f has on its host, unless the operator has named the CAs. It
// returns the names in that certificate.
func (d *discovery) trust(ctx context.Context, f hostscan.Found) (names []string, err error) {
	if !usesTLS(f) {
		return nil, nil
	}
	set := setting.ReadAll(f.Args, f.Env, f.File)
	served := readCertificates(ctx, f, cmp.Or(set.Value("cert-file"), path.Join(set.DataDir(), "fixtures/client/cert.pem")))
	if len(served) == 0 {
		return nil, nil
	}
	for _, ip := range served[0].IPAddresses {
		names = append(names, ip.String())
	}
	for _, name := range served[0].DNSNames {
		names = append(names, strings.Replace(name, "*", "member", 1))
	}
	t := &d.reach.TLS
	given := t.InsecureSkipVerify || (t.TrustedCAFile != "" && d.trusted == nil)
	if given || pki.Descends(served, pki.ParseCertificates(d.trusted)) || publiclyTrusted(served) {
		return names, nil
	}
	d.trusted = append(d.trusted, pki.EncodeCertificates(issuersOf(ctx, f, served)...)...)
	t.TrustedCAFile, err = d.saveSecret("ca.crt", d.trusted)
	return names, err
}

func publiclyTrusted(chain []*x509.Certificate) bool {
	o := x509.VerifyOptions{Intermediates: x509.NewCertPool()}
	for _, intermediate := range chain[1:] {
		o.Intermediates.AddCert(intermediate)
	}
	_, err := chain[0].Verify(o)
	return err == nil
}

// issuersOf returns the CAs of a member's certificate, or the end of its chain if the host has none.
func issuersOf(ctx context.Context, f hostscan.Found, served []*x509.Certificate) []*x509.Certificate {
	set := settingsOf(f)
	named, _ := etcdctlFiles(ctx, f)
	dir := path.Dir(set["cert-file"])
	for _, name := range []string{
		set["trusted-ca-file"], set["ca-file"], named, set["peer-trusted-ca-file"], dir + "/ca.crt", dir + "/ca.pem",
	} {
		if cas := readCertificates(ctx, f, name); pki.Descends(served, cas) {
			return cas
		}
	}
	return served[len(served)-1:]
}

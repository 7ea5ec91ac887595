package clusterops

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/wait"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/pki"
	"theseus/internal/ops/run/journal"
	"theseus/internal/storage/vfs"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// reconnecting writes to every member, each time on a new connection with the files as they are then.
type reconnecting struct {
	*Load
	failures []failedWrite // guarded by Load.mu
	restarts []failedWrite // from a member's stop until it was verified
}

type failedWrite struct {
	member     string
	began, end time.Time
	err        error
}

func (c *Cluster) reconnectingLoad() *reconnecting {
	ctx, cancel := context.WithCancel(context.Background())
	l := &reconnecting{Load: &Load{c: c, cancel: cancel, prefix: "reconnecting/"}}
	for _, m := range c.Members {
		l.wg.Go(func() {
			for range wait.Every(ctx, 250*time.Millisecond, nil) {
				l.put(m)
			}
		})
	}
	c.t.Cleanup(l.Stop)
	return l
}

func (l *reconnecting) put(m *Member) {
	began := time.Now()
	key := fmt.Sprintf("%s%s/%d", l.prefix, m.Name, began.UnixNano())
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	_, err := m.get(ctx, "/version") // the gRPC client would retry a failed handshake
	if err == nil {
		err = l.c.with(m, func(client *clientv3.Client) error {
			_, err := client.Put(ctx, key, key)
			return err
		})
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.failures = append(l.failures, failedWrite{m.Name, began, time.Now(), err})
	} else {
		l.acked = append(l.acked, key)
	}
}

// noteRestarts reads from the journal of the last run when it had a member down.
func (l *reconnecting) noteRestarts() {
	records, err := journal.Read[json.RawMessage](vfs.OS, l.c.journalDir())
	l.c.must(err)
	for _, r := range records {
		switch words := strings.Split(r.Step, "-"); {
		case r.Kind == journal.Intent && strings.HasSuffix(r.Step, "-stop"):
			l.restarts = append(l.restarts, failedWrite{member: words[1], began: r.Time})
		case r.Kind == journal.Done && strings.HasSuffix(r.Step, "-verify"):
			l.restarts[len(l.restarts)-1].end = r.Time
		}
	}
}

// droppedIn reports whether the write may have reached an etcd leader that was handing over for a restart.
// etcd drops it then, and it times out. Theseus members are not restarted.
func (f failedWrite) droppedIn(restart failedWrite) bool {
	return f.began.After(restart.began) && strings.Contains(f.err.Error(), "etcdserver: request timed out")
}

// verify fails for a lost write, and for a request that failed at a member that was up.
func (l *reconnecting) verify() {
	l.Verify()
	if l.Acknowledged() == 0 {
		l.c.t.Error("no write was acknowledged")
	}
	for _, f := range l.failures {
		down := func(r failedWrite) bool {
			return (r.member == f.member || f.droppedIn(r)) && f.end.After(r.began) && f.began.Before(r.end)
		}
		if !slices.ContainsFunc(l.restarts, down) {
			l.c.t.Errorf("a write at %s failed at %s: %v", f.member, f.end.Format(time.StampMilli), f.err)
		}
	}
}

func (c *Cluster) startIDs() (ids []string) {
	for _, m := range c.Members {
		ids = append(ids, m.State().ID)
	}
	return ids
}

func (c *Cluster) certificateIn(file string) *x509.Certificate {
	text, err := os.ReadFile(file)
	c.must(err)
	return pki.ParseCertificates(text)[0]
}

// greet makes a request on a new connection, and returns the certificate that it was shown.
func (c *Cluster) greet(url string, config *tls.Config) (*x509.Certificate, error) {
	request, err := http.NewRequestWithContext(c.t.Context(), http.MethodGet, url+"/version", nil)
	c.must(err)
	response, err := (&http.Transport{TLSClientConfig: config, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return nil, err
	}
	return response.TLS.PeerCertificates[0], response.Body.Close()
}

// withPeerCA restarts the cluster with peer certificates from the store, as `cluster create` makes them.
func (c *Cluster) withPeerCA() map[string]pki.Paths {
	store, all := pki.Store{FS: vfs.OS, Dir: filepath.Join(c.Dir, "pki-test"), Cluster: "test"}, map[string]pki.Paths{}
	for _, m := range c.Members {
		files, err := store.Member(m.Name, []string{m.address})
		c.must(err)
		all[m.Name] = pki.PathsIn(filepath.Join(m.dir, "pki"))
		c.must(pki.Open(executor.Spec{}, nil).Install(c.t.Context(), "", files.Files(all[m.Name])))
		m.Kill()
		for _, flag := range all[m.Name].PeerFlags()[:3] {
			m.Spec.Command[slices.Index(m.Spec.Command, "--"+flag.Name)+1] = flag.Value
		}
	}
	for _, m := range c.Members {
		m.Start()
	}
	c.WriteInventory()
	c.Healthy("m1", "m2", "m3")
	return all
}

// eachProgram runs a test with Theseus and with etcd 3.5.
func eachProgram(t *testing.T, test func(*testing.T, cluster.Binary)) {
	tier.Need(t, tier.Long)
	t.Run("theseus", func(t *testing.T) { test(t, cluster.Theseus(t)) })
	t.Run("etcd", func(t *testing.T) { test(t, cluster.Etcd(t, "3.5")) })
}

func TestRenewCertificates(t *testing.T) {
	renewUnderLoad(t, cluster.Theseus(t), func(c *Cluster, args ...string) { c.MustRun(append(args, "--yes")...) })
}

func TestRenewCertificatesKilled(t *testing.T) {
	tier.Need(t, tier.Long)
	eachProgram(t, func(t *testing.T, b cluster.Binary) {
		renewUnderLoad(t, b, func(c *Cluster, args ...string) { c.RunKilled(args...) })
	})
}

func renewUnderLoad(t *testing.T, b cluster.Binary, run func(*Cluster, ...string)) {
	c := New(t, Options{Binary: b, TLS: true})
	if !b.Ours() { // a CA that is about to expire is renewed too, and etcd reads it only when it starts
		c.setCAExpiry(time.Now().Add(pki.CAValidity))
	}
	load, started := c.reconnectingLoad(), c.startIDs()
	key := filepath.Join(t.TempDir(), "ca.key") // beside the CA, the command would find it
	c.must(os.Rename(c.CA.Path("ca.key"), key))
	old, renew := c.certificateIn(c.Members[0].CertFile()), []string{"tls", "renew", "--ca-key", key}
	c.Expect(3, "--ca-key", "tls", "renew", "--yes")
	c.MustRun(append(renew, "--dry-run")...)
	if !old.Equal(c.certificateIn(c.Members[0].CertFile())) {
		t.Fatal("a refusal or a dry run replaced a certificate")
	}
	run(c, renew...)
	load.verify()
	for _, m := range c.Members {
		for _, url := range []string{m.ClientURL(), m.PeerURL()} {
			cert, err := c.greet(url, c.CA.Client("client"))
			if c.must(err); cert.SerialNumber.Cmp(old.SerialNumber) == 0 || cert.Subject.CommonName != m.Name {
				t.Errorf("%s presents %v with serial number %v", url, cert.Subject, cert.SerialNumber)
			}
		}
		if aside, _ := filepath.Glob(m.CertFile() + ".old-*"); len(aside) != 1 {
			t.Errorf("kept aside for %s: %v", m.Name, aside)
		}
	}
	if !slices.Equal(started, c.startIDs()) {
		t.Error("a member was restarted")
	}
}

func TestRenewExpiredCertificates(t *testing.T) {
	tier.Need(t, tier.Long)
	eachProgram(t, func(t *testing.T, b cluster.Binary) {
		c := New(t, Options{Binary: b, TLS: true, Auth: true})
		load := c.Load()
		load.Stop()
		c.CA.NotAfter = time.Now().Add(-time.Minute)
		c.CA.Issue("client", "root", 4)
		for _, m := range c.Members {
			m.Kill()
			c.CA.Issue(m.address, m.Name, 5, m.address, "127.0.0.1")
		}
		for _, m := range c.Members {
			m.Start()
		}
		c.Exits(3, "tls", "rotate-ca", "client", "--yes")
		c.MustRun("tls", "renew", "--ca-key", c.CA.Path("ca.key"), "--yes")
		c.Healthy("m1", "m2", "m3")
		load.Verify()
	})
}

func TestRotatePeerCA(t *testing.T) {
	tier.Need(t, tier.Long)
	eachProgram(t, func(t *testing.T, b cluster.Binary) {
		c := New(t, Options{Binary: b, TLS: true})
		files := c.withPeerCA()["m1"]
		asPeer := func() *tls.Config {
			pair, err := tls.LoadX509KeyPair(files.PeerCert, files.PeerKey)
			c.must(err)
			return &tls.Config{Certificates: []tls.Certificate{pair}, InsecureSkipVerify: true}
		}
		old, load, started := asPeer(), c.reconnectingLoad(), c.startIDs()
		if b.Ours() {
			c.RunKilled("tls", "rotate-ca", "peer")
		} else {
			c.MustRun("tls", "rotate-ca", "peer", "--yes")
		}
		load.noteRestarts()
		load.verify()
		for _, m := range c.Members {
			if _, err := c.greet(m.PeerURL(), old); err == nil {
				t.Errorf("%s still accepts the old CA", m.Name)
			}
			_, err := c.greet(m.PeerURL(), asPeer())
			c.must(err)
		}
		if slices.Equal(started, c.startIDs()) != b.Ours() {
			t.Errorf("the members were %v and are %v", started, c.startIDs())
		}
		c.MustRun("tls", "renew", "--only", "peer", "--yes") // the store has the new key
	})
}

// The cluster has one CA for peers and clients, as with kubeadm.
func TestRotateClientCA(t *testing.T) {
	tier.Need(t, tier.Long)
	eachProgram(t, func(t *testing.T, b cluster.Binary) {
		c := New(t, Options{Binary: b, TLS: true, Auth: true})
		c.CA.Issue("app", "root", 4)
		oldApp, load := c.CA.Client("app"), c.reconnectingLoad()
		c.Exits(3, "tls", "rotate-ca", "peer", "--yes")
		c.Exits(3, "tls", "rotate-ca", "client", "--clients-ready", "--yes")
		foreign, err := pki.Store{FS: vfs.OS, Dir: t.TempDir()}.Client("root")
		c.must(err)
		c.Exits(3, "tls", "rotate-ca", "client", "--client-cert", foreign.Cert, "--yes")
		c.Expect(0, "--clients-ready", "tls", "rotate-ca", "client", "--yes")
		load.noteRestarts()
		c.MustRun("tls", "rotate-ca", "client", "--yes")
		for _, m := range c.Members {
			_, err := c.greet(m.ClientURL(), oldApp)
			c.must(err)
		}
		c.MustRun("tls", "rotate-ca", "client", "--client-cert", c.CA.Path("app.pem"), "--yes")
		newApp := c.CA.Client("app")
		c.MustRun("tls", "rotate-ca", "client", "--clients-ready", "--yes")
		load.noteRestarts()
		load.verify()
		oldApp.RootCAs = newApp.RootCAs
		for _, m := range c.Members {
			if _, err := c.greet(m.ClientURL(), oldApp); err == nil {
				t.Errorf("%s still accepts the old CA", m.Name)
			}
			_, err := c.greet(m.ClientURL(), newApp)
			c.must(err)
		}
	})
}

// setCAExpiry rewrites the CA's certificate with another end of its validity.
func (c *Cluster) setCAExpiry(end time.Time) {
	ca, err := pki.LoadCA(vfs.OS, c.CA.Path("ca.pem"), c.CA.Path("ca.key"))
	c.must(err)
	ca.Cert.NotAfter = end
	der, err := x509.CreateCertificate(nil, ca.Cert, ca.Cert, ca.Key.Public(), ca.Key)
	c.must(err)
	c.must(os.WriteFile(c.CA.Path("ca.pem"), pki.EncodeCertificates(&x509.Certificate{Raw: der}), 0o600))
}

// restartWithExpiredCA ends the CA's validity a minute ago.
func (c *Cluster) restartWithExpiredCA() {
	c.setCAExpiry(time.Now().Add(-time.Minute))
	for _, m := range c.Members {
		m.Kill()
		m.Start()
	}
}

func TestRenewExpiredCA(t *testing.T) {
	tier.Need(t, tier.Long)
	eachProgram(t, func(t *testing.T, b cluster.Binary) {
		c := New(t, Options{Binary: b, TLS: true})
		load := c.Load()
		load.Stop()
		c.restartWithExpiredCA()
		c.MustRun("tls", "renew", "--ca-key", c.CA.Path("ca.key"), "--yes")
		c.Healthy("m1", "m2", "m3")
		load.Verify()
	})
}

func TestRotateExpiredCA(t *testing.T) {
	tier.Need(t, tier.Long)
	eachProgram(t, func(t *testing.T, b cluster.Binary) {
		c := New(t, Options{Binary: b, TLS: true})
		load := c.Load()
		load.Stop()
		c.restartWithExpiredCA()
		c.MustRun("tls", "rotate-ca", "client", "--yes")
		if !b.Ours() {
			c.MustRun("restart", "--without-quorum", "--yes")
		}
		c.Healthy("m1", "m2", "m3")
		load.Verify()
	})
}

func TestRotateAfterExpiryWithoutTheOldKey(t *testing.T) {
	tier.Need(t, tier.Long)
	c := New(t, Options{TLS: true})
	c.CA.NotAfter = time.Now().Add(-time.Minute)
	for _, m := range c.Members {
		c.CA.Issue(m.address, m.Name, 5, m.address, "127.0.0.1")
	}
	c.MustRun("tls", "rotate-ca", "client", "--clients-ready", "--yes")
	c.Healthy("m1", "m2", "m3")
}

// The new CA may sign only for clients.
func TestRotationPutsARejectedCertificateBack(t *testing.T) {
	tier.Need(t, tier.Long)
	c := New(t, Options{TLS: true})
	key, err := pki.NewKey()
	c.must(err)
	ca, err := pki.NewCA("for clients", key)
	c.must(err)
	ca.Cert.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	der, err := x509.CreateCertificate(nil, ca.Cert, ca.Cert, key.Public(), key)
	c.must(err)
	text, err := pki.EncodeKey(key)
	c.must(err)
	file := filepath.Join(c.Dir, "new-ca.pem")
	c.must(os.WriteFile(file, append(text, pki.EncodeCertificates(&x509.Certificate{Raw: der})...), 0o600))
	old := c.certificateIn(c.Member("m1").CertFile())
	c.Exits(1, "tls", "rotate-ca", "client", "--new-ca-cert", file, "--new-ca-key", file, "--clients-ready", "--yes")
	if !old.Equal(c.certificateIn(c.Member("m1").CertFile())) {
		t.Error("m1 has kept the certificate that its peers reject")
	}
	c.Healthy("m1", "m2", "m3")
	c.MustRun("abandon", "--yes")
}

// A container that mounts a single file goes on seeing the one that was replaced.
func TestRenewRestartsAContainerThatMountsSingleFiles(t *testing.T) {
	tier.Need(t, tier.Long)
	c := New(t, Options{TLS: true, Docker: true})
	m := c.Member("m2")
	flags := m.State().Args
	args := []string{"create", "--name", m.Spec.Container, "--network", "host",
		"--user", fmt.Sprintf("%d:%d", os.Getuid(), os.Getgid()), "--volume", m.dir + ":" + m.dir}
	for _, file := range []string{m.CertFile(), c.CA.Path(m.address + ".key"), c.CA.Path("ca.pem")} {
		args = append(args, "--volume", file+":"+file+":ro")
	}
	_, err := docker("rm", "--force", m.Spec.Container)
	c.must(err)
	_, err = docker(slices.Concat(args, []string{c.image, "etcd"}, flags)...)
	c.must(err)
	m.Start()
	c.Healthy("m1", "m2", "m3")
	before := c.startIDs()
	c.MustRun("tls", "renew", "--ca-key", c.CA.Path("ca.key"), "--yes")
	if after := c.startIDs(); after[0] != before[0] || after[1] == before[1] || after[2] != before[2] {
		t.Errorf("the members were %v and are %v; only m2 needs a restart", before, after)
	}
	cert, err := c.greet(m.ClientURL(), c.CA.Client("client"))
	if c.must(err); !cert.Equal(c.certificateIn(m.CertFile())) {
		t.Error("m2 presents its old certificate")
	}
}

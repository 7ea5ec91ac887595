package clusterops

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/commands/cluster/provision"
	"theseus/internal/ops/host/pki"
	"theseus/internal/storage/vfs"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

func TestApplicationOutlastsARotation(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := Blank(t)
	store := pki.Store{FS: vfs.OS, Dir: filepath.Join(c.Dir, "pki-test")}
	c.MustRun("create", "test", "--local=1", "--port", freePorts(t, 5), "--yes")
	serverCert := filepath.Join(c.Dir, "data-test/m1/pki/server.crt")
	oldCA, oldServer := c.certificateIn(store.CAFile(pki.Client)), c.certificateIn(serverCert)

	c.MustRun("tls", "rotate-ca", "client", "--new-keys", "--yes")
	c.MustRun("tls", "issue", "app", "--yes")
	issued, byHand := store.ClientFiles("app"), pki.ClientFiles{Cert: c.Dir + "/hand.crt", Key: c.Dir + "/hand.key"}
	hosttest.MustCommand(t, "openssl", "verify", "-purpose", "sslclient", "-CAfile", issued.CACert, issued.Cert)
	hosttest.MustCommand(t, "openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=app",
		"-keyout", byHand.Key, "-out", byHand.Cert, "-CA", issued.CACert, "-CAkey", store.CAKeyFile(pki.Client))
	added, err := store.Member("m2", nil)
	if c.must(err); !pki.SignedBy(pki.ParseCertificates(added.Server.Cert)[0], oldCA) {
		t.Error("a member that is added now would have a CA that applications may not trust yet")
	}
	c.MustRun("tls", "rotate-ca", "client", "--clients-ready", "--yes")

	for _, files := range []pki.ClientFiles{issued, byHand} {
		expectCtl(t, c, "OK", "put", "/app/k", "v", "--cert", files.Cert, "--key", files.Key)
	}
	expectCtl(t, c, "permission denied", "put", "/other", "v", "--cert", issued.Cert, "--key", issued.Key)
	if bytes.Equal(c.certificateIn(serverCert).RawSubjectPublicKeyInfo, oldServer.RawSubjectPublicKeyInfo) {
		t.Error("the second run has kept the member's key")
	}

	leaked := hosttest.MustCommand(t, "cat", store.PasswordFile("app"))
	c.MustRun("tls", "issue", "app", "--new-password", "--yes")
	expectCtl(t, c, "authentication failed", "get", "/app/k", "--user", "app:"+leaked)

	c.Exits(3, "destroy", "prod", "--yes")
	c.MustRun("destroy", "test", "--yes")
	kept, _ := filepath.Glob(filepath.Join(c.Dir, "data-test/m1/destroy-*/data/member/snap/db"))
	if last := c.Theseus("backup", "get", "/app/k"); last.Code != 0 || len(kept) != 1 {
		t.Errorf("the last backup says %q, and the data is in %q", last.Stderr, kept)
	}
	c.MustRun("destroy", "test")
}

func TestOneCAKeepsApplicationsOffThePeerPort(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c, own := Blank(t), pki.Store{FS: vfs.OS, Dir: t.TempDir(), Cluster: "own"}
	ca, err := own.CA(pki.Client)
	c.must(err)
	c.must(own.SetCA(pki.Peer, ca))
	c.MustRun("create", "test", "--local=2", "--port", freePorts(t, 6), "--certs", own.Dir, "--yes")
	_, port := provision.AddressOf(c.Inventory().Members[0])
	config, err := connect.TLSConfig(c.Inventory().Connection().TLS)
	c.must(err)
	for offset, admitted := range []bool{true, false} {
		if _, err := c.greet(fmt.Sprintf("https://127.0.0.1:%d", port+offset), config); (err == nil) != admitted {
			t.Errorf("a client's certificate at port %d: %v", port+offset, err)
		}
	}
}

func TestWrongFilesAreRefused(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := Blank(t)
	c.MustRun("create", "test", "--local=1", "--port", freePorts(t, 4), "--yes")
	if r := c.Theseus("upgrade", "apply", "--binary", c.File); !strings.Contains(r.Stderr, "not a Linux program") {
		t.Error("a text file was taken for a program")
	}
	dir, copied := c.Inventory().PKI, t.TempDir()
	hosttest.MustCommand(t, "cp", "-aT", dir, copied)
	c.MustRun("tls", "rotate-ca", "peer", "--yes")
	hosttest.MustCommand(t, "cp", "-aT", copied, dir)
	c.Exits(3, "add", "m2", "--host", "127.0.0.1", "--dry-run")
}

// TestInitAfterExpiry follows docs/operate/lost-access.md with nothing but the member's process.
func TestInitAfterExpiry(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	old := Blank(t)
	old.MustRun("create", "test", "--local=1", "--port", freePorts(t, 7), "--yes")
	expectCtl(t, old, "OK", "put", "k", "kept")
	for side, name := range map[pki.Side]string{pki.Client: "server.crt", pki.Peer: "peer.crt"} {
		ca, err := pki.Store{FS: vfs.OS, Dir: old.Inventory().PKI}.CA(side)
		old.must(err)
		file := filepath.Join(old.Dir, "data-test/m1/pki", name)
		cert, err := ca.Issue(old.certificateIn(file), old.certificateIn(file).PublicKey, -time.Minute)
		old.must(err)
		old.must(os.WriteFile(file, pki.EncodeCertificates(cert), 0o600))
	}
	c := &Cluster{t: t, Dir: t.TempDir()}
	c.File = filepath.Join(c.Dir, "cluster.yaml")
	if r := c.Theseus("upgrade", "init", "--cluster=test", "--endpoints", old.Inventory().Endpoints()[0]); r.Code != 0 {
		t.Fatal(r.Stderr)
	}
	if cert := c.Inventory().TLS.Cert; cert != "" {
		t.Errorf("the inventory names %s, with which no member has responded", cert)
	}
	c.MustRun("tls", "rotate-ca", "client", "--new-keys", "--clients-ready", "--yes")
	c.MustRun("tls", "rotate-ca", "peer", "--new-keys", "--yes")
	expectCtl(t, c, "kept", "get", "k")
}

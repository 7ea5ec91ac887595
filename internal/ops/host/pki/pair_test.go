package pki

import (
	"bytes"
	"crypto/tls"
	"errors"
	"os"
	"slices"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/internal/storage/vfs"
	"theseus/test/harness/cluster"
)

func TestReplacePairAndPutItBack(t *testing.T) {
	t.Run("script", func(t *testing.T) { testReplacePair(t, Open(executor.Spec{}, nil)) })
	t.Run("portable", func(t *testing.T) { testReplacePair(t, localFiles{}) })
}

func TestReplacePairKeepsExtendedAttributes(t *testing.T) {
	dir := t.TempDir()
	m, err := Store{FS: vfs.OS, Dir: dir, Cluster: "c"}.Member("m1", nil)
	if err != nil {
		t.Fatal(err)
	}
	p := Pair{CertFile: dir + "/cert", KeyFile: dir + "/key", Label: "run", Certs: m.Server.Cert, Key: m.Server.Key}
	if err := errors.Join(os.WriteFile(p.CertFile, m.Peer.Cert, 0o600), os.WriteFile(p.KeyFile, m.Peer.Key, 0o600)); err != nil {
		t.Fatal(err)
	}
	defer cluster.Label(t, p.CertFile)()
	defer cluster.Label(t, p.KeyFile)()
	if err := Open(executor.Spec{}, nil).ReplacePair(t.Context(), p); err != nil {
		t.Fatal(err)
	}
}

func testReplacePair(t *testing.T, h Host) {
	store := Store{FS: vfs.OS, Dir: t.TempDir(), Cluster: "c"}
	m, err := store.Member("m1", nil)
	if err != nil {
		t.Fatal(err)
	}
	old, next := m.Peer, m.Server
	for name, keyFile := range map[string]string{"two files": "key", "one file": "cert"} {
		dir := t.TempDir()
		p := Pair{CertFile: dir + "/cert", KeyFile: dir + "/" + keyFile, Label: "run"}
		if err := errors.Join(os.WriteFile(p.CertFile, old.Cert, 0o640),
			os.WriteFile(p.KeyFile, slices.Concat(old.Cert, old.Key), 0o640)); err != nil {
			t.Fatal(err)
		}
		for _, step := range []Identity{next, next, {Cert: old.Cert}} {
			p.Certs, p.Key = step.Cert, step.Key
			if err := h.ReplacePair(t.Context(), p); err != nil {
				t.Fatal(name, err)
			}
			pair, err := tls.LoadX509KeyPair(p.CertFile, p.KeyFile)
			if err != nil || !pair.Leaf.Equal(ParseCertificates(step.Cert)[0]) {
				t.Fatal(name, err)
			}
			text, _ := os.ReadFile(p.CertFile)
			if info, _ := os.Stat(p.KeyFile); info.Mode() != 0o640 || (keyFile == "key" && bytes.Contains(text, []byte("PRIVATE KEY"))) {
				t.Errorf("%s: the key has mode %v, and the certificate is %s", name, info.Mode(), text)
			}
		}
	}
}

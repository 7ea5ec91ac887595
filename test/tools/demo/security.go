package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"theseus/internal/base/wait"
)

// path returns the path of a file in the demo's directory.
func (d *demo) path(name string) string { return filepath.Join(d.dir, name) }

// writeSecrets creates a CA, a certificate for each member, and a password for root.
func (d *demo) writeSecrets(hosts []string) error {
	ca := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	caKey, err := d.issue("ca", ca, ca, nil)
	if err != nil {
		return err
	}
	for i, h := range hosts {
		cert := &x509.Certificate{
			IPAddresses: []net.IP{net.ParseIP(h), net.IPv4(127, 0, 0, 1)}, // peers connect from 127.0.0.1
			KeyUsage:    x509.KeyUsageDigitalSignature,
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		}
		if _, err := d.issue(fmt.Sprintf("s%d", i+1), cert, ca, caKey); err != nil {
			return err
		}
	}
	d.password = rand.Text()
	return os.WriteFile(d.path("password"), []byte(d.password), 0o600)
}

// issue writes name.pem and name.key. Without caKey the certificate is self-signed.
func (d *demo) issue(name string, cert, ca *x509.Certificate, caKey *ecdsa.PrivateKey) (*ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	if caKey == nil {
		caKey = key
	}
	cert.Subject, cert.NotBefore, cert.NotAfter = pkix.Name{CommonName: name}, time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	certDER, err := x509.CreateCertificate(rand.Reader, cert, ca, &key.PublicKey, caKey)
	if err != nil {
		return nil, err
	}
	keyDER, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return nil, err
	}
	return key, errors.Join(
		os.WriteFile(d.path(name+".pem"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER}), 0o600),
		os.WriteFile(d.path(name+".key"), pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER}), 0o600))
}

// tlsFlags returns a member's flags for TLS on both ports.
func (d *demo) tlsFlags(name string) []string {
	cert, key := d.path(name+".pem"), d.path(name+".key")
	return []string{"--cert-file", cert, "--key-file", key,
		"--peer-cert-file", cert, "--peer-key-file", key, "--peer-trusted-ca-file", d.path("ca.pem"), "--peer-client-cert-auth"}
}

// clientFlags returns the flags with which "theseus backup" connects.
func (d *demo) clientFlags() []string {
	return []string{"--endpoints", d.endpoints, "--cacert", d.path("ca.pem"), "--user", "root", "--password-file", d.path("password")}
}

// enableAuth waits for the cluster, creates root and turns authentication on.
func (d *demo) enableAuth(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	anonymous := *d.inv
	anonymous.Auth.User, anonymous.Auth.PasswordFile = "", ""
	cli, err := anonymous.Client()
	if err != nil {
		return err
	}
	defer func() { _ = cli.Close() }()
	for _, err := cli.Get(ctx, "health"); err != nil; _, err = cli.Get(ctx, "health") {
		if ctx.Err() != nil {
			return fmt.Errorf("the cluster did not start: %w", err)
		}
		wait.Pause(ctx, 100*time.Millisecond)
	}
	if _, err := cli.UserAdd(ctx, "root", d.password); err != nil {
		return fmt.Errorf("add the root user: %w", err)
	}
	if _, err := cli.UserGrantRole(ctx, "root", "root"); err != nil {
		return fmt.Errorf("grant the root role: %w", err)
	}
	if _, err := cli.AuthEnable(ctx); err != nil {
		return fmt.Errorf("enable authentication: %w", err)
	}
	return nil
}

package textfile

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"os"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

// PlainPEM returns an error that names the cause if etcd's TLS library would miss part of a
// PEM file because of how it was saved, or if a file is too large. It leaves other problems,
// such as a missing file, for the library to report. Empty paths are skipped.
func PlainPEM(paths ...string) error {
	const begin = "\n-----BEGIN "
	blocks := func(text []byte) int { return bytes.Count(append([]byte("\n"), text...), []byte(begin)) }
	for _, path := range paths {
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
			continue
		}
		data, err := ReadRaw(path, Settings)
		if errors.Is(err, ErrTooLarge) {
			return err
		}
		if text, err := Decode(data); err == nil && (blocks(text) > blocks(data) || blocks(text) > 0 && !bytes.Contains(data, []byte("\n"))) {
			return fmt.Errorf("%s has a byte order mark, or an unusual encoding or line ending: save it as plain ASCII text", path)
		}
	}
	return nil
}

// ClientTLS is info.ClientConfig for PEM files in any encoding.
func ClientTLS(info transport.TLSInfo) (*tls.Config, error) {
	if PlainPEM(info.TrustedCAFile, info.CertFile, info.KeyFile) == nil {
		return info.ClientConfig()
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: info.ServerName, InsecureSkipVerify: info.InsecureSkipVerify}
	if info.TrustedCAFile != "" {
		pool, err := CertPool(info.TrustedCAFile)
		if err != nil {
			return nil, err
		}
		config.RootCAs = pool
	}
	if info.CertFile != "" {
		pair, err := KeyPair(info.CertFile, info.KeyFile)
		if err != nil {
			return nil, err
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

package textfile

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"
	"unicode/utf8"
)

// Passwords returns the password in a file: its text without the byte order mark and the final
// line endings. Spaces and all other characters belong to the password.
//
// A password that was set from the file's bytes, as by "$(cat file)", includes the mark. So where
// the bytes are a different valid password, they are returned as a second candidate.
func Passwords(path string) ([]string, error) {
	data, err := ReadRaw(path, Settings)
	if err != nil {
		return nil, fmt.Errorf("read the password file: %w", err)
	}
	password := strings.TrimRight(strings.TrimPrefix(string(toUTF8(data)), byteOrderMark), "\r\n")
	if raw := strings.TrimRight(string(data), "\r\n"); raw != password && utf8.ValidString(raw) {
		return []string{password, raw}, nil
	}
	return []string{password}, nil
}

// Login calls login with each of the [Passwords] of a file until one succeeds. If none does, it
// returns the first error.
func Login[T any](path string, login func(password string) (T, error)) (result T, err error) {
	passwords, err := Passwords(path)
	if err != nil {
		return result, err
	}
	if result, err = login(passwords[0]); err != nil && len(passwords) > 1 {
		if second, err := login(passwords[1]); err == nil {
			return second, nil
		}
	}
	return result, err
}

// ReadPEM returns the content of a key or certificate file. PEM is decoded as text; anything
// else, such as DER, is returned byte for byte.
func ReadPEM(path string) ([]byte, error) {
	data, err := ReadRaw(path, Settings)
	if err != nil {
		return nil, err
	}
	return DecodePEM(data), nil
}

// DecodePEM is [ReadPEM] for content that has been read.
func DecodePEM(data []byte) []byte {
	if text, err := Decode(data); err == nil && bytes.Contains(text, []byte("-----BEGIN ")) {
		return text
	}
	return data
}

// CertPool reads a bundle of CA certificates.
func CertPool(path string) (*x509.CertPool, error) {
	text, err := ReadPEM(path)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s contains no PEM certificate", path)
	}
	return pool, nil
}

// KeyPair reads a certificate and its private key.
func KeyPair(certPath, keyPath string) (tls.Certificate, error) {
	cert, err := ReadPEM(certPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadPEM(keyPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

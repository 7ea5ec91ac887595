// Package sshd starts a real OpenSSH server on loopback for a test, with keys and a home
// directory of its own.
package sshd

package proxy

import (
	"errors"
	"os"
	"testing"

	"github.com/spf13/pflag"
	"go.uber.org/zap"

	"theseus/test/harness/cluster"
)

// TestNamelessCertificate: a certificate that is renewed while the proxy runs is looked at
// like the first one. With a common name the cluster would take every client for that user.
func TestNamelessCertificate(t *testing.T) {
	a := cluster.NewAuthority(t)
	a.Issue("proxy", "", 2, "127.0.0.1")
	a.Issue("named", "root", 3, "127.0.0.1")
	var s settings
	s.up.endpoints = []string{"127.0.0.1:1"}
	s.toEtcd.CertFile, s.toEtcd.KeyFile, s.toEtcd.TrustedCAFile = a.Path("proxy.pem"), a.Path("proxy.key"), a.Path("ca.pem")
	if err := s.connection(zap.NewNop()); err != nil {
		t.Fatal(err)
	}
	if _, err := s.c.TLS.GetClientCertificate(nil); err != nil {
		t.Error(err)
	}
	for _, kind := range []string{".pem", ".key"} {
		if err := os.Rename(a.Path("named"+kind), a.Path("proxy"+kind)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := s.c.TLS.GetClientCertificate(nil); !errors.Is(err, errNamed) {
		t.Errorf("with a name: %v", err)
	}
}

// TestSilentMemberIsNoticed, unless the operator wants no pings.
func TestSilentMemberIsNoticed(t *testing.T) {
	for _, args := range [][]string{nil, {"--dial-keepalive-time=0"}} {
		var s settings
		f := pflag.NewFlagSet("", pflag.ContinueOnError)
		s.define(f)
		if err := f.Parse(args); err != nil {
			t.Fatal(err)
		}
		s.notice(f)
		if pings := s.c.DialKeepAliveTime > 0; pings != (args == nil) {
			t.Errorf("%q: pings %v", args, pings)
		}
	}
}

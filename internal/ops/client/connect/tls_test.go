package connect

import (
	"os"
	"testing"

	"go.etcd.io/etcd/client/pkg/v3/transport"

	"theseus/test/harness/cluster"
)

func TestCertificateWithByteOrderMarkIsReadAgain(t *testing.T) {
	a := cluster.NewAuthority(t)
	issue := func(name string) {
		a.Issue("client", name, 7)
		text, err := os.ReadFile(a.Path("client.pem"))
		if err == nil {
			err = os.WriteFile(a.Path("client.pem"), append([]byte("\ufeff"), text...), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	issue("old")
	conf, err := TLSConfig(transport.TLSInfo{CertFile: a.Path("client.pem"), KeyFile: a.Path("client.key")})
	if err != nil {
		t.Fatal(err)
	}
	issue("new")
	if pair, err := conf.GetClientCertificate(nil); err != nil || pair.Leaf.Subject.CommonName != "new" {
		t.Errorf("the renewed certificate is not used: %v", err)
	}
}

package embed

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"theseus/config"
	"theseus/internal/etcd/loadstats"
	"theseus/test/harness/cluster"
)

func TestRejectedCertificateIsRecorded(t *testing.T) {
	c := secureSingle(t)
	address := c.ListenClientURLs[0]
	a := cluster.NewAuthority(t)
	a.Issue("server", "server", 2, address.Hostname())
	a.Issue("app", "shop", 3)
	expireAt(t, a.Path("app.pem"), a.Path("app.key"), time.Now().Add(-time.Hour))
	c.PeerTLS.Auto = true
	c.ClientTLS = config.TLS{Cert: a.Path("server.pem"), Key: a.Path("server.key"), TrustedCA: a.Path("ca.pem")}
	m := started(t, c)

	client := a.Client("app")
	client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return &client.Certificates[0], nil
	}
	conn, err := tls.Dial("tcp", address.Host, client)
	noError(t, err)
	defer conn.Close()
	_, _ = io.Copy(io.Discard, conn.NetConn()) // the member closes it after it has recorded the failure

	if got := usage(t, m).Rejected; len(got) != 1 || got[0].Subject != "CN=shop" || !strings.Contains(got[0].Reason, "expired") {
		t.Errorf("recorded %+v", got)
	}
}

func TestJSONClientsAreCountedByAddress(t *testing.T) {
	m, address := jsonMember(t)
	for path, body := range map[string]string{
		"/v3/kv/put": `{"key":"YQ==","value":"` + strings.Repeat("AAAA", 10_000) + `"}`,
		"/v3/watch":  `{"create_request":{"key":"Yg=="}}`,
	} {
		_, err := postJSON(t, &http.Transport{}, "http://"+address+path, strings.NewReader(body)).Read(make([]byte, 1))
		noError(t, err)
	}
	noError(t, cluster.Eventually(t, func(context.Context) error { // a request is counted after its response
		if page := usage(t, m); page.Clients["127.0.0.1"].Writes != 1 || page.ClientWatchers["127.0.0.1"] != 1 {
			return fmt.Errorf("counted %+v", page)
		}
		return nil
	}))
}

func usage(t *testing.T, m *Member) (page loadstats.Page) {
	t.Helper()
	var response wrapperspb.BytesValue
	noError(t, m.gateway.Invoke(t.Context(), loadstats.Method, &emptypb.Empty{}, &response))
	noError(t, json.Unmarshal(response.Value, &page))
	return page
}

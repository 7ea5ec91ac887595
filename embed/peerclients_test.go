package embed

import (
	"net/http"
	"testing"
)

func TestAdvertisedPeerPortServesClients(t *testing.T) {
	c, _ := pair(t)
	c.InitialCluster = c.Name + "=" + c.AdvertisePeerURLs[0].String()
	plain := c.ListenPeerURLs[0]
	if advertisedToClients(c, plain) {
		t.Error("a peer port that is not advertised serves clients")
	}
	secured := plain
	secured.Scheme = "https"
	c.AdvertiseClientURLs = append(c.AdvertiseClientURLs, plain, secured)
	if advertisedToClients(c, secured) {
		t.Error("a peer certificate would pass for a client's")
	}
	started(t, c)
	putAt(t, plain.String(), nil)
	r, err := http.Get(plain.String() + "/raft/probing")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Body.Close() }()
	if r.StatusCode != http.StatusOK {
		t.Errorf("a peer gets %s", r.Status)
	}
}

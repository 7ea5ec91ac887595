package server

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/consensus/peer"
	"theseus/internal/etcd/hexid"
	"theseus/internal/serving/corruption"
	"theseus/test/harness/short"
)

// TestDatabaseIsForMembers: who reaches the peer port and knows everything that it tells
// anybody, ids and addresses included, gets no database: only the member gets it that
// says, at its own address in the member list, that it asks this very member.
func TestDatabaseIsForMembers(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.leader().put("secret", "of-members-only")
	c.agree()
	giver, asker, third := c.members[0], c.members[1], c.members[2]
	url := giver.o.PeerURLs[0]
	cluster := hexid.Text(giver.clusterID)
	nonce := asker.healing.Asked.Begin(third.ID()) // it asks, but another member

	called := false // an attacker's own address, told as a peer's is
	bait := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		called = true
		w.WriteHeader(http.StatusNoContent)
	}))
	defer bait.Close()

	for name, headers := range map[string][]string{
		"cluster id only":              {},
		"a member's id":                {"X-Theseus-Member", hexid.Text(asker.ID())},
		"a made-up nonce":              {"X-Theseus-Member", hexid.Text(asker.ID()), "X-Theseus-Nonce", "MADEUP"},
		"the address of an attacker":   {"X-Theseus-Member", "777", "X-Theseus-Nonce", "N", "X-Server-From", "777", "X-PeerURLs", bait.URL},
		"a member at another address":  {"X-Theseus-Member", hexid.Text(asker.ID()), "X-Theseus-Nonce", "N", "X-PeerURLs", bait.URL},
		"the giver itself":             {"X-Theseus-Member", hexid.Text(giver.ID()), "X-Theseus-Nonce", "N"},
		"a nonce made for another one": {"X-Theseus-Member", hexid.Text(asker.ID()), "X-Theseus-Nonce", nonce},
		"an endless nonce":             {"X-Theseus-Member", hexid.Text(asker.ID()), "X-Theseus-Nonce", strings.Repeat("N", 100_000)},
	} {
		status, body := getDatabase(t, url, append(headers, "X-Etcd-Cluster-ID", cluster))
		if status != http.StatusForbidden || strings.Contains(body, "of-members-only") {
			t.Errorf("%s: status %d, %.200s", name, status, body)
		}
	}
	if called {
		t.Error("an address that a stranger told was asked")
	}

	ask := peer.Ask{ClusterID: giver.clusterID, Member: asker.ID(), Nonce: asker.healing.Asked.Begin(giver.ID())}
	db, err := asker.client.FetchDatabase(asker.context(), url, ask)
	must(t, err)
	b, err := io.ReadAll(db.Body)
	must(t, errors.Join(err, db.Body.Close()))
	if !strings.Contains(string(b), "of-members-only") {
		t.Errorf("the member got %d bytes without the data", len(b))
	}
	asker.healing.Asked.End()
	if _, err := asker.client.FetchDatabase(asker.context(), url, ask); err == nil {
		t.Error("the nonce was good for a second time")
	}
	if status, _ := getDatabase(t, url, []string{"X-Etcd-Cluster-ID", "1"}); status != http.StatusPreconditionFailed {
		t.Errorf("another cluster: status %d", status)
	}
}

// TestRemovedMemberGetsNoDatabase: being a member is what the log says now.
func TestRemovedMemberGetsNoDatabase(t *testing.T) {
	short.SkipSlow(t)
	c := newCluster(t, 3, nil)
	lead, gone := c.leader(), c.follower()
	ask := peer.Ask{Member: gone.ID(), Nonce: gone.healing.Asked.Begin(lead.ID())}
	c.eventually("the removal", func() bool {
		_, err := lead.MemberRemove(lead.context(), &pb.MemberRemoveRequest{ID: gone.ID()})
		return err == nil
	})
	if _, err := lead.healing.PeerDatabase(context.Background(), ask); !errors.Is(err, peer.ErrNotAsking) {
		t.Errorf("a removed member: %v", err)
	}
}

// TestDatabasesAtOnce: no more images are open at once than there are seats, and a seat
// is free again once its image is closed.
func TestDatabasesAtOnce(t *testing.T) {
	c := newCluster(t, 3, nil)
	giver, asker := c.leader(), c.follower()
	c.agree()
	ask := peer.Ask{Member: asker.ID(), Nonce: asker.healing.Asked.Begin(giver.ID())}
	open := func() (*peer.Database, error) {
		return giver.healing.PeerDatabase(context.Background(), ask)
	}
	var all []*peer.Database
	for range 2 {
		db, err := open()
		must(t, err)
		all = append(all, db)
	}
	if _, err := open(); !errors.Is(err, corruption.ErrBusy) {
		t.Errorf("one too many: %v", err)
	}
	for _, db := range all {
		must(t, db.Body.Close())
	}
	db, err := open()
	must(t, err)
	must(t, db.Body.Close())
}

func getDatabase(t *testing.T, url string, headers []string) (status int, body string) {
	t.Helper()
	req, err := http.NewRequest(http.MethodGet, url, nil)
	must(t, err)
	req.URL.Path, req.URL.RawQuery, req.URL.Fragment = peer.PathDatabase, "from=0", ""
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(io.LimitReader(resp.Body, 64<<20))
	must(t, err)
	return resp.StatusCode, string(b)
}

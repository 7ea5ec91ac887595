package logpeek

import (
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/v2client"
	"theseus/internal/ops/client/v2tree"
	"theseus/test/harness/cluster"
)

// TestExamine compares the replay of a running etcd's files with what it serves.
func TestExamine(t *testing.T) {
	m := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.5"), Args: []string{"--enable-v2"}}).Members[0]
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	v2 := v2tree.Source{Client: v2client.Client{Endpoint: m.ClientURL(), HTTP: web}, Hidden: []string{"/_hidden"}}
	send := func(method, key string, params url.Values) *v2client.Node {
		t.Helper()
		r, err := v2.Key(t.Context(), method, key, params)
		if err != nil {
			t.Fatal(err)
		}
		return r.Node
	}
	var before facts.Position
	expect := func(want facts.V2Disk) {
		t.Helper()
		log, err := examine(filepath.Join(m.Dir, "member"))
		if err != nil || log.V2Disk != want {
			t.Fatalf("got %+v, %v; want %+v", log.V2Disk, err, want)
		}
		if raft := log.Raft; !slices.Equal(raft.Voters, []uint64{raft.ID}) || raft.Last.Term != 2 || raft.Last.Compare(before) <= 0 || raft.Lacks(before) {
			t.Fatalf("got %+v after %s", raft, before)
		}
		before = log.Raft.Last
		served, err := v2.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if difference := v2tree.Differ(served, log.Tree); difference != "" {
			t.Fatal(difference)
		}
	}
	expect(facts.V2Disk{Read: true, Entries: true, Requests: true}) // the test has waited for /health

	value := url.Values{"value": {"v"}}
	send(http.MethodPut, "/_hidden", value)
	queued := send(http.MethodPost, "/queue", value)
	expect(facts.V2Disk{Read: true, Entries: true, Requests: true, Keys: 3})

	send(http.MethodDelete, queued.Key, url.Values{"prevIndex": {strconv.FormatUint(queued.ModifiedIndex, 10)}})
	expect(facts.V2Disk{Read: true, Entries: true, Requests: true, Keys: 2})
}

package offline_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/data/offline"
	"theseus/test/harness/cluster"
)

// TestTwin makes a cluster of its own out of a member's directory: it has the log and the data,
// and knows no address of the old one. Until 3.5 etcd finds its members in the snapshot, later in
// the database. The rehearsal's own test does it for three members.
func TestTwin(t *testing.T) {
	for _, minor := range []string{"3.5", "3.7"} {
		t.Run(minor, func(t *testing.T) {
			o := cluster.Options{Binary: cluster.Etcd(t, minor), Args: []string{"--snapshot-count=20"}}
			c, twins := cluster.New(t, o), cluster.Prepare(t, o)
			old, twin := c.Members[0], twins.Members[0]
			cli := c.Client()
			for i := range 50 {
				if _, err := cli.Put(t.Context(), fmt.Sprintf("k%02d", i), "v"); err != nil {
					t.Fatal(err)
				}
			}
			old.Stop()
			log, err := offline.Twin(old.Dir, twin.Dir, offline.TwinOptions{Member: old.ID(), Cluster: 1,
				Peer: func(u string) string { return strings.Replace(u, old.PeerURL(), twin.PeerURL(), 1) }})
			if err != nil || log.Snapshot < 20 || log.Last < 50 {
				t.Fatalf("%+v, %v", log, err)
			}
			unnamed(t, filepath.Join(twin.Dir, "member"), old.PeerURL())
			twin.Start()
			twin.WaitHealthy()
			cli = twins.Client()
			r, err := cli.Get(t.Context(), "k49")
			if err != nil || r.Count != 1 || r.Header.Revision != 51 || r.Header.ClusterId != 1 {
				t.Fatalf("%+v, %v", r, err)
			}
			list, err := cli.MemberList(t.Context())
			if err != nil || len(list.Members) != 1 || list.Members[0].PeerURLs[0] != twin.PeerURL() {
				t.Fatalf("%+v, %v", list, err)
			}
		})
	}
}

// unnamed checks that no file below dir has a text, but for the database, whose free pages may.
func unnamed(t *testing.T, dir, text string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() || e.Name() == "db" {
			return err
		}
		content, err := os.ReadFile(path)
		if bytes.Contains(content, []byte(text)) {
			t.Errorf("%s names %s", path, text)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

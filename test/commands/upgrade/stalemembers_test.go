package upgrade

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	bolt "go.etcd.io/bbolt"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// A restore with etcd 3.3 leaves the earlier members in the database, and etcd 3.6 lists them.
func TestFailedUpgrade_staleMembers(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	old := cluster.Etcd(t, "3.5.9")
	l := start(t, old, old, nil)
	l.byHand("", 0)
	command := l.inv.Members[0].Host.Command
	db, err := bolt.Open(filepath.Join(command[slices.Index(command, "--data-dir")+1], "member/snap/db"), 0o600, nil)
	noError(t, err)
	noError(t, errors.Join(db.Update(func(tx *bolt.Tx) error {
		stale := fmt.Sprintf(`{"id":1,"name":"earlier","peerURLs":["http://%s.9:2380"]}`, l.net)
		return tx.Bucket([]byte("members")).Put([]byte("1"), []byte(stale))
	}), db.Close()))
	l.byHand(cluster.Etcd(t, "3.6").Path, 0)
	l.healthy()

	releases := cluster.EtcdArchives(t, "3.5", "3.6")
	t.Chdir(t.TempDir()) // the command writes its own inventory
	code, out := l.run("--endpoints", l.inv.Members[0].Endpoint, "--to", "3.6", "--releases", releases, "--yes")
	if code != 3 {
		t.Fatalf("exit code %d\n%s", code, out)
	}
	says(t, out, "block STALE-MEMBERS")
}

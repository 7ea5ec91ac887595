package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/inventory"
	"theseus/internal/statemachine/member"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// clientsOf returns a live that only reaches the members of c.
func clientsOf(t *testing.T, c *cluster.Cluster) *live {
	l := &live{t: t, dir: t.TempDir()}
	for _, m := range c.Members {
		l.inv.Members = append(l.inv.Members, inventory.Member{Name: m.Name, Endpoint: m.ClientURL()})
	}
	return l
}

// TestRebuiltData_everyEtcdServesIt gives three members of each release the data of cluster version 3.7.
func TestRebuiltData_everyEtcdServesIt(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	source := cluster.New(t, cluster.Options{})
	before := clientsOf(t, source)
	before.fillWithHistory()
	before.addLogins()
	want := before.appKeys()[0]
	source.Members[0].Stop()
	for minor := range 7 {
		t.Run(minorText(minor), func(t *testing.T) {
			if minor != 0 && minor != 3 {
				tier.Need(t, tier.Long)
			}
			t.Parallel()
			c := cluster.Prepare(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, minorText(minor))})
			startOnRebuilt(t, c, source.Members[0].Dir, version.V(3, minor, 0))
			l := clientsOf(t, c)
			l.login = before.login
			l.hasAppKeys([]string{want, want, want})
			l.leaseAndLoginWork(minor > 0)
		})
	}
}

func startOnRebuilt(t *testing.T, c *cluster.Cluster, source string, etcd version.Version) {
	work := t.TempDir()
	noError(t, os.CopyFS(filepath.Join(work, "copy"), os.DirFS(source)))
	log, db, err := rebuild.Replay(t.Context(), filepath.Join(work, "copy"), rebuild.ReplayOptions{})
	noError(t, err)
	target := rebuild.Target{ClusterID: log.ClusterID, Term: log.Term, Etcd: etcd}
	for i, m := range c.Members {
		target.Members = append(target.Members, member.Member{ID: uint64(i + 1), Name: m.Name, PeerURLs: []string{m.PeerURL()}})
	}
	_, err = rebuild.Build(db, target, work)
	noError(t, err)
	for i, m := range c.Members {
		m.Dir = filepath.Join(work, fmt.Sprint("data", i)) // the built directories share one file
		noError(t, os.CopyFS(m.Dir, os.DirFS(rebuild.Dir(work, uint64(i+1)))))
		m.Start()
	}
}

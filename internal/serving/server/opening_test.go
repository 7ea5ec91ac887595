package server

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"theseus/internal/consensus/peer"
	"theseus/test/harness/short"
)

// TestExchangedDirectories starts a member on the directory of another.
func TestExchangedDirectories(t *testing.T) {
	short.SkipSlow(t)
	c := newCluster(t, 3, nil)
	for _, m := range c.members {
		<-m.Ready()
		m.put("a", m.o.Name)
		c.eventually("the members in the database", func() bool { // before, they are in the log only
			_, _, storage := m.Versions()
			return storage == "3.7.0"
		})
	}
	a, b := c.members[0], c.members[1]
	a.stop()
	b.stop()
	a.o.DataDir, b.o.DataDir = b.o.DataDir, a.o.DataDir
	before := contents(t, a.o.DataDir)
	err := a.tryStart()
	if err == nil || !strings.Contains(err.Error(), `named "m1"`) || !strings.Contains(err.Error(), `named "m0"`) {
		t.Errorf("started on the other's directory: %v", err)
	}
	for path, sum := range contents(t, a.o.DataDir) {
		if before[path] != sum {
			t.Errorf("%s has changed", path)
		}
	}
	a.o.DataDir, b.o.DataDir = b.o.DataDir, a.o.DataDir
	a.start()
	b.start()
	c.agree()
}

// TestDirectoryOfOtherCluster starts a member of one cluster on the directory of another.
func TestDirectoryOfOtherCluster(t *testing.T) {
	one, two := newCluster(t, 2, nil), newCluster(t, 2, nil)
	for _, m := range append(one.members, two.members...) {
		<-m.Ready()
		m.put("a", m.o.Name)
		one.eventually("the members in the database", func() bool {
			_, _, storage := m.Versions()
			return storage == "3.7.0"
		})
	}
	a, b := one.members[0], two.members[0]
	a.stop()
	b.stop()
	own := a.o.DataDir
	a.o.DataDir = b.o.DataDir
	err := a.tryStart()
	if err == nil || !strings.Contains(err.Error(), "the members in --initial-cluster belong to cluster") {
		t.Errorf("started on the other's directory: %v", err)
	}
	a.o.DataDir = own
	a.start()
	b.start()
	one.agree()
	two.agree()
}

// TestSecondHistory lets two of three members found their cluster again, as etcd would:
// the third keeps away from them with what it has, also when they are slow to say whom
// they follow.
func TestSecondHistory(t *testing.T) {
	short.SkipSlow(t)
	for name, first := range map[string]func(w http.ResponseWriter, r *http.Request, b peer.Birth){
		"answered at once": peer.ServeBirth,
		"not answered":     func(_ http.ResponseWriter, r *http.Request, _ peer.Birth) { <-r.Context().Done() },
		"no leader yet":    func(w http.ResponseWriter, r *http.Request, b peer.Birth) { b.Leader = 0; peer.ServeBirth(w, r, b) },
	} {
		t.Run(name, func(t *testing.T) { testSecondHistory(t, 1, first) })
	}
	t.Run("longer than the first", func(t *testing.T) { testSecondHistory(t, 40, peer.ServeBirth) })
}

func testSecondHistory(t *testing.T, length int, first func(w http.ResponseWriter, r *http.Request, b peer.Birth)) {
	c := newCluster(t, 3, nil)
	for _, m := range c.members {
		<-m.Ready()
	}
	for range 20 {
		c.members[0].put("a", "the first history")
	}
	c.agree()
	third := c.members[2]
	for _, m := range c.members {
		m.stop()
	}
	for _, m := range c.members[:2] {
		must(t, os.RemoveAll(m.o.DataDir))
		m.start() // by New: no gate is asked
		late, asked := m.web.Handler.(*lateHandler), new(atomic.Bool)
		peers := *late.h.Load()
		var h http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != peer.PathBirth || asked.Swap(true) {
				peers.ServeHTTP(w, r)
				return
			}
			rec := httptest.NewRecorder()
			peers.ServeHTTP(rec, r)
			var b peer.Birth
			if err := json.Unmarshal(rec.Body.Bytes(), &b); err != nil {
				t.Error(err)
			}
			first(w, r, b)
		})
		late.h.Store(&h)
	}
	for range length {
		c.members[0].put("a", "the second history")
	}
	before := contents(t, third.o.DataDir)
	if err := third.tryStart(); err == nil || !strings.Contains(err.Error(), "they were bootstrapped again") {
		t.Errorf("the third member: %v", err)
	}
	for path, sum := range contents(t, third.o.DataDir) {
		if before[path] != sum {
			t.Errorf("%s has changed", path)
		}
	}
}

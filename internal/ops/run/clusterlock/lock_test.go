package clusterlock

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"unicode"

	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
)

// site is three members on this machine.
type site struct {
	t         *testing.T
	dir       string
	endpoints []string
}

func newSite(t *testing.T) site {
	return site{t, t.TempDir(), []string{"http://127.0.0.1:1", "http://127.0.0.1:1", "http://127.0.0.1:1"}}
}

// operator returns an inventory with a new state directory, and host entries for the given members.
func (s site) operator(hosts ...int) *inventory.Inventory {
	inv := &inventory.Inventory{Cluster: "c", State: s.t.TempDir()}
	for i, endpoint := range s.endpoints {
		inv.Members = append(inv.Members, inventory.Member{Name: fmt.Sprint("m", i), Endpoint: endpoint})
	}
	for _, i := range hosts {
		pidFile := filepath.Join(s.dir, fmt.Sprint(i, ".pid"))
		inv.Members[i].Host = host.Spec{Kind: string(executor.KindProcess), PIDFile: pidFile}
	}
	return inv
}

func (s site) lock(inv *inventory.Inventory, o Options) *Lock {
	l := New(inv, o)
	s.t.Cleanup(func() {
		l.Release(s.t.Context())
		l.Close()
	})
	return l
}

func mustHold(t *testing.T, l *Lock) {
	t.Helper()
	if err := l.Hold(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func mustRefuse(t *testing.T, l *Lock, holder *inventory.Inventory) *Held {
	t.Helper()
	err := l.Hold(t.Context())
	held, ok := errors.AsType[*Held](err)
	if !ok || held.Holder.State != holder.State {
		t.Fatalf("got %v, want a lock held from %s", err, holder.State)
	}
	return held
}

func TestResumeAndTakeOver(t *testing.T) {
	s := newSite(t)
	a, b := s.operator(0, 1, 2), s.operator(0, 1, 2)
	mustHold(t, s.lock(a, Options{})) // killed
	_ = mustRefuse(t, s.lock(b, Options{}), a)
	resumed := s.lock(a, Options{})
	mustHold(t, resumed)

	taker := s.lock(b, Options{TakeOver: true})
	mustHold(t, taker)
	if !mustRefuse(t, resumed, b).Lost {
		t.Error("the displaced run does not know that it had the lock")
	}
	resumed.Release(t.Context())
	_ = mustRefuse(t, s.lock(a, Options{}), b)

	// The flag displaces one holder, and does not win the lock back from a later one.
	mustHold(t, s.lock(a, Options{TakeOver: true}))
	_ = mustRefuse(t, taker, a)
}

func TestCopiedStateDirectoryIsAnotherHolder(t *testing.T) {
	s := newSite(t)
	a, b := s.operator(0), s.operator(0)
	mustHold(t, s.lock(a, Options{}))
	if err := os.CopyFS(b.State, os.DirFS(a.State)); err != nil {
		t.Fatal(err)
	}
	_ = mustRefuse(t, s.lock(b, Options{}), a)
}

func TestOneOfManyWins(t *testing.T) {
	s := newSite(t)
	errs := make([]error, 6)
	var wg sync.WaitGroup
	for i := range errs {
		l := s.lock(s.operator(0, 1, 2), Options{})
		wg.Go(func() { errs[i] = l.Hold(t.Context()) })
	}
	wg.Wait()
	winners := 0
	for _, err := range errs {
		if err == nil {
			winners++
		}
	}
	if winners != 1 {
		t.Fatalf("%d runs have the lock: %v", winners, errs)
	}
}

func TestOperatorsWithoutACommonHost(t *testing.T) {
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.4")})
	s := newSite(t)
	s.endpoints[0] = c.Endpoints()[0]
	a, b, everyHost := s.operator(), s.operator(1), s.operator(0, 1, 2)
	first := s.lock(a, Options{})
	mustHold(t, first)
	_ = mustRefuse(t, s.lock(b, Options{}), a)
	_ = mustRefuse(t, s.lock(everyHost, Options{}), a)
	first.Release(t.Context())

	// The refused runs have given their hosts back, and one with every host writes nothing.
	client := c.Client()
	before, err := client.Get(t.Context(), Key)
	if err != nil {
		t.Fatal(err)
	}
	mustHold(t, s.lock(s.operator(0, 1, 2), Options{}))
	after, err := client.Get(t.Context(), Key)
	if err != nil || after.Count != 0 || after.Header.Revision != before.Header.Revision {
		t.Fatalf("the cluster went from %v to %v: %v", before, after, err)
	}
	if leases, err := client.Leases(t.Context()); err != nil || len(leases.Leases) != 0 {
		t.Fatalf("leases left: %v, %v", leases, err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(Holder{Token: "t", User: "a\x1b[2J", State: strings.Repeat("é", 300)}.encode())
	f.Add("/etc/passwd")
	f.Fuzz(func(t *testing.T, text string) {
		shown := decode(text).String()
		if len(shown) > 6*maxFieldBytes || strings.ContainsFunc(shown, unicode.IsControl) {
			t.Fatalf("%q is shown as %q", text, shown)
		}
	})
}

func TestOneProcessWithTwoPIDFiles(t *testing.T) {
	s := newSite(t)
	operator := func(pidFile string, command ...string) *inventory.Inventory {
		inv := s.operator(0)
		inv.Members = inv.Members[:1]
		inv.Members[0].Host.PIDFile = filepath.Join(s.dir, pidFile)
		inv.Members[0].Host.Dir = s.dir
		inv.Members[0].Host.Command = command
		return inv
	}
	o := Options{HostsOnly: true}
	first := operator("first.pid", "etcd", "--name", "m0")
	mustHold(t, s.lock(first, o))
	_ = mustRefuse(t, s.lock(operator("second.pid", "nice", "theseus", "serve", "--data-dir="+s.dir+"/m0.etcd/"), o), first)
	mustHold(t, s.lock(operator("third.pid", "etcd", "--data-dir=other"), o))
}

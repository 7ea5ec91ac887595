package statefulset

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"theseus/test/hosts/k8scluster"
)

// steps runs subtests that build on each other, until one fails.
func steps(t *testing.T) func(name string, f func(*testing.T)) {
	return func(name string, f func(*testing.T)) {
		if !t.Run(name, f) {
			t.FailNow()
		}
	}
}

func TestParallel(t *testing.T) {
	c := k8scluster.Shared(t)
	s := deploy(t, c, "Parallel", c.Image(t))
	w, step := s.write(t), steps(t)
	step("replace a healthy member, killed and resumed", func(t *testing.T) {
		s.kill(t, "add-learner", "cluster", "replace", "db-1", "--yes")
		s.run(t, "cluster", "replace", "db-1", "--yes")
		w.check(t, none)
		s.wantAside(t, "replace", "db-1")
	})
	step("recover from one volume", func(t *testing.T) {
		s.loseVolumes(t, "db-0", "db-1")
		s.run(t, "cluster", "recover", "--yes")
		w.check(t, none)
		s.wantAside(t, "recover", "db-2")
	})
	step("restore a cluster that serves", func(t *testing.T) {
		s.run(t, "backup", "take")
		s.restore(t, w, func(*testing.T) {})
	})
}

// TestOrderedReady has a controller that creates no pod while db-0 lacks a quorum.
func TestOrderedReady(t *testing.T) {
	c := k8scluster.Shared(t)
	s := deploy(t, c, "OrderedReady", c.Image(t))
	w, step := s.write(t), steps(t)
	step("replace a member that has lost its volume", func(t *testing.T) {
		s.loseVolumes(t, "db-0")
		s.await(t, "Running", "pods", "-l", "apps.kubernetes.io/pod-index=0", "-o", "jsonpath={.items[*].status.phase}")
		s.run(t, "cluster", "replace", "db-0", "--yes")
		w.check(t, none)
	})
	step("recover without a pod and its claim, killed and resumed", func(t *testing.T) {
		s.loseVolumes(t, "db-0", "db-1")
		s.await(t, "db-0 db-2", "pods", "-o", "jsonpath={.items[*].metadata.name}")
		s.kill(t, "activate db-0", "cluster", "recover", "--yes")
		s.run(t, "cluster", "recover", "--yes")
		w.check(t, none)
		s.wantAside(t, "recover", "db-2")
	})
	step("a killed restore keeps the lock, and is abandoned", func(t *testing.T) {
		s.run(t, "backup", "take")
		s.kill(t, "activate db-1", "cluster", "restore", "--exact", "--yes")
		s.refused(t, "the cluster is locked by", "cluster", "restore", "--exact", "--yes", "-f", s.writeInventory(t, "second", ""))
		s.run(t, "cluster", "abandon", "--yes")
		w.check(t, none)
	})
	step("restore a set that is scaled to 0", func(t *testing.T) {
		s.restore(t, w, s.scaleToZero)
	})
}

// restore restores the backup after more writes, and checks that exactly those are lost that the plan gives up.
func (s *set) restore(t *testing.T, w *writer, prepare func(*testing.T)) {
	t.Helper()
	w.awaitMore(t)
	prepare(t)
	out, err := s.try(t, "", "cluster", "restore", "--exact", "--yes", "-f", s.inventory)
	if err == nil || !strings.Contains(out, "incomplete: ") {
		t.Fatalf("%v, want an incomplete result", err)
	}
	number := func(pattern string) int64 {
		match := regexp.MustCompile(pattern).FindStringSubmatch(out)
		if match == nil {
			t.Fatalf("the output lacks %q", pattern)
		}
		n, err := strconv.ParseInt(match[1], 10, 64)
		must(t, err)
		return n
	}
	last, first := number(`every change after revision (\d+) is undone`), number(`cluster starts at revision (\d+)`)
	if w.check(t, func(revision int64) bool { return last < revision && revision < first }) == 0 {
		t.Error("no write was undone")
	}
	s.wantAside(t, "restore", "db-0")
}

// TestEtcd repairs members whose image cannot serve their volumes.
func TestEtcd(t *testing.T) {
	c := k8scluster.Shared(t)
	s := deploy(t, c, "Parallel", c.EtcdImage(t, "3.5"))
	w := s.write(t)
	s.refused(t, "set host.helperImage", "cluster", "replace", "db-1", "--yes", "-f", s.inventory)
	s.inventory = s.writeInventory(t, "first", ", helperImage: '"+c.Image(t)+"'")
	s.run(t, "cluster", "replace", "db-1", "--yes")
	w.check(t, none)
	s.wantAside(t, "replace", "db-1")

	s.scaleToZero(t)
	if out := s.run(t, "cluster", "recover", "--from", "db-2", "--yes"); !strings.Contains(out, "db-0: stopped") {
		t.Error("a member without a pod does not count as stopped")
	}
	w.check(t, none)
}

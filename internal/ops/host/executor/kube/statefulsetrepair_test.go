package kube

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
)

func TestRepairRefusals(t *testing.T) {
	for _, c := range []struct {
		spec   object
		extent executor.Extent
		want   string
	}{
		{object{"replicas": 2}, executor.OneMember, "scale the StatefulSet up first"},
		{object{"ordinals": object{"start": 3}}, executor.AllMembers, "below spec.ordinals.start"},
		{
			object{"replicas": 0, "persistentVolumeClaimRetentionPolicy": object{"whenScaled": "Delete"}},
			executor.AllMembers, "would delete its volume",
		},
		{object{"updateStrategy": object{"rollingUpdate": object{"partition": 3}}}, executor.AllMembers, "a partition"},
	} {
		synctest.Test(t, func(t *testing.T) {
			k := newKubernetes(t)
			for key, v := range c.spec {
				k.set["spec"].(object)[key] = v
			}
			x := k.member("etcd-2").ForRepair(c.extent)
			for _, err := range []error{x.CheckStart(t.Context(), executor.Program{}), x.Stop(t.Context())} {
				if !strings.Contains(hosttest.ErrorText(err), c.want) {
					t.Errorf("%v, want %q", err, c.want)
				}
			}
			if k.writes > 0 {
				t.Errorf("%q came after %d writes", c.want, k.writes)
			}
		})
	}
}

func TestRepairReachesOnlyClaims(t *testing.T) {
	k := newKubernetes(t)
	reaches := func(name string) bool {
		d, err := k.member("etcd-0").ForRepair(executor.OneMember).Definition(t.Context())
		must(t, err)
		_, err = d.HostPath(t.Context(), name)
		if err != nil && !errors.Is(err, executor.ErrUnreachable) {
			t.Fatal(err)
		}
		return err == nil
	}
	for name, want := range map[string]bool{"/data/etcd": true, "/data.birth": false, "data/etcd": false} {
		if reaches(name) != want {
			t.Errorf("%s: want %v", name, want)
		}
	}
	member := at(k.set, "spec", "template", "spec", "containers", 0).(object)
	member["args"] = append(member["args"].([]any), "--wal-dir=/data/wal")
	if reaches("/data/etcd") {
		t.Error("a member with a separate WAL is accepted")
	}
}

func TestLockSlot(t *testing.T) {
	k := newKubernetes(t)
	for _, c := range [][3]string{{"", "", ""}, {"", "a", "a"}, {"", "b", "a"}, {"a", "b", "b"}, {"a", "", "b"}, {"b", "", ""}} {
		if held, err := (LockSlot{k.member("etcd-1")}).Swap(t.Context(), c[0], c[1]); err != nil || held != c[2] {
			t.Fatalf("%q: %q, %v", c, held, err)
		}
	}
	if note := at(k.set, "metadata", "annotations", lockNote); note != nil || k.writes != 3 {
		t.Errorf("after %d writes, the annotation is %v", k.writes, note)
	}
}

func TestTheEndOfARunRemovesItsHelpers(t *testing.T) {
	k := newKubernetes(t)
	for name, of := range map[string]string{"left": "etcd-2", "foreign": "etcd-events-2"} {
		k.pods[name] = object{"metadata": object{"name": name, "labels": object{helperLabel: of}}, "status": object{}}
	}
	for _, swap := range [][2]string{{"", "a"}, {"b", ""}, {"a", ""}} {
		held, err := (LockSlot{k.member("etcd-0")}).Swap(t.Context(), swap[0], swap[1])
		must(t, err)
		if (k.pods["left"] == nil) != (held == "") || k.pods["foreign"] == nil {
			t.Errorf("after %q, the helpers are %v and %v", swap, k.pods["left"], k.pods["foreign"])
		}
	}
}

func TestAHeldPodNamesItsRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newKubernetes(t).member("etcd-1").ForRepair(executor.AllMembers)
		must(t, x.Stop(t.Context()))
		got := hosttest.Inspect(t, x).StartCommand
		if !strings.HasPrefix(got, "kubectl -n prod patch pod etcd-1 ") || !strings.Contains(got, stopHold) {
			t.Errorf("the command is %q", got)
		}
	})
}

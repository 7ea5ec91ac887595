package discover

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/ops/host/launch"
	"theseus/internal/ops/observe/hostscan"
)

func TestStoppedMemberIsReachedLikeARunningOne(t *testing.T) {
	for _, c := range []struct{ reachedAt, running, stopped, want string }{
		{"https://a:2379", "http://127.0.0.1:2379 https://a:2379", "http://127.0.0.1:2379 https://b:2379", "https://b:2379"},
		{"http://a:2379", "http://a:2379", "http://localhost:2379", ""},
		{"http://host:12379", "http://etcd1:2379", "http://etcd2:2379", ""},
		{"http://127.0.0.1:1", "http://127.0.0.1:1", "http://127.0.0.1:2", "http://127.0.0.1:2"},
	} {
		known := surveyed{Member: &pb.Member{ClientURLs: strings.Fields(c.running)}, endpoint: c.reachedAt}
		if got, _ := directLike(known, surveyed{Member: &pb.Member{ClientURLs: strings.Fields(c.stopped)}}); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestComputedNameDoesNotReplaceTheStoredOne(t *testing.T) {
	named := func(name string) roster {
		return roster{members: []*pb.Member{{Name: name, PeerURLs: []string{"http://a:2380"}}}}
	}
	if got := named("a").tidied(named(launch.Unknown)); !got.has("a") {
		t.Errorf("got %v", got.members)
	}
}

func TestMemberWithoutDataIsFoundByItsScript(t *testing.T) {
	m := &pb.Member{Name: "m1", PeerURLs: []string{"http://127.0.0.1:12380"}}
	for args, want := range map[string]bool{
		"--name m1 --initial-advertise-peer-urls http://127.0.0.1:12380": true,
		"--name m1 --initial-advertise-peer-urls http://10.0.0.1:12380":  false,
		"--name m2 --initial-advertise-peer-urls http://127.0.0.1:12380": false,
	} {
		scan := hostScan{empty: []hostscan.Found{{Args: strings.Fields(args)}}}
		x := &search{discovery: &discovery{Survey: &Survey{}}}
		if got := x.fitting(scan, m, roster{members: []*pb.Member{m}}) != nil; got != want {
			t.Errorf("%s: found is %t", args, got)
		}
	}
}

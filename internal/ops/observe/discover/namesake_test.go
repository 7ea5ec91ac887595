package discover

import (
	"fmt"
	"reflect"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/ops/observe/hostscan"
)

// namesakeSurvey has the members a and b, at 127.0.1.1 and 127.0.1.2.
func namesakeSurvey() *Survey {
	s := new(Survey)
	for i, name := range []string{"a", "b"} {
		at := fmt.Sprint("http://127.0.1.", i+1)
		m := &pb.Member{Name: name, ClientURLs: []string{at + ":1"}, PeerURLs: []string{at + ":2"}}
		s.members = append(s.members, surveyed{Member: m})
	}
	return s
}

// processIn returns a process that advertises an address, and has its initial cluster in the subnet 127.0.N.0.
func processIn(name, address string, subnet int) hostscan.Found {
	return process("", fmt.Sprintf("--name %s --advertise-client-urls http://%s:1 --listen-client-urls http://%[2]s:1 "+
		"--initial-cluster a=http://127.0.%[3]d.1:2,b=http://127.0.%[3]d.2:2", name, address, subnet))
}

func TestANamesakeIsNotAStoppedMember(t *testing.T) {
	a := processIn("a", "127.0.1.1", 1)
	for name, c := range map[string]struct {
		a, b hostscan.Found
		want bool
	}{
		"another cluster":       {a, processIn("b", "127.0.2.2", 2), false},
		"a new address":         {a, processIn("b", "127.0.2.2", 1), true},
		"stale initial cluster": {a, processIn("b", "127.0.1.2", 2), true},
		"all have moved":        {processIn("a", "127.0.2.1", 2), processIn("b", "127.0.2.2", 2), true},
		"no initial cluster":    {a, process("", "--name b --advertise-client-urls http://127.0.2.2:1"), true},
	} {
		s := namesakeSurvey()
		s.match([]hostscan.Found{c.a, c.b})
		if got := s.members[1].found != nil; got != c.want {
			t.Errorf("%s: matched is %t", name, got)
		}
		s.members[1].found = nil
		if got := len(s.definitionsOf(t.Context(), s.members[1].Member, []hostscan.Found{c.b})) > 0; got != c.want {
			t.Errorf("%s, stopped: matched is %t", name, got)
		}
	}
}

func TestANamesakeIsNotQueried(t *testing.T) {
	d := discovery{Survey: namesakeSurvey()}
	d.members[0].found = new(processIn("a", "127.0.1.1", 1))
	d.place(t.Context(), []hostscan.Found{processIn("b", "127.0.2.2", 2)})
	if d.members[1].found != nil || len(d.missed) > 0 {
		t.Errorf("found %v, after the failed queries %q", d.members[1].found, d.missed)
	}
}

// Clusters without a token all have the same name. The expired certificate of one must not speak for another.
func TestAnEndpointSelectsOnlyItsOwnCluster(t *testing.T) {
	s := &Survey{named: true}
	s.reach.Endpoints = []string{"http://127.0.1.1:1"}
	own := []hostscan.Found{processIn("a", "127.0.1.1", 1), processIn("b", "127.0.1.2", 1)}
	other := []hostscan.Found{processIn("a", "127.0.2.1", 2), processIn("b", "127.0.2.2", 2)}
	got, err := s.oneCluster(append(other, own...))
	if err != nil || !reflect.DeepEqual(got, own) {
		t.Errorf("got %v, %v; want %v", got, err, own)
	}
}

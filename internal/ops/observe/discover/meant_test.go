package discover

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"theseus/internal/ops/observe/hostscan"
	"theseus/test/harness/hosttest"
)

func TestMeantCluster(t *testing.T) {
	defined := func(name string, port, pid int, written int64) candidate {
		args := fmt.Sprintf("--name %s --initial-cluster-token %[1]s --listen-client-urls http://0.0.0.0:%d", name, port)
		return candidate{Found: hostscan.Found{Boot: name, PID: pid, Args: strings.Fields(args)}, written: written}
	}
	running := defined("live", 2379, 7, 0)
	enabled := defined("down", 2379, 0, 1)
	enabled.wanted = true
	for name, c := range map[string]struct {
		cluster, want string
		all           []candidate
	}{
		"a package's old unit":    {"", "is live", []candidate{defined("old", 2379, 0, 1), running}},
		"a unit without data":     {"", "is live", []candidate{defined("new", 3379, 0, 0), running}},
		"the newer data":          {"", "is b", []candidate{defined("a", 2379, 0, 1), defined("b", 2379, 0, 2)}},
		"a second cluster":        {"", "--cluster down", []candidate{defined("down", 3379, 0, 1), running}},
		"the stopped one, named":  {"down", "is down", []candidate{defined("down", 3379, 0, 1), running}},
		"its port is taken":       {"down", "has its client port", []candidate{defined("down", 2379, 0, 1), running}},
		"a stray has its port":    {"", "has its client port", []candidate{enabled, running}},
		"the named one is absent": {"other", "no member of a cluster named other", []candidate{running}},
	} {
		chosen, err := (&Survey{cluster: c.cluster}).meant(c.all, true)
		got := fmt.Sprint(err)
		if len(chosen) == 1 {
			got = "is " + nameOf(chosen[0])
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestEveryMemberLeadsToOneHome(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	homeOf := func(login string, selection ...string) Home {
		h, err := HomeOf([]string{login}, selection)
		if err != nil {
			t.Fatal(err)
		}
		return h
	}
	first := homeOf("a")
	if err := os.MkdirAll(first.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	hosttest.WriteFile(t, first.File(),
		"cluster: c\nmembers: [{name: b, endpoint: 'http://b:1', host: {kind: systemd, ssh: b, unit: etcd}}]")
	if h := homeOf("b"); h.Dir != first.Dir || h.Saved == nil {
		t.Errorf("another member leads to %s, want %s", h.Dir, first.Dir)
	}
	if homeOf("c").Dir == first.Dir || homeOf("b", "--cluster", "events").Dir == first.Dir {
		t.Error("another cluster has the same home")
	}
}

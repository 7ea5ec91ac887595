package upgrade

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// rareSnapshots keeps the canary from causing a Raft snapshot by itself.
const rareSnapshots = "--snapshot-count=20000"

// to runs 'upgrade --to' with the archives of the given minor versions.
func (l *live) to(minors []string, args ...string) (int, string) {
	l.t.Helper()
	l.inv.Target.Binary = ""
	l.inv.Limits.Stall = "1m" // a busy machine is not the subject
	l.write()
	return l.run(slices.Concat([]string{"--to", minors[len(minors)-1], "--releases", cluster.EtcdArchives(l.t, minors...),
		"-f", l.file, "--yes", "--no-rehearsal"}, args)...)
}

func (l *live) arrives(minors []string, args ...string) string {
	l.t.Helper()
	code, out := l.to(minors, args...)
	if code != 0 {
		l.t.Fatalf("exit code %d\n%s", code, out)
	}
	l.t.Log(out)
	l.versions(minors[len(minors)-1])
	return out
}

// withV2Keys starts a cluster that has a visible and a hidden v2 key, and a health probe in its log.
func withV2Keys(t *testing.T, minor string) *live {
	t.Helper()
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	etcd := cluster.Etcd(t, minor)
	l := start(t, etcd, etcd, nil, "--enable-v2", rareSnapshots)
	l.setV2(0, "/net/config", "10.0.0.0/8", "")
	l.setV2(0, "/net/_hidden", "kept", "3000")
	l.probeHealth()
	return l
}

func (l *live) probeHealth() {
	l.t.Helper()
	probe, err := http.Get(l.inv.Members[0].Endpoint + "/health")
	noError(l.t, err)
	noError(l.t, probe.Body.Close())
}

// setV2API restarts the members with the v2 API on or off.
func (l *live) setV2API(on bool) {
	l.t.Helper()
	hosts, err := l.inv.Hosts()
	noError(l.t, err)
	for _, h := range hosts {
		noError(l.t, h.Stop(l.t.Context()))
		noError(l.t, h.Close())
	}
	for i := range l.inv.Members {
		spec := &l.inv.Members[i].Host
		spec.Command = slices.DeleteFunc(spec.Command, func(arg string) bool { return arg == "--enable-v2" })
		if on {
			spec.Command = append(spec.Command, "--enable-v2")
		}
	}
	l.up()
}

func (l *live) hasV2Keys() {
	l.t.Helper()
	for i := range l.inv.Members {
		for key, value := range map[string]string{"/net/config": "10.0.0.0/8", "/net/_hidden": "kept"} {
			if r, err := l.v2(i).Key(l.t.Context(), http.MethodGet, key, nil); err != nil || r.Node.Value != value {
				l.t.Errorf("%s at member %d: %+v, %v", key, i, r, err)
			}
		}
	}
}

// TestRoute_raftSnapshot: a health probe has left an entry in the log, on which 3.6 exits.
func TestRoute_raftSnapshot(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	l := start(t, cluster.Etcd(t, "3.5"), cluster.Etcd(t, "3.6"), nil, "--enable-v2", rareSnapshots)
	l.probeHealth()
	l.setV2API(false)
	l.inv.Limits.Stall = "1m" // a busy machine is not the subject
	l.write()
	says(t, l.must("apply", "--yes", "--verbose"), "info HOP-YOUNG")
	l.versions("3.6")
}

// TestRoute_promotedLearners: etcd 3.5.9 leaves promoted members as learners in its database, and 3.6 exits on two.
func TestRoute_promotedLearners(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	l := prepare(t, "http")
	var initial []string
	for i := 1; i <= 3; i++ {
		peer := fmt.Sprintf("http://%s.%d:2380", l.net, i)
		initial = append(initial, fmt.Sprintf("m%d=%s", i, peer))
		flags := []string{rareSnapshots, "--initial-cluster", strings.Join(initial, ",")}
		if i == 1 {
			l.process(i, cluster.Etcd(t, "3.5.9"), flags...)
			l.up()
			continue
		}
		c := l.client(l.inv.Members[0].Endpoint)
		var added *clientv3.MemberAddResponse
		noError(t, cluster.Eventually(t, func(ctx context.Context) (err error) {
			added, err = c.MemberAddAsLearner(ctx, []string{peer})
			return err
		}))
		l.process(i, cluster.Etcd(t, "3.5.9"), append(flags, "--initial-cluster-state", "existing")...)
		l.startAll()
		noError(t, cluster.Eventually(t, func(ctx context.Context) error {
			_, err := c.MemberPromote(ctx, added.Member.ID)
			return err
		}))
	}
	l.healthy()
	l.arrives([]string{"3.5", "3.6"}, "--verbose")
}

// TestRoute_oldV2Data takes v2 keys and entries, on which 3.6 and 3.7 exit, along the default route and back.
func TestRoute_oldV2Data(t *testing.T) {
	tier.Need(t, tier.Long)
	l := withV2Keys(t, "3.4")
	route := []string{"3.5", "3.6", "3.7"}
	code, out := l.to(route)
	if says(t, out, "block V2-KEYS"); code != 3 {
		t.Fatalf("--yes is no consent, but the exit code is %d\n%s", code, out)
	}
	l.arrives(route, "--remove-v2-keys", "--verbose")
	l.must("rollback", "--via", "theseus", "--yes")
	l.versions("3.4")
	l.hasV2Keys()
}

// TestRoute_v2APIOff removes keys that only the members' files show, by both routes.
func TestRoute_v2APIOff(t *testing.T) {
	tier.Need(t, tier.Long)
	for name, args := range map[string][]string{"etcd": nil, "Theseus": {"--via", "theseus"}} {
		t.Run(name, func(t *testing.T) {
			l := withV2Keys(t, "3.5")
			l.setV2API(false)
			l.arrives([]string{"3.6"}, append(args, "--remove-v2-keys")...)
			l.must("rollback", "--via", "theseus", "--yes")
			l.versions("3.5")
			l.setV2API(true)
			l.hasV2Keys()
		})
	}
}

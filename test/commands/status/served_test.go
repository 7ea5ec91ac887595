package status

import (
	"net/http"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

func TestProbeGoesThroughTheLogAndChangesNothing(t *testing.T) {
	short.SkipSlow(t)
	t.Parallel()
	for _, release := range []string{"3.2", "3.7"} {
		m := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, release)}).Members[0]
		before, err := m.Client().Status(t.Context(), m.ClientURL())
		must(t, err)
		says(t, startTop("--endpoints", m.ClientURL()), 0, "healthy")
		after, err := m.Client().Status(t.Context(), m.ClientURL())
		must(t, err)
		if after.RaftIndex <= before.RaftIndex || after.Header.Revision != before.Header.Revision {
			t.Errorf("%s: the status was %v, and is %v", release, before, after)
		}
	}
}

func TestMemberThatRefusesOrdinaryWritesIsNotHealthy(t *testing.T) {
	short.SkipSlow(t)
	t.Parallel()
	m := cluster.Prepare(t, cluster.Options{Binary: cluster.Etcd(t, "3.5")}).Members[0]
	m.Args = []string{"--max-request-bytes=2000"}
	m.Start()
	says(t, startTop("--endpoints", m.ClientURL()), 3, "writes fail", "request is too large")
}

func TestClusterWithPasswordsIsJudgedWithoutALogin(t *testing.T) {
	short.SkipSlow(t)
	t.Parallel()
	m := cluster.Prepare(t, cluster.Options{Binary: cluster.Etcd(t, "3.5")}).Members[0]
	m.Args = []string{"--quota-backend-bytes=1000000"}
	m.Start()
	m.WaitHealthy()
	ctl := func(words ...string) string {
		out, _ := run(t, append([]string{"ctl", "--endpoints", m.ClientURL()}, words...)...)
		return out
	}
	ctl("user", "add", "root:secret")
	ctl("auth", "enable")
	top := startTop("--endpoints", m.ClientURL())
	says(t, top, 0, "healthy", "not checked", "--user")
	eventually(t, func() error {
		return lacks(ctl("--user", "root:secret", "put", "key", strings.Repeat("x", 100_000)), []string{"space exceeded"})
	})
	says(t, top, 3, "NOSPACE")
}

func TestV2KeysThatNoAPIServes(t *testing.T) {
	short.SkipSlow(t)
	t.Parallel()
	c := cluster.Prepare(t, cluster.Options{Binary: cluster.Etcd(t, "3.5")})
	m := c.Members[0]
	m.Args = []string{"--enable-v2"}
	m.Start()
	m.WaitHealthy()
	r, err := http.PostForm(m.ClientURL()+"/v2/keys/queue", map[string][]string{"value": {"one"}})
	must(t, err)
	must(t, r.Body.Close())
	says(t, startTop("-f", inventoryOf(t, c)), 0, "healthy")
	m.Stop()
	m.Args = nil
	m.Start()
	says(t, startTop("-f", inventoryOf(t, c)), 3, "the v2 API is off", "--set enable-v2=true")
}

func TestMembersThatAForcedStartHasRemoved(t *testing.T) {
	short.SkipSlow(t)
	t.Parallel()
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.5"), Size: 2})
	all := c.Members
	for _, m := range all {
		m.Kill()
	}
	all[0].Args = []string{"--force-new-cluster"}
	all[0].Start()
	c.Members = all[:1]
	file := inventoryOf(t, c)
	c.Members = all
	says(t, startTop("-f", file), 3, "a forced start has removed "+all[1].Name, "--unset force-new-cluster")
}

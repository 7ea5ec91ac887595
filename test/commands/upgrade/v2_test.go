package upgrade

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"theseus/internal/ops/client/v2client"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// v2 returns a v2 client of the i-th member, counted from 0.
func (l *live) v2(i int) v2client.Client {
	return v2client.Client{Endpoint: l.inv.Members[i].Endpoint, HTTP: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
}

func (l *live) setV2(i int, key, value, ttl string) {
	l.t.Helper()
	params := url.Values{"value": {value}}
	if ttl != "" {
		params.Set("ttl", ttl)
	}
	if err := cluster.Eventually(l.t, func(ctx context.Context) error {
		_, err := l.v2(i).Key(ctx, http.MethodPut, key, params)
		return err
	}); err != nil {
		l.t.Fatalf("set %s at member %d: %v", key, i, err)
	}
}

func says(t *testing.T, out string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(out, part) {
			t.Errorf("%q is missing from:\n%s", part, out)
		}
	}
}

// TestV2_clientsAreNotCutOff: apply refuses every target that would stop serving a v2 client,
// and keeps the client working through an upgrade to one that does not.
func TestV2_clientsAreNotCutOff(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	l := start(t, cluster.Etcd(t, "3.3"), cluster.Theseus(t), nil)
	l.inv.Limits.Stall = "1m" // a busy machine is not the subject
	l.write()
	blocked := func(parts ...string) {
		t.Helper()
		code, out := l.run("apply", "-f", l.file, "--yes")
		if says(t, out, parts...); code != 3 {
			t.Fatalf("apply: exit code %d\n%s", code, out)
		}
	}

	// A watcher is a client, even of a store without keys.
	watch, err := http.Get(l.inv.Members[1].Endpoint + "/v2/keys/config?wait=true")
	if err != nil {
		t.Fatal(err)
	}
	blocked("block V2-CUT-OFF", "info V2-TRAFFIC", "1 watchers")
	watch.Body.Close()

	l.setV2(0, "/service/pg/leader", "pg1", "3000")
	l.target(cluster.Etcd(t, "3.4"))
	says(t, l.must("plan"), "--enable-v2=true")
	l.versions("3.3")

	l.target(cluster.Theseus(t))
	l.must("apply")
	l.versions("Theseus")
	for i := range l.inv.Members {
		l.setV2(i, "/service/pg/leader", "pg1", "3000")
	}

	l.setV2(0, "/caf\xe9", "not UTF-8", "")
	code, out := l.run("rollback", "-f", l.file, "--yes")
	if says(t, out, "--allow-garbled-v2-keys"); code != 3 {
		t.Errorf("rollback: exit code %d", code)
	}
	l.versions("Theseus")
}

// TestV2_rehearseAndFinish covers the rehearsal, and the v2 API after the version pin is gone.
func TestV2_rehearseAndFinish(t *testing.T) {
	tier.Need(t, tier.Long)
	l := start(t, cluster.Etcd(t, "3.3"), cluster.Theseus(t), nil)
	l.setV2(0, "/net/config", "10.0.0.0/8", "")
	l.setV2(0, "/net/lease", "node1", "3000")
	l.setV2(0, "/net/_hidden", "kept", "")
	l.must("rehearse")
	l.must("apply")
	l.must("finish", "--yes")
	out := l.must("check")
	if strings.Contains(out, "V2-BACKUP") {
		t.Errorf("Theseus returns its hidden keys, but:\n%s", out)
	}
	for i := range l.inv.Members {
		l.setV2(i, "/net/lease", "node2", "3000")
	}
}

// TestV2_rollbackToEtcd36 refuses to stop a member for an etcd that cannot open its v2 keys.
func TestV2_rollbackToEtcd36(t *testing.T) {
	tier.Need(t, tier.Long)
	l := prepare(t, "http")
	for i := 1; i <= 3; i++ {
		l.process(i, cluster.Etcd(t, "3.6"))
		l.inv.Members[i-1].Host.Env = []string{"ETCD_ENABLE_V2=true"}
	}
	l.target(cluster.Theseus(t))
	l.up()
	l.must("apply")
	l.setV2(0, "/new", "key", "")
	code, out := l.run("rollback", "-f", l.file)
	if code == 0 {
		t.Fatalf("rollback succeeded:\n%s", out)
	}
	l.versions("Theseus")
}

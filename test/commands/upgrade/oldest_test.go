package upgrade

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/client/v2client"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// startOldest starts three members of etcd 3.0 or 2.3 that have v2 keys and a Raft snapshot.
func startOldest(t *testing.T, release string) *live {
	t.Helper()
	l := prepare(t, "http")
	for i := 1; i <= 3; i++ {
		l.process(i, cluster.Etcd(t, release), "--snapshot-count", "20")
	}
	l.target(cluster.Theseus(t))
	l.startAll()
	l.await("/version", `"etcdcluster":"`+release)
	for i := range 30 {
		l.setV2(i%3, fmt.Sprint("/net/subnets/", i), "node", "3000")
	}
	l.setV2(0, "/net/config", "10.0.0.0/8", "")
	return l
}

// await waits until every member's response to a GET contains the text.
func (l *live) await(path, text string) {
	l.t.Helper()
	for i, m := range l.inv.Members {
		err := cluster.Eventually(l.t, func(ctx context.Context) error {
			reply, err := l.v2(i).Do(ctx, v2client.Request{Method: http.MethodGet, Path: path, Query: url.Values{"quorum": {"true"}}})
			if err == nil && !strings.Contains(string(reply.Body), text) {
				err = fmt.Errorf("%s lacks %s: %s", path, text, reply.Body)
			}
			return err
		})
		if err != nil {
			l.t.Fatalf("%s: %v", m.Name, err)
		}
	}
}

// TestOldest_onePass upgrades etcd 3.0 and 2.3, rolls a member back, and finishes.
func TestOldest_onePass(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for _, release := range []string{"2.3", "3.0"} {
		t.Run(release, func(t *testing.T) {
			if release == "2.3" {
				tier.Need(t, tier.Long)
			}
			t.Parallel()
			l := startOldest(t, release)
			if release == "3.0" {
				if _, err := l.client().Put(t.Context(), "v3", "kept"); err != nil {
					t.Fatal(err)
				}
			}
			l.must("apply")
			l.await("/version", `"theseus"`)
			l.setV2(0, "/net/config", "written by Theseus", "")
			says(t, l.must("rollback", "--member", "m2"), "m2           "+release)
			l.await("/v2/keys/net/config", "written by Theseus")
			l.must("apply")
			l.must("finish", "--yes")
			l.await("/v2/keys/net/config", "written by Theseus")
			put, err := l.client().Put(t.Context(), "v3", "new", clientv3.WithPrevKV())
			if err != nil || release == "3.0" && string(put.PrevKv.GetValue()) != "kept" {
				t.Errorf("a v3 write after finish: %v, %v", put, err)
			}
		})
	}
}

// TestOldest_everyVerb runs the rest of the tool against etcd 3.0 and 2.3.
func TestOldest_everyVerb(t *testing.T) {
	tier.Need(t, tier.Long)
	for _, release := range []string{"2.3", "3.0"} {
		t.Run(release, func(t *testing.T) {
			l := startOldest(t, release)
			if code, out := l.run("init", "--endpoints", l.inv.Members[0].Endpoint, "-o", "-"); !strings.Contains(out, l.inv.Members[2].Endpoint) {
				t.Errorf("init: exit code %d\n%s", code, out)
			}
			says(t, l.must("check"), "etcd "+release)
			l.must("plan")
			l.must("rehearse")
			l.must("apply")
			l.must("status")
			l.setV2(0, "/net/config", "written by Theseus", "")
			l.must("rollback")
			l.await("/version", `"etcdserver":"`+release)
			l.await("/v2/keys/net/config", "written by Theseus")
			l.must("apply", "--no-hold", "--yes")
			code, _ := l.run("rollback", "-f", l.file)
			if code != 3 {
				t.Errorf("rollback after the version has risen: exit code %d", code)
			}
		})
	}
}

// TestOldest_v2Auth upgrades etcd 2.3 with v2 authentication on and no rights for guests.
func TestOldest_v2Auth(t *testing.T) {
	tier.Need(t, tier.Long)
	l := startOldest(t, "2.3")
	l.await("/v2/auth/enable", `"enabled":false`) // 2.3 serves this API up to 500 ms after it has a cluster version
	for _, args := range []string{"user add root:pw", "auth enable", "-u root:pw role revoke guest -path /* -readwrite"} {
		cmd := exec.Command(cluster.Peer(t, "2.3", "etcdctl"), append([]string{"--endpoint", l.inv.Members[0].Endpoint}, strings.Fields(args)...)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("etcdctl %s: %v\n%s", args, err, out)
		}
	}
	if code, out := l.run("apply", "-f", l.file); code != 3 {
		t.Fatalf("apply without a login: exit code %d\n%s", code, out)
	}
	l.inv.V2.Auth.User, l.inv.V2.Auth.PasswordFile = "root", filepath.Join(l.dir, "password")
	if err := os.WriteFile(l.inv.V2.Auth.PasswordFile, []byte("pw\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	l.write()
	l.must("apply")
	l.must("finish", "--yes")
	l.await("/v2/keys/net/config", `"errorCode":110`)
}

// TestOldest_v3Auth upgrades etcd 3.0 with authentication on. A member that has restarted does not
// enforce it, which blocks the upgrade until it is enabled again.
func TestOldest_v3Auth(t *testing.T) {
	tier.Need(t, tier.Long)
	l := startOldest(t, "3.0")
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c := l.client()
	must(c.UserAdd(t.Context(), "root", "pw"))
	must(c.UserGrantRole(t.Context(), "root", "root"))
	must(c.AuthEnable(t.Context()))
	l.login.Username, l.login.Password = "root", "pw"
	must(l.client().Put(t.Context(), "v3", "kept"))
	l.inv.Auth.User, l.inv.Auth.PasswordFile = "root", filepath.Join(l.dir, "password")
	must(nil, os.WriteFile(l.inv.Auth.PasswordFile, []byte("pw\n"), 0o600))
	l.write()

	hosts, err := l.inv.Hosts()
	must(nil, err)
	must(nil, hosts["m2"].Stop(t.Context()))
	must(nil, hosts["m2"].Start(t.Context()))
	for _, h := range hosts {
		must(nil, h.Close())
	}
	l.healthy()
	code, out := l.run("apply", "-f", l.file)
	if says(t, out, "AUTH-LAPSED"); code != 3 {
		t.Fatalf("apply: exit code %d", code)
	}
	must(l.client().AuthEnable(t.Context()))
	closed := func(after string) {
		t.Helper()
		for _, m := range l.inv.Members {
			anonymous, err := l.inv.ClientAs("", "", []string{m.Endpoint})
			must(nil, err)
			if _, err := anonymous.Get(t.Context(), "v3", clientv3.WithSerializable()); !remote.Denied(err) {
				t.Errorf("after %s, %s answers a read without a login with: %v", after, m.Name, err)
			}
			must(nil, anonymous.Close())
		}
	}
	l.must("apply")
	l.must("rollback", "--member", "m2")
	closed("its rollback")
	l.must("rollback")
	closed("a rollback")
	l.must("apply")
	l.must("finish", "--yes")
	l.must("rollback", "--via", "snapshot", "--yes")
	closed("a rollback through a snapshot")
	if got, err := l.client().Get(t.Context(), "v3"); err != nil || len(got.Kvs) != 1 {
		t.Errorf("the v3 key: %v, %v", got, err)
	}
}

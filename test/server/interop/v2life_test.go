package interop

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/client/connect"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

func v2Create(t *testing.T, m *cluster.Member, key, form string) (index uint64) {
	t.Helper()
	v2CatchUp(t, m) // so that it knows the leader
	_, index = v2Want(t, m, http.StatusCreated, v2Call{method: "PUT", path: "/v2/keys" + key, body: form})
	return index
}

// v2Expires sets a key with a TTL at one member, and waits at each member for its end.
func v2Expires(t *testing.T, c *cluster.Cluster, at int) {
	t.Helper()
	index := v2Create(t, c.Members[at], "/lock", "value=a&ttl=1&prevExist=false")
	for _, m := range c.Members {
		body, _ := v2Want(t, m, http.StatusOK, v2Call{method: "GET", path: fmt.Sprint("/v2/keys/lock?wait=true&waitIndex=", index+1)})
		if !strings.HasPrefix(body, `{"action":"expire"`) {
			t.Fatalf("%s: %s", m.Name, body)
		}
	}
}

// v2Agree compares the members' trees and indexes, and what their histories have at an index.
func v2Agree(t *testing.T, c *cluster.Cluster, since uint64, has string) {
	t.Helper()
	must(t, cluster.Eventually(t, func(context.Context) error { // a member that has just started moves the index
		var first string
		for _, m := range c.Members {
			v2CatchUp(t, m)
			tree, index := v2Want(t, m, http.StatusOK, v2Call{method: "GET", path: "/v2/keys/?recursive=true&sorted=true"})
			event, _ := v2Want(t, m, http.StatusOK, v2Call{method: "GET", path: fmt.Sprint("/v2/keys/?recursive=true&wait=true&waitIndex=", since)})
			got := v2Times.ReplaceAllString(fmt.Sprint(index, " ", event, tree), "TTL")
			if first == "" {
				first = got
			}
			if got != first || !strings.Contains(tree, has) {
				return fmt.Errorf("%s has\n%s\nand %s, which should have %s:\n%s", m.Name, got, c.Members[0].Name, has, first)
			}
		}
		return nil
	}))
}

// v2BySnapshot has a member miss so many writes that the leader must send it a snapshot. It tries
// again if an election gives the cluster a leader that still has them.
func v2BySnapshot(t *testing.T, c *cluster.Cluster, behind *cluster.Member, theseusLeads bool, key string) {
	t.Helper()
	for attempt := range 3 {
		lead(t, c, theseusLeads)
		if v2FallBehind(t, c, behind, c.Members[c.Leader()], fmt.Sprint(key, attempt)) {
			return
		}
	}
	t.Fatalf("%s caught up without a snapshot", behind.Name)
}

func v2FallBehind(t *testing.T, c *cluster.Cluster, behind, leader *cluster.Member, key string) (bySnapshot bool) {
	t.Helper()
	behind.Stop()
	index := v2Create(t, leader, key, "value=missed&ttl=9000")
	const writers = 100
	each, cli := 2, leader.Client()
	if !leader.Binary.Ours() {
		each = 57 // etcd keeps 5,000 entries before its last snapshot
	}
	var wg sync.WaitGroup
	for range writers {
		wg.Go(func() {
			for range each {
				if err := cluster.Eventually(t, func(ctx context.Context) error { _, err := cli.Put(ctx, "filler", ""); return err }); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	before := strings.Count(behind.Log(), "applying snapshot")
	behind.Start()
	behind.WaitHealthy()
	v2Agree(t, c, index, key)
	return strings.Count(behind.Log(), "applying snapshot") > before
}

// TestV2Upgrade takes a cluster with v2 keys from etcd 3.3 to Theseus with unchanged flags.
func TestV2Upgrade(t *testing.T) {
	t.Parallel()
	etcd, ours := cluster.Etcd(t, "3.3"), cluster.Theseus(t)
	c := v2Cluster(t, cluster.Options{Size: 3, Binary: etcd, Args: []string{"--snapshot-count", "500"}})
	m := c.Members
	first := v2Create(t, m[1], "/dir/old", "value=etcd")
	grantPin(t, m[1], 9000)
	v2TakeOver(t, m[0], "--snapshot-catchup-entries", "10", "--snapshot-count", "20")
	v2Agree(t, c, first, "/dir/old")

	lead(t, c, true)
	v2Expires(t, c, 1) // a key of an etcd member, under Theseus
	v2BySnapshot(t, c, m[2], true, "/from-theseus")
	lead(t, c, false)
	v2Expires(t, c, 0)
	v2BySnapshot(t, c, m[0], false, "/from-etcd")

	last := v2Create(t, m[0], "/back", "value=theseus")
	replace(t, m[0], etcd)
	v2Agree(t, c, last, "/back")

	for _, member := range m {
		replace(t, member, ours)
	}
	_, err := connect.EndPin(t.Context(), clientv3.RetryLeaseClient(m[0].Client()))
	must(t, err)
	waitVersions(t, c, "3.7")
	v2Create(t, m[1], "/finished", "dir=true&ttl=9000")
	v2Want(t, m[1], http.StatusOK, v2Call{method: "PUT", path: "/v2/keys/finished", body: "dir=true&ttl=8000&prevExist=true"})
	for _, member := range m {
		member.Kill()
	}
	for _, member := range m {
		member.Start()
	}
	c.WaitHealthy()
	v2Agree(t, c, last, "/finished")
	v2Expires(t, c, 2)

	swap(m[0], ours, "--enable-v2=false")
	m[0].WaitHealthy()
	v2Want(t, m[0], http.StatusNotFound, v2Call{method: "GET", path: "/v2/keys/"})
	if body, _ := v2Want(t, m[0], http.StatusOK, v2Call{method: "GET", path: "/v2/theseus/store"}); !strings.Contains(body, `"/1/dir/old"`) {
		t.Errorf("the export lacks the keys: %.500s", body)
	}
	v2Want(t, m[0], http.StatusOK, v2Call{method: "DELETE", path: "/v2/theseus/keys/dir/old"})
	v2Want(t, m[0], http.StatusCreated, v2Call{method: "PUT", path: "/v2/theseus/keys/dir/old", body: "value=back"})
}

// TestV2Downgrade gives v2 data that was written at the newest cluster version to an older etcd.
func TestV2Downgrade(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for _, minor := range []string{"3.5", "3.4"} {
		t.Run(minor, func(t *testing.T) {
			t.Parallel()
			etcd := cluster.Etcd(t, minor)
			c := v2Cluster(t, cluster.Options{Size: 3, Args: []string{"--enable-v2"}})
			waitVersions(t, c, "3.7")
			first := v2Create(t, c.Members[0], "/before", "value=v")
			lower(t, c, c.Client(), minor)
			v2Create(t, c.Members[0], "/after", "value=v")
			for _, m := range c.Members {
				replace(t, m, etcd)
				v2Agree(t, c, first, "/after")
			}
		})
	}
}

// TestV2Recovery: v2 data outlasts --force-new-cluster and reaches a new member in a snapshot of
// more than 64 MiB. A copy of the database alone starts with an empty v2 store.
func TestV2Recovery(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := v2Cluster(t, cluster.Options{Args: []string{"--enable-v2", "--snapshot-count", "20", "--snapshot-catchup-entries", "5"}})
	m := c.Members[0]
	waitVersions(t, c, "3.7")
	for i := range 70 {
		v2Create(t, m, fmt.Sprint("/_large/", i), "value="+strings.Repeat("v", 1<<20))
	}
	last := v2Create(t, m, "/last", "value=v")
	m.Stop() // after a kill, --force-new-cluster drops the entries whose commit was not yet recorded
	m.Args = []string{"--force-new-cluster"}
	m.Start()
	m.WaitHealthy()
	joined := c.Join(m.Binary, false)
	joined.WaitHealthy()
	v2Agree(t, c, last, "/last")
	v2Want(t, joined, http.StatusOK, v2Call{method: "HEAD", path: "/v2/keys/_large/0"})

	file, restored := filepath.Join(t.TempDir(), "db"), cluster.Prepare(t, cluster.Options{Args: []string{"--enable-v2"}}).Members[0]
	run(t, m.Binary.Path, "ctl", "--endpoints", m.ClientURL(), "snapshot", "save", file)
	run(t, cluster.Peer(t, "3.7", "etcdutl"), "snapshot", "restore", file, "--data-dir", restored.Dir, "--name", restored.Name,
		"--initial-cluster", restored.Name+"="+restored.PeerURL(), "--initial-advertise-peer-urls", restored.PeerURL())
	restored.Start()
	restored.WaitHealthy()
	v2Create(t, restored, "/last", "value=new")
	v2TakeOver(t, restored)
	v2Want(t, restored, http.StatusOK, v2Call{method: "GET", path: "/v2/keys/last"})
}

// TestV2Certificates logs in with client certificates, and watches over HTTP/2.
func TestV2Certificates(t *testing.T) {
	t.Parallel()
	a, m := cluster.NewAuthority(t), cluster.Prepare(t, cluster.Options{Scheme: "https"}).Members[0]
	host := strings.TrimSuffix(strings.TrimPrefix(m.ClientURL(), "https://"), ":2379")
	a.Issue(host, "", 2, host)
	a.Issue("root", "root", 3)
	a.Issue("stranger", "stranger", 4)
	m.Args = []string{"--enable-v2", "--bcrypt-cost", "4", "--peer-auto-tls", "--client-cert-auth",
		"--cert-file", a.Path(host + ".pem"), "--key-file", a.Path(host + ".key"), "--trusted-ca-file", a.Path("ca.pem")}
	m.Start()
	send := func(as string, status int, method, path, body string) (resp *http.Response) {
		t.Helper()
		transport := &http.Transport{TLSClientConfig: a.Client(as), ForceAttemptHTTP2: true}
		t.Cleanup(transport.CloseIdleConnections)
		must(t, cluster.Eventually(t, func(context.Context) error { // until the member has started
			req, err := http.NewRequestWithContext(t.Context(), method, m.ClientURL()+path, strings.NewReader(body))
			if err == nil {
				resp, err = transport.RoundTrip(req)
			}
			if err == nil && resp.StatusCode == http.StatusServiceUnavailable {
				return errors.Join(errors.New(resp.Status), resp.Body.Close())
			}
			return err
		}))
		t.Cleanup(func() { resp.Body.Close() })
		if resp.StatusCode != status || resp.ProtoMajor != 2 {
			t.Fatalf("%s %s as %s: %s %s, want %d", method, path, as, resp.Proto, resp.Status, status)
		}
		return resp
	}
	send("root", http.StatusCreated, "PUT", "/v2/auth/users/root", `{"user":"root","password":"p"}`)
	send("root", http.StatusOK, "PUT", "/v2/auth/enable", "")
	send("root", http.StatusOK, "DELETE", "/v2/auth/roles/guest", "")
	send("stranger", http.StatusUnauthorized, "PUT", "/v2/keys/k?value=v", "")
	watch := send("root", http.StatusOK, "GET", "/v2/keys/k?wait=true&stream=true", "")
	send("root", http.StatusCreated, "PUT", "/v2/keys/k?value=v", "")
	if line, err := bufio.NewReader(watch.Body).ReadString('\n'); err != nil || !strings.Contains(line, `"value":"v"`) {
		t.Errorf("the watch got %q, %v", line, err)
	}
}

// TestV2StaysOff: without the flag, there is no v2 API where the previous release had none or
// nobody used it.
func TestV2StaysOff(t *testing.T) {
	t.Parallel()
	for name, releases := range map[string][]string{"no keys": {"3.3"}, "keys that 3.4 no longer served": {"3.3", "3.4"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, releases[0])})
			m := c.Members[0]
			for _, minor := range releases[1:] {
				v2Create(t, m, "/old", "value=v")
				replace(t, m, cluster.Etcd(t, minor))
				awaitClusterVersion(t, m, minor+".0")
			}
			replace(t, m, cluster.Theseus(t))
			waitVersions(t, c, "3.7")
			v2Want(t, m, http.StatusNotFound, v2Call{method: "GET", path: "/v2/members"})
		})
	}
}

// TestV2FirstUse starts to use v2 in a cluster of the newest version, removes the data again, and
// gives a directory to etcd 3.7, which any v2 entry would crash.
func TestV2FirstUse(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	etcd := cluster.Etcd(t, "3.7")
	c := v2Cluster(t, cluster.Options{Size: 3, MemberOf: func(int) []string { return []string{"--enable-v2", "--bcrypt-cost", "4"} }})
	m := c.Members
	waitVersions(t, c, "3.7")
	learns := func(line string) { // a poll of the members can time out, and is then repeated
		t.Helper()
		must(t, cluster.Eventually(t, func(context.Context) error {
			if !strings.Contains(m[0].Log(), line) {
				return fmt.Errorf("%s has not logged %q", m[0].Name, line)
			}
			return nil
		}))
	}
	replace(t, m[2], etcd)
	learns("applying entries by the rules of an etcd release")
	v2CatchUp(t, m[0])
	if body, _ := v2Want(t, m[0], http.StatusInternalServerError, v2Call{method: "PUT", path: "/v2/keys/a"}); !strings.Contains(body, "etcd 3.6 or later") {
		t.Fatal(body)
	}
	v2TakeOver(t, m[2], "--enable-v2") // it has lost count of the membership's changes
	learns("no longer applying entries by the rules of an etcd release")
	first := v2Create(t, m[0], "/a", "value=v")
	v2Want(t, m[1], http.StatusCreated, v2Call{method: "PUT", path: "/v2/auth/users/u", body: `{"user":"u","password":"p"}`})
	v2Agree(t, c, first, "/a")
	m[2].Kill()
	m[2].Start()
	m[2].WaitHealthy()
	v2Agree(t, c, first, "/a")

	v2Want(t, m[2], http.StatusOK, v2Call{method: "DELETE", path: "/v2/theseus/auth"})
	r := v2Open(t, m[2], v2Call{method: "DELETE", path: "/v2/keys/a"})
	r.rest(t)
	last, err := strconv.ParseUint(r.Header.Get("X-Raft-Index"), 10, 64)
	must(t, err)
	must(t, cluster.Eventually(t, func(context.Context) error {
		snapshots, err := filepath.Glob(filepath.Join(m[2].Dir, "member/snap/*.snap"))
		if err == nil && (len(snapshots) == 0 || snapshots[len(snapshots)-1][len(snapshots[0])-21:] < fmt.Sprintf("%016x", last)) {
			err = errors.New("no snapshot covers the v2 entries")
		}
		return err
	}))
	replace(t, m[2], etcd)
	v2CatchUp(t, m[2])
}

// TestV2Members changes the membership through the v2 API, and reads the statistics.
func TestV2Members(t *testing.T) {
	t.Parallel()
	c := v2Cluster(t, cluster.Options{Size: 3, Args: []string{"--enable-v2", "--strict-reconfig-check=false"}})
	m := c.Members[c.Leader()]
	urls := func(port string) string { return `{"peerURLs":["http://` + cluster.FreeHost(t) + `:` + port + `"]}` }
	first := urls("2380")
	body, _ := v2Want(t, m, http.StatusCreated, v2Call{method: "POST", path: "/v2/members", body: first})
	var added struct{ ID string }
	must(t, json.Unmarshal([]byte(body), &added))
	path := "/v2/members/" + added.ID
	v2Want(t, m, http.StatusConflict, v2Call{method: "PUT", path: path, body: `{"peerURLs":["` + m.PeerURL() + `"]}`})
	v2Want(t, m, http.StatusNoContent, v2Call{method: "PUT", path: path, body: urls("2399")})
	if body, _ := v2Want(t, m, http.StatusOK, v2Call{method: "GET", path: "/v2/members"}); !strings.Contains(body, ":2399") {
		t.Errorf("after the update: %s", body)
	}
	v2Want(t, m, http.StatusNoContent, v2Call{method: "DELETE", path: path})
	v2Want(t, m, http.StatusGone, v2Call{method: "DELETE", path: path})

	v2Create(t, m, "/k", "value=v")
	for path, want := range map[string]string{"self": `"state":"StateLeader"`, "leader": `"latency":{"current":`, "store": `"setsSuccess":1,`} {
		if body, _ := v2Want(t, m, http.StatusOK, v2Call{method: "GET", path: "/v2/stats/" + path}); !strings.Contains(body, want) || strings.Contains(body, `"sendAppendRequestCnt":0`) {
			t.Errorf("%s: %s", path, body)
		}
	}
}

// TestV2Limits: oversized requests and a full store are refused, and so is whoever lacks a permission.
func TestV2Limits(t *testing.T) {
	t.Parallel()
	m := v2Cluster(t, cluster.Options{Args: []string{"--enable-v2", "--max-request-bytes", "100000", "--quota-backend-bytes", "1000000", "--bcrypt-cost", "4"}}).Members[0]
	put := func(status int, key string, bytes int) {
		t.Helper()
		v2Want(t, m, status, v2Call{method: "PUT", path: "/v2/keys" + key, body: "value=" + strings.Repeat("v", bytes)})
	}
	put(http.StatusRequestEntityTooLarge, "/a", 10<<20)
	put(http.StatusCreated, "/a", 900_000) // --max-request-bytes does not apply
	put(http.StatusBadRequest, strings.Repeat("/d", 300), 1)
	put(http.StatusOK, "/a", 390_000)
	put(http.StatusCreated, "/b", 390_000)
	put(http.StatusInsufficientStorage, "/c", 390_000)
	put(http.StatusOK, "/b", 1)
	put(http.StatusCreated, "/c", 390_000)

	v2Want(t, m, http.StatusCreated, v2Call{method: "PUT", path: "/v2/auth/users/root", body: `{"user":"root","password":"p"}`})
	v2Want(t, m, http.StatusOK, v2Call{method: "PUT", path: "/v2/auth/enable"})
	v2Want(t, m, http.StatusMovedPermanently, v2Call{method: "GET", path: "/v2/keys/%2e%2e/2/users/root"})
	v2Want(t, m, http.StatusUnauthorized, v2Call{method: "GET", path: "/v2/theseus/store"})
	v2Want(t, m, http.StatusUnauthorized, v2Call{method: "DELETE", path: "/v2/theseus/auth"})
	v2Want(t, m, http.StatusUnauthorized, v2Call{method: "DELETE", path: "/v2/theseus/keys/b"})
	v2Want(t, m, http.StatusOK, v2Call{method: "GET", path: "/v2/theseus/store", login: "root:p"})
	watch := v2Open(t, m, v2Call{method: "GET", path: "/v2/keys/b?wait=true&stream=true"})
	v2Want(t, m, http.StatusOK, v2Call{method: "DELETE", path: "/v2/auth/roles/guest", login: "root:p"})
	v2Want(t, m, http.StatusOK, v2Call{method: "PUT", path: "/v2/keys/b", body: "value=secret", login: "root:p"})
	if body := watch.rest(t); body != "" {
		t.Errorf("a watch that lost its permission got %s", body)
	}
	v2Want(t, m, http.StatusOK, v2Call{method: "PUT", path: "/v2/auth/users/root", body: `{"user":"root","password":"new"}`, login: "root:p"})
	v2Want(t, m, http.StatusUnauthorized, v2Call{method: "GET", path: "/v2/keys/b", login: "root:p"})

	v2Want(t, m, http.StatusOK, v2Call{method: "DELETE", path: "/v2/auth/enable", login: "root:new"})
	enableRoot(t, m)
	v2Want(t, m, http.StatusUnauthorized, v2Call{method: "GET", path: "/v2/theseus/store"})
	v2Want(t, m, http.StatusUnauthorized, v2Call{method: "POST", path: "/v2/members", body: `{"peerURLs":["http://127.0.0.1:1"]}`})
}

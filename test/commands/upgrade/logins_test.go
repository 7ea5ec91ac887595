package upgrade

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestLogins_namedUntilFinish follows a client without a login, and the tool's own, through a migration.
func TestLogins_namedUntilFinish(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	l := startWithAuth(t, cluster.Etcd(t, "3.4"), password, "http")
	l.awaitClusterVersion("3.4")
	says(t, l.must("apply", "--yes"), "LOGINS-END")
	says(t, l.must("status"), "use_proxies")
	if !l.listsMembers(0) || !l.listsMembers(1) {
		t.Fatal("the member list is refused while pinned")
	}
	const named = "127.0.0.1: member list with no login, 2 so far"
	says(t, l.must("status"), named)
	says(t, l.must("finish", "--dry-run"), named)
	says(t, l.must("finish", "--yes"), named, "use_proxies")
	if l.listsMembers(0) {
		t.Error("the member list is served without the pin")
	}
}

// listsMembers reports whether a member serves the member list without a login.
func (l *live) listsMembers(member int) bool {
	r, err := http.Post(l.inv.Members[member].Endpoint+"/v3/cluster/member/list", "", strings.NewReader("{}"))
	noError(l.t, err)
	defer r.Body.Close()
	return r.StatusCode == http.StatusOK
}

// TestLogins_singleMember has a member that never runs beside etcd, and restarts it under the pin.
func TestLogins_singleMember(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	l := prepare(t, "http")
	l.process(1, cluster.Etcd(t, "3.4"), "--bcrypt-cost", "4", "--initial-cluster", "m1=http://"+l.net+".1:2380")
	l.target(cluster.Theseus(t))
	l.up()
	l.authOn("root", "pw")
	l.must("apply", "--yes")
	login, err := l.client().Authenticate(t.Context(), "root", "pw")
	noError(t, err)
	l.restartAll(func() {})
	l.healthy()
	if !l.listsMembers(0) {
		t.Error("the member list is refused while pinned")
	}
	once, err := clientv3.New(clientv3.Config{Endpoints: l.inv.Endpoints(), Token: login.Token})
	noError(t, err)
	defer once.Close()
	_, err = once.Put(t.Context(), "k", "v")
	noError(t, err)
	l.must("rollback", "--yes")
	l.versions("3.4")
}

// TestPatroni_passwords: PostgreSQL under Patroni's v3 backend takes writes after a migration from
// Debian's etcd, a total outage and a rollback. With the remedy that finish names, it needs no pin.
func TestPatroni_passwords(t *testing.T) {
	tier.Need(t, tier.Long)
	l := startWithAuth(t, cluster.Etcd(t, "3.4"), password, "http")
	l.awaitClusterVersion("3.4")
	l.addUser("patroni", "/service/")
	const backend = `etcd3: {hosts: "%s", username: patroni, password: patroni, use_proxies: %t}`
	primary := startPatroni(l, "pg1", 11, fmt.Sprintf(backend, l.addresses(), false))
	primary.await("create table steps (name text)", "CREATE TABLE")
	writes := func(p *patroni, step string) {
		t.Helper()
		p.await("insert into steps values ('"+step+"')", "INSERT 0 1")
		p.renews()
	}
	undisturbed := func(verb string) {
		t.Helper()
		started, err := primary.sql(t.Context(), "select pg_postmaster_start_time()")
		noError(t, err)
		l.must(verb, "--yes")
		writes(primary, verb)
		if now, err := primary.sql(t.Context(), "select pg_postmaster_start_time()"); now != started {
			t.Fatalf("%s: the primary was restarted or demoted: %s, %v", verb, now, err)
		}
	}
	outage := func(p *patroni) {
		t.Helper()
		l.restartAll(func() { p.await("select pg_is_in_recovery()", "t") })
		writes(p, "outage")
	}

	undisturbed("apply")
	outage(primary)
	undisturbed("rollback")
	l.versions("3.4")
	undisturbed("apply")

	l.must("finish", "--yes")
	standby := startPatroni(l, "pg2", 12, fmt.Sprintf(backend, l.addresses(), true))
	standby.await("select count(*), pg_is_in_recovery() from steps", "4|t")
	primary.kill()
	writes(standby, "failover")
	outage(standby)
}

// addUser adds a user whose password is its name, and who may read and write below a prefix.
func (l *live) addUser(name, prefix string) {
	c := l.client()
	ctx := l.t.Context()
	_, err := c.UserAdd(ctx, name, name)
	noError(l.t, err)
	_, err = c.RoleAdd(ctx, name)
	noError(l.t, err)
	both := clientv3.PermissionType(clientv3.PermReadWrite)
	_, err = c.RoleGrantPermission(ctx, name, prefix, clientv3.GetPrefixRangeEnd(prefix), both)
	noError(l.t, err)
	_, err = c.UserGrantRole(ctx, name, name)
	noError(l.t, err)
}

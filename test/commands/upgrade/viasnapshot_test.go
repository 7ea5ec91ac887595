package upgrade

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// migratedFrom returns three members that have left an etcd release for Theseus, for good. Up to 3.3, they
// have a v2 key.
func migratedFrom(t *testing.T, release string) *live {
	t.Helper()
	l := start(t, cluster.Etcd(t, release), cluster.Theseus(t), nil)
	if cluster.Etcd(t, release).Minor() <= 3 {
		l.setV2(0, "/net/config", "10.0.0.0/8", "")
	}
	l.must("apply", "--yes", "--no-hold")
	return l
}

// fillWithHistory writes keys with a history, a lease and a compaction that ends at a deletion.
func (l *live) fillWithHistory() {
	l.t.Helper()
	ctx, c := l.t.Context(), l.client()
	lease, err := c.Grant(ctx, 3000)
	noError(l.t, err)
	for i := range 6 {
		_, err := c.Put(ctx, fmt.Sprint("app/", i%3), fmt.Sprint(i))
		noError(l.t, err)
	}
	gone, err := c.Delete(ctx, "app/0")
	noError(l.t, err)
	_, err = c.Compact(ctx, gone.Header.Revision, clientv3.WithCompactPhysical())
	noError(l.t, err)
	_, err = c.Put(ctx, "app/leased", "x", clientv3.WithLease(lease.ID))
	noError(l.t, err)
}

// appKeys returns each member's keys below app/, with their revisions and leases, and the cluster's ID.
func (l *live) appKeys() (all []string) {
	l.t.Helper()
	for _, m := range l.inv.Members {
		c := l.client(m.Endpoint)
		noError(l.t, cluster.Eventually(l.t, func(ctx context.Context) error {
			got, err := c.Get(ctx, "app/", clientv3.WithPrefix())
			if err == nil {
				all = append(all, fmt.Sprint(got.Header.ClusterId, got.Kvs))
			}
			return err
		}))
	}
	return all
}

func (l *live) hasAppKeys(want []string) {
	l.t.Helper()
	if diff := cmp.Diff(want, l.appKeys()); diff != "" {
		l.t.Fatal(diff)
	}
}

// addLogins enables authentication, with root for the tool and the test, and app for the keys below app/.
func (l *live) addLogins() {
	l.t.Helper()
	ctx, c := l.t.Context(), l.client()
	for _, name := range []string{"root", "app"} {
		_, err := c.UserAdd(ctx, name, name+"-secret")
		noError(l.t, err)
		_, err = c.RoleAdd(ctx, name)
		noError(l.t, err)
		_, err = c.UserGrantRole(ctx, name, name)
		noError(l.t, err)
	}
	_, err := c.UserAddWithOptions(ctx, "robot", "", &clientv3.UserAddOptions{NoPassword: true})
	noError(l.t, err)
	_, err = c.RoleGrantPermission(ctx, "app", "app/", "app0", clientv3.PermissionType(clientv3.PermReadWrite))
	noError(l.t, err)
	_, err = c.AuthEnable(ctx)
	noError(l.t, err)
	l.login.Username, l.login.Password = "root", "root-secret"
	l.inv.Auth.User = "root"
	l.inv.Auth.PasswordFile = filepath.Join(l.dir, "password")
	noError(l.t, os.WriteFile(l.inv.Auth.PasswordFile, []byte(l.login.Password), 0o600))
	l.write()
}

func TestViaSnapshot_everyEtcdServesTheResult(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for _, minor := range []int{0, 3, 6} { // TestRebuiltData_everyEtcdServesIt has all
		release := fmt.Sprint("3.", minor)
		t.Run(release, func(t *testing.T) {
			l := migratedFrom(t, release)
			l.fillWithHistory()
			l.addLogins()
			before := l.appKeys()

			out := l.must("rollback", "--via", "snapshot", "--yes")
			if warned := strings.Contains(out, `"robot"`); warned != (minor < 4) {
				t.Errorf("the user without a password is named: %t\n%s", warned, out)
			}
			l.versions(release + ".")
			l.awaitClusterVersion(release)
			l.hasAppKeys(before)
			if minor <= 3 {
				l.await("/v2/keys/net/config", "10.0.0.0/8")
			}
			if aside, _ := filepath.Glob(filepath.Join(l.dir, "m?", "data", ".theseus-aside-*", "member", "snap", "db")); len(aside) != 3 {
				t.Errorf("the old databases are %q", aside)
			}
			l.leaseAndLoginWork(minor > 0)
		})
	}
}

// leaseAndLoginWork revokes the lease of fillWithHistory as the user app.
func (l *live) leaseAndLoginWork(enforced bool) {
	l.t.Helper()
	l.login.Username, l.login.Password = "app", "app-secret"
	ctx, app := l.t.Context(), l.client(l.inv.Members[0].Endpoint)
	if _, err := app.Put(ctx, "other", "x"); enforced && err == nil {
		l.t.Error("app may write outside its prefix")
	}
	leased, err := app.Get(ctx, "app/leased")
	noError(l.t, err)
	_, err = app.Revoke(ctx, clientv3.LeaseID(leased.Kvs[0].Lease))
	noError(l.t, err)
	if got, err := app.Get(ctx, "app/leased"); err != nil || got.Count != 0 {
		l.t.Errorf("after the revocation: %v, %v", got, err)
	}
}

package recovery_test

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/commands/clusterops"
	"theseus/test/harness/tier"
)

// firstPassword is the one that the clients of a test cluster log in with.
const firstPassword = "secret"

var reset = []string{"reset-password", "--new-password-file", "new-password"}

// losePassword changes root's password to one that neither the inventory nor the test's clients know.
func losePassword(t *testing.T, c *clusterops.Cluster) {
	t.Helper()
	_, err := c.Client().UserChangePassword(t.Context(), "root", "forgotten")
	check(t, errors.Join(err,
		os.WriteFile(filepath.Join(c.Dir, "password"), []byte("a wrong guess"), 0o600),
		os.WriteFile(filepath.Join(c.Dir, "new-password"), []byte(firstPassword+"\n"), 0o600)))
}

// addWriter adds a user who may write every key, and returns a function that logs in as that user.
func addWriter(t *testing.T, c *clusterops.Cluster) (login func() *clientv3.Client) {
	t.Helper()
	root, ctx := c.Client(), t.Context()
	_, roleErr := root.RoleAdd(ctx, "writer")
	_, grantErr := root.RoleGrantPermission(ctx, "writer", "\x00", "\x00", clientv3.PermissionType(clientv3.PermReadWrite))
	_, userErr := root.UserAdd(ctx, "ann", "her own")
	_, err := root.UserGrantRole(ctx, "ann", "writer")
	check(t, errors.Join(roleErr, grantErr, userErr, err))
	c.Healthy(all...)
	return func() *clientv3.Client {
		ann, err := clientv3.New(clientv3.Config{Endpoints: root.Endpoints(), Username: "ann", Password: "her own"})
		check(t, err)
		t.Cleanup(func() { _ = ann.Close() })
		return ann
	}
}

func TestResetPassword(t *testing.T) {
	t.Parallel()
	tier.Need(t, tier.Long)
	for _, s := range []setup{{}, {killed: true}, {etcd: "3.4"}, {etcd: "3.5"}, {etcd: "3.7"}} {
		t.Run(s.String(), func(t *testing.T) {
			c := s.start(t, clusterops.Options{Auth: true})
			login := addWriter(t, c)
			ann := login()
			lease, err := ann.Grant(t.Context(), 600)
			check(t, err)
			first := put(t, ann, "key", "first")
			losePassword(t, c)
			last := put(t, ann, "key", "last", clientv3.WithLease(lease.ID))

			s.run(c, reset...)
			c.Healthy(all...)
			// After any restart, etcd 3.4 rejects the logins of a client that still has a token.
			if next := put(t, login(), "after", "1"); next != last+1 {
				t.Errorf("revision %d follows %d", next, last)
			}
			root := c.Client()
			want(t, root, "key", "first", clientv3.WithRev(first))
			if left, err := root.TimeToLive(t.Context(), lease.ID, clientv3.WithAttachedKeys()); err != nil || len(left.Keys) != 1 {
				t.Errorf("the lease: %+v, %v", left, err)
			}
			c.MustRun(append(reset, "--yes")...)
			wantNoCopies(t, c)
			wantNowhere(t, filepath.Join(c.Dir, "upgrade-test"), firstPassword)
		})
	}
}

func wantNowhere(t *testing.T, dir, text string) {
	t.Helper()
	check(t, filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		content, err := os.ReadFile(name)
		if bytes.Contains(content, []byte(text)) {
			t.Errorf("%s contains %q", name, text)
		}
		return err
	}))
}

func TestResetPasswordNeedsEveryAcknowledgedWrite(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Auth: true})
	put(t, c.Client(), "key", "value")
	c.Healthy(all...)
	losePassword(t, c)
	c.Exits(2, "reset-password", "typed-here")
	c.Exits(1, "reset-password", "--new-password-file", "cluster.yaml")
	c.Member("m2").Wipe()
	c.Member("m3").Wipe()
	c.Exits(3, append(reset, "--yes")...)
	c.Exits(4, "recover", "--yes")
	c.MustRun(append(reset, "--yes")...)
	want(t, c.Client(), "key", "value")
}

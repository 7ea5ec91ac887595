package backup_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/objectstore"
	"theseus/internal/statemachine/auth"
	"theseus/internal/statemachine/authstate"
	"theseus/internal/storage/backend"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

var cheapPasswords = []string{"--bcrypt-cost", "4"}

// okay returns a function that takes the results of a call, and fails the test on its error.
func okay(t *testing.T) func(any, error) {
	return func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
}

func login(t *testing.T, endpoint, user, password string) (*clientv3.Client, error) {
	cli, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Username: user, Password: password, DialTimeout: time.Minute, Logger: zap.NewNop()})
	if err == nil {
		t.Cleanup(func() { _ = cli.Close() })
	}
	return cli, err
}

// enableAuth turns authentication on, and returns root's client of the endpoint.
func enableAuth(t *testing.T, cli *clientv3.Client, endpoint string) *clientv3.Client {
	t.Helper()
	ctx, ok := t.Context(), okay(t)
	ok(cli.UserAdd(ctx, "root", "secret"))
	ok(cli.UserGrantRole(ctx, "root", "root"))
	ok(cli.AuthEnable(ctx))
	root, err := login(t, endpoint, "root", "secret")
	ok(root, err)
	return root
}

// runProcess starts theseus backup run as root, and returns its lines and a function that kills it.
func runProcess(t *testing.T, c *cluster.Cluster, flags ...string) (told chan string, kill func()) {
	t.Helper()
	password := filepath.Join(t.TempDir(), "password")
	okay(t)(nil, os.WriteFile(password, []byte("secret\n"), 0o600))
	run := exec.Command(cluster.Theseus(t).Path, append([]string{"backup", "run", "--endpoints", strings.Join(c.Endpoints(), ","),
		"--backup-lag", "50ms", "--user", "root", "--password-file", password}, flags...)...)
	out, err := run.StdoutPipe()
	okay(t)(out, err)
	run.Stderr = run.Stdout
	okay(t)(nil, run.Start())
	told = make(chan string, 1000)
	var reader sync.WaitGroup
	reader.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			t.Log(lines.Text())
			select {
			case told <- lines.Text():
			default:
			}
		}
	})
	kill = sync.OnceFunc(func() {
		_ = run.Process.Kill()
		reader.Wait()
		_ = run.Wait()
	})
	t.Cleanup(kill)
	return told, kill
}

// archived waits until the latest state of the archive has the cluster's users, roles and keys.
func archived(t *testing.T, url string, cli *clientv3.Client) backup.Located {
	t.Helper()
	st, err := cli.AuthStatus(t.Context())
	okay(t)(st, err)
	now, err := cli.Get(t.Context(), "k")
	okay(t)(now, err)
	want := authstate.Version{Revision: st.AuthRevision, Enabled: st.Enabled}
	var at backup.Located
	okay(t)(nil, cluster.Eventually(t, func(ctx context.Context) error {
		if at, err = backup.Locate(ctx, url, "", backup.Point{}); err == nil && (at.Auth.Version != want || at.Revision != now.Header.Revision) {
			return fmt.Errorf("the archive has revision %d and %s; want %d and %+v", at.Revision, at.Auth, now.Header.Revision, want)
		}
		return err
	}))
	wantEnd(t, url, at)
	return at
}

// restoredAuth restores a snapshot and describes its users and roles.
func restoredAuth(t *testing.T, o backup.RewindOptions) string {
	t.Helper()
	o.File = filepath.Join(t.TempDir(), "snapshot.db")
	okay(t)(backup.Rewind(t.Context(), o))
	b, err := backend.Open(backend.Options{Path: o.File, ReadOnly: true})
	okay(t)(b, err)
	defer func() { _ = b.Close() }()
	s, err := auth.Open(b)
	okay(t)(s, err)
	return fmt.Sprint(s.Users(), s.Roles(), s.Enabled())
}

// TestAuthChanges changes users and roles under a real backup process with an encrypted archive:
// while it runs, after its member has died, and while it is down.
func TestAuthChanges(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 3, Args: cheapPasswords})
	cli, ctx, ok := c.Client(2), t.Context(), okay(t)
	dir, key := t.TempDir(), identityFile(t)
	url, flags := objectstore.URLOf(dir, nil, key), []string{"--archive", dir, "--identity", key}
	ok(cli.UserAdd(ctx, "early", "pw"))
	told, kill := runProcess(t, c, flags...)
	hear(t, told, "full backup etcd")
	full := archived(t, url, cli).Backup
	time.Sleep(time.Until(full.Taken.Add(time.Second))) // the first time that the archive covers

	ok(cli.UserAdd(ctx, "alice", "first"))
	archived(t, url, cli)
	ok(cli.RoleAdd(ctx, "reader"))
	ok(cli.RoleGrantPermission(ctx, "reader", "k", "", clientv3.PermissionType(clientv3.PermRead)))
	ok(cli.UserGrantRole(ctx, "alice", "reader"))
	withAlice := archived(t, url, cli)
	ok(cli.Put(ctx, "k", "2"))
	ok(cli.UserDelete(ctx, "early"))
	archived(t, url, cli)
	c.Members[0].Kill() // the one that is followed
	ok(nil, cluster.Eventually(t, func(ctx context.Context) error {
		_, err := cli.Put(ctx, "k", "3")
		return err
	}))
	archived(t, url, cli)
	cli = enableAuth(t, cli, c.Endpoints()[2])
	enabled := archived(t, url, cli)

	ok(cli.UserChangePassword(ctx, "alice", "second"))
	archived(t, url, cli)
	kill()
	ok(cli.UserAdd(ctx, "bob", "pw"))
	whileDown := time.Now()
	_, kill = runProcess(t, c, flags...)
	archived(t, url, cli)
	kill()

	for _, k := range []struct {
		o    backup.RewindOptions
		want string
	}{
		{backup.RewindOptions{Backup: full.ID}, "[early] [] false"},
		{backup.RewindOptions{To: backup.Point{Time: withAlice.Auth.Seen}}, "[alice early] [reader] false"},
		{backup.RewindOptions{To: backup.Point{Revision: 1}}, "[alice early] [reader] false"},
		{backup.RewindOptions{To: backup.Point{Revision: 2}}, "[alice] [reader] false"},
		{backup.RewindOptions{To: backup.Point{Time: enabled.Auth.Seen}}, "[alice root] [reader] true"},
		{backup.RewindOptions{To: backup.Point{Time: whileDown}}, "[alice root] [reader] true"},
		{backup.RewindOptions{}, "[alice bob root] [reader] true"},
	} {
		if k.o.Archive = url; restoredAuth(t, k.o) != k.want {
			t.Errorf("%s %s: %s, want %s", k.o.Backup, k.o.To, restoredAuth(t, k.o), k.want)
		}
	}
	if at, err := backup.Locate(ctx, url, "", backup.Point{Time: whileDown}); err != nil || at.Missed == nil {
		t.Errorf("no warning for a time at which nobody watched: %+v, %v", at, err)
	}
	checkAuthLog(t, flags)
	succeeds(t, append([]string{"verify", "--all"}, flags...)...)
	ok(nil, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || strings.HasPrefix(d.Name(), ".") {
			return err
		}
		data, err := os.ReadFile(path)
		if !bytes.HasPrefix(data, []byte("age-encryption.org/")) && (filepath.Ext(path) != ".json" || bytes.Contains(data, []byte("early"))) {
			t.Errorf("%s is not encrypted", path)
		}
		return err
	}))
	servesAlice(t, flags, cluster.Theseus(t))
	t.Run("etcd", func(t *testing.T) { servesAlice(t, flags, cluster.Etcd(t, "3.7")) })
}

func checkAuthLog(t *testing.T, flags []string) {
	t.Helper()
	log := succeeds(t, append([]string{"log", "--with-auth"}, flags...)...)
	t.Log("\n" + log)
	rest := log
	for _, part := range []string{`auth    user "alice" added`, `put     k "2"`, `user "early" deleted`, `put     k "3"`, "authentication enabled",
		`user "alice" changed`, "<", "users or roles changed: now 3 users and 1 role"} {
		var found bool
		if _, rest, found = strings.Cut(rest, part); !found {
			t.Fatalf("%q is missing or out of order in\n%s", part, log)
		}
	}
	if log := succeeds(t, append([]string{"log", "--with-auth", "-o", "json"}, flags...)...); !strings.Contains(log, `"changes":[{"kind":"user","name":"early","action":"deleted"}]`) {
		t.Errorf("as JSON:\n%s", log)
	}
	if log := succeeds(t, append([]string{"log", "-o", "json"}, flags...)...); strings.Contains(log, "auth") {
		t.Errorf("without --with-auth:\n%s", log)
	}
}

// servesAlice starts a member on the latest state, in which alice may only read k.
func servesAlice(t *testing.T, flags []string, b cluster.Binary) {
	t.Helper()
	c := cluster.Prepare(t, cluster.Options{Size: 1, Binary: b})
	m := c.Members[0]
	if out := succeeds(t, append([]string{"restore", "--data-dir", m.Dir, "--initial-cluster", c.InitialCluster()}, flags...)...); !strings.Contains(out, "authentication is enabled") {
		t.Errorf("restore does not mention the users:\n%s", out)
	}
	m.Start()
	alice, err := login(t, m.ClientURL(), "alice", "second")
	okay(t)(alice, err)
	if r, err := alice.Get(t.Context(), "k"); err != nil || string(r.Kvs[0].Value) != "3" {
		t.Errorf("alice reads %v, %v", r, err)
	}
	if _, err := alice.Put(t.Context(), "k", "4"); err == nil {
		t.Error("alice may write")
	}
	if _, err := login(t, m.ClientURL(), "alice", "first"); err == nil {
		t.Error("the old password still works")
	}
}

// TestAuthChangesBesideEtcd takes the users from snapshots of etcd, and from the Theseus member of a
// mixed cluster. Members before 3.5 must not be asked: the request would crash some of them.
func TestAuthChangesBesideEtcd(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for name, k := range map[string]struct {
		members []string
		want    string
	}{
		"3.5":   {[]string{"3.5"}, "[alice root] [] true"},
		"mixed": {[]string{"3.4", "theseus"}, "[alice root] [] true"},
		"3.4":   {[]string{"3.4"}, "[] [] false"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := cluster.Options{Size: len(k.members), Args: cheapPasswords}
			for _, m := range k.members {
				if m == "theseus" {
					o.Binaries = append(o.Binaries, cluster.Theseus(t))
				} else {
					o.Binaries = append(o.Binaries, cluster.Etcd(t, m))
				}
			}
			c, url := cluster.New(t, o), "dir:"+t.TempDir()
			told, _ := runProcess(t, c, "--archive", url)
			hear(t, told, "full backup etcd")
			if name == "3.4" {
				hear(t, told, "users and roles are archived only with full backups")
			}
			okay(t)(enableAuth(t, c.Client(0), c.Endpoints()[0]).UserAdd(t.Context(), "alice", "pw"))
			okay(t)(nil, cluster.Eventually(t, func(context.Context) error {
				if got := restoredAuth(t, backup.RewindOptions{Archive: url}); got != k.want {
					return fmt.Errorf("restored %s, want %s", got, k.want)
				}
				return nil
			}))
		})
	}
}

// TestAuthStreamNeedsRoot checks that password hashes reach only those who may take a snapshot.
func TestAuthStreamNeedsRoot(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Args: cheapPasswords})
	ctx, ok, endpoint := t.Context(), okay(t), c.Endpoints()[0]
	// open returns a function that waits for the next state.
	open := func(cli *clientv3.Client) func() (*authstate.Sample, error) {
		s, err := cli.ActiveConnection().NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, authstate.WatchMethod)
		ok(s, err)
		_ = s.SendMsg(&emptypb.Empty{}) // RecvMsg has the error
		return func() (*authstate.Sample, error) {
			var msg wrapperspb.BytesValue
			for len(msg.Value) == 0 {
				if err := s.RecvMsg(&msg); err != nil {
					return nil, rpctypes.Error(err)
				}
			}
			return authstate.Decode(msg.Value)
		}
	}
	url := "dir:" + t.TempDir()
	told, _ := start(t, url, c)
	hear(t, told, "full backup prod")
	anonymous := open(c.Client())
	ok(anonymous())
	root := enableAuth(t, c.Client(), endpoint)
	for {
		s, err := anonymous()
		if err != nil {
			break
		}
		if s.State.Enabled {
			t.Fatal("an anonymous stream outlived enabling authentication")
		}
	}
	hear(t, told, "restart with --user and --password-file")

	ok(root.UserAdd(ctx, "alice", "pw"))
	alice, err := login(t, endpoint, "alice", "pw")
	ok(alice, err)
	for name, cli := range map[string]*clientv3.Client{"nobody": c.Client(), "alice": alice} {
		if s, err := open(cli)(); err == nil {
			t.Errorf("%s received %d users", name, len(s.State.Users))
		}
	}
	ok(root.UserGrantRole(ctx, "alice", "root"))
	next := open(alice)
	ok(next())
	ok(root.UserRevokeRole(ctx, "alice", "root"))
	if _, err := next(); err == nil || !strings.Contains(err.Error(), "permission denied") {
		t.Errorf("after losing the root role: %v", err)
	}
}

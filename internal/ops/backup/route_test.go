package backup_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"theseus/internal/ops/backup"
	"theseus/test/harness/archivetest"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// service is a process of backup run, with its files in dir.
type service struct {
	t           *testing.T
	dir, listen string
}

func newService(t *testing.T) service {
	return service{t, t.TempDir(), "http://" + cluster.FreeHost(t) + ":2381"}
}

func (s service) archive() string { return "dir:" + filepath.Join(s.dir, "archive") }

func (s service) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s service) write(name, text string) {
	s.check(os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
}

func (s service) start(flags string) (stop func()) {
	line := fmt.Sprintf("backup run --backup-lag 100ms --archive %s --listen-metrics-urls %s ", s.archive(), s.listen)
	run := exec.Command(cluster.Theseus(s.t).Path, strings.Fields(line+flags)...)
	run.Dir, run.Stdout, run.Stderr = s.dir, s.t.Output(), s.t.Output()
	s.check(run.Start())
	stop = sync.OnceFunc(func() { _, _ = run.Process.Kill(), run.Wait() })
	s.t.Cleanup(stop)
	return stop
}

func (s service) awaitHealth(status int, part string) {
	s.t.Helper()
	s.check(cluster.Eventually(s.t, func(context.Context) error {
		r, err := new(http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get(s.listen + "/health")
		if err != nil {
			return err
		}
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		if r.StatusCode != status || !strings.Contains(string(body), part) {
			return fmt.Errorf("%s: %s", r.Status, body)
		}
		return err
	}))
}

// archives writes a value, and waits until it is the archive's latest state and the service is healthy.
func (s service) archives(to clientv3.Config, value string) {
	s.t.Helper()
	s.check(cluster.Eventually(s.t, func(ctx context.Context) error {
		to.Context, to.Logger = ctx, zap.NewNop()
		cli, err := clientv3.New(to)
		if err != nil {
			return err
		}
		defer cli.Close()
		_, err = cli.Put(ctx, "z", value)
		return err
	}))
	s.check(cluster.Eventually(s.t, func(ctx context.Context) error {
		e, _, err := archivetest.Get(ctx, s.archive(), "", []byte("z"), backup.Point{})
		if err == nil && (e == nil || string(e.Value) != value) {
			return fmt.Errorf("the archive has %+v, want %s", e, value)
		}
		return err
	}))
	s.awaitHealth(http.StatusOK, `"health":"true"`)
}

// awaitEndpoints waits until a segment names n members.
func (s service) awaitEndpoints(n int) {
	s.t.Helper()
	s.check(cluster.Eventually(s.t, func(context.Context) error {
		files, _ := filepath.Glob(s.dir + "/archive/*.log/*")
		for _, file := range files {
			data, _ := os.ReadFile(file)
			if got, err := archivetest.Segment(data); err == nil && len(got.Endpoints) == n {
				return nil
			}
		}
		return fmt.Errorf("no segment has %d endpoints", n)
	}))
}

// TestRunFollowsMembers stops the only member that run was given, changes the password, and restarts run.
func TestRunFollowsMembers(t *testing.T) {
	short.SkipSlow(t)
	t.Parallel()
	s, c := newService(t), cluster.New(t, cluster.Options{Size: 3, Args: []string{"--bcrypt-cost=4"}})
	ok := func(_ any, err error) { t.Helper(); s.check(err) }
	cli, ctx := c.Client(1), t.Context()
	s.write("password", "old")
	flags := "--user root --password-file password --endpoints " + c.Endpoints(0)[0]
	stop := s.start(flags)
	s.awaitEndpoints(3)
	ok(cli.UserAdd(ctx, "root", "new"))
	ok(cli.UserGrantRole(ctx, "root", "root"))
	ok(cli.AuthEnable(ctx))
	c.Members[0].Stop()
	s.write("password", "new")
	root := clientv3.Config{Endpoints: c.Endpoints(1), Username: "root", Password: "new"}
	s.archives(root, "moved")
	stop()
	s.start(flags)
	s.archives(root, "restarted")
}

// TestRunFollowsInventory restores a cluster on a new host, with a new ID and TLS, while the old one still runs.
func TestRunFollowsInventory(t *testing.T) {
	short.SkipSlow(t)
	t.Parallel()
	s, old := newService(t), cluster.New(t, cluster.Options{})
	inventory := func(endpoint, more string) {
		s.write("cluster.yaml", fmt.Sprintf("cluster: prod\nmembers: [{name: m, endpoint: %q}]\n%s", endpoint, more))
	}
	c := cluster.Prepare(t, cluster.Options{})
	inventory(c.Endpoints()[0], "")
	s.start("-f cluster.yaml")
	s.awaitHealth(http.StatusServiceUnavailable, c.Endpoints()[0])
	inventory(old.Endpoints()[0], "")
	s.awaitHealth(http.StatusOK, "") // the full backup is empty, so only the changes identify the cluster
	s.write("cluster.yaml", "members: [")
	s.archives(clientv3.Config{Endpoints: old.Endpoints()}, "before")

	m, ca := c.Members[0], cluster.NewAuthority(t)
	at, err := url.Parse(m.ClientURL())
	s.check(err)
	at.Scheme = "https"
	ca.Issue("m", "m", 2, at.Hostname())
	m.Args = append(m.Args, "--listen-client-urls="+at.String(), "--advertise-client-urls="+at.String(),
		"--cert-file="+ca.Path("m.pem"), "--key-file="+ca.Path("m.key"))
	expect(t, "restore --kubernetes --archive "+s.archive()+" --initial-cluster "+c.InitialCluster()+
		" --data-dir "+m.Dir, 0, m.Dir)
	m.Start()
	inventory(at.String(), "tls: {cacert: "+ca.Path("ca.pem")+"}")
	for _, value := range []string{"restored", "later"} {
		s.archives(clientv3.Config{Endpoints: []string{at.String()}, TLS: ca.Client("m")}, value)
	}
}

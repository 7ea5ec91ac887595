package clusterops

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosts"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// reader runs the manual's commands, with the test's addresses in the place of the manual's.
type reader struct {
	*Cluster
	places *strings.Replacer
}

// follow runs a command line that a page of the manual has, and fails the test unless it succeeds.
func (r reader) follow(page, line string) string {
	r.t.Helper()
	text, err := os.ReadFile(hosttest.Repository(r.t, page))
	if r.must(err); !strings.Contains(string(text), line) {
		r.t.Fatalf("%s lacks the command %s", page, line)
	}
	args := strings.Fields(r.places.Replace(line))[1:]
	if args[0] == "cluster" {
		args = append(args, "--yes")
	}
	result := r.Theseus(args...)
	if result.Code != 0 || strings.Contains(result.Stdout, "was not updated") {
		r.t.Fatalf("%s: exit code %d: %s", line, result.Code, result.Stderr)
	}
	return result.Stdout
}

// application writes as the user app, with its own copies of its files.
type application struct {
	c   *Cluster
	dir string

	mu    sync.Mutex // guards acked, and the files
	acked map[string]time.Time
}

// startApplication writes until stop is called. After a failure it connects again, at the inventory's endpoints.
func startApplication(c *Cluster) (app *application, stop func()) {
	app = &application{c: c, dir: c.t.TempDir(), acked: map[string]time.Time{}}
	app.takeFiles(c.Dir)
	ctx, cancel := context.WithCancel(context.Background())
	var writer sync.WaitGroup
	writer.Go(func() {
		for range wait.Every(ctx, loadEvery, nil) {
			_ = app.withClient(func(client *clientv3.Client) error { return app.write(ctx, client) })
		}
	})
	stop = func() { cancel(); writer.Wait() }
	c.t.Cleanup(stop)
	return app, stop
}

// takeFiles copies the application's files from an operator's directory.
func (a *application) takeFiles(from string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range []string{"client-ca.crt", "clients/app.crt", "clients/app.key"} {
		text, err := os.ReadFile(filepath.Join(from, "pki-prod", name))
		a.c.must(errors.Join(err, os.WriteFile(filepath.Join(a.dir, filepath.Base(name)), text, 0o600)))
	}
}

func (a *application) withClient(use func(*clientv3.Client) error) error {
	inv, err := inventory.Load(a.c.File)
	if err != nil {
		return err
	}
	inv.TLS = inventory.TLS{CACert: a.dir + "/client-ca.crt", Cert: a.dir + "/app.crt", Key: a.dir + "/app.key"}
	direct := inv.Connection()
	direct.Forwarder = nil
	client, err := direct.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	return use(client)
}

func (a *application) write(ctx context.Context, client *clientv3.Client) error {
	for range wait.Every(ctx, loadEvery, nil) {
		key := fmt.Sprintf("/app/%d", time.Now().UnixNano())
		request, cancel := context.WithTimeout(ctx, 2*time.Second)
		_, err := client.Put(request, key, "")
		if cancel(); err != nil {
			return err
		}
		a.mu.Lock()
		a.acked[key] = time.Now()
		a.mu.Unlock()
	}
	return nil
}

// awaitWrites waits until n more writes have been acknowledged.
func (a *application) awaitWrites(n int) {
	count := func() int {
		a.mu.Lock()
		defer a.mu.Unlock()
		return len(a.acked)
	}
	want := count() + n
	a.c.must(cluster.Eventually(a.c.t, func(context.Context) error {
		if count() < want {
			return errors.New("the application cannot write")
		}
		return nil
	}))
}

// disaster calls strike, and excuses the writes that were acknowledged less than two seconds before.
func (a *application) disaster(strike func()) {
	a.awaitWrites(100)
	since := time.Now().Add(-2 * time.Second)
	strike()
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.acked, func(_ string, at time.Time) bool { return at.After(since) })
}

// verify reads, on a new connection, every write that was acknowledged and not excused.
func (a *application) verify() {
	a.c.t.Helper()
	a.mu.Lock()
	missing := maps.Clone(a.acked)
	a.mu.Unlock()
	all := len(missing)
	a.c.must(cluster.Eventually(a.c.t, func(ctx context.Context) error {
		return a.withClient(func(client *clientv3.Client) error {
			got, err := client.Get(ctx, "/app/", clientv3.WithPrefix())
			if err != nil {
				return err
			}
			for _, kv := range got.Kvs {
				delete(missing, string(kv.Key))
			}
			return nil
		})
	}))
	if a.c.t.Logf("%d of %d acknowledged writes are missing", len(missing), all); len(missing) > 0 || all == 0 {
		a.c.t.FailNow()
	}
}

// anotherBuild returns a copy of the program with another checksum.
func anotherBuild(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "theseus-new")
	hosttest.MustCommand(t, "sh", "-c", `cp "$0" "$1" && echo >>"$1"`, cluster.Theseus(t).Path, file)
	return file
}

const createLine = "theseus cluster create prod --hosts 10.0.0.1,10.0.0.2,10.0.0.3 --ssh root@"

// TestWholeLifeOnSystemd meets no refusal and edits no file.
func TestWholeLifeOnSystemd(t *testing.T) {
	tier.Need(t, tier.Long)
	archive, newer := t.TempDir(), anotherBuild(t)
	h := hosts.Boot(t, hosts.Options{Count: 8, Mounts: []string{archive + ":" + archive}})
	r := reader{Blank(t), strings.NewReplacer(
		"10.0.0.1,10.0.0.2,10.0.0.3", hosts.Addresses(h[:3]...), "10.0.0.4", h[3].Address, "10.0.0.9", h[4].Address,
		"10.0.1.1,10.0.1.2,10.0.1.3", hosts.Addresses(h[5:]...), "/mnt/backups", archive, "./theseus-new", newer,
	)}
	const (
		program = "readlink /proc/$(systemctl show -P MainPID theseus-prod)/exe"
		service = "systemctl show -P InvocationID theseus.backup-prod"
	)

	r.follow("docs/operate/deploy.md", createLine)
	r.follow("docs/operate/deploy.md", "theseus cluster backup --host 10.0.0.9 --archive /mnt/backups")
	firstStart := h[4].Run(service)
	r.follow("docs/operate/deploy.md", "theseus cluster tls issue app")
	app, stopApp := startApplication(r.Cluster)

	r.follow("docs/operate/upgrade.md", "theseus upgrade apply --binary ./theseus-new")
	h[0].Run(program + " | grep /build-")
	r.follow("docs/operate/upgrade.md", "theseus upgrade rollback")
	h[0].Run(program + " | grep -x /opt/theseus/prod/theseus")
	r.follow("docs/operate/upgrade.md", "theseus upgrade apply --binary ./theseus-new")

	r.MustRun("restart", "--set", "snapshot-count=12345", "--yes")
	h[2].Run("! journalctl -u theseus-prod | grep 'Failed with result'")
	h[2].Lose()
	r.follow("docs/operate/membership.md", "theseus cluster replace m3 --host 10.0.0.4")
	h[3].Run("grep SNAPSHOT_COUNT=12345 /etc/theseus/prod.env")

	r.follow("docs/operate/tls.md", "theseus cluster tls rotate-ca peer --new-keys")
	r.follow("docs/operate/tls.md", "theseus cluster tls rotate-ca client --new-keys")
	app.takeFiles(r.Dir)
	r.follow("docs/operate/tls.md", "theseus cluster tls rotate-ca client --clients-ready")
	app.verify()

	app.disaster(func() {
		for _, host := range h[:2] {
			host.Run("systemctl kill -s KILL theseus-prod; systemctl stop theseus-prod; rm -r /var/lib/theseus-prod/data")
		}
	})
	r.follow("docs/operate/recovery.md", "theseus cluster recover")

	app.disaster(func() { wait.Each(3, func(i int) { []*hosts.Host{h[0], h[1], h[3]}[i].Lose() }) })
	r.follow("docs/operate/recovery.md", "theseus cluster restore --hosts 10.0.1.1,10.0.1.2,10.0.1.3")
	app.verify()

	expectCtl(t, r.Cluster, "OK", "put", "moved", "archived")
	r.must(cluster.Eventually(t, func(context.Context) error {
		if got := r.Theseus("backup", "get", "moved"); !strings.Contains(got.Stdout, "archived") {
			return errors.New("the backup has not followed the cluster to its new hosts")
		}
		return nil
	}))
	if h[4].Run(service) != firstStart {
		t.Error("the backup service has not run throughout")
	}

	stopApp()
	r.follow("docs/operate/deploy.md", "theseus cluster destroy prod")
	for _, host := range h[4:] {
		const left = "find /etc/theseus /opt/theseus /etc/systemd/system -path '*theseus*' ! -type d"
		if files := host.Run(left); files != "" {
			t.Errorf("destroy has left %s", files)
		}
	}
	h[5].Run("ls /var/lib/theseus-prod/destroy-*/data/member/snap/db")
	plans := r.follow("docs/operate/recovery.md", "theseus cluster restore --hosts 10.0.1.1,10.0.1.2,10.0.1.3")
	if !strings.Contains(plans, "writes that no backup has") {
		t.Error("the plan does not name the data that destroy has kept")
	}
	app.verify()
}

// TestCloudHostsAndLostAccess uses SSH addresses that are on no interface.
func TestCloudHostsAndLostAccess(t *testing.T) {
	tier.Need(t, tier.Long)
	h := hosts.Boot(t, hosts.Options{Count: 4})
	public := lists.Map(h, (*hosts.Host).Alias)
	places := strings.NewReplacer("10.0.0.1", public[0], "10.0.0.2", public[1], "10.0.0.3", public[2])
	r := reader{Blank(t), places}

	unblock := h[1].Drop(2380)
	r.Exits(3, strings.Fields(places.Replace(createLine) + " --yes")[2:]...)
	h[0].Run("! test -e /etc/theseus")
	unblock()
	r.follow("docs/operate/deploy.md", createLine)
	if m := r.Inventory().Members[0]; !m.Forward || !strings.Contains(m.Endpoint, h[0].Address+":") {
		t.Fatalf("the entry is %+v", m)
	}
	r.follow("docs/operate/deploy.md", "theseus cluster tls issue app")
	app, _ := startApplication(r.Cluster)

	r.MustRun("add", "m4", "--host", public[3], "--yes")
	r.Exits(3, "retire", "m4", "--yes")
	r.follow("docs/operate/membership.md", "theseus cluster remove m4")
	h[3].Run("! systemctl is-enabled theseus-prod")
	r.MustRun("add", "m4", "--yes")
	h[3].Run("systemctl is-enabled theseus-prod")
	r.follow("docs/operate/membership.md", "theseus cluster remove m4")
	r.follow("docs/operate/membership.md", "theseus cluster retire m4")

	lost := r
	r = reader{Blank(t), places}
	partial := Blank(t).Theseus("upgrade", "init", "--ssh", "root@"+public[0], "--ssh", "root@"+public[3]).Stdout
	if strings.Count(partial, "no member runs there") != 1 {
		t.Error("init does not name the host without a member")
	}
	r.follow("docs/operate/lost-access.md", "theseus upgrade init -o cluster.yaml --ssh root@10.0.0.1 --ssh root@10.0.0.2 --ssh root@10.0.0.3")
	r.follow("docs/operate/lost-access.md", "theseus cluster tls rotate-ca client --new-keys")
	r.follow("docs/operate/lost-access.md", "theseus cluster tls rotate-ca peer --new-keys")
	app.verify()
	r.follow("docs/operate/lost-access.md", "theseus cluster tls issue app")
	app.takeFiles(r.Dir)
	r.follow("docs/operate/lost-access.md", "theseus cluster tls rotate-ca client --clients-ready")
	if lost.Theseus("ctl", "get", "k", "--insecure-skip-tls-verify").Code == 0 {
		t.Error("the lost certificate still logs in")
	}
	lost.Exits(3, "destroy", "prod", "--no-backup", "--yes")

	r.KillAfter("m3-prepare", "replace", "m3", "--host", public[3])
	r.MustRun("abandon", "--yes")
	r.Exits(3, "destroy", "prod", "--no-backup", "--yes")
	r.MustRun("replace", "m3", "--host", public[2], "--yes")
	h[2].Lose()
	r.MustRun("replace", "m3", "--host", public[3], "--yes")
	r.Exits(3, "restore", "--hosts", public[0]+","+public[1]+","+public[3], "--yes")
	app.verify()
}

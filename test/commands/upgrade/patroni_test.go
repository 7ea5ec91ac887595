package upgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// patroniConfig has Patroni's default ttl, and a shorter loop so that more requests meet each step.
const patroniConfig = `scope: pg
name: %[1]s
restapi: {listen: "%[2]s:8008", connect_address: "%[2]s:8008"}
%[3]s
bootstrap:
  dcs: {ttl: 30, loop_wait: 2, retry_timeout: 14}
  initdb: [no-sync, auth: trust]
  pg_hba: ["host all all 127.0.0.0/8 trust", "host replication all 127.0.0.0/8 trust"]
postgresql:
  listen: "%[2]s:5432"
  connect_address: "%[2]s:5432"
  data_dir: %[4]s/data
  pgpass: %[4]s/pgpass
  bin_dir: %[5]s
  basebackup: [checkpoint: fast]
  authentication: {superuser: {username: postgres}, replication: {username: replicator, password: unused}}
  parameters: {unix_socket_directories: %[4]s, shared_buffers: 16MB}
watchdog: {mode: "off"}
`

// patroni is one PostgreSQL server under the installed Patroni.
type patroni struct {
	t                    testing.TB
	name, host, dir, bin string
	cmd                  *exec.Cmd
}

// addresses lists the members as Patroni takes them.
func (l *live) addresses() string {
	return strings.ReplaceAll(strings.Join(l.inv.Endpoints(), ","), "http://", "")
}

// startPatroni takes the section etcd or etcd3 of the configuration as backend.
func startPatroni(l *live, name string, number int, backend string) *patroni {
	t := l.t
	bins, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(bins) == 0 || exec.Command("/usr/bin/python3", "-c", "import patroni, etcd").Run() != nil {
		cluster.Missing(t, "needs the Debian packages patroni, python3-etcd and postgresql")
	}
	dir, err := os.MkdirTemp("", "theseus-patroni-") // the parent of t.TempDir is closed to other users
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	p := &patroni{t: t, name: name, host: fmt.Sprintf("%s.%d", l.net, number), dir: dir, bin: filepath.Dir(bins[0])}
	config := filepath.Join(dir, "patroni.yaml")
	text := fmt.Appendf(nil, patroniConfig, name, p.host, backend, dir, p.bin)
	if err := os.WriteFile(config, text, 0o644); err != nil {
		t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	p.cmd = exec.Command("/usr/bin/patroni", config)
	p.cmd.Dir, p.cmd.Stdout, p.cmd.Stderr = dir, log, log
	p.cmd.Env, p.cmd.SysProcAttr = []string{"PATH=/usr/bin:/bin", "HOME=" + dir, "LANG=C.UTF-8"}, unprivileged(t, dir)
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if p.kill(); t.Failed() {
			t.Logf("--- log of %s\n%s", name, p.log())
		}
	})
	return p
}

// unprivileged gives dir to the user postgres if the test runs as root, which PostgreSQL refuses.
func unprivileged(t testing.TB, dir string) *syscall.SysProcAttr {
	if os.Getuid() != 0 {
		return nil
	}
	u, err := user.Lookup("postgres")
	if err != nil {
		t.Fatal(err)
	}
	uid, _ := strconv.Atoi(u.Uid)
	gid, _ := strconv.Atoi(u.Gid)
	if err := os.Chown(dir, uid, gid); err != nil {
		t.Fatal(err)
	}
	return &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
}

// kill ends Patroni and PostgreSQL as a power cut would: the leader key stays until it expires.
func (p *patroni) kill() {
	if p.cmd.ProcessState != nil {
		return
	}
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
	stop := exec.Command(filepath.Join(p.bin, "pg_ctl"), "stop", "-m", "immediate", "-D", filepath.Join(p.dir, "data"))
	stop.Dir, stop.SysProcAttr = p.dir, p.cmd.SysProcAttr
	_ = stop.Run() // fails if PostgreSQL never started
}

func (p *patroni) log() string {
	text, _ := os.ReadFile(filepath.Join(p.dir, "log"))
	return string(text)
}

func (p *patroni) sql(ctx context.Context, query string) (string, error) {
	out, err := exec.CommandContext(ctx, filepath.Join(p.bin, "psql"), "-XAt", "-h", p.host, "-U", "postgres", "-c", query).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// await polls until a query returns want.
func (p *patroni) await(query, want string) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), 3*time.Minute)
	defer cancel()
	for ; ; time.Sleep(500 * time.Millisecond) {
		got, err := p.sql(ctx, query)
		if err == nil && got == want {
			return
		}
		if ctx.Err() != nil {
			p.t.Fatalf("%s: %s: %q, %v; want %q", p.name, query, got, err, want)
		}
	}
}

// renews waits until Patroni reports that it holds the leader key, and has reached etcd from now on.
func (p *patroni) renews() {
	p.t.Helper()
	since := time.Now().Unix()
	if err := cluster.Eventually(p.t, func(context.Context) error {
		resp, err := http.Get("http://" + p.host + ":8008/leader")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		var state struct {
			Seen int64 `json:"dcs_last_seen"`
		}
		if json.Unmarshal(body, &state) != nil || resp.StatusCode != http.StatusOK || state.Seen <= since {
			return fmt.Errorf("%s: %s", resp.Status, body)
		}
		return nil
	}); err != nil {
		p.t.Fatalf("%s does not renew the leader key: %v", p.name, err)
	}
}

// TestPatroni: PostgreSQL under Patroni's v2 backend keeps its primary through an upgrade from
// etcd 3.3, the rollback and a second upgrade, and fails over on Theseus when the primary dies.
func TestPatroni(t *testing.T) {
	tier.Need(t, tier.Long)
	l := start(t, cluster.Etcd(t, "3.3"), cluster.Theseus(t), nil)
	backend := fmt.Sprintf("etcd: {hosts: %q}", l.addresses())
	primary := startPatroni(l, "pg1", 11, backend)
	primary.await("select pg_is_in_recovery()", "f")
	primary.renews()
	primary.await("create table steps (name text)", "CREATE TABLE")
	standby := startPatroni(l, "pg2", 12, backend)
	standby.await("select pg_is_in_recovery()", "t")
	started, err := primary.sql(t.Context(), "select pg_postmaster_start_time()")
	if err != nil {
		t.Fatal(err)
	}
	says(t, l.must("check"), "V2-TRAFFIC")

	for i, step := range [][]string{{"apply"}, {"rollback"}, {"apply"}, {"finish", "--yes"}} {
		l.must(step[0], step[1:]...)
		l.versions(map[bool]string{true: "3.3", false: "Theseus"}[step[0] == "rollback"])
		primary.renews()
		if now, err := primary.sql(t.Context(), "select pg_postmaster_start_time()"); now != started || strings.Contains(primary.log(), "demot") {
			t.Fatalf("%s: the primary was restarted or demoted: started %s, now %s, %v", step[0], started, now, err)
		}
		primary.await("insert into steps values ('"+step[0]+"')", "INSERT 0 1")
		standby.await("select count(*), pg_is_in_recovery() from steps", fmt.Sprint(i+1, "|t"))
	}

	primary.kill()
	standby.await("select count(*), pg_is_in_recovery() from steps", "4|f")
	standby.renews()
	standby.await("insert into steps values ('failover')", "INSERT 0 1")
}

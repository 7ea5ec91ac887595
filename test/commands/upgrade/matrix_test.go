package upgrade

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// newestMinor is that of the newest etcd.
const newestMinor = 7

// screenLines bounds a plan for a cluster with a password, and without the v2 API. Each minor version adds a line.
const screenLines = 25

// trip is an upgrade between two minor versions of etcd 3, and its rollback.
type trip struct {
	from, to   int
	viaTheseus bool
	killed     bool // both commands are killed at every step
	elsewhere  bool // the upgrade is finished, and rolled back without its state directory
	bySnapshot bool // the rollback takes that path, although the plan names a better one
}

func (tr trip) String() string {
	name := fmt.Sprintf("3.%d-to-3.%d", tr.from, tr.to)
	if tr.viaTheseus {
		name += "-via-theseus"
	}
	if tr.killed {
		name += "-killed"
	}
	if tr.elsewhere {
		name += "-back-from-elsewhere"
	}
	if tr.bySnapshot {
		name += "-back-by-snapshot"
	}
	return name
}

// hasV2Key reports whether the cluster has a v2 key, which an upgrade to 3.6 or later removes.
func (tr trip) hasV2Key() bool { return tr.elsewhere && tr.from <= 5 }

// trips take every step from one minor version to the next, by each path back.
var trips = []trip{
	{from: 0, to: 7, elsewhere: true}, {from: 1, to: 7, viaTheseus: true, elsewhere: true}, {from: 2, to: 3},
	{from: 4, to: 7, elsewhere: true}, {from: 4, to: 6, viaTheseus: true, killed: true},
	{from: 5, to: 6, killed: true}, {from: 6, to: 7, bySnapshot: true},
}

// TestThereAndBack takes three members under load to another etcd with one command, and back with the command that
// its plan has named.
func TestThereAndBack(t *testing.T) {
	tier.Need(t, tier.Long)
	for _, tr := range trips {
		t.Run(tr.String(), func(t *testing.T) {
			t.Parallel()
			tr.run(t)
		})
	}
}

// TestThereFromEtcd2 has no load and no rollback: etcd 2 has only the v2 API, and no path leads back to it.
func TestThereFromEtcd2(t *testing.T) {
	tier.Need(t, tier.Long)
	for name, viaTheseus := range map[string]bool{"etcd": false, "via-theseus": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startOldest(t, "2.3")
			l.allowSlowRuns()
			tr := trip{from: -1, to: newestMinor, viaTheseus: viaTheseus}
			tr.command(l, append(tr.route(t), "--remove-v2-keys")...)
			l.versions(minorText(tr.to) + ".")
			l.fill(tr.to)
			l.stockEtcdGoesOn(tr.to, l.contents(l.client()))
		})
	}
}

func minorText(minor int) string { return fmt.Sprint("3.", minor) }

func (tr trip) run(t *testing.T) {
	l := tr.start(t)
	want := l.contents(l.client())
	x := l.load()

	flags := tr.route(t)
	if tr.hasV2Key() {
		flags = append(flags, "--remove-v2-keys")
	}
	if tr.killed {
		flags = append(flags, "--no-rehearsal")
	}
	out := tr.command(l, flags...)
	shown, _, _ := strings.Cut(out, "\ncopying ")
	if tr.from >= 4 && !tr.hasV2Key() && strings.Count(shown, "\n") > screenLines+tr.to-tr.from {
		t.Errorf("the plan does not fit on a screen:\n%s", shown)
	}
	l.versions(minorText(tr.to) + ".")
	l.awaitClusterVersion(minorText(tr.to))
	l.expectContents(l.client(), want)
	l.stockEtcdGoesOn(tr.to, want)
	if tr.elsewhere {
		l.forgetJournal()
	}

	_, err := l.client().Put(t.Context(), "app/later", "written after the upgrade")
	noError(t, err)
	want = l.contents(l.client())
	tr.command(l, tr.wayBack(t, out)...)
	l.versions(minorText(tr.from) + ".")
	l.expectContents(l.client(), want)
	if tr.hasV2Key() {
		l.await("/v2/keys/net/config", "10.0.0.0/8")
	}
	x.verify()
	l.stockEtcdGoesOn(tr.from, want)
}

// start returns a cluster with data. It runs a copy of etcd, because the upgrade may replace the program.
func (tr trip) start(t *testing.T) *live {
	flags := []string{"--snapshot-count", "5000"} // an upgrade may write that many entries
	if tr.from >= 4 {
		flags = []string{"--bcrypt-cost", "4"} // after each restart, every client logs in again
	}
	if tr.from >= 4 && tr.hasV2Key() {
		flags = append(flags, "--enable-v2")
	}
	etcd := cluster.Etcd(t, minorText(tr.from))
	program, err := os.ReadFile(etcd.Path)
	etcd.Path = filepath.Join(t.TempDir(), "etcd")
	noError(t, errors.Join(err, writeProgram(etcd.Path, program)))
	l := start(t, etcd, cluster.Binary{}, nil, flags...)
	l.allowSlowRuns()
	if tr.hasV2Key() {
		l.setV2(0, "/net/config", "10.0.0.0/8", "")
	}
	l.fill(tr.from)
	return l
}

// writeProgram keeps a parallel test from forking while the file is open, which would make it too busy to run.
func writeProgram(file string, program []byte) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(file, program, 0o700)
}

// allowSlowRuns prepares a cluster that shares this machine with many others.
func (l *live) allowSlowRuns() {
	l.inv.Limits.Stall = "1m"
	l.target(cluster.Binary{})
	l.limit = 30 * time.Minute
	l.maxPause = 200 * time.Millisecond
	l.env = []string{"XDG_CACHE_HOME=" + l.t.TempDir()}
}

// route returns the flags of the upgrade, with only the archives that it needs.
func (tr trip) route(t *testing.T) []string {
	minors := []string{minorText(tr.to)}
	for minor := tr.from + 1; minor < tr.to && !tr.viaTheseus; minor++ {
		minors = append(minors, minorText(minor))
	}
	flags := []string{"--to", minorText(tr.to), "--releases", cluster.EtcdArchives(t, minors...)}
	if tr.viaTheseus {
		flags = append(flags, "--via", "theseus")
	}
	return flags
}

// wayBack returns the rollback, given the output of the upgrade.
func (tr trip) wayBack(t *testing.T, out string) []string {
	advised := regexp.MustCompile(`The way back: '(rollback( --via \w+)?)'`).FindStringSubmatch(out)
	if advised == nil {
		t.Fatalf("no rollback is advised:\n%s", out)
	}
	if tr.bySnapshot {
		return []string{"rollback", "--via", "snapshot"}
	}
	return strings.Fields(advised[1])
}

// command runs 'theseus upgrade' until it has succeeded, and returns its output.
func (tr trip) command(l *live, words ...string) string {
	l.t.Helper()
	began := time.Now()
	args := append(slices.Clone(words), "-f", l.file, "--yes")
	var code, kills int
	var out string
	if tr.killed {
		code, kills, out = l.runKilled(args)
	} else {
		code, out = l.run(args...)
	}
	if code != 0 || (tr.killed && kills < len(l.inv.Members)) {
		l.t.Fatalf("%s: exit code %d after %d kills\n%s", words, code, kills, out)
	}
	l.t.Logf("%s took %.0f s, with %d kills\n%s", words, time.Since(began).Seconds(), kills, out)
	return out
}

// stepBegins leaves out the record number in an ID, which is new whenever a run repeats its last steps.
var stepBegins = regexp.MustCompile(`"kind":"intent","step":"(?:[rp]\d+)?([^"]+)"`)

// runKilled kills a command whenever it begins a step for the first time, and runs it again.
func (l *live) runKilled(args []string) (code, kills int, text string) {
	steps := map[string]bool{}
	read := 0
	begun := func() int {
		journal, _ := os.ReadFile(filepath.Join(l.dir, "upgrade-live", "journal.jsonl")) // the first run creates it
		whole := bytes.LastIndexByte(journal, '\n') + 1
		for _, step := range stepBegins.FindAllSubmatch(journal[min(read, whole):whole], -1) {
			steps[string(step[1])] = true
		}
		read = whole
		return len(steps)
	}
	ctx, cancel := context.WithTimeout(l.t.Context(), l.limit)
	defer cancel()
	var out bytes.Buffer
	for ; ; kills++ {
		before := begun()
		cmd := exec.CommandContext(ctx, l.bin, append([]string{"upgrade"}, args...)...)
		cmd.Env = append(os.Environ(), l.env...)
		cmd.Stdout = &out
		cmd.Stderr = &out
		if err := cmd.Start(); err != nil {
			l.t.Fatalf("%v\n%s", err, &out)
		}
		running, ended := context.WithCancel(ctx)
		var killer sync.WaitGroup
		killer.Go(func() {
			if executor.Until(running, func() (bool, error) { return begun() > before, nil }) == nil {
				_ = cmd.Process.Kill() // it may have ended
			}
		})
		_ = cmd.Wait() // the exit code tells
		ended()
		killer.Wait()
		if cmd.ProcessState.Exited() {
			return cmd.ProcessState.ExitCode(), kills, out.String()
		}
	}
}

// fill writes keys and a lease, and turns authentication on where the test's client can log in.
func (l *live) fill(minor int) {
	c := l.client()
	ctx := l.t.Context()
	lease, err := c.Grant(ctx, 3600)
	noError(l.t, err)
	_, err = c.Put(ctx, "app/leased", "x", clientv3.WithLease(lease.ID))
	noError(l.t, err)
	for i := range 4 {
		_, err = c.Put(ctx, fmt.Sprint("app/", i%3), fmt.Sprint(i))
		noError(l.t, err)
	}
	if minor > 0 {
		l.addUser("app", "app/")
		_, err = c.RoleAdd(ctx, "root")
		noError(l.t, err)
		l.authOn("root", "secret")
	}
}

// contents returns what fill has written, with revisions, leases and permissions.
func (l *live) contents(c *clientv3.Client) (text string) {
	noError(l.t, cluster.Eventually(l.t, func(ctx context.Context) error {
		keys, err := c.Get(ctx, "app/", clientv3.WithPrefix())
		if err != nil {
			return err
		}
		text = fmt.Sprint(keys.Kvs)
		if l.login.Username == "" {
			return nil
		}
		role, err := c.RoleGet(ctx, "app")
		if err != nil {
			return err
		}
		text += fmt.Sprint(role.Perm)
		_, err = c.Authenticate(ctx, "app", "app")
		return err
	}))
	return text
}

func (l *live) expectContents(c *clientv3.Client, want string) {
	l.t.Helper()
	if got := l.contents(c); got != want {
		l.t.Errorf("the cluster has\n%s\nwant\n%s", got, want)
	}
}

// stockEtcdGoesOn restores a snapshot with etcd's own tool, and runs the same and the next release on it.
func (l *live) stockEtcdGoesOn(minor int, want string) {
	t := l.t
	stream, err := l.client(l.inv.Members[0].Endpoint).Snapshot(t.Context())
	noError(t, err)
	data, err := io.ReadAll(stream)
	file := filepath.Join(t.TempDir(), "snapshot.db")
	noError(t, errors.Join(err, stream.Close(), os.WriteFile(file, data, 0o600)))

	c := cluster.Prepare(t, cluster.Options{Binary: cluster.Etcd(t, minorText(minor))})
	m := c.Members[0]
	noError(t, os.RemoveAll(m.Dir))
	restore := restoreTool(t, minorText(minor), "snapshot", "restore", file,
		"--data-dir", m.Dir, "--name", m.Name, "--initial-cluster", c.InitialCluster(),
		"--initial-advertise-peer-urls", m.PeerURL())
	if out, err := restore.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for next := minor; next <= min(minor+1, newestMinor); next++ {
		m.Binary = cluster.Etcd(t, minorText(next))
		m.Start()
		client := l.client(m.ClientURL())
		l.expectContents(client, want)
		noError(t, cluster.Eventually(t, func(context.Context) error {
			text, err := m.HTTP("/version")
			if err == nil && !strings.Contains(text, `"etcdcluster":"`+minorText(next)) {
				err = errors.New(text)
			}
			return err
		}))
		_ = client.Close() // an open connection delays the stop
		m.Stop()
	}
}

// restoreTool returns a call of the program with which a release of etcd restores snapshots.
func restoreTool(t testing.TB, release string, args ...string) *exec.Cmd {
	tool := "etcdutl"
	if cluster.Etcd(t, release).Minor() < 5 {
		tool = "etcdctl"
	}
	cmd := exec.CommandContext(t.Context(), cluster.Peer(t, release, tool), args...)
	cmd.Env = append(os.Environ(), "ETCDCTL_API=3")
	return cmd
}

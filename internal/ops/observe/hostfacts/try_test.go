package hostfacts

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostshell"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// stopped returns the reader of a plain process that does not run.
func stopped(t *testing.T, dir string, env []string, command ...string) *reader {
	spec := host.Spec{Kind: "process", Command: command, Env: env, Dir: dir, PIDFile: filepath.Join(t.TempDir(), "pid")}
	r := localReader(t, executor.Spec(spec))
	var err error
	if r.x, err = host.New(spec); err == nil {
		t.Cleanup(func() { r.x.Close() })
		err = r.readSettings(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// stalled is a launcher that takes too long to say why it does not start its member.
type stalled struct{ executor.Executor }

func (stalled) Objections(ctx context.Context) ([]executor.Objection, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestSlowTrialLeavesWhatWasRead(t *testing.T) {
	dir := t.TempDir()
	r := stopped(t, dir, nil, dir+"/etcd", "--data-dir", dir+"/data")
	r.x, r.depth = stalled{r.x}, Try
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := r.read(ctx, time.Millisecond); err != nil || ctx.Err() != nil || !r.NoData || !r.Overdue {
		t.Errorf("got %v, with the caller's context at %v: %+v", err, ctx.Err(), r.OnHost)
	}
}

func tryStart(t *testing.T, r *reader) facts.StartTrial {
	trial, _ := r.tryStart(t.Context())
	if strings.Contains(trial.Untried, "root") || strings.Contains(trial.Untried, "namespaces") {
		cluster.Missing(t, "%s", trial.Untried)
	}
	return trial
}

// digest describes all files below dir.
func digest(t *testing.T, dir string) (text string) {
	err := filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		content, _ := os.ReadFile(name) // a directory has none
		text += fmt.Sprintf("%s %v %x\n", name, info.ModTime(), sha256.Sum256(content))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestTrialStartTouchesNoDataAndNoPeer(t *testing.T) {
	var calls atomic.Int32
	peer := httptest.NewUnstartedServer(http.NotFoundHandler())
	peer.Config.ConnState = func(net.Conn, http.ConnState) { calls.Add(1) }
	peer.Start()
	defer peer.Close()
	for _, release := range []string{"3.3", "3.5", "3.7", "theseus"} {
		program := []string{cluster.Theseus(t).Path, "serve"}
		if release != "theseus" {
			program = []string{cluster.Peer(t, release, "etcd")}
		}
		dir := t.TempDir()
		writeAt(t, dir+"/data/member/wal/0.wal", "would fail any start")
		writeAt(t, dir+"/etcd.log", "")
		// The peer's port is taken on the host, and 192.0.2.1 is no address of it.
		writeAt(t, dir+"/etcd.yaml", fmt.Sprintf(`name: m1
data-dir: data
log-outputs: [%s/etcd.log]
listen-peer-urls: %s,http://192.0.2.1:2380
initial-advertise-peer-urls: http://m1.invalid:2380
initial-cluster: m1=http://m1.invalid:2380,m2=%[2]s
initial-cluster-state: existing
`, dir, peer.URL))
		before := digest(t, dir)
		trial := tryStart(t, stopped(t, dir, nil, append(program, "--config-file", "etcd.yaml", "--data-dir", "ignored")...))
		if !trial.Passed || digest(t, dir) != before || calls.Load() > 0 {
			t.Errorf("%s: got %+v after %d connections; the files were\n%s\nand are\n%s", release, trial, calls.Load(), before, digest(t, dir))
		}
	}
}

func TestTrialStartFindsAllBlockers(t *testing.T) {
	tier.Need(t, tier.Long)
	etcd := cluster.Peer(t, "3.6", "etcd")
	r := stopped(t, t.TempDir(), []string{"ETCD_NAME=m1"}, etcd, "--name=m1", "--enable-v2", "--proxy=off", "--snapshot-cuont=1",
		"--max-txn-ops=many", "--max-wals=3", "--quota-backend-bytes=9000000", "--auth-token=jwt,priv-key=/missing.pem,sign-method=RS256")
	got := lists.Map(tryStart(t, r).Blockers, func(b facts.Blocker) string { return fmt.Sprint(b.Kind, b.Flag, " ", b.Cause) })
	want := []string{
		"1enable-v2 bad-setting", "1proxy bad-setting", "1snapshot-cuont bad-setting", "2max-txn-ops bad-setting",
		"3 bad-setting", "2auth-token other",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}

	gone := filepath.Join(t.TempDir(), "gone")
	if trial := tryStart(t, stopped(t, gone, nil, etcd)); len(trial.Blockers) != 1 || !strings.Contains(trial.Blockers[0].Line, gone) {
		t.Errorf("without its working directory: got %+v", trial)
	}

	foreign := filepath.Join(t.TempDir(), "etcd")
	if err := os.WriteFile(foreign, []byte("\x7fELF\x02\x01\x01\x00 for another processor"), 0o755); err != nil {
		t.Fatal(err)
	}
	if trial := tryStart(t, stopped(t, t.TempDir(), nil, foreign)); len(trial.Blockers) != 1 || trial.Blockers[0].Cause != facts.LogProgramMissing {
		t.Errorf("a program that cannot run: got %+v", trial)
	}
}

func TestTrialStartRunsNoWrapper(t *testing.T) {
	dir := t.TempDir()
	script := "#!/bin/sh\necho ran >" + dir + "/mark\nexec " + cluster.Peer(t, "3.5", "etcd") + " --log-level=loud\n"
	if err := os.WriteFile(dir+"/start.sh", []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	trial := tryStart(t, stopped(t, dir, nil, dir+"/start.sh"))
	if _, err := os.Stat(dir + "/mark"); err == nil || len(trial.Blockers) != 1 || !strings.Contains(trial.Blockers[0].Line, "loud") {
		t.Errorf("got %+v; the script's mark: %v", trial, err)
	}
}

func TestEachStepOfAPeerConnection(t *testing.T) {
	member := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Etcd-Cluster-ID", "c1")
	})
	serve := func(start func(http.Handler) *httptest.Server, h http.Handler) string {
		s := start(h)
		t.Cleanup(s.Close)
		return s.URL
	}
	plain, closed := serve(httptest.NewServer, member), httptest.NewServer(member)
	closed.Close()
	want := map[string]facts.PeerStep{
		plain:                                0,
		serve(httptest.NewTLSServer, member): 0,
		closed.URL:                           facts.StepConnect,
		strings.Replace(plain, "http:", "https:", 1):      facts.StepHandshake,
		serve(httptest.NewServer, http.NotFoundHandler()): facts.StepRequest,
		serve(httptest.NewServer, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if len(r.Header.Get("X-Padding")) > 1500 {
				panic(http.ErrAbortHandler)
			}
			member(w, r)
		})): facts.StepLargeRequest,
	}
	r := localReader(t, executor.Spec{})
	r.HostNetwork = true
	r.Stored.Owner = 1
	for url := range want {
		r.Stored.Members = append(r.Stored.Members, facts.Peer{ID: 2, Peers: []string{url}})
	}
	all, untried := r.tryPeers(t.Context(), nil)
	if len(all) != len(want) {
		t.Errorf("got %+v, because %s", all, untried)
	}
	for _, trial := range all {
		if trial.Failed != want[trial.URL] || (trial.Failed == 0 && trial.ClusterID != "c1") {
			t.Errorf("got %+v, want step %d", trial, want[trial.URL])
		}
	}

	// Only the proxy of its variables can reach this name.
	r.Stored.Members = []facts.Peer{{ID: 2, Peers: []string{"http://m2.invalid:2380"}}}
	proxy := strings.TrimPrefix(plain, "http://")
	all, _ = r.tryPeers(t.Context(), map[string]string{"http_proxy": "http://user:secret@" + proxy})
	if len(all) != 1 || all[0].Failed != 0 || all[0].Proxy != proxy {
		t.Errorf("through a proxy: got %+v", all)
	}
}

// The getent of Alpine has no options, and exits with 1. Others exit with 2 if the name has no address.
func TestLookupInAContainerWithoutGetentOptions(t *testing.T) {
	if out, err := exec.Command("unshare", "-m", "true").CombinedOutput(); err != nil {
		cluster.Missing(t, "needs a mount namespace: %v: %s", err, out)
	}
	pid, bin := strconv.Itoa(os.Getpid()), t.TempDir()
	for code, want := range map[string]string{"1": "0 untried", "2": "0 result unknown"} {
		const stub = `printf '#!/bin/sh\nexit %s\n' "$2" >"$1/getent"; chmod +x "$1/getent"; PATH=$1:$PATH; shift 2` + "\n"
		out, err := localReader(t, executor.Spec{}).host.Script(t.Context(), stub+hostshell.ConnectFunctions+peersScript,
			bin, code, pid, "true", "", "", "tcp", "m2.invalid", "2380", "", "")
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("getent exits with %s: got %q, %v; want %q", code, out, err, want)
		}
	}
}

func TestRouteOfAnAddress(t *testing.T) {
	table := []string{"eth0 00000000 0100000A 0003 0 0 0 00000000", "docker0 000011AC 00000000 0001 0 0 0 0000FFFF"}
	if inside, outside := routeTo("172.17.3.4", table), routeTo("10.1.1.1", table); inside != "docker0 (172.17.0.0/16)" || outside != "eth0 (0.0.0.0/0)" {
		t.Errorf("got %q and %q", inside, outside)
	}
}

func TestRejectionsOfPeers(t *testing.T) {
	got := rejectionsIn([]string{
		`2020-01-01 00:00:00.0 I | embed: rejected connection from "10.0.0.1:5" (error "tls: \"10.0.0.1\" does not match", ServerName "")`,
		`{"level":"warn","msg":"rejected connection on peer endpoint","remote-addr":"10.0.0.2:5","server-name":"","error":"CN \"x\" failed"}`,
		`{"level":"warn","msg":"rejected connection on peer endpoint","remote-addr":"10.0.0.2:6","server-name":"","error":"EOF"}`,
	})
	if len(got) != 2 || got["10.0.0.1"] != `tls: "10.0.0.1" does not match` || got["10.0.0.2"] != `CN "x" failed` {
		t.Errorf("got %q", got)
	}
}

func TestComposeProjectInANewFolder(t *testing.T) {
	root := t.TempDir()
	writeAt(t, root+"/shop/compose.yaml", "shop")
	writeAt(t, root+"/copy/compose.yaml", "shop")
	writeAt(t, root+"/blog/compose.yaml", "blog")
	r := localReader(t, executor.Spec{})
	for old, same := range map[string]bool{"copy": true, "moved": true, "blog": false} {
		for _, layout := range []string{root + "/%s/data", "/docker/volumes/%s_data/_data"} {
			_, err := r.host.Script(t.Context(), "docker() { :; }\n"+projectScript,
				root+"/shop", root+"/shop/compose.yaml", "shop", fmt.Sprintf(layout, "shop"), fmt.Sprintf(layout, old))
			if (err == nil) != same {
				t.Errorf("%s: got %v", fmt.Sprintf(layout, old), err)
			}
		}
	}
}

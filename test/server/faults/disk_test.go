package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// stalled is a delay that outlasts every test.
const stalled = 10 * time.Minute

// delaySyncs delays each sync of a member's process until end is called.
func delaySyncs(t *testing.T, m *cluster.Member, delay time.Duration) (end func()) {
	t.Helper()
	pid := strconv.Itoa(m.PID())
	cmd := exec.Command("strace", "-f", "-qq", "-o", os.DevNull, "-p", pid, "-e", "trace=fdatasync,fsync",
		"-e", fmt.Sprintf("inject=fdatasync,fsync:delay_enter=%d", delay.Microseconds()))
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		cluster.Missing(t, "this test needs strace: %v", err)
	}
	exited := make(chan struct{})
	go func() { _ = cmd.Wait(); close(exited) }()
	end = sync.OnceFunc(func() { _ = cmd.Process.Kill(); <-exited }) // the kernel detaches it
	t.Cleanup(end)
	eventually(t, func(context.Context) error {
		select {
		case <-exited:
			cluster.Missing(t, "strace may not attach to processes here")
		default:
		}
		threads, err := filepath.Glob("/proc/" + pid + "/task/*/status")
		for _, file := range threads {
			if text, _ := os.ReadFile(file); strings.Contains(string(text), "TracerPid:\t0\n") {
				return errors.New("strace has not attached")
			}
		}
		return err
	})
	return end
}

func eventually(t *testing.T, try func(ctx context.Context) error) {
	t.Helper()
	if err := cluster.Eventually(t, try); err != nil {
		t.Fatal(err)
	}
}

// shows waits until a page of a member contains a text.
func shows(t *testing.T, m *cluster.Member, path, text string) {
	t.Helper()
	eventually(t, func(context.Context) error {
		body, err := m.HTTP(path)
		if err == nil && !strings.Contains(body, text) {
			err = fmt.Errorf("%s of %s lacks %q: %.300s", path, m.Name, text, body)
		}
		return err
	})
}

// awaitSuccessor waits until a member follows a leader other than old, or leads itself.
func awaitSuccessor(t *testing.T, m *cluster.Member, old uint64) {
	t.Helper()
	eventually(t, func(ctx context.Context) error {
		st, err := m.Status(ctx)
		if err == nil && (st.Leader == 0 || st.Leader == old) {
			err = fmt.Errorf("%s has leader %x", m.Name, st.Leader)
		}
		return err
	})
}

func put(t *testing.T, cli *clientv3.Client, key string, opts ...clientv3.OpOption) {
	t.Helper()
	eventually(t, func(ctx context.Context) error { _, err := cli.Put(ctx, key, "1", opts...); return err })
}

// stalledLeader follows a stall of the leader's disk from beginning to end, as an operator sees it.
func stalledLeader(t *testing.T) {
	c := cluster.New(t, cluster.Options{Size: 3})
	lead := c.Leader()
	old, other := c.Members[lead], c.Members[(lead+1)%3]
	oldID, at, elsewhere := old.ID(), old.Client(), other.Client()
	lease, err := at.Grant(t.Context(), 60)
	if err != nil {
		t.Fatal(err)
	}
	put(t, at, "leased", clientv3.WithLease(lease.ID))

	end := delaySyncs(t, old, stalled)
	put(t, elsewhere, "during")
	awaitSuccessor(t, other, oldID)
	shows(t, old, "/readyz", "[-]linearizable_read failed: etcdserver: member's disk is stalled: a WAL write does not finish")
	shows(t, old, "/livez", "ok")
	shows(t, old, "/health?serializable=true", `"true"`)
	shows(t, old, "/metrics", "\ntheseus_server_disk_stalled 1\n")
	eventually(t, func(ctx context.Context) error { _, err := at.KeepAliveOnce(ctx, lease.ID); return err })
	for _, args := range [][]string{{"top", "--once"}, {"explain", "--for", "1s"}} {
		eventually(t, func(context.Context) error {
			out, _ := exec.Command(old.Binary.Path, append(args, "--endpoints", other.ClientURL())...).Output() // it exits with 3
			if first, _, _ := strings.Cut(string(out), "\n"); !strings.Contains(first, old.Name+": disk stalled") {
				return fmt.Errorf("%s does not name the stalled disk:\n%s", args[0], out)
			}
			return nil
		})
	}

	late := make(chan error, 1)
	go func() { _, err := at.Put(t.Context(), "late", "1"); late <- err }()
	eventually(t, func(ctx context.Context) error {
		r, err := elsewhere.Get(ctx, "late")
		if err == nil && r.Count == 0 {
			err = errors.New("the stalled member has not passed the put on")
		}
		return err
	})
	end()
	if err := <-late; err != nil {
		t.Errorf("a put that waited for the end of the stall: %v", err)
	}
	old.WaitHealthy()
	shows(t, old, "/metrics", "\ntheseus_server_disk_stalled 0\n")
	put(t, at, "after")
	for key, want := range map[string]int64{"leased": 1, "during": 1, "late": 1} {
		if r, err := at.Get(t.Context(), key); err != nil || r.Count != want {
			t.Errorf("key %s: %v, %v", key, r, err)
		}
	}
	for _, line := range []string{"disk is stalled", "disk has recovered"} {
		if !strings.Contains(old.Log(), line) {
			t.Errorf("the log lacks %q", line)
		}
	}
}

// TestEquallySlowDisks: leadership stays where it is, alone and beside etcd.
func TestEquallySlowDisks(t *testing.T) {
	tier.Need(t, tier.Long)
	ours := cluster.Theseus(t)
	for name, binaries := range map[string][]cluster.Binary{"alone": {ours, ours, ours}, "beside 3.7": {ours, cluster.Etcd(t, "3.7"), cluster.Etcd(t, "3.7")}} {
		t.Run(name, func(t *testing.T) {
			c := cluster.New(t, cluster.Options{Binaries: binaries})
			makeLeader(t, c, 0)
			for i := range c.Members {
				delaySyncs(t, c.Members[2-i], 300*time.Millisecond)
			}
			before := term(t, c.Members[0])
			l := startLoad(t, c)
			l.progress(t, 150)
			l.end()
			if after := term(t, c.Members[0]); after != before {
				t.Errorf("the term has gone from %d to %d", before, after)
			}
		})
	}
}

// TestFullDisk fills the small file system of a leader: first almost, then completely.
func TestFullDisk(t *testing.T) {
	tier.Need(t, tier.Long)
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=128m"); err != nil {
		cluster.Missing(t, "this test needs the right to mount: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	c := cluster.Prepare(t, cluster.Options{Size: 3})
	small, other := c.Members[0], c.Members[1]
	small.Dir = filepath.Join(dir, "data")
	for _, m := range c.Members {
		m.Start()
	}
	c.WaitHealthy()
	id, cli := small.ID(), other.Client()
	fill := func(leave int64) {
		var fs syscall.Statfs_t
		_ = os.Remove(filepath.Join(dir, "fill"))
		if err := syscall.Statfs(dir, &fs); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "fill"), make([]byte, int64(fs.Bavail)*int64(fs.Bsize)-leave), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	makeLeader(t, c, 0)
	fill(8 << 20)
	awaitSuccessor(t, other, id)
	shows(t, small, "/metrics", "\ntheseus_server_disk_space_low 1\n")
	small.WaitHealthy()

	fill(32 << 20)
	shows(t, small, "/metrics", "\ntheseus_server_disk_space_low 0\n")
	shows(t, small, "/metrics", "\ntheseus_server_disk_free_bytes 3.") // 32 MiB, in exponent form
	makeLeader(t, c, 0)
	fill(0)
	for i := 0; small.Running(); i++ {
		if _, err := cli.Put(t.Context(), strconv.Itoa(i), strings.Repeat("x", 64<<10)); err != nil {
			t.Errorf("put %d: %v", i, err)
		}
	}
	if log := small.Log(); !strings.Contains(log, "no space left on device") || !strings.Contains(log, "starts to transfer leadership") {
		t.Error("the member has not handed over and stopped for its full disk")
	}
	fill(48 << 20)
	small.Start()
	sameHash(t, c, catchUp(t, c))
}

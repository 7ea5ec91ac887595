package commandbench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"theseus/internal/base/wait"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
	"theseus/test/harness/sshd"
)

// release is a minor version of etcd.
type release string

const (
	firstRelease  release = "3.5"
	middleRelease release = "3.6"
	lastRelease   release = "3.7"

	// etcd refuses to change the membership until the members have been connected for five seconds.
	reconfigurableAfter = 5500 * time.Millisecond
)

// member is a runit service with its own loopback address, programs and data.
type member struct{ name, address, dir, service string }

func (m member) clientURL() string       { return "http://" + m.address + ":2379" }
func (m member) peerURL() string         { return "http://" + m.address + ":2380" }
func (m member) path(name string) string { return filepath.Join(m.dir, name) }

// lab is what all rows share. Each site has the same addresses and directory, so it can start from copied data.
type lab struct {
	binary, releases, root, cluster string
	sshd                            *sshd.Server
	founders                        []member
	spare                           member
}

func newLab(t testing.TB) *lab {
	if _, err := exec.LookPath("runsv"); err != nil {
		cluster.Missing(t, "the members run under runit: apt-get install runit")
	}
	l := &lab{
		binary: cluster.Theseus(t).Path, releases: cluster.EtcdArchives(t, string(middleRelease), string(lastRelease)),
		root: filepath.Join(t.TempDir(), "site"), cluster: fmt.Sprint("bench-", os.Getpid()),
	}
	// An upgrade installs the new etcdctl beside the first one on the PATH.
	l.sshd = sshd.Start(t, func(*sshd.Server) string {
		return "ForceCommand PATH=" + l.tools() + `:$PATH; eval "$SSH_ORIGINAL_COMMAND"` + "\n"
	})
	newMember := func(name string) member {
		return member{name, cluster.FreeHost(t), l.path(name), l.path("services/" + l.cluster + "-" + name)}
	}
	l.founders, l.spare = []member{newMember("m1"), newMember("m2"), newMember("m3")}, newMember("m4")
	return l
}

func (l *lab) path(name string) string { return filepath.Join(l.root, name) }
func (l *lab) tools() string           { return l.path("tools") }

// work returns a path in the operator's directory.
func (l *lab) work(name string) string { return filepath.Join(l.root, "work", name) }

// seed is the data of three stopped members.
type seed struct {
	*lab
	store
	dir string
}

// fill writes a store, and runs a cluster on it once, so that the members know their cluster's version.
func (l *lab) fill(t testing.TB, st store) *seed {
	seed := &seed{lab: l, store: st, dir: t.TempDir()}
	s := seed.newSite(t, local)
	defer s.close()
	s.must(st.Write(s.work("db")))
	s.each(s.voters, func(m member) { s.restoreOn(m, s.work("db"), "data", "--skip-hash-check") })
	s.startAll()
	s.awaitClusterVersion(firstRelease)
	for _, m := range s.voters {
		s.stop(m)
		s.must(os.Rename(m.path("data"), filepath.Join(seed.dir, m.name)))
	}
	return seed
}

// site is a running cluster, and the operator's machine.
type site struct {
	*seed
	t        testing.TB
	via      transport
	voters   []member // as they should be now
	started  time.Time
	out      *cluster.Transcript // of the current job
	printed  string              // the standard output of the last command
	value    string              // what the job has to find
	backedUp string              // the revision of the job's backup
	closers  []func()
}

// open starts a cluster from a copy of the seed, with its first member as the leader.
func (seed *seed) open(t testing.TB, via transport) *site {
	s := seed.newSite(t, via)
	s.each(s.voters, func(m member) { s.run("cp", "-a", filepath.Join(seed.dir, m.name), m.path("data")) })
	s.run("sync", "-f", s.root)
	s.startAll()
	s.started = time.Now()
	if leader := s.leader(); leader != s.voters[0] {
		s.etcdctl([]member{leader}, "move-leader", s.id(s.voters[0]))
	}
	s.writeInventory(s.voters)
	return s
}

func (seed *seed) newSite(t testing.TB, via transport) *site {
	s := &site{seed: seed, t: t, via: via, voters: slices.Clone(seed.founders), out: cluster.NewTranscript(nil)}
	t.Cleanup(s.close)
	s.closers = append(s.closers, s.removeFiles)
	s.must(errors.Join(os.MkdirAll(s.work(""), 0o755), os.Mkdir(s.tools(), 0o755)))
	s.run("cp", s.program(firstRelease, "etcdctl"), s.tools())
	if via == overSSH {
		s.closers = append(s.closers, func() { _ = exec.Command("ssh", s.sshArgs("-O", "exit")...).Run() }) // none may be open
	}
	for _, m := range s.voters {
		s.define(m, s.voters)
	}
	return s
}

// removeFiles also removes the programs that an upgrade puts in /opt, if the login may write there.
func (s *site) removeFiles() {
	dirs := []string{s.root, filepath.Join("/opt/theseus", s.cluster)}
	for _, m := range s.founders {
		dirs = append(dirs, filepath.Join(executor.PlainDir, filepath.Base(m.service)))
	}
	for _, dir := range dirs {
		s.must(os.RemoveAll(dir))
	}
}

func (s *site) close() {
	closers := s.closers
	s.closers = nil
	for _, undo := range slices.Backward(closers) {
		undo()
	}
}

// clearWork removes what an earlier job has left in the operator's directory.
func (s *site) clearWork() {
	s.must(errors.Join(os.RemoveAll(s.work("")), os.Mkdir(s.work(""), 0o755)))
}

func (s *site) awaitReconfigurable() {
	wait.Pause(s.t.Context(), time.Until(s.started.Add(reconfigurableAfter)))
}

func (s *site) program(r release, name string) string { return cluster.Peer(s.t, string(r), name) }

func initialCluster(members []member) string {
	var pairs []string
	for _, m := range members {
		pairs = append(pairs, m.name+"="+m.peerURL())
	}
	return strings.Join(pairs, ",")
}

// define installs etcd for a member, and puts it under runsv without starting it.
func (s *site) define(m member, peers []member) {
	script := fmt.Sprintf(`#!/bin/sh
exec %[1]s/bin/etcd --name %[2]s --data-dir %[1]s/data --quota-backend-bytes 8589934592 \
	--listen-client-urls %[3]s --advertise-client-urls %[3]s \
	--listen-peer-urls %[4]s --initial-advertise-peer-urls %[4]s \
	--initial-cluster %[5]s --initial-cluster-state new >>%[1]s/log 2>&1
`, m.dir, m.name, m.clientURL(), m.peerURL(), initialCluster(peers))
	s.must(errors.Join(os.MkdirAll(m.path("bin"), 0o755), os.MkdirAll(m.service, 0o755), os.Symlink(m.service, m.path("service")),
		os.WriteFile(m.path("service/run"), []byte(script), 0o755), os.WriteFile(m.path("service/down"), nil, 0o644)))
	s.run("cp", s.program(firstRelease, "etcd"), m.path("bin"))
	runsv := exec.Command("runsv", m.service)
	runsv.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	s.must(runsv.Start())
	s.closers = append(s.closers, func() {
		pid, _ := os.ReadFile(m.path("service/supervise/pid")) // empty if the member is down
		_ = syscall.Kill(-runsv.Process.Pid, syscall.SIGKILL)
		_ = runsv.Wait() // it reports the kill
		s.must(cluster.Eventually(s.t, func(context.Context) error { return exited(strings.TrimSpace(string(pid))) }))
		if s.t.Failed() {
			lines, _ := executor.Tail(m.path("log"), 4) // it may never have run
			fmt.Printf("--- log of %s\n%s\n", m.name, strings.Join(lines, "\n"))
		}
	})
	s.await(func() error { return exec.Command("sv", "status", m.path("service")).Run() })
	s.must(os.Remove(m.path("service/down")))
}

// exited returns an error until all threads of a process have ended, and so have closed its sockets.
func exited(pid string) error {
	threads, _ := os.ReadDir("/proc/" + pid + "/task") // it may be gone
	if pid != "" && len(threads) > 1 {
		return fmt.Errorf("process %s is still running", pid)
	}
	return nil
}

func (s *site) writeInventory(members []member) {
	inv := inventory.Inventory{Cluster: s.cluster}
	inv.Backup.Archive = "dir:" + s.work("archive")
	for _, m := range members {
		spec := host.Spec{Kind: string(executor.KindRunit), Service: m.service}
		if s.via == overSSH {
			spec.SSH, spec.SSHKey = s.sshd.Target, filepath.Join(s.sshd.Dir, "id")
		}
		inv.Members = append(inv.Members, inventory.Member{Name: m.name, Endpoint: m.clientURL(), Host: spec})
	}
	text, err := json.Marshal(inv) // JSON is YAML
	s.must(err)
	s.must(os.WriteFile(s.path("cluster.yaml"), text, 0o600))
}

func endpoints(members []member) (urls []string) {
	for _, m := range members {
		urls = append(urls, m.clientURL())
	}
	return urls
}

// connect returns a connected client that notices a restarted member at once.
func (s *site) connect(members ...member) *clientv3.Client {
	retry := grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: pollEvery, MaxDelay: pollEvery}, MinConnectTimeout: time.Minute}
	client, err := clientv3.New(clientv3.Config{
		Endpoints: endpoints(members), Logger: zap.NewNop(), DialOptions: []grpc.DialOption{grpc.WithConnectParams(retry)},
	})
	s.must(err)
	s.closers = append(s.closers, func() { _ = client.Close() })
	s.must(cluster.Eventually(s.t, func(ctx context.Context) error { _, err := client.Get(ctx, "health"); return err }))
	return client
}

// each calls do for all members side by side.
func (s *site) each(members []member, do func(member)) {
	var all sync.WaitGroup
	for _, m := range members {
		all.Go(func() { do(m) })
	}
	if all.Wait(); s.t.Failed() {
		s.t.FailNow()
	}
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.fail(err)
	}
}

// fail ends the calling goroutine, which may be one of [site.each]. The log of a benchmark is cut after ten lines, so
// the job's output is printed.
func (s *site) fail(err error) {
	s.t.Helper()
	fmt.Print(s.out)
	s.t.Error(err)
	runtime.Goexit()
}

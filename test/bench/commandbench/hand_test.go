package commandbench

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/base/shellquote"
	"theseus/internal/base/wait"
)

// This file has the steps of an operator's script. It shares one SSH connection, works on several hosts at once where
// that is safe, and polls instead of sleeping.

const (
	pollEvery = 100 * time.Millisecond
	patience  = 2 * time.Minute
)

// try runs a program, and returns its standard output.
func (s *site) try(stdin io.Reader, argv ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(s.t.Context(), argv[0], argv[1:]...)
	cmd.Stdin, cmd.Stderr = stdin, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", shellquote.Join(argv...), err, &stderr)
	}
	return string(out), nil
}

// note adds a finished step to the transcript.
func (s *site) note(step string) { fmt.Fprintln(s.out, strings.ReplaceAll(step, s.root+"/", "")) }

// run runs a program on the operator's machine.
func (s *site) run(argv ...string) string {
	s.t.Helper()
	out, err := s.try(nil, argv...)
	s.must(err)
	s.note(filepath.Base(argv[0]) + " " + strings.Join(argv[1:], " "))
	return out
}

func (s *site) sshArgs(options ...string) []string {
	dir := s.sshd.Dir
	return append(options, "-F", "none", "-i", dir+"/id", "-o", "BatchMode=yes", "-o", "UserKnownHostsFile="+dir+"/home/.ssh/known_hosts",
		"-o", "ControlMaster=auto", "-o", "ControlPersist=60", "-o", "ControlPath="+dir+"/control", "ssh://"+s.sshd.Target)
}

// shell returns the command that runs a script on the hosts.
func (s *site) shell(script string) []string {
	if s.via == local {
		return []string{"sh", "-c", script}
	}
	return slices.Concat([]string{"ssh"}, s.sshArgs(), []string{script})
}

// on runs a script in a member's directory on its host.
func (s *site) on(m member, script string) {
	s.t.Helper()
	_, err := s.try(nil, s.shell("cd "+m.dir+" && "+script)...)
	s.must(err)
	s.note(m.name + ": " + script)
}

// upload copies a file to a host.
func (s *site) upload(from, to string) {
	f, err := os.Open(from)
	s.must(err)
	defer f.Close()
	_, err = s.try(f, s.shell("cat >"+to)...)
	s.must(err)
	s.note("upload " + to)
}

// download copies a file from a host.
func (s *site) download(from, to string) {
	s.run("sh", "-c", shellquote.Join(s.shell("cat "+from)...)+" >"+to)
}

// await repeats a step until it succeeds.
func (s *site) await(step func() error) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	for err := step(); err != nil; err = step() {
		if wait.Pause(ctx, pollEvery); ctx.Err() != nil {
			s.fail(err)
		}
	}
}

// awaitHTTP is a loop around curl and grep.
func (s *site) awaitHTTP(m member, path, want string) {
	s.t.Helper()
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	s.await(func() error {
		response, err := client.Get(m.clientURL() + path)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err == nil && !strings.Contains(string(body), want) {
			err = fmt.Errorf("%s%s: got %s, want %s", m.name, path, body, want)
		}
		return err
	})
	s.note(m.name + " has " + want)
}

func (s *site) awaitHealthy(members ...member) {
	for _, m := range members {
		s.awaitHTTP(m, "/health", `"health":"true"`)
	}
}

func (s *site) awaitClusterVersion(r release) {
	for _, m := range s.voters {
		s.awaitHTTP(m, "/version", `"etcdcluster":"`+string(r))
	}
}

func (s *site) etcdctlArgs(members []member, args ...string) []string {
	return append([]string{s.program(firstRelease, "etcdctl"), "--command-timeout", patience.String(),
		"--endpoints", strings.Join(endpoints(members), ",")}, args...)
}

func (s *site) etcdctl(members []member, args ...string) string {
	s.t.Helper()
	return s.run(s.etcdctlArgs(members, args...)...)
}

// changeMembers repeats `etcdctl member` until the cluster accepts the change.
func (s *site) changeMembers(args ...string) (out string) {
	s.await(func() (err error) {
		out, err = s.try(nil, s.etcdctlArgs(s.voters[:1], append([]string{"member"}, args...)...)...)
		return err
	})
	s.note("etcdctl member " + strings.Join(args, " "))
	return out
}

// status is a part of what `etcdctl endpoint status` prints.
type status struct {
	Status struct {
		Header *pb.ResponseHeader
		Leader uint64
	}
}

func (s *site) statuses(members ...member) (all []status) {
	s.must(json.Unmarshal([]byte(s.etcdctl(members, "endpoint", "status", "-w", "json")), &all))
	return all
}

func (s *site) id(m member) string {
	return strconv.FormatUint(s.statuses(m)[0].Status.Header.MemberId, 16)
}

// revision returns the newest revision that a member has.
func (s *site) revision() string {
	var newest int64
	for _, st := range s.statuses(s.voters...) {
		newest = max(newest, st.Status.Header.Revision)
	}
	return strconv.FormatInt(newest, 10)
}

func (s *site) leader() (leader member) {
	s.await(func() error {
		i := slices.IndexFunc(s.statuses(s.voters...), func(st status) bool { return st.Status.Leader == st.Status.Header.MemberId })
		if i < 0 {
			return fmt.Errorf("%s has no leader", s.cluster)
		}
		leader = s.voters[i]
		return nil
	})
	return leader
}

// `sv -w` would look at the service only every 0.4 s.
const (
	untilDown   = `until sv status ./service | grep -q ^down; do sleep 0.05; done`
	stopScript  = `sv down ./service && ` + untilDown
	killScript  = `sv down ./service && sv kill ./service && ` + untilDown
	startScript = `sv up ./service`
)

func (s *site) stop(m member) { s.on(m, stopScript) }

func (s *site) startAll() {
	s.each(s.voters, func(m member) { s.on(m, startScript) })
	s.awaitHealthy(s.voters...)
}

// roll restarts one member at a time, the leader last, and runs a script while each is down.
func (s *site) roll(meanwhile string) {
	leader := s.leader()
	for _, m := range append(without(s.voters, leader), leader) {
		s.on(m, stopScript+" && "+meanwhile+" && "+startScript)
		s.awaitHealthy(s.voters...)
	}
}

func without(members []member, m member) []member {
	return slices.DeleteFunc(slices.Clone(members), func(other member) bool { return other == m })
}

// rollTo copies a program to all hosts, and restarts the members with it.
func (s *site) rollTo(program, edit string) {
	s.each(s.voters, func(m member) { s.upload(program, m.path("bin/next")) })
	s.roll("chmod +x bin/next && mv bin/next bin/etcd && " + edit)
}

// saveSnapshot saves a follower's snapshot in the operator's directory.
func (s *site) saveSnapshot() string {
	s.etcdctl(s.voters[1:2], "snapshot", "save", s.work("snapshot.db"))
	return s.work("snapshot.db")
}

// raiseRevision has the flags that etcd's guide recommends for a restore.
var raiseRevision = []string{"--bump-revision", "1000000000", "--mark-compacted"}

// restoreOn makes a member's data directory of a file on its host.
func (s *site) restoreOn(m member, file, dir string, flags ...string) {
	s.on(m, shellquote.Join(append([]string{s.program(firstRelease, "etcdutl"), "snapshot", "restore", file, "--data-dir", dir,
		"--name", m.name, "--initial-cluster", initialCluster(s.voters), "--initial-advertise-peer-urls", m.peerURL()}, flags...)...))
}

// restoreCluster prepares the new data beside the old, and then kills all members and starts them from it.
func (s *site) restoreCluster(file string, flags ...string) {
	s.each(s.voters, func(m member) {
		there := file
		if s.via == overSSH {
			there = m.path("snapshot.db")
			s.upload(file, there)
		}
		s.restoreOn(m, there, "restored", slices.Concat(raiseRevision, flags)...)
	})
	s.each(s.voters, func(m member) { s.on(m, killScript+" && { [ ! -e data ] || mv data old; } && mv restored data") })
	s.startAll()
}

// join adds a member as a learner, starts it, and promotes it as soon as the leader agrees.
func (s *site) join(m member) {
	var added struct{ Member *pb.Member }
	s.must(json.Unmarshal([]byte(s.changeMembers("add", m.name, "--learner", "--peer-urls", m.peerURL(), "-w", "json")), &added))
	s.on(m, `sed -i 's/--initial-cluster-state new/--initial-cluster-state existing/' service/run && `+startScript)
	s.changeMembers("promote", strconv.FormatUint(added.Member.ID, 16))
	s.awaitHealthy(m)
}

// leave stops and removes a member, and moves its data aside.
func (s *site) leave(m member) {
	id := s.id(m)
	s.on(m, stopScript+" && mv data old")
	s.changeMembers("remove", id)
}

// readSnapshot serves a snapshot from a temporary member, and runs etcdctl against that.
func (s *site) readSnapshot(file string, args ...string) string {
	m := s.spare
	flags := []string{"--name", m.name, "--data-dir", s.work("temporary"), "--initial-cluster", initialCluster([]member{m}),
		"--initial-advertise-peer-urls", m.peerURL()}
	s.run(append([]string{s.program(firstRelease, "etcdutl"), "snapshot", "restore", file}, flags...)...)
	etcd := exec.CommandContext(s.t.Context(), s.program(firstRelease, "etcd"), append(flags, "--listen-peer-urls", m.peerURL(),
		"--listen-client-urls", m.clientURL(), "--advertise-client-urls", m.clientURL())...)
	s.must(etcd.Start())
	defer func() { _, _ = etcd.Process.Kill(), etcd.Wait() }() // its data is not needed
	s.awaitHealthy(m)
	return s.etcdctl([]member{m}, args...)
}

package main

import (
	"errors"
	"os"
	"os/exec"
	"path"
	"strings"
)

// With TRACKS_MEMBER=true, the image acts as that of charts 6 to 10: it removes its member when it stops, and
// trusts two files on the volume when it starts. Otherwise it starts etcd on whatever it finds, as Milvus's does.
var (
	tracksMember = os.Getenv("TRACKS_MEMBER") == "true"

	dataDir    = os.Getenv("ETCD_DATA_DIR")
	peerURL    = os.Getenv("ETCD_INITIAL_ADVERTISE_PEER_URLS")
	memberID   = path.Join(dataDir, "member_id")
	removalLog = path.Join(dataDir, "../member_removal.log")
)

// followMarkers fails, as that image does, if the files and the cluster disagree.
func followMarkers() error {
	if log, _ := os.ReadFile(removalLog); strings.Contains(string(log), "removed") {
		wiped := errors.Join(os.RemoveAll(path.Join(dataDir, "member")), os.RemoveAll(memberID), os.Remove(removalLog))
		err := member("add", os.Getenv("ETCD_NAME"), "--peer-urls", peerURL).Run()
		return errors.Join(wiped, err, os.Setenv("ETCD_INITIAL_CLUSTER_STATE", "existing"))
	}
	id, err := os.ReadFile(memberID)
	if err != nil {
		return nil
	}
	for range 3 { // an election can drop the request, whereas a stale ID fails every time
		if err = member("update", strings.TrimSpace(string(id)), "--peer-urls", peerURL).Run(); err == nil {
			break
		}
	}
	return err
}

// leave is the pre-stop hook.
func leave() error {
	if !tracksMember {
		return nil
	}
	list, err := member("list").Output()
	for line := range strings.Lines(string(list)) {
		if id, _, _ := strings.Cut(line, ","); strings.Contains(line, peerURL) {
			return remove(id)
		}
	}
	return err
}

// remove lets etcdctl write the log itself, because the container ends soon after its member is removed.
func remove(id string) error {
	if err := os.WriteFile(memberID, []byte(id), 0o600); err != nil {
		return err
	}
	log, err := os.Create(removalLog)
	if err != nil {
		return err
	}
	cmd := member("remove", id)
	cmd.Stdout = log
	return errors.Join(cmd.Run(), log.Close())
}

// member prepares `etcdctl member` against the other pods, without TLS.
func member(args ...string) *exec.Cmd {
	var others []string
	for entry := range strings.SplitSeq(os.Getenv("ETCD_INITIAL_CLUSTER"), ",") {
		if _, url, _ := strings.Cut(entry, "="); url != peerURL {
			others = append(others, strings.TrimSuffix(url, "2380")+"2379")
		}
	}
	cmd := exec.Command(programs+"etcdctl", append([]string{"member"}, args...)...)
	cmd.Env = []string{
		"ETCDCTL_ENDPOINTS=" + strings.Join(others, ","), "ETCDCTL_USER=root:" + os.Getenv("ETCD_ROOT_PASSWORD"),
		"ETCDCTL_DIAL_TIMEOUT=20s", "ETCDCTL_COMMAND_TIMEOUT=20s",
	}
	cmd.Stderr = os.Stderr
	return cmd
}

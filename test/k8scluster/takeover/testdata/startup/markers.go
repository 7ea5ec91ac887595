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
		_, err := member("add", os.Getenv("ETCD_NAME"), "--peer-urls", peerURL)
		return errors.Join(wiped, err, os.Setenv("ETCD_INITIAL_CLUSTER_STATE", "existing"))
	}
	id, err := os.ReadFile(memberID)
	if err != nil {
		return nil
	}
	_, err = member("update", strings.TrimSpace(string(id)), "--peer-urls", peerURL)
	return err
}

// leave is the pre-stop hook.
func leave() error {
	if !tracksMember {
		return nil
	}
	list, err := member("list")
	for line := range strings.Lines(string(list)) {
		if id, _, _ := strings.Cut(line, ","); strings.Contains(line, peerURL) {
			out, err := member("remove", id)
			return errors.Join(err, os.WriteFile(memberID, []byte(id), 0o600), os.WriteFile(removalLog, out, 0o600))
		}
	}
	return err
}

// member runs `etcdctl member` against the other pods, without TLS.
func member(args ...string) ([]byte, error) {
	var others []string
	for entry := range strings.SplitSeq(os.Getenv("ETCD_INITIAL_CLUSTER"), ",") {
		if _, url, _ := strings.Cut(entry, "="); url != peerURL {
			others = append(others, strings.TrimSuffix(url, "2380")+"2379")
		}
	}
	cmd := exec.Command(programs+"etcdctl", append([]string{"member"}, args...)...)
	cmd.Env = []string{
		"ETCDCTL_ENDPOINTS=" + strings.Join(others, ","), "ETCDCTL_USER=root:" + os.Getenv("ETCD_ROOT_PASSWORD"),
	}
	cmd.Stderr = os.Stderr
	return cmd.Output()
}

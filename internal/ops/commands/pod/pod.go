// Package pod runs a member as a pod of a StatefulSet, without an operator and without a shell.
//
// A pod with an empty volume bootstraps the cluster only if all the others are empty too. Otherwise it
// replaces its old member or adds itself, logged in as root. A new cluster can start from a snapshot,
// and gets authentication if there is a root password. A cluster of an older version is pinned. The
// package also provides the probe, hooks and jobs around such pods.
//
// All of that is driven by [bitnami.Settings]. chart.go, markers.go, owner.go and [bitnami.Source] are for
// Bitnami's chart; helm.go, hookless.go and apiserver.go are for the project's own.
//
// To run a member, call [Load] or [Own], start it from [Pod.Config] with [Pod.Hooks], and call [Pod.Tend]
// once it is ready and [Pod.BeforeStop] before it stops.
// The data directory holds two entries of this package (docs/format/datadir.md).
package pod

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"theseus/config"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/etcd/podhooks"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/commands/pod/decide"
	"theseus/internal/ops/data/offline"
	"theseus/internal/ops/host/bitnami"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/storage/vfs"
	"theseus/internal/storage/wal"
)

// Entries of the data directory.
const (
	authMarker  = ".theseus-enable-auth" // from the bootstrap until authentication is on
	removedData = ".theseus-removed"     // the data of this pod's removed members
	birthRecord = ".theseus-birth.json"  // see package joincheck
)

// Pod is one pod's member, or a job beside the pods.
type Pod struct {
	Config *config.Config
	// HadData reports that the volume held a member when the process started.
	HadData bool

	settings   bitnami.Settings
	logins     connect.Logins
	pinDecided atomic.Bool

	bitnami        bool        // the pod is one of Bitnami's chart
	api            *apiServer  // nil unless the pod may call it
	setsCompaction bool        // the user has chosen how to compact
	bootstrapped   atomic.Bool // this process has created the cluster
}

// New adapts cfg to a member whose volume can be lost as a whole.
func New(cfg *config.Config, s bitnami.Settings) *Pod {
	p := &Pod{Config: cfg, settings: s}
	p.HadData = wal.Exists(vfs.OS, cmp.Or(cfg.WALDir, p.file("member/wal")))
	if cfg.BirthRecord == "auto" {
		// Beside the data directory the record would seem to outlive the data, and a quorum of empty
		// members would then bootstrap without the one that is down.
		cfg.BirthRecord = p.file(birthRecord)
	}
	if !p.HadData {
		cfg.ForceNewCluster = false // all pods share their settings, and this one has to join the survivor
	}
	if exists(p.file(removedData)) {
		cfg.ClusterState = "existing"
	}
	return p
}

// keepExisting keeps a member from bootstrapping if the StatefulSet records that its cluster exists.
func keepExisting(cfg *config.Config, env map[string]string) {
	if env[clusterState] == "existing" {
		cfg.ClusterState = "existing"
	}
}

// Hooks returns what the member calls while it starts.
func (p *Pod) Hooks() podhooks.Hooks {
	return podhooks.Hooks{
		Dial:        func(endpoints []string) (*clientv3.Client, error) { return p.remote().Client(endpoints...) },
		Bootstrap:   p.bootstrap,
		Retention:   p.bootstrapRetention,
		Opened:      p.checkPeerScheme,
		KeepVersion: func() bool { return !p.pinDecided.Load() },
	}
}

// bootstrap prepares the data directory of a member of a new cluster.
func (p *Pod) bootstrap() error {
	cfg := p.Config
	saved, err := entryNames(p.settings.SnapshotDir)
	if err != nil && p.settings.DisasterRecovery {
		return fmt.Errorf("look for snapshots of an earlier cluster: %w: let this user read them", err)
	}
	if err := p.settings.CheckBootstrap(saved); err != nil {
		return err
	}
	p.bootstrapped.Store(true)
	if p.settings.RootPassword != "" {
		if err := os.MkdirAll(cfg.ResolvedDataDir(), 0o700); err != nil {
			return fmt.Errorf("create the data directory: %w: let this user write to the volume, as fsGroup does", err)
		}
		if err := vfs.WriteFileAtomic(vfs.OS, p.file(authMarker), nil, 0o600); err != nil {
			return fmt.Errorf("write %s: %w", p.file(authMarker), err)
		}
	}
	if p.settings.InitSnapshot == "" {
		return nil
	}
	if cfg.WALDir != "" {
		return errors.New("a start from a snapshot does not support --wal-dir: remove that setting")
	}
	other := func(e memberurl.Entry) bool { return e.Name != cfg.Name }
	err = offline.Restore(p.settings.InitSnapshot, offline.RestoreOptions{
		DataDir: cfg.ResolvedDataDir(), Name: cfg.Name, Cluster: cfg.ResolvedInitialCluster(),
		PeerURLs: config.JoinURLs(cfg.AdvertisePeerURLs), Token: cfg.ClusterToken,
		// The clients of a lost cluster reconnect, and would miss changes at reused revisions. Several pods share
		// nothing but the file, from which they must all derive the same revision.
		Bump: replica.RevisionGap, ToClock: !slices.ContainsFunc(memberurl.Entries(cfg.ResolvedInitialCluster()), other),
	})
	if err != nil {
		return fmt.Errorf("start from snapshot %s: %w: give every pod the same, complete file", p.settings.InitSnapshot, err)
	}
	return nil
}

// SetAside moves the data of a removed member out of the way, so that the next start joins as a new
// member. It returns the new place. The copies from earlier removals stay until it has joined.
func (p *Pod) SetAside() (string, error) {
	if p.Config.WALDir != "" {
		return "", errors.New("this member was removed from its cluster and has a separate --wal-dir: " +
			"move that and the data directory away, and it joins again")
	}
	to, err := moveInto(p.file(removedData), p.file("member"))
	if err != nil {
		return "", fmt.Errorf("move the data of the removed member aside: %w", err)
	}
	return to, nil
}

// deleteOldCopies bounds what SetAside has kept. Call it only when the member is in its cluster again.
func (p *Pod) deleteOldCopies(lg *zap.Logger) error {
	names, err := entryNames(p.file(removedData))
	if err != nil {
		return err
	}
	for _, name := range decide.OldCopies(names) {
		dir := filepath.Join(p.file(removedData), name)
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
		lg.Info("deleted an old copy of a removed member's data", zap.String("path", dir))
	}
	return nil
}

// entryNames lists a directory, which need not exist.
func entryNames(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return lists.Map(entries, os.DirEntry.Name), err
}

// moveInto moves from into a new subdirectory of parent, whose name begins with the time.
func moveInto(parent, from string) (string, error) {
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp(parent, time.Now().UTC().Format(decide.CopyLayout)+"-")
	if err != nil {
		return "", err
	}
	if err := os.Rename(from, filepath.Join(dir, filepath.Base(from))); err != nil {
		return "", err
	}
	return dir, errors.Join(vfs.OS.SyncDir(dir), vfs.OS.SyncDir(parent), vfs.OS.SyncDir(filepath.Dir(from)))
}

func (p *Pod) file(name string) string { return filepath.Join(p.Config.ResolvedDataDir(), name) }

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// remote returns how to reach the other members as root. Without a CA, it trusts the pod's own
// certificate, which a chart gives to all pods.
func (p *Pod) remote() connect.Options {
	t := p.Config.ClientTLS
	o := connect.Options{Logins: &p.logins, TLS: transport.TLSInfo{
		CertFile: cmp.Or(t.ClientCert, t.Cert), KeyFile: cmp.Or(t.ClientKey, t.Key),
		TrustedCAFile:      cmp.Or(t.TrustedCA, p.settings.CA, t.Cert),
		InsecureSkipVerify: p.settings.SkipVerify || (t.Auto && t.Cert == ""),
	}}
	if p.settings.RootPassword != "" {
		o.Login = connect.Login{User: "root", Password: p.settings.RootPassword}
	}
	return o
}

// local returns how to reach this pod's own member at a URL that it listens on. The connection does not
// leave the pod, and the certificate need not name that address.
func (p *Pod) local(listen url.URL) connect.Options {
	if ip := net.ParseIP(listen.Hostname()); ip.IsUnspecified() {
		listen.Host = net.JoinHostPort("127.0.0.1", listen.Port())
	}
	o := p.remote()
	o.Endpoints, o.TLS.InsecureSkipVerify = []string{listen.String()}, true
	return o
}

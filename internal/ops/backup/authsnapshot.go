package backup

import (
	"context"
	"errors"
	"fmt"
	"os"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/backup/changefeed"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/scratch"
	"theseus/internal/ops/backup/segment"
	"theseus/internal/ops/client/remote"
	"theseus/internal/statemachine/authstate"
	"theseus/internal/storage/backend"
)

// download reads the users and roles from a new snapshot of about size bytes.
func download(ctx context.Context, cli *clientv3.Client, size int64) (_ *authstate.Sample, err error) {
	if err := scratch.Room(os.TempDir(), size); err != nil {
		return nil, err
	}
	dir, err := scratch.NewDir("", scratch.TempPrefix)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dir.Remove()) }()
	f, err := os.CreateTemp(dir.Path, "snapshot-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	t := taking{o: Options{Source: cli, Progress: func(Progress) {}}}
	if err := t.stream(ctx, f, func() {}); err != nil {
		return nil, fmt.Errorf("download a snapshot: %w", err)
	}
	b, err := backend.Open(backend.Options{Path: f.Name(), ReadOnly: true, Streaming: true})
	if err != nil {
		return nil, err
	}
	state, err := readAuth(b)
	if err = errors.Join(err, b.Close()); err != nil {
		return nil, err
	}
	ctx, cancel := remote.WithLimit(ctx, askTimeout)
	defer cancel()
	r, err := cli.Get(ctx, "\x00", clientv3.WithCountOnly())
	if err != nil {
		return nil, remote.Explain(ctx, err)
	}
	return &authstate.Sample{ClusterID: manifest.ID(r.Header.ClusterId), KeyRevision: r.Header.Revision, State: *state}, nil
}

func readAuth(b *backend.Backend) (state *authstate.State, err error) {
	err = b.View(func(v *backend.View) (err error) {
		state, err = authstate.Read(v)
		return err
	})
	return state, err
}

// authBase describes a full backup to the watcher of users and roles.
func authBase(m *manifest.Manifest) *changefeed.AuthBase {
	precedes := func(mark *segment.AuthMark) bool { return manifest.Precedes(m, mark) }
	return &changefeed.AuthBase{
		ID: m.ID, Taken: m.Taken, Revision: m.Revision, Auth: m.Auth, Size: m.Size, Precedes: precedes,
	}
}

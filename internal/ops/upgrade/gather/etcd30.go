package gather

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"theseus/internal/etcd/api"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/statemachine/auth"
	"theseus/internal/storage/backend"
	"theseus/internal/storage/pace"
	"theseus/internal/storage/storehash"
)

// AuthLapsed reports whether a member that lets everybody in is an etcd 3.0 that has forgotten its setting.
func AuthLapsed(ctx context.Context, inv *inventory.Inventory, m facts.Member) (bool, error) {
	c, err := inv.ClientAs("", "", []string{m.Endpoint})
	if err != nil {
		return false, err
	}
	defer func() { _ = c.Close() }()
	var a asker
	a.Client = c
	err = remote.Bounded(ctx, probe.HashTimeout, func(ctx context.Context) error { return a.lapsedAuth(ctx, &m) })
	return m.AuthLapsed, err
}

// lapsedAuth finds out whether etcd 3.0 has authentication enabled in its database without
// enforcing it, as it does after every restart. Any later release would enforce it, and would
// refuse the writes that the other members accept. Only a snapshot shows the stored setting.
func (a asker) lapsedAuth(ctx context.Context, m *facts.Member) (err error) {
	if m.Err != "" || m.Theseus != "" || !m.Server.SameMinor(version.Min) || m.Auth {
		return nil
	}
	root, err := a.Client.UserGet(ctx, "root")
	switch {
	case api.IsError(err, rpctypes.ErrUserNotFound), err == nil && !slices.Contains(root.Roles, "root"):
		return nil // it cannot have been enabled
	case err != nil:
		return err
	}
	dir, err := os.MkdirTemp("", "theseus-check-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	path := filepath.Join(dir, "db")
	if err := a.saveSnapshot(ctx, path); err != nil {
		return err
	}
	b, err := backend.Open(backend.Options{Path: path, ReadOnly: true})
	if err != nil {
		return err
	}
	m.AuthLapsed = bytes.Equal(b.Get(auth.BucketAuth, []byte(auth.EnabledKey)), []byte{1})
	return b.Close()
}

func (a asker) saveSnapshot(ctx context.Context, path string) error {
	from, err := a.Client.Snapshot(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	to, err := os.OpenFile(filepath.Clean(path), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	paced := storehash.Member{Client: a.Client, Endpoint: a.Client.Endpoints()[0]}.Paced(ctx, from)
	_, err = io.Copy(pace.Writer(to), paced)
	return errors.Join(err, paced.Close(), to.Close())
}

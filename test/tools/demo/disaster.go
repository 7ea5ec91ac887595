package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"
)

// disaster loses two of the three disks, recovers from the third, and compares every key.
func (d *demo) disaster(ctx context.Context) error {
	before, err := d.keysOf(ctx, d.inv.Members[0].Endpoint)
	if err != nil {
		return err
	}
	fmt.Printf("\n# Members s2 and s3 crash and lose their disks. The cluster has no quorum.")
	for _, name := range []string{"s2", "s3"} {
		if err := errors.Join(end(d.hosts[name]), d.hosts[name].Stop(ctx), os.RemoveAll(d.path(name+".etcd"))); err != nil {
			return err
		}
	}
	if err := d.step(ctx, "Rebuild all three members from the survivor.", []string{"cluster", "recover", "--archive", d.changes(), "--yes"}, ""); err != nil {
		return err
	}
	for _, m := range d.inv.Members {
		after, err := d.keysOf(ctx, m.Endpoint)
		if err != nil {
			return err
		}
		if !slices.EqualFunc(before, after, func(a, b *mvccpb.KeyValue) bool { return proto.Equal(a, b) }) {
			return fmt.Errorf("the %d keys of %s differ from the %d before the loss: this is a bug", len(after), m.Name, len(before))
		}
	}
	fmt.Printf("Lost two of three disks and recovered: all %d keys are on every member, unchanged.\n", len(before))
	return nil
}

// keysOf reads all keys from one member, as root.
func (d *demo) keysOf(ctx context.Context, endpoint string) ([]*mvccpb.KeyValue, error) {
	cli, err := d.inv.Client(endpoint)
	if err != nil {
		return nil, err
	}
	defer func() { _ = cli.Close() }()
	all, err := cli.Get(ctx, "", clientv3.WithPrefix())
	if err != nil {
		return nil, fmt.Errorf("read the keys of %s: %w", endpoint, err)
	}
	return all.Kvs, nil
}

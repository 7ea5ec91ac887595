package main

import (
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
)

// etcd sends a snapshot in messages just above 32 KiB. For each of them, gRPC's default pool would clear a buffer of
// 1 MiB, which costs more than all else that a client does with the snapshot.
const smallerTier, snapshotTier = 32 << 10, 64 << 10

// withSnapshotTier adds buffers of snapshotTier bytes to a pool.
type withSnapshotTier struct{ tier, others mem.BufferPool }

func init() {
	experimental.SetDefaultBufferPool(withSnapshotTier{mem.NewTieredBufferPool(snapshotTier), mem.DefaultBufferPool()})
}

func (p withSnapshotTier) Get(length int) *[]byte { return p.poolFor(length).Get(length) }

func (p withSnapshotTier) Put(buffer *[]byte) { p.poolFor(cap(*buffer)).Put(buffer) }

func (p withSnapshotTier) poolFor(bytes int) mem.BufferPool {
	if smallerTier < bytes && bytes <= snapshotTier {
		return p.tier
	}
	return p.others
}

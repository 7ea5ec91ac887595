// Package replay applies archived changes to the database of a full backup.
package replay

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"theseus/api"
	"theseus/backend"
	"theseus/internal/hexid"
	"theseus/lease"
	"theseus/segment"
)

// Bounds of one unit of the backend, and of leases.
const (
	unitChanges, unitBytes = 10_000, 4 << 20
	// lostTTL is what a lease gets of which nobody knows how long it lived. Its owner renews
	// it, or its keys go: one that stayed for ever would lock out the next owner.
	lostTTL = 60
)

// Writer writes changes to a database, inside a unit that the caller has begun.
type Writer struct {
	b              *backend.Backend
	leases         map[int64]bool
	changes, bytes int // in the open unit
}

// NewWriter returns a Writer for b.
func NewWriter(b *backend.Backend) *Writer { return &Writer{b: b, leases: map[int64]bool{}} }

// Apply stores a change as the members did.
func (w *Writer) Apply(c *segment.Change) {
	w.b.Put("key", recordKey(c), recordValue(c))
	if c.Lease != 0 {
		w.leases[c.Lease] = true
	}
	w.changes++
	w.bytes += len(c.KV)
	if w.changes >= unitChanges || w.bytes >= unitBytes {
		w.changes = 0
		w.bytes = 0
		w.b.End()
		w.b.Begin()
	}
}

// recordKey and recordValue are those of docs/format/db.md.
func recordKey(c *segment.Change) []byte {
	k := binary.BigEndian.AppendUint64(make([]byte, 0, 18), uint64(c.Rev))
	k = binary.BigEndian.AppendUint64(append(k, '_'), uint64(c.Sub))
	if c.Delete {
		k = append(k, 't')
	}
	return k
}

func recordValue(c *segment.Change) []byte {
	if !c.Delete {
		return c.KV
	}
	return api.AppendKV(nil, &mvccpb.KeyValue{Key: c.Key})
}

// Grant makes the leases that the backup does not know.
func (w *Writer) Grant(ttl map[hexid.ID]int64) error {
	s, err := lease.Open(w.b, lease.Options{})
	if err != nil {
		return err
	}
	for id := range w.leases {
		if s.Exists(id) {
			continue
		}
		if _, err := s.Grant(lease.Lease{ID: id, TTL: cmp.Or(ttl[hexid.ID(id)], lostTTL)}); err != nil {
			return fmt.Errorf("lease %x: %w", uint64(id), err)
		}
	}
	return nil
}

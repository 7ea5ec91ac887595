// Package bigstore writes an etcd database directly, which is much faster than filling it through Raft.
package bigstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// Prefix begins every key.
const Prefix = "/registry/"

const (
	batchBytes  = 16 << 20
	recordBytes = 128 // a record without its value, roughly
)

// Shape describes the contents of a database.
type Shape struct{ Keys, ValueBytes int }

// Key returns the n-th key.
func Key(n int) string { return fmt.Sprintf("%spods/namespace-%03d/pod-%08d", Prefix, n%1000, n) }

// Write creates a database that etcdutl restores with --skip-hash-check. The keys are created in random order, and
// the values do not compress.
func (s Shape) Write(path string) error {
	size := s.ValueBytes + recordBytes
	db, err := bolt.Open(path, 0o600, &bolt.Options{NoSync: true, NoFreelistSync: true, InitialMmapSize: 2 * s.Keys * size})
	if err != nil {
		return err
	}
	w := writer{random: rand.NewChaCha8([32]byte{}), value: make([]byte, s.ValueBytes), revision: 1}
	for batch := range slices.Chunk(rand.New(w.random).Perm(s.Keys), max(1, batchBytes/size)) {
		if err := db.Update(func(tx *bolt.Tx) error { return w.put(tx, batch) }); err != nil {
			return errors.Join(err, db.Close())
		}
	}
	return errors.Join(db.Sync(), db.Close())
}

type writer struct {
	random   *rand.ChaCha8
	value    []byte
	revision int64
}

func (w *writer) put(tx *bolt.Tx, keys []int) error {
	for _, name := range []string{"key", "meta", "members", "members_removed", "cluster"} {
		if _, err := tx.CreateBucketIfNotExists([]byte(name)); err != nil {
			return err
		}
	}
	bucket := tx.Bucket([]byte("key"))
	bucket.FillPercent = 1
	for _, n := range keys {
		w.revision++
		_, _ = w.random.Read(w.value) // never fails
		record, err := proto.Marshal(&mvccpb.KeyValue{
			Key: []byte(Key(n)), Value: w.value, CreateRevision: w.revision, ModRevision: w.revision, Version: 1,
		})
		if err != nil {
			return err
		}
		main := binary.BigEndian.AppendUint64(nil, uint64(w.revision))
		if err := bucket.Put(binary.BigEndian.AppendUint64(append(main, '_'), 0), record); err != nil {
			return err
		}
	}
	return nil
}

// Check returns an error unless a database or snapshot has a value of the right size for each of the keys.
func (s Shape) Check(path string) error {
	db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: true})
	if err != nil {
		return fmt.Errorf("open %s: %w", path, err)
	}
	found := 0
	err = db.View(func(tx *bolt.Tx) error {
		return tx.Bucket([]byte("key")).ForEach(func(_, record []byte) error {
			var kv mvccpb.KeyValue
			err := proto.Unmarshal(record, &kv)
			if bytes.HasPrefix(kv.Key, []byte(Prefix)) && len(kv.Value) == s.ValueBytes {
				found++
			}
			return err
		})
	})
	if err == nil && found != s.Keys {
		err = fmt.Errorf("%s has %d keys, want %d", path, found, s.Keys)
	}
	return errors.Join(err, db.Close())
}

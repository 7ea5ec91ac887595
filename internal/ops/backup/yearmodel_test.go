package backup_test

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// keyModel is a store, computed from the requests alone.
type keyModel struct {
	revision int64
	keys     map[string]modelKey
}

type modelKey struct {
	value                             [sha256.Size]byte
	created, modified, version, lease int64
}

func modelOf(kv *mvccpb.KeyValue) modelKey {
	return modelKey{sha256.Sum256(kv.Value), kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease}
}

func (m *keyModel) put(key string, value []byte, lease int64) {
	m.revision++
	old, exists := m.keys[key]
	if !exists {
		old.created = m.revision
	}
	m.keys[key] = modelKey{sha256.Sum256(value), old.created, m.revision, old.version + 1, lease}
}

func (m *keyModel) remove(matches func(string, modelKey) bool) {
	before := len(m.keys)
	maps.DeleteFunc(m.keys, matches)
	if len(m.keys) < before {
		m.revision++
	}
}

func (m *keyModel) clone() keyModel { return keyModel{m.revision, maps.Clone(m.keys)} }

// modelPoint is a state that the archive has promised.
type modelPoint struct {
	keyModel
	at     time.Time
	late   bool   // Run was not watching, so only its revision names it
	backup string // the ID, if it is a full backup
}

// keptByDefault returns the full backups that the default policy promises, of all good ones that were taken.
func keptByDefault(taken []modelPoint) (kept []modelPoint) {
	newestOfEach := func(n int, period func(time.Time) string) {
		seen := map[string]bool{}
		for _, p := range slices.Backward(taken) {
			if name := period(p.at.UTC()); !seen[name] && len(seen) < n {
				seen[name] = true
				kept = append(kept, p)
			}
		}
	}
	newestOfEach(7, func(t time.Time) string { return fmt.Sprint(t.Date()) })
	newestOfEach(4, func(t time.Time) string { return fmt.Sprint(t.ISOWeek()) })
	newestOfEach(6, func(t time.Time) string { return fmt.Sprint(t.Year(), t.Month()) })
	return kept
}

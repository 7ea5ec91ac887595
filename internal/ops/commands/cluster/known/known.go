// Package known keeps what the commands of one state directory have seen: the hosts that the inventory has
// listed, and the versions of the backup service's files. The format is in docs/format/journal.md.
//
// The record only says where to look. A command examines a host before it removes anything there.
package known

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/run/journal"
	"theseus/internal/storage/vfs"
)

const (
	fileName                = "known.jsonl"
	recordKind journal.Kind = "known"

	// Above these limits, the oldest entries are dropped.
	maxHosts    = 64
	maxVersions = 256
)

// Record is the content of the file. In each list, the entry that was seen last comes last.
type Record struct {
	Members  []Member  `json:"members,omitempty"`
	Services []Service `json:"services,omitempty"`
	Versions []Version `json:"versions,omitempty"`
	// Delivered are the versions that the backup service last received. Before its first update from this
	// directory, they are those that the inventory had when it was first recorded.
	Delivered []Version `json:"delivered,omitempty"`
}

// Member is an entry that the inventory has had.
type Member struct {
	inventory.Member
	Seen time.Time `json:"seen"`
}

// Service is a host that the inventory has named for the backup service.
type Service struct {
	hostshell.Login
	Seen time.Time `json:"seen"`
}

// Version is the checksum of one part of the backup service's files.
type Version string

// Load reads the record of an inventory. It is empty if there is none.
func Load(inv *inventory.Inventory) (Record, error) {
	file := filepath.Join(inv.State, fileName)
	text, err := vfs.ReadFile(inv.FS(), file)
	if errors.Is(err, fs.ErrNotExist) {
		return Record{}, nil
	}
	if err != nil {
		return Record{}, err
	}
	r, err := decode(text)
	if err != nil {
		return Record{}, fmt.Errorf("read %s: %w: move it away to begin a new list of hosts", file, err)
	}
	return r, nil
}

func decode(text []byte) (Record, error) {
	line, err := journal.Decode[Record](bytes.TrimSpace(text))
	if err != nil {
		return Record{}, err
	}
	if line.Kind != recordKind || len(line.Steps) != 1 {
		return Record{}, errors.New("it has another kind of record")
	}
	return line.Steps[0], nil
}

// Change edits the record durably. The caller holds the lock of the state directory.
func Change(inv *inventory.Inventory, edit func(*Record)) error {
	r, err := Load(inv)
	if err != nil {
		return err
	}
	edit(&r)
	text, err := journal.Encode(journal.Record[Record]{
		V: journal.Format, Seq: 1, Time: time.Now().UTC().Truncate(time.Second), Kind: recordKind, Steps: []Record{r},
	})
	if err != nil {
		return err
	}
	return vfs.WriteFileAtomic(inv.FS(), filepath.Join(inv.State, fileName), text, 0o600)
}

// AddHosts records the hosts that inv lists.
func (r *Record) AddHosts(inv *inventory.Inventory, now time.Time) {
	for _, m := range inv.Members {
		if !m.Host.Traits().Shell {
			continue
		}
		same := func(old Member) bool { return placeOf(old.Member) == placeOf(m) }
		r.Members = putLast(r.Members, Member{m, now}, same, maxHosts)
	}
	if s := inv.BackupService; s != nil {
		same := func(old Service) bool { return SameHost(old.Login, s.Login()) }
		r.Services = putLast(r.Services, Service{s.Login(), now}, same, maxHosts)
	}
}

// AddVersion makes v the latest version.
func (r *Record) AddVersion(v Version) {
	r.Versions = putLast(r.Versions, v, func(old Version) bool { return old == v }, maxVersions)
}

// DropVersion makes v a version that this directory has never had.
func (r *Record) DropVersion(v Version) {
	r.Versions = lists.Filter(r.Versions, func(old Version) bool { return old != v })
}

func putLast[T any](all []T, item T, same func(T) bool, limit int) []T {
	all = append(slices.DeleteFunc(all, same), item)
	return all[max(0, len(all)-limit):]
}

// Since returns r without the hosts that were last listed before a time.
func (r Record) Since(t time.Time) Record {
	r.Members = lists.Filter(r.Members, func(m Member) bool { return !m.Seen.Before(t) })
	r.Services = lists.Filter(r.Services, func(s Service) bool { return !s.Seen.Before(t) })
	return r
}

// FormerMembers returns the entries whose places inv no longer lists. One of them may still be a member, if its
// host has a new name or a move is unfinished.
func (r Record) FormerMembers(inv *inventory.Inventory) (former []inventory.Member) {
	listed := lists.Map(inv.Members, placeOf)
	for _, m := range r.Members {
		if !slices.Contains(listed, placeOf(m.Member)) {
			former = append(former, m.Member)
		}
	}
	return former
}

// FormerServices returns the hosts of the backup service that inv no longer names.
func (r Record) FormerServices(inv *inventory.Inventory) (former []hostshell.Login) {
	for _, s := range r.Services {
		if inv.BackupService == nil || !SameHost(s.Login, inv.BackupService.Login()) {
			former = append(former, s.Login)
		}
	}
	return former
}

// SameHost reports whether two logins have the same address and port.
func SameHost(a, b hostshell.Login) bool { return hostOf(a.SSH) == hostOf(b.SSH) }

func hostOf(ssh string) string { return ssh[strings.LastIndex(ssh, "@")+1:] }

// place identifies a member's definition among those of all hosts.
type place struct{ host, unit, service, container, manifest, pidFile string }

func placeOf(m inventory.Member) place {
	h := m.Host
	return place{hostOf(h.SSH), strings.TrimSuffix(h.Unit, ".service"), h.Service, h.Container, h.Manifest, h.PIDFile}
}

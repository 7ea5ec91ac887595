// Package damage records in an archive which backups failed verification, so that every choice of a
// backup knows it. The format is in docs/format/archive.md.
package damage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"time"

	"theseus/archive"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/shared/lazy"
)

// Folder holds the records. Releases up to 0.5.0 ignore it.
const Folder = "damage/"

const (
	format         = 1
	maxReasonBytes = 4 << 10
)

// Part is what failed verification.
type Part string

// The parts.
const (
	Snapshot Part = "snapshot" // the full backup itself, or its v2 data
	Changes  Part = "changes"  // the full backup is valid, but the changes after it are not
	cleared  Part = "cleared"  // overrides earlier records that the store does not let us remove
)

// Record says that a backup failed its last verification.
type Record struct {
	ID     string
	Part   Part
	Time   time.Time // when the store received the record
	number int       // among the records of this backup; the highest counts
}

var recordName = lazy.Regexp(`^` + Folder + `(.+)\.(\d{6})\.(snapshot|changes|cleared)\.json$`)

func (r Record) name() string {
	return fmt.Sprintf("%s%s.%06d.%s.json", Folder, r.ID, r.number, r.Part)
}

// Set holds records by backup ID. It may name backups that an older release has pruned.
type Set map[string]Record

// Unusable reports whether a backup's own data failed verification.
func (s Set) Unusable(id string) bool { return s[id].Part == Snapshot }

// List returns what failed verification. It takes one listing and no decryption key.
func List(ctx context.Context, s archive.Store) (Set, error) {
	all, err := records(ctx, s, "")
	set := Set{}
	for _, r := range all {
		set[r.ID] = r
		if r.Part == cleared {
			delete(set, r.ID)
		}
	}
	return set, err
}

// records lists those of one backup, or of all if id is empty. Later records of a backup come later.
func records(ctx context.Context, s archive.Store, id string) ([]Record, error) {
	objects, err := s.List(ctx, Folder+id)
	if err != nil {
		return nil, fmt.Errorf("list the backups that failed verification: %w", err)
	}
	var all []Record
	for _, o := range objects {
		part := recordName().FindStringSubmatch(o.Name)
		if part == nil || (id != "" && part[1] != id) {
			continue
		}
		number, _ := strconv.Atoi(part[2]) // six digits
		all = append(all, Record{ID: part[1], Part: Part(part[3]), Time: o.Modified, number: number})
	}
	return all, nil
}

// content is the payload of a record's file. It is for operators: readers go by the name.
type content struct {
	Reason string `json:"reason"`
}

// Mark records that a part of a backup failed verification, unless that is already recorded.
func Mark(ctx context.Context, s archive.Store, id string, part Part, cause error) error {
	return write(ctx, s, Record{ID: id, Part: part}, cause.Error())
}

func write(ctx context.Context, s archive.Store, r Record, reason string) error {
	earlier, err := records(ctx, s, r.ID)
	if err != nil {
		return err
	}
	if n := len(earlier); n > 0 {
		if earlier[n-1].Part == r.Part {
			return nil
		}
		r.number = earlier[n-1].number + 1
	}
	file, err := manifest.Wrap(format, content{Reason: reason[:min(len(reason), maxReasonBytes)]})
	if err == nil {
		err = s.Create(ctx, r.name(), bytes.NewReader(file))
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("record the result of verifying %s: %w", r.ID, err)
	}
	return nil
}

// Clear records that a backup passed verification. It writes nothing for one that never failed.
func Clear(ctx context.Context, s archive.Store, id string) error {
	all, err := records(ctx, s, id)
	if err != nil || remove(ctx, s, all) == nil {
		return err
	}
	return write(ctx, s, Record{ID: id, Part: cleared}, "")
}

// Forget removes the records of a backup that was pruned.
func Forget(ctx context.Context, s archive.Store, id string) error {
	all, err := records(ctx, s, id)
	if err != nil {
		return err
	}
	return remove(ctx, s, all)
}

// remove goes in order, so that an interruption never brings an earlier record back into force.
func remove(ctx context.Context, s archive.Store, all []Record) error {
	for _, r := range all {
		if err := s.Remove(ctx, r.name()); err != nil {
			return err
		}
	}
	return nil
}

package backup

import (
	"context"
	"errors"
	"time"

	"theseus/archive"
	"theseus/internal/ops/backup/changelog"
)

// Catalog is what an archive holds, for all its clusters.
type Catalog struct {
	Backups []Listed // the oldest first; never nil
	Gaps    []Gap
	Sealed  bool // the changes are encrypted and were not read
}

// Listed is a backup, and how far the changes after it reach.
type Listed struct {
	Manifest
	Through *Through `json:"through,omitempty"`
}

// Through is the end of the archived changes.
type Through struct {
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time"`
}

// Gap is a place where changes are missing.
type Gap struct {
	Before int64 // the first revision after it
	Reason string
}

// ReadCatalog lists an archive. If only parts are unreadable, it returns both the catalog and
// an error; otherwise the catalog is nil on failure.
func ReadCatalog(ctx context.Context, url string) (*Catalog, error) {
	backups, bad := List(ctx, url)
	if len(backups) == 0 && bad != nil {
		return nil, bad
	}
	s, err := openArchive(url)
	if err != nil {
		return nil, err
	}
	all, err := changelog.All(ctx, s)
	c := &Catalog{Backups: []Listed{}, Sealed: errors.Is(err, archive.ErrSealed)}
	if !c.Sealed {
		bad = errors.Join(bad, err)
	}
	for i := range backups {
		one := Listed{Manifest: backups[i]}
		if l := logOf(all, &backups[i]); l != nil {
			one.Through = &Through{l.End().Tail.Last, l.End().Tail.Until}
		}
		c.Backups = append(c.Backups, one)
	}
	for _, l := range all {
		if l.Head.Gap != "" {
			c.Gaps = append(c.Gaps, Gap{l.Head.First, l.Head.Gap})
		}
	}
	return c, bad
}

// Package succession keeps a backup service that was replaced while its host was down from competing with its
// successor. Each service records its installation in the archive (docs/format/archive.md).
package succession

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"time"

	"theseus/archive"
)

// Variable holds the [Stamp] in the unit of a service.
const Variable = "THESEUS_BACKUP_INSTALLED"

const layout = "20060102T150405.000Z"

// Stamp is the time of an installation. Stamps sort in time order. Releases up to 0.5.0 wrote none.
type Stamp string

// StampAt returns the stamp of a time.
func StampAt(t time.Time) Stamp { return Stamp(t.UTC().Format(layout)) }

func (s Stamp) valid() bool {
	_, err := time.Parse(layout, string(s))
	return err == nil
}

// ErrReplaced means that a service has a successor.
var ErrReplaced = errors.New("a backup service that was installed later has replaced this one")

// Claim records a service in the archive, unless it has a successor.
func Claim(ctx context.Context, s archive.Store, cluster string, own Stamp) error {
	if !own.valid() {
		return fmt.Errorf("%s=%q: use a time such as %s, or unset it", Variable, own, layout)
	}
	folder := cluster + ".services/"
	all, err := s.List(ctx, folder)
	if err != nil {
		return fmt.Errorf("list the backup services in the archive: %w", err)
	}
	recorded := false
	for _, o := range all {
		other := Stamp(path.Base(o.Name))
		if other.valid() && other > own {
			return fmt.Errorf("%w, according to %s in the archive", ErrReplaced, o.Name)
		}
		recorded = recorded || other == own
	}
	if recorded { // a restart must not need space in the archive
		return nil
	}
	err = s.Create(ctx, folder+string(own), strings.NewReader(""))
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("record this backup service in the archive: %w", err)
	}
	return nil
}

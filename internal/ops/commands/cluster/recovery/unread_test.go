package recovery

import (
	"testing"

	"theseus/internal/base/advice"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/objectstore"
)

func TestAnUnreadArchiveDoesNotPermitALoss(t *testing.T) {
	for name, c := range map[string]struct {
		unread            error
		complete, refused bool
	}{
		"slow":                {unread: errSlowArchive, refused: true},
		"no key":              {unread: objectstore.ErrSealed, refused: true},
		"damaged":             {unread: objectstore.ErrDamaged, refused: true},
		"nothing can be lost": {unread: errSlowArchive, complete: true},
		"no archive":          {unread: errNoArchive},
		"an empty archive":    {unread: backup.NoBackupError("dir:/a")},
	} {
		var p frame.Plan
		d := recoverPlan{Source: "m1", Complete: c.complete}
		losses := d.checkArchive(&p, c.unread, advice.Command)
		if refused := len(losses) > 0; refused != c.refused || refused == (len(p.Warnings) > 0) {
			t.Errorf("%s: %v, warnings %q", name, losses, p.Warnings)
		}
	}
}

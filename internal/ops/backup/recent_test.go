package backup_test

import (
	"testing"
	"time"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/lookup"
	"theseus/test/harness/short"
)

func TestOnlyRecentDeletionsMakeAnUndeleteIncomplete(t *testing.T) {
	short.SkipSlow(t)
	for pause, recent := range map[time.Duration]bool{time.Minute: true, 2 * time.Hour: false} {
		onSite(t, func(s *site) {
			ctx := s.t.Context()
			s.run(backup.Care{})
			for _, key := range []string{"a", "b"} {
				_, err := s.client.Put(ctx, key, "1")
				s.must(err)
				_, err = s.client.Delete(ctx, key)
				s.must(err)
				time.Sleep(pause) // of the virtual clock
			}
			f, err := lookup.Open(ctx, lookup.Options{Archive: s.url})
			s.must(err)
			defer f.Close()
			found, err := f.Deleted(ctx, 0)
			s.must(err)
			s.expect(len(found.Earlier()) == 1 && f.Recent(ctx, &found) == recent, "the pause of "+pause.String()+" decides")
		})
	}
}

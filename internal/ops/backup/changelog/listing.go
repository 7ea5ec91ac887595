package changelog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"theseus/archive"
	"theseus/internal/shared/wait"
)

// slowListing is how long a listing may take before the log is also listed in parallel.
const slowListing = 500 * time.Millisecond

// piecesQuickly is pieces for a caller whom somebody waits for.
//
// A log usually lists in a page or two. But segments that are locked stay beside their packs, deleted ones may leave
// markers, and a bucket returns its pages one after the other. Not every store can start a listing at a name, so
// a slow listing races one by prefixes. That one counts only if it has every segment from the first on.
func piecesQuickly(ctx context.Context, s archive.Store, log string) ([]piece, error) {
	ctx, cancel := context.WithCancel(ctx)
	var found []piece
	var parallel sync.WaitGroup
	parallel.Go(func() {
		wait.Pause(ctx, slowListing)
		all, err := listByThousands(ctx, s, log)
		if err == nil && len(all) > 0 && contiguous(all) {
			found = all
			cancel()
		}
	})
	all, err := pieces(ctx, s, log)
	cancel()
	parallel.Wait()
	if err != nil && found != nil {
		return found, nil
	}
	return all, err
}

// listByThousands lists each thousand segment numbers by itself, several at a time, until a whole round is empty.
// A pack has at most a thousand segments, so an intact log has no empty thousand before its end.
func listByThousands(ctx context.Context, s archive.Store, log string) (all []piece, _ error) {
	for first := 0; ctx.Err() == nil; first += readers {
		var parts [readers][]piece
		var errs [readers]error
		var round sync.WaitGroup
		for i := range readers {
			round.Go(func() { parts[i], errs[i] = listPieces(ctx, s, log, fmt.Sprintf("%07d", first+i)) })
		}
		round.Wait()
		more := slices.Concat(parts[:]...)
		if err := errors.Join(errs[:]...); err != nil || len(more) == 0 {
			return all, err
		}
		all = append(all, more...)
	}
	return nil, context.Cause(ctx)
}

package process

import (
	"context"
	"slices"

	"theseus/internal/ops/host/executor"
)

// Recall implements [executor.Recaller]. It also reads a note that was made for another host.command: an
// inventory that is written after a swap names the new program.
func (x *process) Recall(ctx context.Context) ([]executor.Earlier, error) {
	var named []string
	if n, err := x.readNote(); err == nil { // Inspect reports a note that cannot be read
		if err := x.trust(n); err != nil {
			return nil, err
		}
		for _, kept := range slices.Backward(n.Kept) {
			named = append(named, kept.Program)
		}
		named = append(named, n.From)
	}
	return executor.NewHost(x.spec).EarlierBinaries(ctx, named...)
}

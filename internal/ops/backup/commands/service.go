package commands

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"theseus/archive"
	"theseus/internal/advice"
	"theseus/internal/cli/command"
	"theseus/internal/ops/backup/succession"
)

const claimTimeout = 30 * time.Second

// checkNotReplaced ends a service that has a successor, with the exit code after which its unit does not restart it.
func (c *call) checkNotReplaced(ctx context.Context) error {
	own := succession.Stamp(os.Getenv(succession.Variable))
	if own == "" {
		return nil
	}
	store, err := archive.Open(c.archive)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	err = succession.Claim(ctx, store, c.cluster, own)
	if errors.Is(err, succession.ErrReplaced) {
		text := fmt.Sprintf("%v; `%s` removes this one", err, advice.Command("cluster", "backup"))
		return command.Exit{Code: command.CodeBlocked, Text: text}
	}
	if err != nil { // two services do less harm than none
		fmt.Fprintln(c.stdout, "warning:", err)
	}
	return nil
}

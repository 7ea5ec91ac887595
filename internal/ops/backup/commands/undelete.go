package commands

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/cli/bytesize"
	"theseus/internal/ops/cli/keytext"
	"theseus/internal/ops/cli/plural"
)

func (c *call) undelete(ctx context.Context) error {
	o := backup.UndeleteOptions{
		Archive: c.archive, Cluster: c.cluster, Prefix: []byte(c.prefix), To: c.at, Overwrite: c.overwrite, DryRun: c.dry,
	}
	cli, err := c.client(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = cli.Close() }()
	o.Client = cli
	if len(c.args) == 1 {
		o.Prefix, o.Exact = []byte(c.args[0]), true
		if o.To, err = c.lastExisted(ctx, o.Prefix); err != nil {
			return err
		}
	}
	n, err := backup.Undelete(ctx, o)
	if err != nil {
		return err
	}
	c.warn(n.At)
	if c.format == "json" {
		return encode(c.stdout, n)
	}
	if c.dry {
		return showDryRun(c.stdout, &n)
	}
	_, _ = fmt.Fprintf(c.stdout, "restored %s as of revision %d; %d already had that value, "+
		"and %d have a different value and were skipped\n", plural.Count(n.Put, "key"), n.At.Revision, n.Same, n.Other)
	return nil
}

// lastExisted returns the point at which undelete reads a single key: that of --at, or else the
// last one at which the archive has the key.
func (c *call) lastExisted(ctx context.Context, key []byte) (backup.Point, error) {
	e, at, err := backup.Get(ctx, c.archive, c.cluster, key, c.at)
	switch {
	case err != nil || (e != nil && !e.Deleted):
		return cmp.Or(c.at, backup.Point{Revision: at.Revision}), err
	case c.at != backup.Point{}:
		return c.at, fmt.Errorf("%s did not exist at revision %d: leave out the time or revision to restore its last value",
			keytext.Key(key), at.Revision)
	case e == nil: // it may have been deleted before the newest full backup
		err = backup.Events(ctx, c.archive, c.cluster, key, backup.Point{}, backup.Point{}, func(ev backup.Event) error {
			if ev.Entry != nil && ev.Entry.Deleted && bytes.Equal(ev.Entry.Key, key) {
				e = &backup.Entry{Revision: ev.Entry.Revision}
			}
			return nil
		})
	}
	if err != nil && !errors.Is(err, backup.ErrNoChanges) {
		return c.at, fmt.Errorf("search for the deletion of %s (--at skips the search): %w", keytext.Key(key), err)
	}
	if e == nil {
		return c.at, fmt.Errorf("key %s was not found in the newest backup or among the archived deletions: "+
			"check its spelling, or give a time when it existed with --at", keytext.Key(key))
	}
	return backup.Point{Revision: e.Revision - 1}, nil
}

func showDryRun(to io.Writer, n *backup.Undeleted) error {
	w := bufio.NewWriter(to) // keeps the first error for Flush
	for _, k := range n.Keys {
		detail := fmt.Sprintf("%s from revision %d", bytesize.Text(int64(k.Size)), k.Revision)
		switch k.Action {
		case backup.UndeleteSame:
			detail = "already has that value"
		case backup.UndeleteSkip:
			detail = "has a different value; --overwrite replaces it"
		case backup.UndeleteCreate, backup.UndeleteOverwrite:
		}
		_, _ = fmt.Fprintf(w, "%-9s  %s  (%s)\n", k.Action, keytext.Key(k.Key), detail)
	}
	_, _ = fmt.Fprintf(w, "--dry-run: nothing was written; would restore %s as of revision %d; %d already have that value, and %d have a different value and would be skipped\n",
		plural.Count(n.Put, "key"), n.At.Revision, n.Same, n.Other)
	return w.Flush()
}

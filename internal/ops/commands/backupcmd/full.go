package backupcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/output/bytesize"
)

type takeFlags struct{ allowStale, requireQuorum, replaceCluster bool }

func (c *call) take(ctx context.Context) error {
	v2, err := c.v2Options()
	if err != nil {
		return err
	}
	stage := backup.Stage("")
	m, err := backup.TakeFromBest(c.withProgress(ctx), backup.Options{
		Archive: c.archive, Cluster: c.cluster, Witnesses: c.conn.Endpoints,
		RequireQuorum: c.requireQuorum, ReplaceCluster: c.replaceCluster,
		Connect: c.connector(ctx), V2: v2, Tool: backup.Tool(),
		Progress: func(p backup.Progress) {
			if p.Stage != stage && p.Stage != backup.Kept && c.format == "text" {
				_, _ = fmt.Fprintf(c.stderr, "%s (%s)\n", p.Stage, bytesize.Text(max(p.Done, p.Total)))
			}
			stage = p.Stage
		},
	}, c.sourceAt)
	if errors.Is(err, backup.ErrNoQuorum) && c.requireQuorum {
		return fmt.Errorf("%w\nleave out --require-quorum to take a backup that may lack writes", err)
	}
	if err != nil {
		return err
	}
	if m.Stale {
		_, _ = fmt.Fprintln(c.stderr, "warning: no quorum confirmed this backup, so it may lack acknowledged writes")
	}
	if m.Separate {
		_, _ = fmt.Fprintf(c.stderr, "warning: the name %s in the archive belongs to another cluster, so this backup "+
			"is kept as a separate history, which only restore --id uses: choose another name with --cluster, or, "+
			"if this cluster replaces that one, run take once with --replace-cluster\n", m.Cluster)
	}
	for _, gap := range manifest.Gaps(&m, manifest.Accepted{Stale: true, NoV2: true}) {
		fmt.Fprintln(c.stderr, "warning: "+gap.Why)
	}
	return c.show(&m)
}

func (c *call) list(ctx context.Context) error {
	catalog, bad := backup.ReadCatalog(ctx, c.archive)
	if catalog == nil {
		return bad
	}
	all := catalog.Backups
	if len(all) == 0 {
		_, _ = fmt.Fprintf(c.stderr, "%v\n", backup.NoBackupError(c.archive))
	}
	if catalog.Sealed {
		_, _ = fmt.Fprintln(c.stderr, "The changes are encrypted: use --identity to see the last archived revision.")
	}
	if c.format == "json" {
		return errors.Join(encode(c.stdout, all), bad)
	}
	w := tabwriter.NewWriter(c.stdout, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, "ID\tTAKEN\tREVISION\tKEYS\tSIZE\tVERSION\tVERIFIED BY\tCHANGES UP TO")
	for i := range all {
		m, on := &all[i].Manifest, "-"
		if t := all[i].Through; t != nil {
			on = fmt.Sprintf("%d, %s", t.Revision, t.Time.Format(time.RFC3339))
		}
		if part := all[i].Failed; part != "" {
			on += "  DAMAGED " + strings.ToUpper(string(part))
		}
		if e := all[i].Ending; e != nil && !m.Separate {
			on += "  END OF A HISTORY: --at " + e.At()
		}
		if m.Separate {
			on += "  SEPARATE HISTORY"
		}
		if m.Stale {
			on += "  POSSIBLY STALE"
		}
		_, _ = fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%s\t%s\t%d of %d\t%s\n", m.ID, m.Taken.Format(time.RFC3339), m.Revision, m.Keys, bytesize.Text(m.Size), m.Versions.Server, m.Proven(), len(m.Witnesses), on)
	}
	_ = w.Flush() // fails with stdout, where nobody reads then
	for _, gap := range catalog.Gaps {
		_, _ = fmt.Fprintf(c.stdout, "GAP before revision %d: %s\n", gap.Before, gap.Reason)
	}
	for _, m := range all {
		if m.Ending != nil {
			c.showRemoval(m.ID)
		}
	}
	return bad
}

func (c *call) verify(ctx context.Context) error {
	if c.all {
		return c.verifyAll(ctx)
	}
	if c.id == "" && c.conn.Inventory != nil { // the archive may hold newer backups of other clusters
		id, err := backup.NewestID(ctx, c.archive, c.cluster)
		if err != nil {
			return err
		}
		c.id = id
	}
	m, led, err := backup.VerifyWithChanges(c.withProgress(ctx), c.archive, c.id)
	if err != nil {
		return err
	}
	if err := c.show(&m); err != nil || c.format == "json" {
		return err
	}
	_, err = fmt.Fprintln(c.stdout, led)
	return err
}

func (c *call) show(m *backup.Manifest) error {
	if c.format == "json" {
		return encode(c.stdout, m)
	}
	_, err := fmt.Fprintln(c.stdout, m)
	return err
}

func encode(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// encodeLine writes one line of JSON, for what has no end to wait for.
func encodeLine(w io.Writer, v any) error { return json.NewEncoder(w).Encode(v) }

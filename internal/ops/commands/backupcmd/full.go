package backupcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/ownership"
	"theseus/internal/ops/backup/sources"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/objectstore"
	"theseus/internal/ops/output/human"
)

type takeFlags struct{ allowStale, requireQuorum, replaceCluster bool }

func (c *call) take(ctx context.Context) error {
	a, err := c.access(ctx)
	if err != nil {
		return err
	}
	stage := backup.Stage("")
	m, err := backup.TakeFromBest(c.withProgress(ctx), backup.Options{
		Archive: c.archive, Cluster: c.cluster, Witnesses: a.Endpoints, Known: a.Known,
		RequireQuorum: c.requireQuorum, ReplaceCluster: c.replaceCluster, NoV2: c.noV2,
		Connect: a.Connect, Anonymous: a.Anonymous, V2: a.V2, Tool: backup.Tool(),
		Progress: func(p backup.Progress) {
			if p.Stage != stage && p.Stage != backup.Kept && c.format == "text" {
				_, _ = fmt.Fprintf(c.stderr, "%s (%s)\n", p.Stage, human.Bytes(max(p.Done, p.Total)))
			}
			stage = p.Stage
		},
	}, c.sourceAt)
	switch {
	case errors.Is(err, sources.ErrNoQuorum) && c.requireQuorum:
		return fmt.Errorf("%w\nleave out --require-quorum to take a backup that may lack writes", err)
	case remote.CauseOf(err) == facts.LoginRequired:
		return advice.Wrap(err, safety.LoginAdvice)
	case errors.Is(err, ownership.ErrCopy):
		return command.Exit{Code: command.CodeBlocked, Text: err.Error()}
	case err != nil:
		return err
	}
	return c.show(&m, "", backup.TakeGaps(&m, c.accepted()))
}

// accepted returns what the flags allow a backup to lack.
func (c *call) accepted() manifest.Accepted {
	return manifest.Accepted{Stale: c.allowStale, NoV2: c.noV2}
}

// aimed returns gaps whose commands name the archive, and the cluster of a backup.
func (c *call) aimed(m *manifest.Manifest, gaps []outcome.Gap) []outcome.Gap {
	aim := func(advised advice.Next) advice.Next {
		isList := advised == advice.Command("backup", "list") // which covers all clusters, and connects to none
		advised = advised.With("--archive", objectstore.Place(c.archive))
		if !isList {
			advised = advised.With("--cluster", m.Cluster)
		}
		switch {
		case c.conn.File != "" && c.conn.Found == nil:
			return advised.With("-f", c.conn.File)
		case isList:
			return advised
		case advised.Args()[0] == "backup" && len(c.conn.Endpoints) > 0:
			return advised.With("--endpoints", strings.Join(c.conn.Endpoints, ","))
		}
		return advised.With("-f", advice.Inventory)
	}
	return lists.Map(gaps, func(g outcome.Gap) outcome.Gap {
		g.Next = g.Next.MapCommands(aim)
		return g
	})
}

// listing is the JSON of list. Its outcome is that of the listing, and not of the backups.
type listing struct {
	Backups []backup.Listed `json:"backups"`
	outcome.Report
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
	report := reportOf(bad)
	if catalog.Sealed {
		report.NotChecked = []string{"how far the encrypted changes reach; --identity shows that"}
	}
	if c.format == "json" {
		return errors.Join(encode(c.stdout, listing{all, report}), bad)
	}
	fmt.Fprint(c.stderr, outcome.Report{NotChecked: report.NotChecked}.Text())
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
		if m.V2Err != "" {
			on += "  WITHOUT V2 KEYS"
		}
		_, _ = fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%s\t%s\t%d of %d\t%s\n", m.ID, m.Taken.Format(time.RFC3339), m.Revision, m.Keys, human.Bytes(m.Size), m.Versions.Server, m.Proven(), len(m.Witnesses), on)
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
	broken, err := backup.BreakGaps(ctx, c.archive, &m)
	if err != nil {
		return err
	}
	return c.show(&m, led.String()+"\n", append(c.ownGaps(&m), broken...))
}

// ownGaps returns what a stored backup lacks. Whether a break before it still counts is up to the archive.
func (c *call) ownGaps(m *manifest.Manifest) []outcome.Gap {
	accepted := c.accepted()
	accepted.Break = true
	return manifest.Gaps(m, accepted)
}

// show prints a backup, further lines of text and the outcome, and ends the command.
func (c *call) show(m *manifest.Manifest, more string, gaps []outcome.Gap) (err error) {
	report := outcome.Of(c.aimed(m, gaps)...)
	report.NotChecked = manifest.NotChecked(m)
	if c.format == "json" {
		err = encode(c.stdout, struct {
			*manifest.Manifest
			outcome.Report
		}{m, report})
	} else {
		_, err = fmt.Fprintf(c.stdout, "%s\n%s%s", m, more, report.Text())
	}
	return cmp.Or(err, command.Conclude(report))
}

// reportOf returns the report of a command that has printed a result, and ends with err, which may be nil.
func reportOf(err error) outcome.Report {
	if err == nil {
		return outcome.Of()
	}
	return outcome.Of(outcome.Gap{Outcome: outcome.Failed, Why: err.Error()})
}

func encode(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// encodeLine writes one line of JSON, for what has no end to wait for.
func encodeLine(w io.Writer, v any) error { return json.NewEncoder(w).Encode(v) }

package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/status"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/output/progress"
)

type runFlags struct{ fullEvery, lag time.Duration }

// pastFlags say of when and of what.
type pastFlags struct {
	at           backup.Point
	prefix       string
	since, until backup.Point
	overwrite    bool
	decode       bool
	manifest     bool
	withAuth     bool // log: off by default, because scripts expect only keys and gaps
}

// run ends as complete when it is told to stop. An incomplete full backup is one of its events.
func (c *call) run(ctx context.Context) error {
	err := c.keepRunning(ctx)
	if c.format == "json" {
		err = errors.Join(err, encodeLine(c.stdout, reportOf(err)))
	}
	return err
}

// tell prints one event of run.
func (c *call) tell(line string) {
	if c.format != "json" {
		fmt.Fprintf(c.stdout, "%s %s\n", time.Now().Format(time.DateTime), line)
		return
	}
	_ = encodeLine(c.stdout, struct { // the archive matters more than its log
		Time time.Time `json:"time"`
		Text string    `json:"text"`
	}{time.Now(), line})
}

func (c *call) keepRunning(ctx context.Context) error {
	health := new(status.Health)
	if c.metricsURLs != "" {
		r, stop, err := serveMetrics(c.metricsURLs, health)
		if err != nil {
			return err
		}
		defer stop()
		c.care.Metrics = r
	}
	reload := c.reloader(ctx)
	claim := c.awaitTurn(ctx, health)
	if ctx.Err() != nil {
		return nil
	}
	a, err := c.access(ctx)
	if err != nil {
		return err
	}
	err = backup.Run(ctx, backup.RunOptions{
		Archive: c.archive, Cluster: cmp.Or(c.cluster, "etcd"),
		Endpoints: a.Endpoints, Connect: a.Connect, Anonymous: a.Anonymous, Known: a.Known, V2: a.V2, Reload: reload,
		FullEvery: c.fullEvery, Lag: c.lag, Care: c.care, Health: health, Tool: backup.Tool(), FirstWrite: claim,
		NoV2: c.noV2, Tell: c.tell,
	})
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return nil // as it was told to
	}
	return err
}

// withProgress makes long stages report to standard error, unless the format is JSON.
func (c *call) withProgress(ctx context.Context) context.Context {
	if c.format == "json" {
		return ctx
	}
	return progress.With(ctx, func(line string) { _, _ = fmt.Fprintln(c.stderr, line) })
}

// warn prints the warnings about a state that do not change the outcome.
func (c *call) warn(at backup.Reached) {
	for _, line := range at.Warnings {
		fmt.Fprintln(c.stderr, "warning: "+line)
	}
	if at.NewerSeparate != "" {
		_, _ = fmt.Fprintf(c.stderr, "warning: the archive has a newer backup of another cluster under this name: "+
			"to restore that one, use --id %s\n", at.NewerSeparate)
	}
}

// finish ends a command whose standard output is data. With --output json, that has the report already.
func (c *call) finish(r outcome.Report) error {
	if c.format != "json" {
		_, _ = io.WriteString(c.stderr, r.Text())
	}
	return command.Conclude(r)
}

// asRefusal gives the errors that decline to write a state the exit code of a refusal.
func asRefusal(err error) error {
	if unmet, ok := errors.AsType[*verdict.Unmet](err); ok {
		refusal := runcli.Refusal(command.CodeBlocked, unmet.Why, unmet.Next)
		refusal.Text = human.Sanitize(unmet.Why + "; " + unmet.Next.String())
		return refusal
	}
	if _, ok := errors.AsType[*backup.EmptiedError](err); ok {
		return command.Exit{Code: command.CodeBlocked, Text: err.Error()}
	}
	return err
}

func (c *call) log(ctx context.Context) error {
	if c.withAuth && c.prefix != "" {
		return errors.New("--with-auth cannot be combined with --prefix: leave one of them out")
	}
	empty := true
	report := outcome.Of()
	err := backup.Events(ctx, c.archive, c.cluster, []byte(c.prefix), c.since, c.until, func(e backup.Event) error {
		if e.Auth != nil && !c.withAuth {
			return nil
		}
		empty = false
		if e.Lost {
			report.Add(outcome.Missing("the log has a gap: "+e.Gap, advice.Next{}))
		}
		if c.format == "json" {
			return encodeEvent(c.stdout, e)
		}
		_, err := fmt.Fprintln(c.stdout, eventText(e))
		return err
	})
	if err != nil {
		return err
	}
	if empty && c.since != (backup.Point{}) { // show how --since was read
		_, _ = fmt.Fprintf(c.stderr, "no changes found from %s to %s\n", c.since, c.until)
	}
	if c.format == "json" {
		if err := encodeLine(c.stdout, report); err != nil {
			return err
		}
	}
	return c.finish(report)
}

func encodeEvent(w io.Writer, e backup.Event) error {
	if e.Entry != nil {
		return encodeLine(w, e.Entry)
	}
	return encodeLine(w, e)
}

func eventText(e backup.Event) string {
	line := func(revision int64, seen time.Time, late bool, what string) string {
		mark := " "
		if late {
			mark = "<"
		}
		return fmt.Sprintf("%-10d %s%s  %s", revision, mark, seen.Local().Format("2006-01-02 15:04:05.000"), what)
	}
	switch kv := e.Entry; {
	case e.Auth != nil:
		return line(e.Auth.KeyRevision, e.Auth.Seen, e.Auth.Late, "auth    "+e.Auth.String())
	case kv == nil:
		return "GAP: " + e.Gap
	case kv.Deleted:
		return line(kv.Revision, kv.Seen, kv.Late, "delete  "+human.Key(kv.Key))
	default:
		return line(kv.Revision, kv.Seen, kv.Late, "put     "+human.Key(kv.Key)+" "+human.Value(kv.Value))
	}
}

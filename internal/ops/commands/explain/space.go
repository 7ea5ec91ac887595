package explain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/connflag"
	"theseus/internal/ops/commands/top"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/objectstore"
	"theseus/internal/ops/observe/spacescan"
	"theseus/internal/ops/output/human"
	"theseus/internal/statemachine/space"
)

const (
	briefRows     = 3               // of each list on space, in the whole report
	briefPatience = 3 * time.Second // for an exact count, in the whole report
	spacePatience = time.Hour       // with --space
)

// spaceFlags select the report on space alone, and its source.
type spaceFlags struct {
	live             bool
	snapshot         string
	backup, identity string
	point            backup.Point
}

func (s *spaceFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&s.live, "space", false, "report only what fills the database, in more detail")
	flags.StringVar(&s.snapshot, "snapshot", "", "report what fills a snapshot `FILE`, or the db file of a stopped member")
	flags.StringVar(&s.backup, "backup", "", "report what fills the archived state at `WHEN`, such as now, 2h or rev:1200")
	flags.StringVar(&s.identity, "identity", "",
		"age private key `FILE` for --backup (default: encryption.identity in the inventory)")
}

func (s *spaceFlags) selected() bool { return s.live || s.snapshot != "" || s.backup != "" }

// resolve checks the flags, and sets o.Reach unless the source is a file.
func (s *spaceFlags) resolve(cmd *cobra.Command, conn *connflag.Status, o *Options) (err error) {
	given := cmd.Flags().Changed
	switch {
	case given("snapshot") && given("backup"):
		return errors.New("--snapshot and --backup cannot be used together: leave one of them out")
	case given("snapshot") && s.snapshot == "":
		return errors.New("--snapshot is empty: give a file")
	case given("backup") && s.backup == "":
		return errors.New("--backup is empty: give a time, or now")
	case given("snapshot"):
		return nil
	}
	if o.Reach, err = conn.Reach(); err != nil || s.backup == "" {
		return err
	}
	if o.Reach.Archive.URL == "" {
		return errors.New("--backup needs an archive: set --archive, or use an inventory with backup.archive")
	}
	if inv := conn.Cluster.Inventory; inv != nil {
		s.identity = cmp.Or(s.identity, inv.Encryption.Identity)
	}
	var note string
	if s.point, note, err = backup.PointArgument("", s.backup, time.Now()); note != "" {
		cmd.PrintErrln("Note:", note)
	}
	return err
}

// spaceReport has the keys of the whole [Report] that apply to the space alone.
type spaceReport struct {
	outcome.Report
	Space space.Report `json:"space"`
}

func (s *spaceFlags) run(ctx context.Context, conn *connflag.Status, o Options, format string, stdout io.Writer) error {
	report, err := s.measure(ctx, conn, o)
	if err != nil {
		return err
	}
	ending := outcome.Of(conn.UnansweredHosts(ctx)...)
	if format != "text" {
		err = write(stdout, spaceReport{ending, report})
	} else {
		_, err = io.WriteString(stdout, spacescan.Text(report, space.MaxRows)+ending.Text())
	}
	return cmp.Or(err, command.Conclude(ending))
}

func (s *spaceFlags) measure(ctx context.Context, conn *connflag.Status, o Options) (space.Report, error) {
	switch archive := o.Reach.Archive; {
	case s.backup != "":
		return MeasureBackup(ctx, objectstore.URLOf(archive.URL, nil, s.identity), archive.Cluster, s.point)
	case s.snapshot == "":
		report, err := o.measureMember(ctx)
		return report, conn.SuggestNearby(err)
	}
	report, err := MeasureSnapshot(ctx, s.snapshot)
	if err != nil && ctx.Err() == nil {
		err = fmt.Errorf("%w: give a file from `theseus ctl snapshot save FILE`, or member/snap/db of a stopped member", err)
	}
	return report, err
}

func (o *Options) measureMember(ctx context.Context) (r space.Report, err error) {
	eye, err := top.New(o.Reach)
	if err != nil {
		return r, err
	}
	defer eye.Close()
	cluster := eye.Look(ctx)
	at := top.Reader(cluster.Members)
	if at < 0 {
		return r, unanswered(cluster)
	}
	h, err := o.Reach.HTTP()
	if err != nil {
		return r, err
	}
	defer h.CloseIdleConnections()
	m := cluster.Members[at]
	c, err := o.client(m.Endpoint)
	if err != nil {
		return r, err
	}
	defer func() { _ = c.Close() }()
	r, err = spacescan.Measure(ctx, c, spacescan.Options{
		Member: scanned(m), HTTP: h, Metrics: o.metricsOf(m.Endpoint), Span: o.Span, Patience: spacePatience,
	})
	if err != nil {
		return r, fmt.Errorf("measure the space of %s: %s", human.Plain(m.Name), refusal(err))
	}
	return r, nil
}

func scanned(m top.Member) spacescan.Member {
	return spacescan.Member{
		Name: m.Name, Endpoint: m.Endpoint, Version: m.Version, DBSize: m.DBSize, DBInUse: m.DBInUse,
	}
}

package upgradecmd

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/releases"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/connflag"
	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/upgrade/download"
	"theseus/internal/ops/upgrade/plan"
)

// overview is what "theseus upgrade HOST" prints: where a cluster is, and where it can go.
type overview struct {
	outcome.Report
	Cluster  string          `json:"cluster"`
	Members  []memberRelease `json:"members"`
	Releases []runningEtcd   `json:"releases"` // the oldest first
	Targets  []possibleMove  `json:"targets"`
	Checked  string          `json:"catalogueDate"`

	directory string // that has the targets; empty if they are the catalogue's
}

type memberRelease struct {
	Name    string          `json:"name"`
	Serving bool            `json:"serving"`
	Version version.Version `json:"version"` // empty if it is unknown
	Theseus string          `json:"theseus,omitempty"`
}

type runningEtcd struct {
	Version      version.Version `json:"version"`
	Newest       version.Version `json:"newestPatch"` // empty for a minor version that the catalogue lacks
	EndOfSupport string          `json:"endOfSupport,omitempty"`
	Bugs         []string        `json:"bugs"`
}

type possibleMove struct {
	Version   version.Version   `json:"version"`
	Route     []version.Version `json:"route"`             // the releases in between
	Missing   []version.Version `json:"missing,omitempty"` // those of Route that the directory of --releases lacks
	Supported bool              `json:"supported"`
	Command   string            `json:"command"`
}

// chooser returns the release that --to would take for a minor version, and whether its source has it.
type chooser func(least version.Version) (_ version.Version, available bool)

// newOverview compares the members with the catalogue. upgrade is the command without its target.
func newOverview(cluster string, members []facts.Member, upgrade advice.Next, choose chooser) overview {
	o := overview{
		Report: outcome.Of(), Cluster: cluster, Releases: []runningEtcd{}, Targets: []possibleMove{},
		Checked: releases.Checked().Format(time.DateOnly),
	}
	var running []version.Version
	var highest version.Version
	for _, m := range members {
		runs := memberRelease{Name: m.Name, Serving: serves(m), Version: m.Server, Theseus: m.Theseus}
		if m.Err != "" && m.Offline != nil && !m.Offline.Program.Theseus {
			runs.Version = m.Offline.Program.Version
		}
		o.Members = append(o.Members, runs)
		if runs.Version.IsZero() {
			o.Add(outcome.Gap{Outcome: outcome.Unknown, Why: "the version of " + m.Name + " is unknown", Next: advice.Command("top", "--once")})
		} else if runs.Theseus == "" {
			running = lists.AppendNew(running, runs.Version)
		}
		if highest.Less(m.Cluster) {
			highest = m.Cluster
		}
	}
	slices.SortFunc(running, version.Version.Compare)
	o.Releases = append(o.Releases, lists.Map(running, describeRelease)...)
	highest = slices.MaxFunc(append(slices.Clone(running), highest), version.Version.Compare)
	for _, minor := range releases.Minors() {
		target, available := choose(minor.Newest.Trunc())
		there := len(running) > 0 && running[0] == target
		if !available || highest.IsZero() || target.Less(highest) || target.V2Only() || there {
			continue
		}
		move := possibleMove{
			Version: target, Supported: minor.Supported, Route: []version.Version{},
			Command: upgrade.With("--to", target.MinorString()).String(),
		}
		for _, least := range plan.Hops(members, target) {
			switch hop, available := choose(least); {
			case available:
				move.Route = append(move.Route, hop)
			case !plan.Optional(members, target, least):
				move.Route, move.Missing = append(move.Route, hop), append(move.Missing, hop)
			}
		}
		o.Targets = append(o.Targets, move)
	}
	return o
}

func describeRelease(v version.Version) runningEtcd {
	minor, _ := releases.MinorOf(v)
	r := runningEtcd{Version: v, Newest: minor.Newest, EndOfSupport: releases.EndOfSupport(v), Bugs: []string{}}
	for _, bug := range releases.Bugs(v) {
		fixed, _ := bug.FixFor(v)
		r.Bugs = append(r.Bugs, fmt.Sprintf("%s (fixed in %s)", bug.What, fixed))
	}
	return r
}

func (m memberRelease) String() string {
	text := m.Name + " " + facts.Member{Server: m.Version, Theseus: m.Theseus}.Runs()
	if !m.Serving && !m.Version.IsZero() {
		text += " (not serving)"
	}
	return text
}

func (r runningEtcd) text() string {
	var b strings.Builder
	switch {
	case r.Newest.IsZero():
		fmt.Fprintf(&b, "etcd %s is not in the catalogue of this Theseus.\n", r.Version.MinorString())
	case r.EndOfSupport != "":
		fmt.Fprintf(&b, "%s.\n", r.EndOfSupport)
	default:
		fmt.Fprintf(&b, "etcd %s is supported, and its newest known patch is %s.\n", r.Version.MinorString(), r.Newest)
	}
	if len(r.Bugs) > 0 {
		fmt.Fprintf(&b, "Known data bugs of %s:\n  %s\n", r.Version, strings.Join(r.Bugs, "\n  "))
	}
	return b.String()
}

func (t possibleMove) hopText(hop version.Version) string {
	if slices.Contains(t.Missing, hop) {
		return hop.String() + " (missing)"
	}
	return hop.String()
}

func (o overview) text(now time.Time) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s\n\n", o.Cluster, strings.Join(lists.Map(o.Members, memberRelease.String), ", "))
	for _, r := range o.Releases {
		b.WriteString(r.text() + "\n")
	}
	if len(o.Targets) > 0 {
		table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
		fmt.Fprintln(table, "TARGET\tSUPPORTED\tIN KUBERNETES FROM\tBY WAY OF")
		for _, t := range o.Targets {
			minor, _ := releases.MinorOf(t.Version)
			since := known(minor.Kubernetes, func(n int) string { return fmt.Sprintf("1.%d", n) })
			route := strings.Join(lists.Map(t.Route, t.hopText), ", ")
			fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", t.Version, yes(t.Supported), cmp.Or(since, "-"), cmp.Or(route, "-"))
		}
		_ = table.Flush() // a Builder does not fail
		fmt.Fprintf(&b, "\nnext:    %s --dry-run   # shows the plan, and what changes for your clients\n", o.Targets[len(o.Targets)-1].Command)
	} else if o.directory != "" {
		fmt.Fprintf(&b, "%s has no newer release.\n", o.directory)
	} else if len(o.Releases) > 0 {
		fmt.Fprintf(&b, "No newer release was known on %s.\n", o.Checked)
	}
	if stale := releases.Staleness(now); stale != "" {
		b.WriteString(stale + "\n")
	}
	return b.String()
}

// showOverview is "theseus upgrade" without --to.
func (m *migration) showOverview(cmd *cobra.Command) error {
	if err := cmp.Or(needsNoTarget(cmd), m.to.parseSource()); err != nil {
		return err
	}
	m.Call = runcli.NewCall(cmd, m.change.Format)
	m.source.purpose = visits
	ctx, stop := untilStopped()
	defer stop()
	defer m.source.close()
	if err := m.source.open(cmd, &m.verb); err != nil {
		return err
	}
	m.source.tryHosts(&m.verb)
	f, err := m.routeFacts(ctx)
	if err != nil {
		return err
	}
	upgrade := advice.Command("upgrade").With(withBareLogins(m.source.words())...)
	if user, _, _ := strings.Cut(m.source.conn.Value(connflag.User), ":"); user != "" { // never its password
		upgrade = upgrade.With("--user", user)
	}
	upgrade = upgrade.With(m.source.flags(connflag.PasswordFile, connflag.CACert, connflag.Cert, connflag.Key)...)
	if !m.unsaved {
		upgrade = upgrade.With("-f", m.file)
	}
	if m.to.releases != "" {
		upgrade = upgrade.With("--releases", m.to.source.String())
	}
	o := newOverview(m.inv.Cluster, f.Members, upgrade, m.chooserFor(ctx, f.Members))
	o.directory = m.to.source.Dir()
	o.Add(m.unanswered...)
	if m.Format == "json" {
		o.Report = m.change.Result(o.Report)
		err = encode(m.Stdout, o)
	} else {
		_, err = fmt.Fprint(m.Stdout, o.text(time.Now()))
	}
	if err != nil {
		return err
	}
	return m.conclude(o.Report)
}

// chooserFor returns the choices that an upgrade of the members would make.
func (m *migration) chooserFor(ctx context.Context, members []facts.Member) chooser {
	g, source := &fetcher{migration: m, members: members}, m.to.source
	if source.Dir() != "" {
		_ = g.findArch(ctx) // the overview needs no host, so this machine stands in for them
	}
	arch := cmp.Or(g.arch, download.Arch(runtime.GOARCH))
	return func(least version.Version) (version.Version, bool) {
		v, err := source.Choose(g.atLeastRunning(least), arch)
		return v, err == nil && !source.Lacks(download.Name{Version: v, Arch: arch})
	}
}

// needsNoTarget refuses the flags of an upgrade, because a script that has lost its --to must not seem to succeed.
func needsNoTarget(cmd *cobra.Command) (err error) {
	reading := &cobra.Command{}
	addSource(reading, visits)
	cmd.Flags().Visit(func(f *pflag.Flag) {
		reads := reading.Flag(f.Name) != nil || f.Name == command.FlagOutput || f.Name == "releases"
		if !reads && cmd.LocalFlags().Lookup(f.Name) != nil {
			err = command.Usagef("--%s needs a target: add --to VERSION", f.Name)
		}
	})
	return err
}

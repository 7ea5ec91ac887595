package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"theseus/internal/base/filename"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/replay"
	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/data/offline"
	"theseus/internal/ops/judge/condition"
	"theseus/internal/ops/judge/outcome"
)

// restoreFlags say what a state of the past becomes.
type restoreFlags struct {
	dataDir, file        string
	name, members, token string
	keepRevisions        bool
	bump                 uint64
	compacted, informers bool
	noV2, keepV2         bool
	history              replay.History
	quotaBytes           int64

	authOff, shortLeases *consent.Consent
}

func (c *call) addRestore(flags *pflag.FlagSet) {
	flags.StringVar(&c.dataDir, "data-dir", "", "create `DIR`, which must be empty or absent; "+
		"for several members without --name, DIR/NAME for each")
	flags.StringVar(&c.file, "file", "", "write a snapshot `FILE` instead of a data directory; "+
		"may be a pipe, or - for stdout")
	flags.StringVar(&c.name, "name", "", "restore only the member with this `NAME`")
	flags.StringVar(&c.members, "initial-cluster", "default=http://localhost:2380",
		"members of the new cluster and their peer URLs, as `NAME=URL,...`")
	flags.StringVar(&c.token, "initial-cluster-token", "etcd-cluster", "`TOKEN` of the new cluster")
	flags.BoolVar(&c.keepRevisions, "keep-revisions", false, "keep the exact revisions and their history; "+
		"clients that watch or cache keys must then be restarted")
	flags.Func("history", "as --keep-revisions, with `WHICH` old revisions: cluster (those that it had), all or none",
		c.setHistory)
	flags.Uint64Var(&c.bump, "bump-revision", 0, "add `N` to the revision, instead of taking it from the clock; "+
		"needed to restore one member of several")
	flags.BoolVar(&c.compacted, "mark-compacted", false, "with --bump-revision, mark all earlier revisions as compacted")
	flags.BoolVar(&c.informers, "kubernetes", false, "make all clients list again (the default)")
	flags.BoolVar(&c.noV2, "no-v2", false, "leave out the v2 keys, which etcd 3.6 and later do not accept")
	flags.BoolVar(&c.keepV2, "keep-v2", false, "write the v2 keys even if the cluster seems to run etcd 3.6 or later")
	flags.BoolVar(&c.allowStale, "allow-stale", false, "accept a backup that was taken without a quorum")
	c.authOff = consent.Flag(flags, "allow-auth-off", "accept a state in which authentication is off, although the cluster had it on")
	c.shortLeases = consent.Flag(flags, "allow-short-leases", "give 60 seconds to the leases whose TTL the archive lacks")
	flags.Func("quota-backend-bytes", "warn unless the result fits a quota of `SIZE` "+
		"(default: the quota at the time of the full backup)", func(text string) error {
		quota, err := condition.ParseQuota(text)
		c.quotaBytes = int64(quota)
		return err
	})
}

func (f *restoreFlags) setHistory(text string) error {
	f.history = replay.History(text)
	if !slices.Contains([]replay.History{replay.HistoryCluster, replay.HistoryAll, replay.HistoryNone}, f.history) {
		return errors.New("use cluster, all or none")
	}
	return nil
}

func (f *restoreFlags) checkRestore() error {
	switch raises := f.bump > 0 || f.informers; {
	case (f.dataDir == "") == (f.file == ""):
		return errors.New("give either --data-dir for a data directory or --file for a snapshot file")
	case f.keepRevisions && raises:
		return errors.New("--keep-revisions cannot be combined with --bump-revision or --kubernetes: leave one of them out")
	case f.history == replay.HistoryAll && raises:
		return errors.New("a revision bump compacts all history: leave out either the bump or --history all")
	case (f.bump > 0) != f.compacted:
		return errors.New("--bump-revision and --mark-compacted must be used together: otherwise existing watchers would miss changes")
	case f.bump > math.MaxInt64:
		return fmt.Errorf("--bump-revision %d is beyond the largest revision", f.bump)
	case f.keepV2 && f.noV2:
		return errors.New("--keep-v2 and --no-v2 cannot be used together: leave one of them out")
	}
	return nil
}

// jump returns what --bump-revision adds to the restored revision. It depends on nothing but the command line, so that
// members which are restored one by one agree.
func (f *restoreFlags) jump() int64 {
	if f.informers && f.bump > 0 {
		return max(int64(f.bump), backup.KubernetesBump)
	}
	return int64(f.bump)
}

// toClock reports whether the revision is taken from the clock, which is the default.
func (f *restoreFlags) toClock() bool {
	return f.bump == 0 && (f.informers || (!f.keepRevisions && f.history == ""))
}

// oneOfSeveral reports whether other members are restored by other commands.
func (f *restoreFlags) oneOfSeveral() bool {
	other := func(e memberurl.Entry) bool { return e.Name != f.name }
	return f.file == "" && f.name != "" && slices.ContainsFunc(memberurl.Entries(f.members), other)
}

// made are the members whose data directories are made: all, each in a folder of its own,
// or the one that is named.
func (f *restoreFlags) made() ([]offline.RestoreOptions, error) {
	if f.file != "" {
		return nil, nil
	}
	var names []string
	urls := map[string][]string{}
	for _, e := range memberurl.Entries(f.members) {
		names = lists.AppendNew(names, e.Name)
		urls[e.Name] = append(urls[e.Name], e.URL)
	}
	lacksURL := func(name string) bool { return slices.Contains(urls[name], "") }
	if len(names) == 0 || slices.Contains(names, "") || slices.ContainsFunc(names, lacksURL) {
		return nil, fmt.Errorf("--initial-cluster %q: use NAME=URL,NAME=URL", f.members)
	}
	dir := func(name string) string {
		if !filepath.IsLocal(name) || filepath.Clean(name) == "." { // it must not lead out of the directory
			name = filename.Of(name)
		}
		return filepath.Join(f.dataDir, name)
	}
	if f.name != "" || len(names) == 1 {
		names, dir = []string{cmp.Or(f.name, names[0])}, func(string) string { return f.dataDir }
	}
	var all []offline.RestoreOptions
	for _, name := range names {
		if urls[name] == nil {
			return nil, fmt.Errorf("--name %s is not in --initial-cluster %s", name, f.members)
		}
		all = append(all, offline.RestoreOptions{DataDir: dir(name), Name: name, Cluster: f.members, PeerURLs: strings.Join(urls[name], ","), Token: f.token})
	}
	return all, nil
}

func (c *call) restore(ctx context.Context) error {
	members, err := c.made()
	if err != nil {
		return err
	}
	at, err := c.rewind(c.withProgress(ctx), backup.RewindOptions{
		Archive: c.archive, Cluster: c.cluster, To: c.at, Backup: c.id, NoV2: c.noV2, File: c.file, Members: members,
		History: c.history, QuotaBytes: c.quotaBytes, Jump: c.jump(), ToClock: c.toClock(), AllowStale: c.allowStale,
		Approve: func(at backup.Reached, from manifest.Manifest, latest backup.Located) error {
			state := restored{Reached: at, from: from, latest: latest, pinned: c.at != backup.Point{}}
			if at.V2 != nil && len(members) > 0 && !c.keepV2 {
				state.programs = c.programs(ctx)
			}
			terminal := runcli.Call{Stdout: c.stdout, Stderr: c.stderr, Format: c.format}
			return c.approve(terminal.Prompt(ctx), state)
		},
	})
	if err != nil {
		return asRefusal(err)
	}
	for _, warning := range at.Database.Warnings() {
		_, _ = fmt.Fprintln(c.stderr, "warning:", warning)
	}
	report := at.Report()
	if c.format == "json" {
		return cmp.Or(encode(c.stdout, struct {
			backup.Reached
			outcome.Report
		}{at, report}), c.finish(report))
	}
	c.showRestored(at, members)
	return c.finish(report)
}

func (c *call) showRestored(at backup.Reached, members []offline.RestoreOptions) {
	lines := []string{at.String()}
	if at.StartRevision > 0 {
		lines = append(lines, fmt.Sprintf("the new cluster starts at revision %d, so that watchers start again; "+
			"--keep-revisions keeps the old ones", at.StartRevision))
	}
	if a := at.Auth; a != nil && a.Revision > 1 { // at revision 1 there never was a user or role
		lines = append(lines, a.String())
	}
	if at.Database.Pinned {
		lines = append(lines, "the version pin is kept; theseus ctl hold end removes it")
	}
	if at.V2 != nil && len(members) > 0 {
		lines = append(lines, backup.V2Notes(at.V2)...)
	}
	for _, m := range members {
		lines = append(lines, fmt.Sprintf("member %s: %s", m.Name, m.DataDir))
	}
	if c.file != "" {
		lines = append(lines, "snapshot: "+c.file)
	}
	_, _ = fmt.Fprintln(c.stdout, strings.Join(lines, "\n"))
	c.warn(at)
}

package offline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"theseus/internal/base/advice"
	"theseus/internal/base/shellquote"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/data/salvage"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/output/progress"
	"theseus/internal/statemachine/member"
	"theseus/internal/storage/vfs"
	"theseus/internal/storage/wal"
)

// OpenArchive gives `salvage` the backups of a cluster. The packages that read archives import this one.
type OpenArchive func(ctx context.Context, location, cluster, identity string) ([]salvage.Source, error)

// salvageFlags are the flags of `salvage`.
type salvageFlags struct {
	salvage.Options
	output                     string
	snapshots, others          []string
	archive, cluster, identity string
	bump                       int64
	toClock, forceNewCluster   bool
	exact, authOff             *consent.Consent
}

const salvageExitCodes = `0 complete   1 failed   2 usage error
3 refused, or the result lacks writes   4 the result has doubtful values`

// Bounds of --bump-revision. The smallest leaves room for the compaction below the new revision.
const minBump, maxBump = 2, 1 << 50

func (t *tool) salvageCommand() *cobra.Command {
	var f salvageFlags
	cmd := &cobra.Command{
		Use:   "salvage --data-dir DIR --output-dir DIR",
		Short: "Builds a new data directory from what is left of a damaged one",
		Args:  cobra.NoArgs,
		RunE:  t.withOutcome(func() error { return t.salvage(context.Background(), f) }),

		Annotations: map[string]string{help.ExitCodes: salvageExitCodes},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.DataDir, "data-dir", "", "Required. Damaged data directory of a stopped member; it is only read")
	flags.StringVar(&f.WALDir, "wal-dir", "", "Dedicated WAL directory, if the member has one")
	flags.StringVar(&f.output, "output-dir", "", "Required. New data directory; must be empty or absent")
	flags.StringArrayVar(&f.snapshots, "snapshot", nil, "Snapshot or db `FILE` of the same cluster; may be repeated")
	flags.StringArrayVar(&f.others, "other-data-dir", nil, "Data `DIR` of another stopped member of the same cluster; may be repeated")
	flags.StringVar(&f.archive, "archive", "", "`LOCATION` of the cluster's backups: a directory or a bucket")
	flags.StringVar(&f.cluster, "cluster", "", "The cluster's `NAME` in the archive, if that holds several")
	flags.StringVar(&f.identity, "identity", "", "`FILE` with the age key of an encrypted archive")
	flags.BoolVar(&f.TrustDB, "trust-db", false, "Use a database without checksums, such as etcd's, if it gives the newest state")
	flags.BoolVar(&f.IgnoreDB, "ignore-db", false, "Use no database without checksums")
	flags.BoolVar(&f.BestEffort, "best-effort", false,
		"If no exact state is complete, take every key that a page, the log or a backup still has; implies --trust-db")
	f.exact = consent.Flag(flags, "exact", "Take the newest exact state, even if --best-effort would save more")
	f.authOff = consent.Flag(flags, "allow-auth-off", "Accept a result without authentication, although it was or may have been on")
	flags.Int64Var(&f.bump, "bump-revision", 0,
		"How far to raise the revision (default: to one taken from the clock); 0 keeps the history and reuses the revisions of lost writes")
	cmd.PreRun = func(*cobra.Command, []string) { f.toClock = !flags.Changed("bump-revision") }
	flags.BoolVar(&f.forceNewCluster, "force-new-cluster", false, "Go on although the cluster has other voters, which are down for good")
	for _, name := range []string{"data-dir", "output-dir"} {
		_, _ = cmd.MarkFlagRequired(name), cmd.MarkFlagDirname(name) // fail for unknown flags only
	}
	return t.readsCompressed(cmd)
}

// ending lets salvaged embed a second Report.
type ending = outcome.Report

// salvaged is the result in JSON.
type salvaged struct {
	ending
	salvage.Report
	DataDir       string `json:"dataDir"`
	StartRevision int64  `json:"startRevision"`
	// DoubtsFile lists the doubtful keys of a result that has any, or is a best effort.
	DoubtsFile string `json:"doubtsFile,omitempty"`
}

// doubtsName is the name of that file in member/.
const doubtsName = "salvage-doubts.txt"

func (t *tool) salvage(ctx context.Context, f salvageFlags) (err error) {
	if err := t.checkSalvage(f); err != nil {
		return err
	}
	place := salvagePlacement(t.fs, f.output)
	if err := removeKilled(place.work); err != nil {
		return err
	}
	if why := occupied(t.fs, f.output); why != "" {
		return fmt.Errorf("cannot use --output-dir %s: %s", f.output, why)
	}
	for _, dir := range append([]string{f.DataDir}, f.others...) {
		release, err := keepServerOut(dbPath(dir))
		if err != nil {
			return err
		}
		defer release()
	}
	if f.Others, err = otherMembers(ctx, f); err != nil {
		return err
	}
	if f.Sources, err = t.salvageSources(ctx, f); err != nil {
		return err
	}
	if err := place.prepare(); err != nil {
		return err
	}
	unlock, err := lockWork(place.work)
	if err != nil {
		return err
	}
	defer unlock()
	defer func() { err = errors.Join(err, place.clean()) }()
	if t.undoAtSignal != nil {
		defer t.undoAtSignal(func() { _ = place.clean() })()
	}
	if t.format != "json" {
		ctx = progress.With(ctx, func(line string) { _, _ = fmt.Fprintln(t.stderr, line) })
	}
	result, err := t.salvageInto(ctx, f, place.memberWork())
	if err != nil {
		return err
	}
	if err := errors.Join(ownerToKeep(f.DataDir).give(place.work), place.keepOwner()); err != nil {
		return err
	}
	if err := place.publish(); err != nil {
		return err
	}
	if err := t.printSalvaged(f, result); err != nil {
		return err
	}
	return command.Conclude(result.ending)
}

// checkSalvage refuses flags that contradict each other, and an output within the original.
func (t *tool) checkSalvage(f salvageFlags) error {
	switch {
	case t.format != "simple" && t.format != "json":
		return &exitError{exitBadFeature, fmt.Errorf("%s not supported as output format", t.format)}
	case f.DataDir == "" || f.output == "":
		return badArgs("--data-dir and --output-dir need a directory")
	case f.TrustDB && f.IgnoreDB:
		return badArgs("--trust-db and --ignore-db exclude each other")
	case f.BestEffort && f.IgnoreDB:
		return badArgs("--best-effort and --ignore-db exclude each other")
	case f.BestEffort && f.exact.Given():
		return badArgs("--best-effort and --exact exclude each other")
	case f.BestEffort && f.bump == 0 && !f.toClock:
		return badArgs("--best-effort must raise the revision, so that clients list their keys again: leave out --bump-revision 0")
	case f.bump != 0 && (f.bump < minBump || f.bump > maxBump):
		return badArgs("--bump-revision must be 0, or from %d to %d", minBump, int64(maxBump))
	case f.archive == "" && (f.cluster != "" || f.identity != ""):
		return badArgs("--cluster and --identity need --archive")
	}
	for _, dir := range append([]string{f.DataDir, f.WALDir}, f.others...) {
		if dir == "" {
			continue
		}
		original, err := os.Stat(dir)
		if err != nil {
			return err
		}
		if isWithin(f.output, original) {
			return badArgs("--output-dir is within %s, which must stay as it is", dir)
		}
	}
	if _, err := os.Stat(filepath.Join(f.DataDir, "member")); err != nil && f.WALDir == "" {
		return fmt.Errorf("%s is not a data directory: %w", f.DataDir, err)
	}
	return nil
}

// isWithin reports whether a path, which need not exist, is dir or lies below it.
func isWithin(path string, dir os.FileInfo) bool {
	path, _ = filepath.Abs(path) // it fails only without a working directory, and so does all that follows
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if resolved, err := filepath.EvalSymlinks(path); err == nil {
			path = resolved
		}
		if info, err := os.Stat(path); err == nil && os.SameFile(info, dir) {
			return true
		}
	}
	return false
}

// keepServerOut takes a shared lock on a database, however damaged. No server runs without that file.
func keepServerOut(path string) (release func(), err error) {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.EIO) {
		return func() {}, nil
	}
	if err != nil {
		return nil, err
	}
	release = func() { _ = file.Close() }
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		release()
		return nil, fmt.Errorf("a server has %s open: stop it, and whatever restarts it", path)
	}
	return release, nil
}

// otherMembers refuses a directory whose contents do not show the history of --data-dir.
func otherMembers(ctx context.Context, f salvageFlags) (others []salvage.Member, err error) {
	if len(f.others) == 0 {
		return nil, nil
	}
	for _, dir := range f.others {
		if _, err := os.Stat(filepath.Join(dir, "member")); err != nil {
			return nil, fmt.Errorf("%s is not a data directory: %w", dir, err)
		}
		others = append(others, salvage.Member{DataDir: dir, Name: dir})
	}
	histories, err := salvage.Rank(ctx, append([]salvage.Member{{DataDir: f.DataDir, WALDir: f.WALDir, Name: f.DataDir}}, others...))
	if err != nil || len(histories) == 1 {
		return others, err
	}
	return nil, refusef("nothing shows that %s and %s have one history: find out which is right, and leave out the other",
		histories[0][0].Name, histories[1][0].Name)
}

func (t *tool) salvageSources(ctx context.Context, f salvageFlags) (all []salvage.Source, err error) {
	for _, path := range f.snapshots {
		if _, err := os.Stat(path); err != nil {
			return nil, err
		}
		all = append(all, salvage.File(path, t.maxExpanded))
	}
	if f.archive == "" {
		return all, nil
	}
	if t.openArchive == nil {
		return nil, errors.New("this program cannot read archives: use theseus offline salvage")
	}
	archived, err := t.openArchive(ctx, f.archive, f.cluster, f.identity)
	if err != nil {
		return nil, fmt.Errorf("read the archive: %w", err)
	}
	return append(all, archived...), nil
}

// salvageInto fills the empty directory that becomes member/.
func (t *tool) salvageInto(ctx context.Context, f salvageFlags, memberDir string) (s salvaged, err error) {
	work := filepath.Join(memberDir, "work")
	result, err := salvage.Run(ctx, f.Options, work)
	if refusal, ok := errors.AsType[*salvage.Refusal](err); ok {
		return s, t.explainRefusal(refusal)
	}
	if err != nil {
		return s, err
	}
	self, known := result.Self()
	others := member.Voters(member.Except(result.Members, self.ID))
	if !known && len(f.Others) > 0 {
		return s, errors.New("the log of --data-dir does not say which member it is: exchange it with an --other-data-dir, " +
			"or use theseus cluster recover, which takes that from the inventory")
	}
	if known && len(others) > 0 && !f.forceNewCluster || !known && len(others) > 1 {
		return s, otherVoters(len(others), known)
	}
	if !known {
		return s, errors.New("the salvaged data does not list this member: use theseus cluster recover, which takes it from the inventory")
	}
	if err := t.obtainConsents(ctx, f, result.Report); err != nil {
		return s, err
	}
	result.DB.OnRead = progress.Begin(ctx, "building the new data", rebuild.BuildPasses*result.DB.Bytes).Add
	if f.toClock {
		f.bump = replica.NextRevision(result.Ceiling.Revision, time.Now()) - result.Ceiling.Revision
	}
	dir, built, err := result.BuildAlone(self, f.bump, work)
	if err != nil {
		return s, err
	}
	for _, name := range []string{"snap", "wal"} {
		if err := t.fs.Rename(filepath.Join(dir, name), filepath.Join(memberDir, name)); err != nil {
			return s, err
		}
	}
	s = salvaged{ending: outcome.Of(result.Gaps()...), Report: result.Report, DataDir: f.output, StartRevision: built.Revision}
	if s.HasList() {
		s.DoubtsFile = filepath.Join(f.output, "member", doubtsName)
		if err := writeDoubts(filepath.Join(memberDir, doubtsName), s.Report); err != nil {
			return s, err
		}
	}
	return s, errors.Join(t.fs.RemoveAll(work), t.fs.SyncDir(memberDir))
}

// obtainConsents refuses a result with a loss or an exposure that the operator has not accepted.
func (t *tool) obtainConsents(ctx context.Context, f salvageFlags, r salvage.Report) (err error) {
	var ask consent.Prompt
	if t.format != "json" {
		ask = (&runcli.Call{Stdout: t.stdout, Stderr: t.stderr, Format: "text"}).Prompt(ctx)
	}
	if r.Avoidable != "" && !f.IgnoreDB { // that flag asks for the older state
		err = f.exact.Require(ask, consent.Loss{
			Why: r.Avoidable, Question: "Take the exact state, and give up the rest?",
			Instead: advice.Again("add --best-effort to take every key that is still readable", "--best-effort"),
		})
	}
	if err == nil && r.AuthLost != "" {
		err = f.authOff.Require(ask, consent.Loss{
			Why: r.AuthLost + ", so every client that can connect would have full access", Question: "Turn authentication off?",
			Instead: advice.Action("add a backup that has the users with --snapshot or --archive"),
		})
	}
	if err != nil {
		t.printDamage(r.Damage)
	}
	return err
}

func (t *tool) printDamage(damage []string) {
	for _, line := range (salvage.Report{Damage: damage}).Lines() {
		_, _ = fmt.Fprintln(t.stderr, line)
	}
}

func refusef(format string, args ...any) error {
	return command.Exit{Code: command.CodeBlocked, Text: fmt.Sprintf(format, args...)}
}

func writeDoubts(path string, r salvage.Report) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(r.WriteDoubts(file), file.Sync(), file.Close())
}

func otherVoters(n int, known bool) error {
	next := "if they have a quorum, use `theseus cluster replace NAME`, and otherwise `theseus cluster recover`"
	if known {
		next += "; if they are down for good, --force-new-cluster makes a cluster of this member alone"
	}
	return refusef("the cluster has %s, which may have newer data: %s", human.Count(n, "other voter"), next)
}

func (t *tool) explainRefusal(r *salvage.Refusal) error {
	t.printDamage(r.Damage)
	if r.NeedsTrust {
		return refusef("%v; no damage was found in it, but %s: "+
			"accept that with --trust-db, or do without it with --ignore-db", r, salvage.Unnoticed)
	}
	if r.HasRemains {
		return refusef("%v: add --best-effort to take every key that is still readable; "+
			"if you have them, add a backup with --snapshot or --archive, and a dedicated WAL directory with --wal-dir", r)
	}
	return fmt.Errorf("%w: add a backup with --snapshot or --archive, or a dedicated WAL directory with --wal-dir; "+
		"to go back to a backup without the log, use `theseus cluster restore`", r)
}

func (t *tool) printSalvaged(f salvageFlags, s salvaged) error {
	if t.format == "json" {
		return json.NewEncoder(t.stdout).Encode(s)
	}
	keys := human.Count(s.Keys, "key")
	lines := append(s.Lines(), fmt.Sprintf("Salvaged %s at revision %d, from %s.", keys, s.Revision, s.From))
	if f.bump == 0 && !f.toClock {
		lines = append(lines, "Revisions of lost writes are used again: restart every client that watches or caches keys.")
	} else {
		lines = append(lines, fmt.Sprintf("The member starts at revision %d, with all earlier ones compacted.", s.StartRevision))
	}
	if s.HasList() {
		lines = append(lines, "All missing revisions and doubtful keys are listed in "+shellquote.Word(s.DoubtsFile)+".")
	}
	if text := s.Text(); text != "" {
		lines = append(lines, strings.TrimSuffix(text, "\n"))
	}
	next := "next: start the member with --data-dir " + shellquote.Word(f.output)
	if f.WALDir != "" {
		next += " and without --wal-dir"
	}
	lines = append(lines, next, "or, to keep its settings, run this while it is stopped, and then start it as usual:", "  "+swapCommand(f))
	_, err := fmt.Fprintln(t.stdout, strings.Join(lines, "\n"))
	return err
}

// swapCommand returns the shell command that puts the result in the place of the damaged files, and keeps
// those. It leaves the directories themselves alone, because they may be mount points. The result is
// first moved to their file system, so that a full disk cannot leave the member without data.
func swapCommand(f salvageFlags) string {
	word := func(parts ...string) string {
		path, _ := filepath.Abs(filepath.Join(parts...)) // see isWithin
		return shellquote.Word(path)
	}
	own := word(f.DataDir, "member")
	staged := word(unusedPath(filepath.Join(f.DataDir, "member.salvaged")))
	aside := unusedPath(filepath.Join(f.DataDir, "member.damaged"))
	steps := []string{"mv " + word(f.output, "member") + " " + staged}
	if _, err := os.Lstat(filepath.Join(f.DataDir, "member")); err == nil {
		steps = append(steps, "mv "+own+" "+word(aside))
	}
	steps = append(steps, "mv "+staged+" "+own)
	if f.WALDir != "" && word(f.WALDir) != word(f.DataDir, "member", "wal") {
		if wal.Exists(vfs.OS, f.WALDir) {
			old := word(aside, "dedicated-wal")
			steps = append(steps, "mkdir -p "+old, "mv "+word(f.WALDir)+"/*.wal "+old)
		}
		steps = append(steps, "mv "+own+"/wal/*.wal "+word(f.WALDir))
	}
	return strings.Join(steps, " && ")
}

// unusedPath adds a number to a path that exists.
func unusedPath(path string) string {
	unused := path
	for n := 2; ; n++ {
		if _, err := os.Lstat(unused); err != nil {
			return unused
		}
		unused = fmt.Sprintf("%s-%d", path, n)
	}
}

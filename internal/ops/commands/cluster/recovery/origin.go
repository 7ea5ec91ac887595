package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/base/compressed"
	"theseus/internal/etcd/hexid"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/rebuild"
	dataswap "theseus/internal/ops/data/swap"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/output/human"
	"theseus/internal/statemachine/member"
)

// maxSnapshotBytes bounds the expanded size of a snapshot file.
const maxSnapshotBytes = 64 << 30

// origin is the state that a restore goes back to: a point in the archive, a snapshot file, or data that
// was set aside.
type origin struct {
	archived // a snapshot does not record its ClusterID, so that is the one of a cluster founded by Members
	payload
	Term    uint64
	Auth    survey.Auth
	Members []member.Member
	Point   backup.Point // of the archive
	Until   time.Time    // when the archive last saw the cluster in this history; zero for a snapshot
	Name    string       // in the archive; "" for a snapshot
	SHA256  string       // of a snapshot
	Aside   bool         // it is the data that an earlier run has set aside
	Ended   bool         // it is from before the cluster was started empty
	BadV2   error        // why the archive's v2 keys cannot be restored

	Full       manifest.Manifest // of the archive
	Changes    int64             // after Full
	V2AuthLost bool              // its v2 data had authentication, which the backup could not keep
	Doubtful   []string          // the keys whose values look damaged
	Gaps       []outcome.Gap     // other than those of Full
	Elsewhere  *frame.Refusal    // about newer data under another name in the archive; may be nil

	MostBytes int64 // an upper bound for the size of the restored database

	// The lines of the plan.
	Title           string
	Notes, Warnings []string
}

func (o *origin) warn(format string, args ...any) {
	o.Warnings = append(o.Warnings, fmt.Sprintf(format, args...))
}

func (o *origin) isSnapshot() bool { return o.SHA256 != "" }

func (o *origin) kind() string {
	if o.isSnapshot() {
		return "snapshot"
	}
	if o.Aside {
		return "old data"
	}
	return "archive"
}

// checkV2 refuses a restore that would fail at the v2 keys.
func (o *origin) checkV2(dropped bool) error {
	if o.BadV2 == nil || dropped {
		return nil
	}
	return verdict.No(remote.OneLine(o.BadV2), advice.Action("put back a copy of that file, or restore the v3 keys alone with --no-v2"))
}

// foreign says why the state may not be of the cluster that is replaced, or returns "".
func (o *origin) foreign(old past) string {
	known := func(m member.Member) bool { return slices.Contains(old.IDs, m.ID) }
	switch {
	case o.ClusterID == old.ClusterID:
		return ""
	case !o.isSnapshot():
		return fmt.Sprintf("the backup is of cluster %s, but these members belong to cluster %s",
			hexid.Text(o.ClusterID), hexid.Text(old.ClusterID))
	case slices.ContainsFunc(o.Members, known):
		return ""
	}
	return "the snapshot has none of these members' IDs: it is of another cluster, or from before they were replaced"
}

func (j *restoreJob) findOrigin(ctx context.Context, env *frame.Env) (o origin, err error) {
	if j.undo != "" {
		return j.findAside(ctx, env)
	}
	if j.snapshot != "" {
		err = withWork(env, func(work string) error {
			s, err := readSnapshot(ctx, env, j.snapshot, work)
			if err == nil {
				o = snapshotOrigin(j.snapshot, s)
				o.Notes = slices.Insert(o.Notes, 0, describeState(s.Keys, "its file was written", modified(env, j.snapshot)))
			}
			return err
		})
		return o, err
	}
	url, cluster := j.location(env.Inventory)
	if url == "" {
		return o, &frame.Refusal{
			Why:  "there is no archive to restore from",
			Next: advice.Action("set backup.archive in the inventory, or give --archive or --snapshot"),
		}
	}
	if info, err := env.Inventory.FS().Stat(j.archive); err == nil && info.Mode().IsRegular() {
		return o, fmt.Errorf("--archive %s is a file: give a snapshot file with --snapshot", j.archive)
	}
	found, err := tools(env).Locate(j.memo.With(ctx, cluster), url, cluster, j.point)
	if emptied, ok := errors.AsType[*backup.EmptiedError](err); ok {
		return o, refuseEmptied(emptied, j.command(env))
	}
	if err := cmp.Or(err, found.Older.Refusal()); err != nil {
		return o, err
	}
	o = archiveOrigin(j.point, found)
	o.Name = cluster
	return o, nil
}

func archiveOrigin(asked backup.Point, found backup.Located) origin {
	full := found.Backup
	o := origin{Term: max(full.Term, found.Term), Point: fixed(asked, found), Until: found.Until, BadV2: found.BadV2}
	o.ClusterID, o.Revision = uint64(full.ClusterID), found.Revision
	o.Bytes, o.HasV2 = full.Size, cmp.Or(found.V2, full.V2) != nil
	o.Ended, o.Full, o.Changes = found.Ended, full, found.Changes
	o.V2AuthLost = o.HasV2 && cmp.Or(found.V2, full.V2).AuthLost
	o.MostBytes = full.Size + found.Growth
	o.Version, _ = version.Parse(full.Versions.Cluster) // if it is unknown, the rebuild step checks
	for _, m := range full.Members {
		o.Members = append(o.Members, member.Member{ID: uint64(m.ID), Name: m.Name, PeerURLs: m.PeerURLs})
	}
	o.Title = fmt.Sprintf("full backup %s and %s", full.ID, human.Count(found.Changes, "later change"))
	o.Notes = []string{describeState(found.Keys, "was archived", cmp.Or(found.Seen, full.Taken))}
	if found.Auth != nil {
		o.Auth = survey.AuthOf(found.Auth.Enabled)
		o.AuthRevision = found.Auth.Revision
		o.Notes = append(o.Notes, "It includes the "+found.Auth.String()+".")
	}
	o.Warnings = slices.Clone(found.Warnings)
	if id := found.NewerSeparate; id != "" {
		o.warn("the newer backup %s is not used, because it is of a superseded or another cluster", id)
	}
	if full.Stale {
		o.warn("the full backup is POSSIBLY STALE: it was taken without a quorum, and may lack writes")
	}
	for _, gap := range found.Gaps {
		o.warn("%s", gap.Why)
		o.Gaps = append(o.Gaps, outcome.Gap{Outcome: gap.Outcome, Why: gap.Why})
	}
	if full.V2Err != "" {
		o.warn("the backup has no v2 data: %s", full.V2Err)
	}
	return o
}

// fixed returns a point that means the same state later, while the archive grows.
func fixed(asked backup.Point, found backup.Located) backup.Point {
	switch {
	case asked != (backup.Point{}):
		return asked
	case found.Until.After(found.Backup.Taken.Add(time.Second)): // a manifest's time has whole seconds
		return backup.Point{Time: found.Until}
	}
	return backup.Point{Revision: found.Revision}
}

func snapshotOrigin(file string, s rebuild.Snapshot) origin {
	o := origin{Members: s.Members, SHA256: s.SHA256, payload: payload{Version: s.Version, Bytes: s.Bytes}}
	o.ClusterID, o.Revision, o.AuthRevision = member.ClusterID(member.IDs(s.Members)), s.Revision, s.AuthRevision
	o.file = file
	o.hashed = s.Checksummed
	o.Auth = survey.AuthOf(s.AuthEnabled)
	o.MostBytes, o.Doubtful = s.InUse, s.Doubtful()
	o.Title = human.Count(s.Keys, "key") + " from " + file
	o.Notes = []string{"It includes the users, roles and leases of that time. A snapshot has no v2 keys."}
	if !s.Checksummed {
		o.warn("%s has no checksum: a copied db file may be damaged unnoticed, "+
			"and lacks the last writes, which are only in its member's log", file)
	}
	if len(s.Corrupt) > 0 {
		why := file + " was taken under a CORRUPT alarm, so its data may be wrong"
		o.Warnings, o.Gaps = append(o.Warnings, why), []outcome.Gap{outcome.Unverified(why, advice.Next{})}
	}
	return o
}

// readSnapshot makes the working copy of a snapshot file.
func readSnapshot(ctx context.Context, env *frame.Env, file, work string) (rebuild.Snapshot, error) {
	free, err := dataswap.MachineOf(env.Inventory).FreeBytes(work)
	if err != nil {
		return rebuild.Snapshot{}, err
	}
	limit := min(max(free-spareBytes, 0), maxSnapshotBytes)
	s, err := tools(env).ReadSnapshot(ctx, file, filepath.Join(work, "db"), limit)
	switch {
	case err == nil || ctx.Err() != nil:
		return s, err
	case errors.Is(err, compressed.ErrTooLarge) && limit < maxSnapshotBytes:
		return s, verdict.Refuse(
			advice.Action("free some space, or set 'state' in the inventory to a directory on a larger disk"),
			"%s has no room for a copy of %s: %v", filepath.Dir(work), file, err)
	}
	return s, &frame.Refusal{
		Why: "cannot use " + file + ": " + remote.OneLine(err),
		Next: advice.Action(
			"give a file from 'snapshot save' or a copy of member/snap/db, plain or as gzip, zstd or zip"),
	}
}

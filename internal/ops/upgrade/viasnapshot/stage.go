package viasnapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/hexid"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/v2tree"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/data/swap"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/output/progress"
	"theseus/internal/ops/run/control"
	"theseus/internal/statemachine/member"
)

// Job is one attempt, on all members of an inventory.
type Job struct {
	Control control.Members
	Label   string          // of the attempt's directories on the hosts
	Etcd    version.Version // the oldest release that will start on the data
	// Runs has the etcd release of each member's program, or zero for Theseus or an unknown one. It decides only the
	// few entries on which releases differ, and is ignored if that release cannot have run on the data.
	Runs map[string]version.Version
	// RemovedV2 returns the v2 keys that the upgrade has removed, or nil.
	RemovedV2 func() (*v2tree.Tree, error)
}

// Staged describes an upload. It is stored in the journal.
type Staged struct {
	rebuild.Result
	Source  string            `json:"source"` // the member that it is from
	Cluster hexid.ID          `json:"clusterID"`
	Members map[string]Member `json:"members"`
	// Warnings name the members whose data the others have outvoted.
	Warnings []string `json:"warnings,omitempty"`
}

// Member is one member's part of an upload.
type Member struct {
	ID      hexid.ID             `json:"id"` // the new one
	Learner bool                 `json:"learner,omitempty"`
	Old     hostdata.Fingerprint `json:"old"` // of the files that were read
}

func names(sites []site) []string { return lists.Map(sites, func(s site) string { return s.Name }) }

// sites reads the hosts.
func (j Job) sites(ctx context.Context) (all []site, err error) {
	for _, h := range j.Control.Hosts.All(ctx, survey.Data) {
		if h.DataErr != nil {
			return nil, fmt.Errorf("%s: %w", h.Name, h.DataErr)
		}
		all = append(all, site{Host: h})
	}
	return all, nil
}

// withRoom gives use a working directory that can take the data of all members.
func (j Job) withRoom(ctx context.Context, use func(sites []site, work string) error) error {
	sites, err := j.sites(ctx)
	if err != nil {
		return err
	}
	return j.machine().WithWork(j.Control.Hosts.Inventory.State, func(work string) error {
		var total int64
		for _, s := range sites {
			total += s.Usage.Bytes
		}
		free, err := j.machine().FreeBytes(work)
		if err := cmp.Or(err, rebuild.CheckRoom(work, free, total)); err != nil {
			return err
		}
		return use(sites, work)
	})
}

// Examine refuses a cluster that cannot be rebuilt, and otherwise returns lines on what will change. It changes
// nothing, and the members may be running.
func (j Job) Examine(ctx context.Context, views []facts.Member) (lines []string, err error) {
	err = j.withRoom(ctx, func(sites []site, work string) error {
		from, err := j.sample(ctx, sites, views, work)
		if err != nil {
			return err
		}
		db := from.db
		if _, err := j.prepare(sites, db); err != nil {
			return err
		}
		use, err := j.machine().AuthUse(db)
		lines = changes(db, use, j.Etcd, smallestQuota(sites, j.Etcd))
		lines = append(lines, lists.Map(from.warnings, func(text string) string { return "warning: " + text })...)
		return err
	})
	return lines, err
}

// sample returns the present data. The files of a cluster that takes writes would be copied torn, so its leader is
// asked for a snapshot.
func (j Job) sample(ctx context.Context, sites []site, views []facts.Member, work string) (source, error) {
	leader, led := facts.Leader(views)
	if !led {
		return j.readSource(ctx, sites, work)
	}
	for i, s := range sites {
		sites[i].log.MemberID = facts.Named(views, s.Name).ID
	}
	file := filepath.Join(work, "snapshot")
	if err := j.download(ctx, leader, file); err != nil {
		return source{}, fmt.Errorf("read a snapshot of %s: %w", leader.Name, err)
	}
	db, err := rebuild.FromSnapshot(file, nil)
	if err != nil {
		return source{}, err
	}
	// The list in the database of etcd 3.5 or older may be outdated.
	db.Members = lists.Map(leader.Sees, func(p facts.Peer) member.Member {
		return member.Member{ID: p.ID, Name: p.Name, PeerURLs: p.Peers, IsLearner: p.Learner}
	})
	return source{site: site{db: db}}, nil
}

func (j Job) download(ctx context.Context, from facts.Member, file string) error {
	client, err := j.Control.Hosts.Inventory.Client(from.Endpoint)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }() // only a connection
	stream, err := client.Snapshot(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = stream.Close() }() // only read
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.MultiWriter(f, progress.Begin(ctx, "reading a snapshot of "+from.Name, from.DBSize)), stream)
	return errors.Join(err, f.Close())
}

// prepare gives db the removed v2 keys, and returns the member of each site. It refuses data that does not fit etcd
// or the hosts.
func (j Job) prepare(sites []site, db *rebuild.Database) ([]member.Member, error) {
	removed, err := j.RemovedV2()
	if removed != nil {
		err = db.AddV2(removed)
	}
	if err != nil {
		return nil, fmt.Errorf("put back the v2 keys: %w", err)
	}
	members, err := place(sites, db.Members)
	if err := cmp.Or(err, checkFit(db, j.Etcd, smallestQuota(sites, j.Etcd))); err != nil {
		return nil, err
	}
	need := map[string]int64{} // members may share a file system
	for _, s := range sites {
		need[s.Usage.FileSystem] += max(db.Bytes, s.Usage.Bytes-s.Usage.WALBytes) + rebuild.SpareBytes
		if err := s.Usage.Room(need[s.Usage.FileSystem]); err != nil {
			free := advice.Action("free some space on that file system").As(advice.FreeDisk, s.Name)
			return nil, verdict.Refuse(free, "%s: %v", s.Name, err)
		}
	}
	return members, nil
}

// TryUpload puts a small file where each member's new data will go, and removes it.
func (j Job) TryUpload(ctx context.Context) error {
	return j.withRoom(ctx, func(sites []site, work string) error {
		if err := j.machine().WriteTrial(work); err != nil {
			return err
		}
		return j.eachDir(ctx, names(sites), func(_ string, dir hostdata.Dir) error {
			return errors.Join(dir.Stage(ctx, trialLabel, work), dir.Discard(context.WithoutCancel(ctx), trialLabel))
		})
	})
}

// trialLabel is always the same, so that a trial replaces what a killed one has left.
const trialLabel = "rollback-trial"

func (j Job) eachDir(ctx context.Context, members []string, f func(name string, dir hostdata.Dir) error) error {
	return control.Each(members, func(name string) error {
		return j.Control.Hosts.WithData(ctx, name, func(dir hostdata.Dir) error { return f(name, dir) })
	})
}

// readSource copies the data of all sites to work, applies their logs, and chooses the one to rebuild from.
func (j Job) readSource(ctx context.Context, sites []site, work string) (source, error) {
	releases := map[string]version.Version{}
	for _, s := range sites {
		releases[s.Settings.Name] = j.Runs[s.Name]
	}
	wait.Each(len(sites), func(i int) {
		s := &sites[i]
		err := j.read(ctx, s, filepath.Join(work, strconv.Itoa(i)), releases)
		if err == nil && s.Usage.Fenced {
			err = errors.New("it has found that its data is corrupt")
		}
		if err != nil {
			s.db = nil
			s.fault = fmt.Errorf("%s: %w", s.Name, err)
		}
	})
	if err := cmp.Or(context.Cause(ctx), j.machine().Compare(ctx, replayed(sites))); err != nil {
		return source{}, err
	}
	return choose(sites, func(words ...string) advice.Next { return advice.ClusterCommand(j.Control.File, words...) })
}

// read copies a site's data to local, and applies its log there.
func (j Job) read(ctx context.Context, s *site, local string, releases map[string]version.Version) error {
	err := j.Control.Hosts.WithData(ctx, s.Name, func(dir hostdata.Dir) error {
		if s.Active() {
			return dir.FetchLive(ctx, local)
		}
		return dir.Fetch(ctx, local)
	})
	if err != nil {
		return err
	}
	o := rebuild.ReplayOptions{Releases: releases, MaxLearners: s.Settings.MaxLearners}
	o.OnRead = progress.Begin(ctx, "reading the data of "+s.Name, rebuild.ReplayPasses*(s.Usage.Bytes-s.Usage.WALBytes)).Add
	s.log, s.db, err = j.machine().Replay(ctx, local, o)
	if errno, local := errors.AsType[syscall.Errno](err); err == nil || ctx.Err() != nil || (local && errno != syscall.ENOENT) {
		return err
	}
	return fmt.Errorf("%w: %w", swap.ErrUnreadable, err)
}

// Stage rebuilds the data of the stopped members, and uploads it beside theirs. reached is a revision that the cluster
// has reported. It may be repeated until [Job.Switch] is called.
func (j Job) Stage(ctx context.Context, reached int64) (up Staged, err error) {
	if err := j.machine().RemoveStaleWork(j.Control.Hosts.Inventory.State); err != nil && !errors.Is(err, os.ErrNotExist) {
		return up, err
	}
	err = j.withRoom(ctx, func(sites []site, work string) error {
		if i := slices.IndexFunc(sites, func(s site) bool { return s.Active() || s.Locked }); i >= 0 {
			return runsAgain(sites[i].Name)
		}
		from, err := j.readSource(ctx, sites, work)
		if err != nil {
			return err
		}
		if from.db.Revision < reached {
			return fmt.Errorf("the newest data ends at revision %d, but the cluster had reached %d", from.db.Revision, reached)
		}
		up, err = j.upload(ctx, sites, from.site, filepath.Join(work, "new"))
		up.Warnings = from.warnings
		return err
	})
	return up, err
}

func runsAgain(name string) error {
	return verdict.Refuse(advice.Action("find out what starts it"), "%s was started while all members had to be down", name)
}

// upload builds the members' directories in out, and sends them to their hosts.
func (j Job) upload(ctx context.Context, sites []site, from site, out string) (Staged, error) {
	up := Staged{Source: from.Name, Cluster: hexid.ID(from.log.ClusterID), Members: map[string]Member{}}
	members, err := j.prepare(sites, from.db)
	if err != nil {
		return up, err
	}
	t := rebuild.Target{ClusterID: from.log.ClusterID, Etcd: j.Etcd, Quota: smallestQuota(sites, j.Etcd)}
	for i, s := range sites {
		m := members[i]
		m.ID = j.machine().NewMemberID()
		t.Members = append(t.Members, m)
		t.Term = max(t.Term, s.log.Term)
		t.Index = max(t.Index, s.log.LastIndex)
		up.Members[s.Name] = Member{ID: hexid.ID(m.ID), Learner: m.IsLearner, Old: s.Usage.Fingerprint}
	}
	from.db.OnRead = progress.Begin(ctx, "building the new data", rebuild.BuildPasses*from.db.Bytes).Add
	if up.Result, err = j.machine().Build(from.db, t, out); err != nil {
		return up, err
	}
	if up.Revision != from.db.Revision {
		return up, fmt.Errorf("the new data is at revision %d instead of %d", up.Revision, from.db.Revision)
	}
	return up, j.eachDir(ctx, names(sites), func(name string, dir hostdata.Dir) error {
		return dir.Stage(ctx, j.Label, rebuild.Dir(out, uint64(up.Members[name].ID)))
	})
}

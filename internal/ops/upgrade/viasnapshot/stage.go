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

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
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
	inv := j.Control.Hosts.Inventory
	return swap.MachineOf(inv).WithWork(inv.State, func(work string) error {
		var total int64
		for _, s := range sites {
			total += s.Usage.Bytes
		}
		if err := swap.CheckWorkRoom(inv, work, total); err != nil {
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
		quota, _ := swap.SmallestQuota(hostsOf(sites), j.Etcd)
		lines = changes(db, use, j.Etcd, quota)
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
	quota, _ := swap.SmallestQuota(hostsOf(sites), j.Etcd)
	size := func(h survey.Host) int64 { return max(db.Bytes, h.Usage.Bytes-h.Usage.WALBytes) }
	return members, cmp.Or(err, checkFit(db, j.Etcd, quota), swap.CheckHostRoom(hostsOf(sites), size))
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
	var copies []*swap.Copy
	for i, s := range sites {
		releases[s.Settings.Name] = j.Runs[s.Name]
		copies = append(copies, &swap.Copy{Host: s.Host, Dir: swap.CopyDir(work, i), Looping: s.BetweenStarts()})
	}
	if err := swap.Read(ctx, j.Control.Hosts, work, releases, copies...); err != nil {
		return source{}, err
	}
	for i, c := range copies {
		s := &sites[i]
		switch s.log = c.Log; {
		case c.Fault != nil:
			s.fault = fmt.Errorf("%s: its data cannot be read: %w", s.Name, c.Fault)
		case c.DB == nil:
			s.fault = errors.New(s.Name + ": it has no data, or its files keep changing")
		case s.Usage.Fenced:
			s.fault = errors.New(s.Name + ": it has found that its data is corrupt")
		default:
			s.db = c.DB
		}
	}
	if err := swap.MachineOf(j.Control.Hosts.Inventory).Compare(ctx, replayed(sites)); err != nil {
		return source{}, err
	}
	return choose(sites, func(words ...string) advice.Next { return advice.ClusterCommand(j.Control.File, words...) })
}

// Stage rebuilds the data of the stopped members, and uploads it beside theirs. reached is a revision that the cluster
// has reported. It may be repeated until [Job.Switch] is called.
func (j Job) Stage(ctx context.Context, reached int64) (up Staged, err error) {
	inv := j.Control.Hosts.Inventory
	if err := swap.MachineOf(inv).RemoveStaleWork(inv.State); err != nil && !errors.Is(err, os.ErrNotExist) {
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
		up, err = j.upload(ctx, sites, from.site, work)
		up.Warnings = from.warnings
		return err
	})
	return up, err
}

func runsAgain(name string) error {
	return verdict.Refuse(advice.Action("find out what starts it"), "%s was started while all members had to be down", name)
}

// upload builds the members' directories in work, and sends them to their hosts.
func (j Job) upload(ctx context.Context, sites []site, from site, work string) (Staged, error) {
	up := Staged{Source: from.Name, Cluster: hexid.ID(from.log.ClusterID), Members: map[string]Member{}}
	members, err := j.prepare(sites, from.db)
	if err != nil {
		return up, err
	}
	t := rebuild.Target{ClusterID: from.log.ClusterID, Etcd: j.Etcd, Members: members}
	for _, s := range sites {
		t.Term, t.Index = max(t.Term, s.log.Term), max(t.Index, s.log.LastIndex)
	}
	if up.Result, err = j.swap().Stage(ctx, hostsOf(sites), from.db, t, work); err != nil {
		return up, err
	}
	if up.Revision != from.db.Revision {
		return up, fmt.Errorf("the new data is at revision %d instead of %d", up.Revision, from.db.Revision)
	}
	for i, m := range t.Members {
		up.Members[sites[i].Name] = Member{ID: hexid.ID(m.ID), Learner: m.IsLearner, Old: sites[i].Usage.Fingerprint}
	}
	return up, nil
}

package viasnapshot

import (
	"context"
	"errors"
	"sync"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/verdict"
)

// copyLabel differs from the job's label, under which data is moved.
func (j Job) copyLabel() string { return j.Label + "-copy" }

// MayCopyAside refuses if a host lacks the space or the tools for [Job.CopyAside]. It copies and changes nothing, and
// the members may be running. Like CopyAside, it needs only the job's Control and Label.
func (j Job) MayCopyAside(ctx context.Context) error {
	_, err := j.toCopy(ctx)
	return err
}

// toCopy returns the sites that have data, if their hosts can copy it.
func (j Job) toCopy(ctx context.Context) ([]site, error) {
	sites, err := j.sites(ctx)
	if err != nil {
		return nil, err
	}
	sites = lists.Filter(sites, func(s site) bool { return s.Usage.Exists })
	need := map[string]int64{} // members may share a file system
	for _, s := range sites {
		if err := s.Usage.CanReplace(); err != nil {
			return nil, verdict.Refuse(advice.Action("install what is missing"), "cannot copy the data of %s: %v", s.Name, err)
		}
		short := s.Usage.RoomToCopy(need[s.Usage.FileSystem] + s.Usage.Bytes)
		if short == nil {
			need[s.Usage.FileSystem] += s.Usage.Bytes
		} else if !j.isCopied(ctx, s.Name) {
			free := advice.Action("free some space on that file system").As(advice.FreeDisk, s.Name)
			return nil, verdict.Refuse(free, "%s: %v", s.Name, short)
		}
	}
	return sites, nil
}

func (j Job) isCopied(ctx context.Context, name string) bool {
	var p hostdata.Progress
	err := j.Control.Hosts.WithData(ctx, name, func(dir hostdata.Dir) (err error) {
		p, err = dir.Progress(ctx, j.copyLabel())
		return err
	})
	return err == nil && p.Copied
}

// CopyAside copies the data and the WAL of each stopped member on its host, and returns the directories by member. A
// member without data has none. It may be repeated: it then copies only what has changed, and keeps the earlier copy.
func (j Job) CopyAside(ctx context.Context) (map[string]string, error) {
	// What a killed command has half copied must not count as used space. A host that fails is reported below.
	_ = j.swap().Discard(ctx, inventory.Names(j.Control.Hosts.Inventory), j.copyLabel())
	sites, err := j.toCopy(ctx)
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	copies := map[string]string{}
	err = j.eachDir(ctx, names(sites), func(name string, dir hostdata.Dir) error {
		s, _ := lists.Find(sites, func(s site) bool { return s.Name == name })
		err := dir.CopyAside(ctx, j.copyLabel(), s.Usage.Fingerprint)
		if errors.Is(err, hostdata.ErrRunning) || errors.Is(err, hostdata.ErrChanged) {
			return runsAgain(name)
		} else if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		copies[name] = dir.AsidePath(j.copyLabel())
		return nil
	})
	return copies, err
}

package swap

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/output/progress"
	"theseus/internal/ops/run/control"
)

// Copy is a member's data on the operator's machine.
type Copy struct {
	// Host was read to the depth [survey.Data]. [Read] sets Running if it finds the files in use.
	survey.Host
	Dir     string // on this machine; see [CopyDir]. [Read] clears it if there is no data
	Aside   string // if set, the data that the run with this label has set aside is copied
	Looping bool   // the member exits after each start
	Raw     bool   // the files stay as they are, as for a salvage

	// Of data that exists, [Read] sets Log and DB, or Fault, or Torn.
	Log   rebuild.Log
	DB    *rebuild.Database
	Fault error // in the files
	Torn  bool  // they kept changing
}

// CopyDir is the place in work for the data of the member at position i.
func CopyDir(work string, i int) string { return filepath.Join(work, strconv.Itoa(i)) }

// FetchError means that a member's files could not be copied.
type FetchError struct {
	Member string
	Cause  error
}

func (e FetchError) Error() string { return e.Cause.Error() }
func (e FetchError) Unwrap() error { return e.Cause }

// Read copies the members' data to work, and applies their whole logs there. releases is
// [rebuild.ReplayOptions.Releases]. A failure of a connection or of this machine is an error, and no fault of a copy:
// that one may have writes which the others lack.
func Read(ctx context.Context, hosts survey.Hosts, work string, releases map[string]version.Version, all ...*Copy) error {
	var total int64
	for _, c := range all {
		if total += c.Usage.Bytes; !c.Usage.Exists {
			c.Dir = ""
		}
	}
	all = lists.Filter(all, func(c *Copy) bool { return c.Usage.Exists })
	if total > 0 {
		if err := CheckWorkRoom(hosts.Inventory, work, total); err != nil {
			return err
		}
	}
	names := lists.Map(all, func(c *Copy) string { return c.Name })
	return control.Each(names, func(name string) error {
		c := all[slices.Index(names, name)]
		o := rebuild.ReplayOptions{Releases: releases, MaxLearners: c.Settings.MaxLearners}
		o.OnRead = progress.Begin(ctx, "reading the data of "+name, rebuild.ReplayPasses*(c.Usage.Bytes-c.Usage.WALBytes)).Add
		return hosts.WithData(ctx, name, func(dir hostdata.Dir) error { return c.read(ctx, hosts.Inventory, dir, o) })
	})
}

// liveCopies is how often the data of a running member is copied before it counts as torn.
const liveCopies = 2

// read finds damage in the copy of a running member only if its files have stayed the same meanwhile. A crash loop
// touches them at each start, and they are read again after the stop.
func (c *Copy) read(ctx context.Context, inv *inventory.Inventory, dir hostdata.Dir, o rebuild.ReplayOptions) error {
	fetch, before := dir.Fetch, c.Usage.Fingerprint
	if c.Running {
		fetch = dir.FetchLive
	}
	if c.Aside != "" {
		fetch = dir.Aside(c.Aside).FetchLive
	}
	for range liveCopies {
		switch err := fetch(ctx, c.Dir); {
		case errors.Is(err, hostdata.ErrNoData):
			c.Dir = ""
			return nil
		case err == nil && c.Raw:
			return nil
		case errors.Is(err, hostdata.ErrRunning): // its supervisor is about to restart it
			fetch, c.Running = dir.FetchLive, true
			continue
		case err != nil:
			return FetchError{Member: c.Name, Cause: err}
		}
		if err := c.replay(ctx, MachineOf(inv), o); err != nil || c.Fault == nil || !c.Running || c.Looping {
			return err
		}
		if err := probe.Pause(ctx, time.Second); err != nil { // some hosts report times in whole seconds
			return err
		}
		after, err := dir.Usage(ctx)
		if err != nil || after.Fingerprint == before {
			return err
		}
		c.Fault, before = nil, after.Fingerprint
		if err := inv.FS().RemoveAll(c.Dir); err != nil {
			return err
		}
	}
	c.Torn = true
	return nil
}

func (c *Copy) replay(ctx context.Context, m Machine, o rebuild.ReplayOptions) error {
	log, db, err := m.Replay(ctx, c.Dir, o)
	switch errno, local := errors.AsType[syscall.Errno](err); {
	case errors.Is(err, rebuild.ErrTooOld):
		return err
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case local && errno != syscall.ENOENT:
		return fmt.Errorf("read the copy of its data: %w", err)
	case err != nil:
		c.Fault = err
	default:
		c.Log, c.DB = log, db
	}
	return nil
}

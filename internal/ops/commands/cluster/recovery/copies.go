package recovery

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/base/shellquote"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/data/salvage"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/output/progress"
)

// liveCopies is how often the data of a running member is copied before it counts as torn.
const liveCopies = 2

// examine reads the data of the reachable sites that are wanted, and keeps no copy.
func examine(ctx context.Context, env *frame.Env, sites []site, wanted func(site) bool) error {
	return withWork(env, func(work string) error { return readData(ctx, env, sites, work, wanted) })
}

// readSources is [readData] for a command that chooses among all members, whose values it also compares.
func readSources(ctx context.Context, env *frame.Env, sites []site, work string) error {
	if err := readData(ctx, env, sites, work, everyone); err != nil {
		return err
	}
	return tools(env).Compare(ctx, lists.Map(withData(sites), site.replayed))
}

func everyone(site) bool { return true }

// readData copies the wanted members' data to work, applies their logs there, and fills in Data, Fault
// or Torn.
func readData(ctx context.Context, env *frame.Env, sites []site, work string, wanted func(site) bool) error {
	var total int64
	for _, s := range reachable(sites) {
		if wanted(s) {
			total += s.Usage.Bytes
		}
	}
	releases := releasesOf(sites)
	if total > 0 {
		if err := checkRoom(env, work, total); err != nil {
			return err
		}
	}
	err := each(names(sites), func(i int, name string) error {
		s := &sites[i]
		if !s.Usage.Exists || !wanted(*s) {
			return nil
		}
		options := rebuild.ReplayOptions{Releases: releases, MaxLearners: s.Settings.MaxLearners}
		options.OnRead = progress.Begin(ctx, "reading the data of "+name, rebuild.ReplayPasses*(s.Usage.Bytes-s.Usage.WALBytes)).Add
		return hosts(env).WithData(ctx, name, func(dir hostdata.Dir) error {
			return s.readCopy(ctx, env, dir, copyDir(work, i), options)
		})
	})
	if err != nil {
		return err
	}
	return mendAll(ctx, sites, work, wanted)
}

// releasesOf returns [rebuild.ReplayOptions.Releases].
func releasesOf(sites []site) map[string]version.Version {
	releases := map[string]version.Version{}
	for _, s := range reachable(sites) {
		if s.Release.Theseus {
			releases[s.Settings.Name] = version.Version{}
		} else if !s.Release.Version.IsZero() {
			releases[s.Settings.Name] = s.Release.Version
		}
	}
	return releases
}

// copyDir is where readData copies the data of the site at position i.
func copyDir(work string, i int) string { return filepath.Join(work, strconv.Itoa(i)) }

// fetchError means that a member's files could not be copied.
type fetchError struct {
	cause error
	name  string
}

func (e fetchError) Error() string {
	return fmt.Sprintf("%v; if its disk is broken, stop it, take it out of the inventory, and add --gone %s",
		e.cause, shellquote.Word(e.name))
}

func (e fetchError) Unwrap() error { return e.cause }

// readCopy fills in Data, Fault or Torn. The copy of a running member proves damage only if its files
// have stayed the same meanwhile. A crash loop touches them at each start, and they are read again after the stop.
func (s *site) readCopy(
	ctx context.Context, env *frame.Env, dir hostdata.Dir, local string, o rebuild.ReplayOptions,
) error {
	fetch, before := dir.Fetch, s.Usage.Fingerprint
	if s.Running {
		fetch = dir.FetchLive
	}
	if s.Aside != "" {
		fetch = dir.Aside(s.Aside).FetchLive
	}
	for range liveCopies {
		if err := fetch(ctx, local); errors.Is(err, hostdata.ErrNoData) {
			return nil
		} else if errors.Is(err, hostdata.ErrRunning) { // its supervisor is about to restart it
			fetch, s.Running = dir.FetchLive, true
			continue
		} else if err != nil {
			return fetchError{cause: err, name: s.Name}
		}
		if err := s.replay(ctx, env, local, o); err != nil || s.Fault == "" || !s.keepsRunning() {
			return err
		}
		if err := probe.Pause(ctx, time.Second); err != nil { // some hosts report times in whole seconds
			return err
		}
		after, err := dir.Usage(ctx)
		if err != nil || after.Fingerprint == before {
			return err
		}
		s.Fault, before = "", after.Fingerprint
		if err := env.Inventory.FS().RemoveAll(local); err != nil {
			return err
		}
	}
	s.Torn = true
	return nil
}

// replay reads a copy of the member's data. Only a failure of this machine is an error: it must not
// make a good survivor count as damaged.
func (s *site) replay(ctx context.Context, env *frame.Env, local string, o rebuild.ReplayOptions) error {
	if s.Remains != nil { // the salvage needs the copy as it is
		s.Remains.DataDir = local
		return nil
	}
	log, db, err := tools(env).Replay(ctx, local, o)
	var errno syscall.Errno
	switch {
	case errors.Is(err, rebuild.ErrTooOld):
		return &frame.Refusal{Why: s.Name + ": " + err.Error(), Next: byHand}
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.As(err, &errno) && errno != syscall.ENOENT:
		return fmt.Errorf("read the copy of its data: %w", err)
	case err != nil:
		s.Fault = faultOf(err, local)
		_, s.ShowsAuth = errors.AsType[salvage.AuthOnError](err)
	default:
		s.Data = &data{Log: log, State: db.State, DB: db}
	}
	return nil
}

// faultOf words damage without the path of the copy, and without advice that is meant for a server.
func faultOf(err error, local string) string {
	what, _, _ := strings.Cut(remote.OneLine(err), "; ")
	return strings.ReplaceAll(what, local+string(filepath.Separator), "")
}

func checkRoom(env *frame.Env, work string, bytes int64) error {
	free, err := tools(env).FreeBytes(work)
	if err != nil {
		return err
	}
	return rebuild.CheckRoom(work, free, bytes)
}

package recovery

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"theseus/internal/base/lists"
	"theseus/internal/base/shellquote"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/data/salvage"
	dataswap "theseus/internal/ops/data/swap"
	"theseus/internal/ops/judge/verdict"
)

// examine reads the data of the reachable sites that are wanted, and keeps no copy.
func examine(ctx context.Context, env *frame.Env, sites []site, wanted func(site) bool) error {
	return withWork(env, func(work string) error { return readData(ctx, env, sites, work, wanted) })
}

// readSources is [readData] for a command that chooses among all members, whose values it also compares.
func readSources(ctx context.Context, env *frame.Env, sites []site, work string) error {
	if err := readData(ctx, env, sites, work, everyone); err != nil {
		return err
	}
	return dataswap.MachineOf(env.Inventory).Compare(ctx, lists.Map(withData(sites), site.replayed))
}

func everyone(site) bool { return true }

// readData copies the wanted members' data to work, applies their logs there, and fills in Data, Fault
// or Torn.
func readData(ctx context.Context, env *frame.Env, sites []site, work string, wanted func(site) bool) error {
	copies := map[int]*dataswap.Copy{}
	var all []*dataswap.Copy
	for i, s := range sites {
		if wanted(s) {
			copies[i] = &dataswap.Copy{Host: s.Host, Dir: dataswap.CopyDir(work, i), Aside: s.Aside, Looping: s.Looping, Raw: s.Remains != nil}
			all = append(all, copies[i])
		}
	}
	err := dataswap.Read(ctx, hosts(env), work, releasesOf(sites), all...)
	for i, c := range copies {
		sites[i].take(c)
	}
	switch failed, uncopied := errors.AsType[dataswap.FetchError](err); {
	case errors.Is(err, rebuild.ErrTooOld):
		return verdict.No(remote.OneLine(err), byHand)
	case uncopied:
		return fmt.Errorf("%w; if its disk is broken, stop it, take it out of the inventory, and add --gone %s", err, shellquote.Word(failed.Member))
	case err != nil:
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

// take notes what a copy of the member's data has shown.
func (s *site) take(c *dataswap.Copy) {
	switch s.Running = c.Running; {
	case c.Torn:
		s.Torn = true
	case c.Raw:
		s.Remains.DataDir = c.Dir
	case c.Fault != nil:
		s.Fault = faultOf(c.Fault, c.Dir)
		_, s.ShowsAuth = errors.AsType[salvage.AuthOnError](c.Fault)
	case c.DB != nil:
		s.Data = &data{Log: c.Log, State: c.DB.State, DB: c.DB}
	}
}

// faultOf words damage without the path of the copy, and without advice that is meant for a server.
func faultOf(err error, local string) string {
	what, _, _ := strings.Cut(remote.OneLine(err), "; ")
	return strings.ReplaceAll(what, local+string(filepath.Separator), "")
}

package oldinstaller

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"theseus/internal/base/lists"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/manual"
	"theseus/internal/ops/inventory"
)

// This file has what is particular to a member that an upgrade has taken to etcd.

// Move is what an upgrade to etcd has done to a member that runs etcd.
type Move int

// The moves.
const (
	NotMoved Move = iota
	Upgraded      // it has another release than before
	Returned      // it has its earlier release, as after a rollback
)

// before returns the program that the member had before the upgrade, or the zero value.
func (m Member) before() executor.Program {
	if len(m.Route) == 0 {
		return executor.Program{}
	}
	return m.Route[0]
}

// moved reports whether the member's installer may know of another program than the member has.
func (m Member) moved() bool { return m.Theseus || m.Move == Upgraded }

// returned reports whether the member has the etcd that it had before an upgrade or a migration.
func (m Member) returned() bool { return !m.moved() && len(m.Route) > 0 }

// etcdChecks returns the checks of a member on etcd whose traps are left to the operator.
func (s *site) etcdChecks() []check {
	switch traits := s.traits(); {
	case len(s.Route) == 0 && s.Move == NotMoved:
		return nil
	case traits.InInventory, traits.ByHand:
		return []check{s.oldStarts}
	case s.Move == NotMoved:
		return []check{s.scripts}
	case s.Move == Upgraded:
		return []check{s.editedInPlace, s.managedUnit}
	}
	return nil
}

// finishing returns the checks whose fixes wait for the end of an upgrade to etcd, or of its rollback.
func (s *site) finishing() []check {
	if s.Theseus || s.Move == NotMoved || s.planning() || !s.state.Running || !s.Finish {
		return nil
	}
	return []check{s.unsettled, s.unsettledScripts, s.besideData}
}

// unsettled finds a definition that still needs the files of this tool.
func (s *site) unsettled(ctx context.Context) ([]Trap, error) {
	x, ok := s.x.(executor.Settler)
	if !ok {
		return nil, nil
	}
	_, around, err := s.surroundings(ctx)
	if err != nil {
		return nil, err
	}
	change, err := x.Settle(ctx, around)
	if change.Do == nil || err != nil {
		return nil, err
	}
	return []Trap{{Kind: Leftover, Why: change.Why, Fix: change.Fix, remove: change.Do}}, nil
}

// surroundings returns what starts the member, unless its executor edits its definition, and what else on its
// host may need its program.
func (s *site) surroundings(ctx context.Context) (found manual.Launchers, around executor.Neighbors, err error) {
	if traits := s.traits(); traits.InInventory || (traits.ByHand && s.state.Running) {
		found, err = s.launchers(ctx)
	} else if _, settles := s.x.(executor.Settler); settles {
		others, err := s.launchers(ctx)
		return found, s.neighbors(others), err
	}
	return found, s.neighbors(found), err
}

func (s *site) neighbors(found manual.Launchers) (around executor.Neighbors) {
	sameHost := func(m inventory.Member) bool { return m.Name != s.Name && m.Host.SSH == s.host.Spec.SSH }
	around.Members = slices.ContainsFunc(s.Inventory.Members, sameHost)
	around.First = s.before().Binary
	for _, p := range s.Route {
		if executor.IsEtcdBuild(p.Binary) {
			around.Builds = lists.AppendNew(around.Builds, path.Dir(path.Dir(p.Binary))) // earlier upgrades' too
		}
	}
	around.Shared = found.Shared
	return around
}

// theseusFiles are the files that Theseus keeps beside a member's data, after the directory's path. None holds data
// of the cluster, and Theseus starts without them as it does on any directory of etcd.
var theseusFiles = []string{
	".birth", "/.theseus-birth.json", "/.theseus-forced", "/member/theseus-tokens.json",
	"/member/theseus-history.json", "/member/snap/db.sums", "/member/snap/db.index",
}

// besideData finds those files, as far as this login can see and remove them.
func (s *site) besideData(ctx context.Context) ([]Trap, error) {
	if s.state.DataDir == "" {
		return nil, nil
	}
	const script = `for f; do if [ -f "$f" ] && [ -w "${f%/*}" ]; then printf '%s\0' "$f"; fi; done`
	dir := strings.TrimSuffix(s.state.DataDir, "/")
	out, err := s.host.Script(ctx, script, lists.Map(theseusFiles, func(name string) string { return dir + name })...)
	if out == "" || err != nil {
		return nil, err
	}
	files := strings.Split(strings.TrimSuffix(out, "\x00"), "\x00")
	remove := func(ctx context.Context) error {
		_, err := s.host.Script(ctx, `rm -f -- "$@"`, files...)
		return err
	}
	return []Trap{{Kind: Leftover, Why: "Theseus has left files beside the data, which etcd ignores",
		Fix: fmt.Sprintf("remove the files of Theseus in and beside %s", dir), remove: remove}}, nil
}

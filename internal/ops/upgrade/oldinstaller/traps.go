// Package oldinstaller finds the ways in which etcd's installer can still harm a member that runs Theseus, or another etcd: a package
// whose purge deletes the data, a Compose file that names the old image, and the like.
//
// [Member.Find] changes nothing. [Member.Protect] removes the traps that can be removed safely, and takes that back
// once the member runs etcd again. What it has changed is recorded on the host, in the same atomic write as the
// change. So it can be repeated after a crash, and undone by any later run.
package oldinstaller

import (
	"context"
	_ "embed" // for traps.sh
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"theseus/internal/base/shellquote"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/setting"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/manual"
	"theseus/internal/ops/inventory"
	"theseus/internal/storage/crc32c"
)

// Kind is a kind of trap. It appears in JSON.
type Kind string

// The kinds.
const (
	Package     Kind = "package"
	Compose     Kind = "compose"
	Script      Kind = "script"
	Launcher    Kind = "launcher" // it was seen to start etcd, which fails once the version pin is gone
	Managed     Kind = "managed"
	BirthRecord Kind = "birth-record"
	HiddenEdit  Kind = "hidden-edit"
	Kubeadm     Kind = "kubeadm"
	Leftover    Kind = "leftover" // of this tool, after an upgrade to etcd; the hand-back removes it
	Unknown     Kind = "unknown"  // the host could not be examined

	CommandLine Kind = "command-line" // nothing was found that starts a plain process, and it needs another command line
	OwnSettings Kind = "own-settings" // a start script differs from its member in settings that the run has not changed

	// These two are no dangers.
	Follows    Kind = "follows"     // in a plan: a start script that is changed together with its member
	NoLauncher Kind = "no-launcher" // nothing was found that starts a plain process
)

// Trap is one danger to one member.
type Trap struct {
	Member string `json:"member"`
	Kind   Kind   `json:"kind"`
	Why    string `json:"why"`
	Fix    string `json:"fix"`
	// Command is the member's command line, without its secrets. Only the kind [CommandLine] has one.
	Command string `json:"command,omitempty"`
	// Automatic means that [Member.Protect] makes the fix.
	Automatic bool `json:"automatic,omitempty"`
	// Fatal means that the member would not come back from its launcher once the cluster version has changed.
	Fatal bool `json:"fatal,omitempty"`

	remove func(context.Context) error
	exact  bool // the fix has the changes of the settings already
	unseen bool // the fix may be made where this tool cannot see it
}

// Member is a member whose host is to be examined.
type Member struct {
	Inventory *inventory.Inventory
	Name      string
	// Theseus says whether the member runs Theseus. If not, and if it was not moved, its only traps are what is
	// left of its protection.
	Theseus bool
	Move    Move
	// Route is the program that the member had before the upgrade, followed by those of each hop.
	Route []executor.Program
	// Settings are the changes of its settings that go with Move.
	Settings *setting.Translation
	// Release is the etcd that it runs, or is about to get. It is zero for Theseus, and if it is not known.
	Release version.Version
	// Compatible says that the program and the settings that the member had before still work on its data.
	Compatible bool
	// Finish says that the upgrade or the rollback is over. Only then are there traps of the kind [Leftover].
	Finish bool
	// First makes [Member.Find] also return the trap of the kind [NoLauncher], which is to be said only once.
	First bool
	// Planned is the program that the member is about to get. If it is zero, the present one counts.
	Planned executor.Program
	// Turn is its place in the plan. [FindAll] gives a trap of the whole cluster to the last member.
	Turn int

	among []Member // all that FindAll examines
}

// applies reports whether a member's kind of host can have traps.
func applies(inv *inventory.Inventory, name string) bool {
	entry, _ := inv.Member(name)
	return inv.HasShell(entry.Host) && !inventory.Created(inv.Cluster, entry)
}

// Find returns the member's traps. What cannot be examined is a trap of the kind [Unknown].
func (m Member) Find(ctx context.Context) (found []Trap) {
	err := m.visit(ctx, func(s *site) (err error) {
		checks := s.fixable()
		switch traits := s.traits(); {
		case s.isPod():
		case !s.Theseus:
			checks = append(checks, s.etcdChecks()...)
			if !traits.InInventory && !traits.ByHand && len(s.Route) > 0 {
				checks = append(checks, s.definition)
			}
		case traits.InInventory:
			checks = append(checks, s.oldStarts)
		case traits.ByHand:
			checks = append(checks, s.oldStarts, s.builtInEtcd)
		default:
			checks = append(checks, s.scripts, s.editedInPlace, s.managedUnit, s.hiddenEdit, s.birthRecord)
		}
		found, err = s.find(ctx, checks...)
		return err
	})
	if err != nil {
		found = append(found, Trap{Member: m.Name, Kind: Unknown,
			Why: "its host could not be checked: " + printable(remote.OneLine(remote.Explain(ctx, err))),
			Fix: "run 'theseus upgrade status' again when the host can be read"})
	}
	return found
}

// FindAll examines the members at the same time, for at most limit.
func FindAll(ctx context.Context, members []Member, limit time.Duration) []Trap {
	return slices.Concat(wait.Collect(members, func(m Member) []Trap {
		ctx, cancel := remote.WithLimit(ctx, limit)
		defer cancel()
		m.among = members
		return m.Find(ctx)
	})...)
}

// protectTimeout outlasts the wait for dpkg's lock.
const protectTimeout = 3 * time.Minute

// Protect makes the automatic fixes, and returns them once their traps are seen to be gone. Members may share a
// file, so calls must not overlap.
func (m Member) Protect(ctx context.Context) (fixes []string, err error) {
	ctx, cancel := remote.WithLimit(ctx, protectTimeout)
	defer cancel()
	err = m.visit(ctx, func(s *site) error {
		s.protecting = true
		found, err := s.find(ctx, s.fixable()...)
		for _, t := range found {
			if t.Automatic {
				err = errors.Join(err, t.remove(ctx))
				fixes = append(fixes, t.Fix)
			}
		}
		if err != nil || len(fixes) == 0 {
			return err
		}
		found, err = s.find(ctx, s.fixable()...)
		if i := slices.IndexFunc(found, IsAutomatic); i >= 0 {
			return fmt.Errorf("the change had no effect: %s", found[i].Why)
		}
		return err
	})
	return fixes, err
}

// IsAutomatic returns t.Automatic.
func IsAutomatic(t Trap) bool { return t.Automatic }

// Blocks reports whether a trap is fatal, and left to the operator.
func Blocks(t Trap) bool { return t.Fatal && !t.Automatic }

// site is a member with an open connection to its host.
type site struct {
	Member
	x      executor.Executor
	host   *executor.Host
	state  executor.State  // with the planned program
	origin executor.Origin // zero unless the member is a container

	protecting bool // the fixes are about to be made
	// searchOnce is shared by the checks of one call of find, which change nothing.
	searchOnce func() (manual.Launchers, error)
}

func (m Member) visit(ctx context.Context, use func(*site) error) error {
	if !applies(m.Inventory, m.Name) {
		return nil
	}
	entry, _ := m.Inventory.Member(m.Name)
	x, err := m.Inventory.Host(entry.Host)
	if err != nil {
		return err
	}
	s := &site{Member: m, x: x, host: executor.NewHost(executor.Spec(entry.Host))}
	s.host.Member = x
	defer func() { _ = errors.Join(x.Close(), s.host.Close()) }() // only connections
	if s.state, err = x.Inspect(ctx); err != nil {
		return err
	}
	if c, ok := x.(executor.Contained); ok {
		if s.origin, err = c.Origin(ctx); err != nil {
			return err
		}
	}
	if s.planning() {
		s.state.Program = m.Planned
		s.origin = executor.Origin{Remade: true, ComposeLabels: s.origin.ComposeLabels}
	}
	return use(s)
}

func (s *site) planning() bool { return s.Planned != executor.Program{} }

func (s *site) traits() host.Traits { return host.TraitsOf(executor.Kind(s.host.Spec.Kind)) }

func (s *site) isPod() bool { return executor.Kind(s.host.Spec.Kind) == executor.KindStaticPod }

// editsAtOnce reports whether the member's start scripts get no hand-back, as in a migration and its rollback.
func (s *site) editsAtOnce() bool { return s.Theseus || (s.returned() && s.Move == NotMoved) }

// fixable returns the checks whose traps may have an automatic fix.
func (s *site) fixable() []check {
	if s.traits().InInventory && s.editsAtOnce() && !s.planning() {
		return []check{s.laggingScripts}
	}
	if s.traits().InInventory {
		return s.finishing()
	}
	if s.isPod() {
		return append(s.finishing(), s.kubeadmConfig)
	}
	checks := append(s.finishing(), s.packages, s.compose)
	if !s.Theseus && s.Move != NotMoved && !s.traits().ByHand {
		checks = append(checks, s.scripts)
	}
	return checks
}

// file is a file of the host.
type file struct{ name, text string }

// check looks for one kind of trap.
type check func(context.Context) ([]Trap, error)

// find returns the traps of every check that could be made, and the errors of the others.
func (s *site) find(ctx context.Context, checks ...check) (all []Trap, err error) {
	s.searchOnce = sync.OnceValues(func() (manual.Launchers, error) { return s.search(ctx) })
	defer func() { s.searchOnce = nil }()
	for _, check := range checks {
		found, failed := check(ctx)
		err = errors.Join(err, failed)
		for _, t := range found {
			t.Member = s.Name
			if edits := s.settingEdits(); (t.Kind == Script || t.Kind == Launcher) && t.remove == nil && !t.exact && edits != "" {
				t.Fix += "; " + edits
			}
			t.Why = printable(t.Why)
			t.Fix = printable(t.Fix)
			t.Command = printable(t.Command)
			t.Automatic = t.remove != nil
			t.Fatal = t.Fatal && (s.moved() || s.returned()) && !s.Compatible
			if t.unseen && !t.Fatal { // a fatal one was seen in a file, and so will its fix be
				marker := s.marker(t.Kind)
				if _, missing := s.Inventory.FS().Stat(marker); missing == nil {
					continue
				}
				if _, err := s.Inventory.FS().Stat(s.Inventory.State); err == nil { // a look with --ssh has none
					t.Fix += "; if this notice then stays, end it on this machine with: " + shellquote.Join("touch", marker)
				}
			}
			all = append(all, t)
		}
	}
	return all, err
}

// marker returns the file by which the operator says that the traps of a kind are fixed for this program.
func (s *site) marker(kind Kind) string {
	sum := crc32c.Checksum([]byte(s.state.Program.String()))
	return filepath.Join(s.Inventory.State, fmt.Sprintf("fixed-%s-%08x", kind, sum))
}

//go:embed traps.sh
var script string

// operation is the first argument of traps.sh.
type operation string

// ask runs traps.sh, and returns the lines that it prints.
func (s *site) ask(ctx context.Context, op operation, args ...string) ([]string, error) {
	out, err := s.host.Script(ctx, script, append([]string{string(op)}, args...)...)
	return strings.FieldsFunc(out, func(r rune) bool { return r == '\n' }), err
}

// unit returns the name of the member's unit, or "".
func (s *site) unit() string {
	if s.host.Spec.Unit == "" || s.traits().ByHand { // that may be the unit of a supervisor
		return ""
	}
	return strings.TrimSuffix(s.host.Spec.Unit, ".service") + ".service"
}

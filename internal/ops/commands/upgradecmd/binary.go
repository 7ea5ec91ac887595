package upgradecmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/pflag"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/upgrade/download"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/report"
	"theseus/internal/ops/upgrade/rollout"
)

func addBinaryFlag(flags *pflag.FlagSet) *string {
	return flags.String("binary", "",
		"use the program or release archive in `FILE` as the target: copy it to the hosts, or into a copy of the members' image")
}

// chosenTarget describes a target that did not come from the inventory.
type chosenTarget struct {
	localProgram string   // its file on this machine
	localHops    []string // likewise, for the programs on the way
	named        string   // the file that the operator has named, which may be an archive
	installed    bool     // the inventory in memory has it
	defaulted    bool     // it is the running program, which the operator has not named

	offline      bool        // the releases come from --releases, so the plan is made without a registry
	meansTheseus bool        // the command is migrate, whatever was asked for earlier
	wantedEtcd   advice.Next // the command is this one, and asks for etcd
	foundTarget  string      // the version of etcd to which the run that status has found leads

	delivered []report.Program // those that this command has copied to the hosts
	warnings  []string         // about the target, as far as they were printed

	// untried has what each program prints as its version, if a dry run has not copied it to the hosts.
	untried map[inventory.Program]string
	// lostHosts are the members that are down, and whose hosts cannot be read. They get no program.
	lostHosts map[string]bool

	rounds
}

// programInstaller copies a program to the hosts of an inventory, and returns its names there.
type programInstaller interface {
	InstallProgram(ctx context.Context, inv *inventory.Inventory, file string) (inventory.Program, error)
}

// courier is the standard programInstaller for one program.
type courier struct {
	verb    *verb
	program delivery
}

func (c courier) InstallProgram(ctx context.Context, inv *inventory.Inventory, _ string) (inventory.Program, error) {
	return c.verb.deliver(ctx, inv, c.program)
}

// useBinary copies a program to every member's host or engine, and makes it the target. Its name there depends on
// its contents, so it replaces nothing that a member runs or a rollback needs. Without a file, the target is that
// of the inventory, that of an unfinished run, or else the running program.
func (v *verb) useBinary(ctx context.Context, file string) error {
	if file != "" {
		return v.install(ctx, file, "--binary")
	}
	if v.installed {
		return nil
	}
	wanted, err := v.etcdWanted()
	if err != nil || (wanted.IsZero() && v.inv.Target != inventory.Program{}) {
		return err
	}
	going, err := v.unfinished()
	if err != nil {
		return err
	}
	if going {
		v.inv.Target = targetOf(v.storedPlan())
		if !v.midway() {
			v.noteNewer(ctx, gather.RunningProgram(), lastTarget(v.storedPlan()))
		}
		return nil
	}
	if !wanted.IsZero() {
		return v.refuseDefault(wanted)
	}
	if file = gather.RunningProgram(); file == "" {
		return nil
	}
	v.defaulted = true
	return v.install(ctx, file, "use this program as the target")
}

// noteNewer says how to install the program in file, if it is a newer Theseus than the one that a pinned run keeps.
func (v *verb) noteNewer(ctx context.Context, file string, kept plan.Target) {
	runs, err := version.Parse(kept.Product)
	if err != nil || file == "" {
		return
	}
	is, _ := download.Identify(ctx, file) // an unknown version is not newer
	if own, err := version.Parse(is.Product); err == nil && runs.Less(own) {
		_, _ = fmt.Fprintf(v.Stderr, "note: the pinned migration keeps %s, and this program is the newer %s; "+
			"to install it under the same pin, run %s\n", kept, is.Product, rollout.Command(v.file, "apply", "--binary", file))
	}
}

// install makes file the target. action begins its error.
func (v *verb) install(ctx context.Context, file, action string) error {
	file, err := filepath.Abs(file)
	if err != nil || file == v.named {
		return err
	}
	program, err := v.programIn(ctx, file)
	if err != nil {
		return fmt.Errorf("%s: %w; no member was changed", action, err)
	}
	target, err := v.place(ctx, program)
	if err != nil {
		return v.withHostFixes(ctx, fmt.Errorf("%s: %w; no member was changed", action, err))
	}
	v.inv.Target = target
	v.named = file
	v.localProgram = program.file
	v.installed = true
	return nil
}

// programIn returns the program in a file, which may be a release archive.
func (v *verb) programIn(ctx context.Context, file string) (delivery, error) {
	if v.defaulted {
		return delivery{file: file}, nil
	}
	if !download.IsArchive(file) {
		return identify(ctx, file), nil
	}
	unpacked, err := download.Unpack(v.cache(), file)
	if err != nil {
		return delivery{}, err
	}
	d := identify(ctx, unpacked.Server)
	if named, ok := download.VersionOf(filepath.Base(file)); ok {
		if d.etcd && !d.version.IsZero() && d.version != named {
			return delivery{}, fmt.Errorf("%s contains etcd %s: download it again, or rename it", file, d.version)
		}
		d.version = cmp.Or(d.version, named)
		d.official = true
	}
	return d, nil
}

// cache returns the directory for downloaded and unpacked releases.
func (v *verb) cache() string {
	if dir, err := os.UserCacheDir(); err == nil && os.MkdirAll(filepath.Join(dir, "theseus"), 0o700) == nil {
		return filepath.Join(dir, "theseus", "releases")
	}
	return filepath.Join(v.inv.State, "releases")
}

// place copies a program to the hosts, and returns its names there. A dry run only returns the names.
func (v *verb) place(ctx context.Context, d delivery) (placed inventory.Program, err error) {
	installer := inventory.Part[programInstaller](v.inv, courier{v, d})
	placed, err = installer.InstallProgram(ctx, v.reachable(v.inv), d.file)
	if err == nil && v.dryRun {
		err = v.noteUntried(ctx, placed, d)
	}
	return placed, err
}

// targetOf returns what a plan installs last.
func targetOf(p plan.Plan) (target inventory.Program) {
	for _, s := range p.Steps {
		if s.Kind == plan.Swap && s.Target != nil && s.Target.Package == "" {
			target.Binary = cmp.Or(s.Target.Binary, target.Binary)
			target.Image = cmp.Or(s.Target.Image, target.Image)
		}
	}
	return target
}

// checkDefault refuses to take members back to an older Theseus that the operator has not named.
func (t chosenTarget) checkDefault(f plan.Facts) error {
	own, _ := version.Parse(f.Target.Product) // an unknown version is a finding
	if !t.defaulted || own.IsZero() {
		return nil
	}
	for _, m := range f.Members {
		if runs, err := version.Parse(m.Theseus); err == nil && own.Less(runs) {
			return fmt.Errorf("%s runs Theseus %s, and this program is the older %s: name the target with --binary",
				m.Name, m.Theseus, f.Target.Product)
		}
	}
	return nil
}

// recordTarget replaces a target in the inventory's file, which a later apply would otherwise go back to.
func (v *verb) recordTarget() error {
	written, err := inventory.LoadBeside(v.inv, v.file)
	if err != nil || written.Target == (inventory.Program{}) || written.Target == v.inv.Target {
		return err
	}
	line, _ := json.Marshal(v.inv.Target) // it has only strings
	if err := inventory.Apply(v.inv, v.file, inventory.SetSection("target", string(line))); err != nil {
		return fmt.Errorf("%w: remove its target, and run the command again", err)
	}
	_, _ = fmt.Fprintf(v.Stderr, "the target in %s is now %s\n", v.file, cmp.Or(v.inv.Target.Binary, v.inv.Target.Image))
	return nil
}

package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"

	"github.com/spf13/pflag"

	"theseus/internal/ops/cluster/provision"
	"theseus/internal/ops/executor"
	"theseus/internal/ops/health"
	"theseus/internal/ops/hostshell"
	"theseus/internal/ops/inventory"
	hostsurvey "theseus/internal/ops/survey"
)

func addBinaryFlag(flags *pflag.FlagSet) *string {
	return flags.String("binary", "", "copy the program in `FILE` to the hosts, and use it as the target")
}

// programInstaller is an [inventory.World] that models the copying of a program.
type programInstaller interface {
	InstallProgram(ctx context.Context, inv *inventory.Inventory, file string) (inventory.Program, error)
}

// useBinary copies a program to every member's host, and makes it the target. Its path there depends on its
// contents, so it replaces nothing that a member runs or a rollback needs. It does nothing without a file.
func (v *verb) useBinary(ctx context.Context, file string) (err error) {
	if file == "" {
		return nil
	}
	install := v.installProgram
	if w, ok := inventory.WorldFor(v.inv).(programInstaller); ok {
		install = w.InstallProgram
	}
	_, _ = fmt.Fprintf(v.Stderr, "copying %s to the hosts ...\n", file)
	if v.inv.Target, err = install(ctx, v.inv, file); err != nil {
		return fmt.Errorf("--binary: %w; no member was changed", err)
	}
	return nil
}

func (v *verb) installProgram(
	ctx context.Context, inv *inventory.Inventory, file string,
) (target inventory.Program, err error) {
	var source provision.Source
	if source.File, err = filepath.Abs(file); err != nil {
		return target, err
	}
	checksum, err := source.Checksum(ctx)
	if err != nil {
		return target, err
	}
	target.Binary = provision.UpdatePath(inv.Cluster, checksum)
	local := !slices.ContainsFunc(inv.Members, func(m inventory.Member) bool {
		return executor.Kind(m.Host.Kind) != executor.KindProcess
	})
	if local { // the operator need not be root
		beside := filepath.Join(filepath.Dir(v.file), "programs-"+inv.Cluster, path.Base(path.Dir(target.Binary)), "theseus")
		if target.Binary, err = filepath.Abs(beside); err != nil {
			return target, err
		}
	}
	needImage, err := hostsOf(ctx, inv)
	if err != nil {
		return target, err
	}
	if slices.Contains(slices.Collect(maps.Values(needImage)), true) {
		target.Image = provision.UpdateImage(inv.Cluster, checksum)
	}
	ctx, cancel := context.WithTimeout(ctx, health.StageTimeout)
	defer cancel()
	return target, cmp.Or(health.Collect(slices.Collect(maps.Keys(needImage)), func(login hostshell.Login) error {
		if err := source.Fits(ctx, login); err != nil {
			return err
		}
		host := hostshell.New(login)
		defer func() { _ = host.Close() }() // only a connection
		if err := source.Upload(ctx, host, target.Binary); err != nil || !needImage[login] {
			return err
		}
		return provision.BuildImage(ctx, host, target.Binary, target.Image)
	})...)
}

// hostsOf returns the members' hosts, and whether each needs an image. It refuses an image that create has not built.
func hostsOf(ctx context.Context, inv *inventory.Inventory) (needImage map[hostshell.Login]bool, err error) {
	executors, err := inv.Hosts()
	if err != nil {
		return nil, err
	}
	defer inventory.CloseHosts(executors)
	needImage = map[hostshell.Login]bool{}
	for i, h := range hostsurvey.Opened(inv, executors).All(ctx, hostsurvey.Process) {
		image, login := h.State.Program.Image, inventory.LoginOf(inv.Members[i])
		if h.StateErr != nil {
			return nil, fmt.Errorf("examine %s: %w", h.Name, h.StateErr)
		}
		if image != "" && provision.ProgramOf(inv.Cluster, image) == "" {
			return nil, fmt.Errorf("%s runs the image %s: set target.image in the inventory instead", h.Name, image)
		}
		needImage[login] = needImage[login] || image != ""
	}
	return needImage, nil
}

// recordTarget replaces a target in the inventory's file, which a later apply would otherwise go back to.
func (v *verb) recordTarget() error {
	written, err := inventory.LoadIn(inventory.WorldFor(v.inv), v.file)
	if err != nil || written.Target == (inventory.Program{}) || written.Target == v.inv.Target {
		return err
	}
	line, _ := json.Marshal(v.inv.Target) // it has only strings
	if err := inventory.Apply(v.inv, v.file, inventory.SetSection("target", string(line))); err != nil {
		return fmt.Errorf("%w: remove its target, and run the command again", err)
	}
	_, _ = fmt.Fprintf(v.Stderr, "the target in %s is now %s\n", v.file, v.inv.Target.Binary)
	return nil
}

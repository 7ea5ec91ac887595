package upgradecmd

import (
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/provision"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/container"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/upgrade/download"
	"theseus/internal/ops/upgrade/plan"
)

// delivery is a program on this machine that the hosts are to get.
type delivery struct {
	file     string
	etcd     bool            // it is not Theseus
	version  version.Version // of an etcd; zero if it is not known
	official bool            // it is the released build, so the released image may stand in for it
	tools    bool            // the hosts also get the etcdctl and etcdutl that lie beside it
}

// identify asks a program what it is. One that does not run on this machine is judged by its name.
func identify(ctx context.Context, file string) delivery {
	d := delivery{file: file, etcd: filepath.Base(file) == executor.EtcdName, tools: true}
	if is, known := download.Identify(ctx, file); known { // the hosts try it later
		d.etcd = !is.Theseus
		d.version = is.Version
	}
	return d
}

// explainMisfit replaces the advice for a Theseus that is built for another processor, if d is etcd.
func (d delivery) explainMisfit(err error) error {
	if misfit, ok := errors.AsType[provision.Misfit](err); ok && d.etcd {
		return fmt.Errorf("%s: use etcd's release archive for %s", misfit.Cause(), misfit.Platform)
	}
	return err
}

// uploadTools copies the tools of an etcd beside the server on a host. That directory is in nobody's PATH: the end of
// the run gives them their names.
func (d delivery) uploadTools(ctx context.Context, host *hostshell.Shell, server string) error {
	if !d.tools || !executor.IsEtcdBuild(server) {
		return nil
	}
	for _, tool := range executor.ToolsBeside(d.file) {
		name := filepath.Base(tool)
		if err := (provision.Source{File: tool}).Upload(ctx, host, path.Join(path.Dir(server), name)); err != nil {
			return fmt.Errorf("copy %s: %w", name, err)
		}
	}
	return nil
}

// lookTimeout bounds the wait for a registry that a firewall may hide.
const lookTimeout = 15 * time.Second

// officialImage returns the released image of an etcd, if all members run such images and can use this one.
// Otherwise it returns "", and the image is to be made on the hosts.
func (v *verb) officialImage(
	ctx context.Context, inv *inventory.Inventory, executors map[string]executor.Executor, all []destination, d delivery,
) string {
	var names []string
	for _, place := range all {
		names = lists.AppendNew(names, container.OfficialImage(place.runs.Image, d.version))
	}
	if !d.official || len(names) != 1 || names[0] == "" {
		return ""
	}
	for _, m := range inv.Members {
		err := remote.Bounded(ctx, lookTimeout, func(ctx context.Context) error {
			return container.CheckOfficial(ctx, executors[m.Name], names[0], v.offline)
		})
		if err == nil && !v.dryRun {
			err = remote.Bounded(ctx, health.StageTimeout, func(ctx context.Context) error {
				return container.TryOfficial(ctx, executors[m.Name], names[0], d.version)
			})
		}
		if err != nil {
			_, _ = fmt.Fprintf(v.Stderr, "%s cannot use %s (%s), so the hosts make an image from their own\n",
				m.Name, names[0], remote.OneLine(err))
			return ""
		}
	}
	if pod, ok := executors[inv.Members[0].Name].(executor.ShellLoser); ok && names[0] != all[0].runs.Image {
		v.warnOfLostShell(ctx, pod, names[0], d.version)
	}
	return names[0]
}

// warnOfLostShell tries the official image of a release. A dry run has not pulled it, and goes by its name.
func (v *verb) warnOfLostShell(ctx context.Context, pod executor.ShellLoser, image string, release version.Version) {
	tried := image
	if v.dryRun {
		if tried = ""; container.OfficialHasShell(image, release) {
			return
		}
	}
	if pod.LosesShell(ctx, tried) {
		v.warnOnce(image + " has no /bin/sh, unlike the members' image: " +
			"jobs that run etcdctl through sh -c in the pod must call it directly")
	}
}

// warnOnce prints the warnings about the target that this command has not printed yet.
func (v *verb) warnOnce(warnings ...string) {
	for _, text := range warnings {
		if !slices.Contains(v.warnings, text) {
			v.warnings = append(v.warnings, text)
			_, _ = fmt.Fprintln(v.Stderr, "warning:", text)
		}
	}
}

// pullLine says which official images the passes of a plan name, or returns "".
func pullLine(passes []pass) string {
	var images []string
	for _, p := range passes {
		if !p.inPlace && isOfficial(p.target.Image, p.target.Version) {
			images = lists.AppendNew(images, p.target.Image)
		}
	}
	if images == nil {
		return ""
	}
	return "Pull " + strings.Join(images, ", ") + " on each host that lacks it.\n" +
		"     If that fails, ask whether to use an image that is made from the release's archive."
}

func isOfficial(image string, release version.Version) bool {
	return image != "" && container.OfficialImage(image, release) == image
}

// confirmImage asks again if the hosts could not pull the image of the plan, and have made another.
func (m *migration) confirmImage(ctx context.Context, p plan.Plan) error {
	planned, made := lastTarget(p), m.inv.Target.Image
	if m.to == nil || made == "" || p.Then != "" || !isOfficial(planned.Image, planned.Version) || isOfficial(made, planned.Version) {
		return nil
	}
	fmt.Fprintf(m.prose(), "\nThe plan has changed: the members would run %s instead of %s.\n"+
		"No registry has that image, so a new host needs a copy of it, for example before kubeadm join.\n", made, planned.Image)
	if ask := m.Prompt(ctx); !m.yes && (ask == nil || !ask("Go on with that image?")) {
		return errDeclined
	}
	return nil
}

// anyImage returns a program without the name of an image of etcd. [migration.confirmImage] has asked about
// a change of it.
func anyImage(t *plan.Target) *plan.Target {
	if t == nil || t.Theseus {
		return t
	}
	unnamed := *t
	unnamed.Image = ""
	return &unnamed
}

package upgradecmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/run/clusterlock"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rehearsal"
	"theseus/internal/ops/upgrade/rollout"
	"theseus/internal/storage/vfs"
)

func rehearseCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rehearse",
		Short: "run the plan on a temporary copy of the cluster",
		Long: `Takes a verified backup and restores a copy of each member on a loopback address of this
machine, with the member's name, version and flags. It then upgrades the copy under load,
rolls one member back while the cluster version is pinned, upgrades it again, and runs
'finish'. The rehearsal fails if an acknowledged write is lost, a request fails
unexpectedly, or hashes differ. Each failure is reported with its step and its impact.

The members' program is fetched from a host and runs here. If it cannot, as on a Mac or
another processor, the command says why and exits with 1.

With --with-log, the copy also gets the cluster's Raft log: a non-voting learner joins
the real cluster, catches up, and is removed. If the rehearsal is killed during that
time, the next one removes the learner. Without --with-log, the real cluster is only read.
A target that the inventory does not name is copied to the hosts, so that it can be tried.

Every port of the copy requires mutual TLS with throwaway keys, so other users of this machine
cannot reach it. Where the members use mutual TLS, the certificates have the properties of the
real ones. The copy gets none of the members' private keys.

Temporary files and processes are removed at the end, even if the rehearsal is killed.
The backup is kept.`,
		Example: help.Indent("theseus upgrade rehearse -f prod.yaml"),
		Annotations: map[string]string{
			help.ExitCodes: "0 passed   1 could not run   2 usage error   3 a failure is predicted, or a finding blocks   " +
				"4 the result could not be verified",
		},
	}
	var o rehearsal.Options
	flags := cmd.Flags()
	flags.StringVar(&o.Backup, "backup", "", "use the backup with this `ID` from the archive instead of taking one")
	flags.StringVar(&o.From, "from-binary", "",
		"start the copy with the binary at `PATH` instead of fetching the members' own")
	flags.StringVar(&o.To, "to-binary", "",
		"`PATH` of the target for the copy, if the target itself does not run on this machine")
	flags.BoolVar(&o.WithLog, "with-log", false, "start from the cluster's Raft log (etcd 3.4 and later)")
	flags.StringVar(&o.Peer.Cert, "peer-cert", "",
		"peer certificate `FILE` for the learner, if no member runs on this machine")
	flags.StringVar(&o.Peer.Key, "peer-key", "", "key `FILE` of --peer-cert; only the learner uses it")
	flags.StringVar(&o.Peer.CACert, "peer-cacert", "", "peer CA `FILE` for the learner, with --peer-cert")
	flags.BoolVar(&o.TakeOver, "take-over", false, "with --with-log, "+clusterlock.TakeOverUsage)
	flags.BoolVar(&o.Keep, "keep", false, "keep the copy's files")
	remove := flags.Bool("remove-learner", false, "only remove the learner left by a killed rehearsal")
	limit := flags.Duration("timeout", 30*time.Minute, "give up after this `TIME`")
	binary := addBinaryFlag(flags)
	change := addChange(cmd, onlySecretsUsage, "check the cluster and list the steps, without making a copy")
	cmd.Flag(command.FlagOutput).Usage = liveFormatUsage
	return changing(cmd, prepares, change, func(v *verb) error { return v.rehearse(o, *binary, *remove, *limit) })
}

func (v *verb) rehearse(o rehearsal.Options, binary string, onlyRemoveLearner bool, limit time.Duration) error {
	o.Out = v.Stdout
	ctx, stop := untilStopped()
	defer stop()
	if err := v.tidyLearner(ctx); err != nil {
		return err
	}
	if onlyRemoveLearner {
		return v.lastEvent(rehearsal.Rehearsal{Cluster: v.inv.Cluster, Report: outcome.Of()})
	}
	if err := rehearsal.Possible(); err != nil {
		return err
	}
	if v.inv.Target == (inventory.Program{}) {
		binary = cmp.Or(binary, o.To)
	}
	if err := v.previewBinary(ctx, binary); err != nil {
		return err
	}
	o.To = cmp.Or(o.To, v.localProgram)
	if err := v.aimed(); err != nil {
		return err
	}
	if v.dryRun {
		return v.previewRehearsal(ctx, o)
	}
	o.Joining = v.change.Begin
	if o.Inventory, o.Format = v.inv, v.Format; o.Format == "text" && display.IsTerminal(v.Stdout) {
		o.Format = "live"
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("the rehearsal did not finish within %s: raise --timeout", limit))
	defer cancel()
	r, err := rehearsal.Rehearse(ctx, o)
	if err != nil {
		return v.rehearsalEnded(r, err)
	}
	if o.Format == "json" {
		err = v.lastEvent(r)
	} else {
		err = rehearsal.Show(v.Stdout, r)
	}
	return cmp.Or(err, command.Conclude(r.Report))
}

// previewRehearsal shows what a rehearsal would do to the cluster, and the steps that it would run on the copy.
func (v *verb) previewRehearsal(ctx context.Context, o rehearsal.Options) error {
	f, err := v.facts(ctx, slowToCompare)
	if err != nil {
		return err
	}
	f.GarbleV2 = true // only the copy's keys are at stake
	p, remarks := new(holdFlags).evaluate(f)
	w := v.prose()
	if err := v.showRemarks(w, v.aim(remarks)); err != nil {
		return err
	}
	if plan.Blocked(remarks) {
		return blockedBy(remarks, "a finding blocks the upgrade, so there is no plan to rehearse")
	}
	v.findings = new(v.outcomeOfFindings(remarks))
	if len(p.Steps) == 0 {
		return v.preview(p, nil)
	}
	text := "take a verified backup"
	if o.Backup != "" {
		text = "verify the backup " + o.Backup
	}
	if o.WithLog {
		if err := rehearsal.MayLearn(f); err != nil {
			return err
		}
		text += ", add a learner to the cluster and remove it again"
	}
	_, _ = fmt.Fprintf(w, "The rehearsal would %s, and run these steps on a copy.\n", text)
	return v.preview(p, nil)
}

// rehearsalEnded reports the error that has cut a rehearsal short.
func (v *verb) rehearsalEnded(r rehearsal.Rehearsal, err error) error {
	how := outcome.Failed
	if held, locked := errors.AsType[*clusterlock.Held](err); locked {
		again := rollout.Command(v.file, "rehearse", "--with-log")
		how = outcome.Refused
		err = command.Exit{Code: command.CodeBlocked, Text: held.Error() + ": " + held.Next(again).String()}
	} else if errors.Is(err, context.Canceled) {
		err = errors.New("interrupted; the temporary cluster was removed")
	}
	r.Passed = false
	r.Add(outcome.Gap{Outcome: how, Why: err.Error()})
	return cmp.Or(v.lastEvent(r), err)
}

// lastEvent ends the JSON output. It prints nothing in other formats.
func (v *verb) lastEvent(r rehearsal.Rehearsal) error {
	if v.Format != "json" {
		return nil
	}
	r.Report = v.change.Result(r.Report)
	return json.NewEncoder(v.Stdout).Encode(struct {
		Event string `json:"event"`
		rehearsal.Rehearsal
	}{"rehearsal", r})
}

// tidyLearner removes what a rehearsal that was killed has left in the cluster. While one
// goes on nothing is done.
func (v *verb) tidyLearner(ctx context.Context) error {
	note, err := gather.ReadLearner(vfs.OS, v.inv.State)
	if err != nil || note.Text == "" {
		return err
	}
	if v.dryRun {
		_, err = fmt.Fprintf(v.prose(), "dry run: the learner at %s, left by an earlier rehearsal, would be removed\n", note.Text)
		return err
	}
	lock, err := journal.Lock(vfs.OS, v.inv.State)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	v.change.Begin()
	peer, err := rehearsal.DropLearner(ctx, v.inv)
	if err == nil && rollout.ClusterIdle(vfs.OS, v.inv.State) == nil { // the killed rehearsal had the cluster's lock
		turn := clusterlock.New(v.inv, clusterlock.Options{})
		turn.Release(ctx)
		turn.Close()
	}
	if err == nil && peer != "" && v.Format != "json" {
		_, err = fmt.Fprintf(v.Stdout, "removed     the learner at %s, left in the cluster by a killed rehearsal\n", peer)
	}
	return err
}

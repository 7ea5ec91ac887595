package upgrade

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"theseus/internal/display"
	"theseus/internal/runcli"
	"theseus/upgrade/plan"
	"theseus/upgrade/review"
)

const rehearseUsage = `NAME
  theseus upgrade rehearse - run the plan on a temporary copy of the cluster

USAGE
  theseus upgrade rehearse -f INVENTORY [flags]

  Takes a verified backup and restores a copy of each member on a loopback address of this
  machine, with the member's name, version and flags. It then upgrades the copy under load,
  rolls one member back while the cluster version is pinned, upgrades it again, and runs
  'finish'. The rehearsal fails if an acknowledged write is lost, a request fails
  unexpectedly, or hashes differ. Each failure is reported with its step and its impact.

  With --with-log, the copy also gets the cluster's Raft log: a non-voting learner joins
  the real cluster, catches up, and is removed. If the rehearsal is killed during that
  time, the next one removes the learner. Without --with-log, the real cluster is only read.

  If the members use TLS, the copy uses generated certificates with the same properties.
  The members' private keys are not read.

  Temporary files and processes are removed at the end, even if the rehearsal is killed.
  The backup is kept.

FLAGS
  -f FILE             inventory file (default upgrade.yaml)
  --backup ID         use this backup from the archive instead of taking one
  --from-binary PATH  binary to start the copy with, if the members' binary or image is not
                      available on this machine
  --to-binary PATH    target binary, if the target's image or package is not available on
                      this machine
  --with-log          start from the cluster's Raft log (etcd 3.4 and later)
  --peer-cert FILE
  --peer-key FILE
  --peer-cacert FILE
                      peer TLS files for the learner, if no member runs on this machine;
                      only the learner reads the key
  --remove-learner    only remove the learner left by a killed rehearsal
  --keep              keep the copy's files
  --timeout TIME      time limit (default 30m)
  -o FORMAT           text (default; a live table on a terminal) or json

EXIT CODES
  0 passed   1 could not run   2 usage error   3 a failure is predicted, or a finding blocks

EXAMPLE
  theseus upgrade rehearse -f prod.yaml --from-binary /opt/etcd-3.4/etcd
`

func (v *verb) rehearse(args []string) error {
	o := RehearseOptions{Out: v.Stdout}
	v.Flags.StringVar(&o.Backup, "backup", "", "")
	v.Flags.StringVar(&o.From, "from-binary", "", "")
	v.Flags.StringVar(&o.To, "to-binary", "", "")
	v.Flags.BoolVar(&o.WithLog, "with-log", false, "")
	v.Flags.StringVar(&o.Peer.Cert, "peer-cert", "", "")
	v.Flags.StringVar(&o.Peer.Key, "peer-key", "", "")
	v.Flags.StringVar(&o.Peer.CACert, "peer-cacert", "", "")
	remove := v.Flags.Bool("remove-learner", false, "")
	v.Flags.BoolVar(&o.Keep, "keep", false, "")
	limit := v.Flags.Duration("timeout", 30*time.Minute, "")
	if err := v.open(args); err != nil {
		return err
	}
	ctx, stop := untilStopped()
	defer stop()
	if err := v.tidyLearner(ctx); err != nil || *remove {
		return err
	}
	if err := v.aimed(); err != nil && o.To == "" {
		return err
	}
	if o.Inventory, o.Format = v.inv, v.Format; o.Format == "text" && display.IsTerminal(v.Stdout) {
		o.Format = "live"
	}
	ctx, cancel := context.WithTimeoutCause(ctx, *limit, fmt.Errorf("the rehearsal did not finish within %s: raise --timeout", *limit))
	defer cancel()
	r, err := Rehearse(ctx, o)
	switch {
	case errors.Is(err, context.Canceled):
		return errors.New("interrupted; the temporary cluster was removed")
	case err != nil:
		return err
	case o.Format == "json":
		err = json.NewEncoder(v.Stdout).Encode(struct { // the last of the lines
			Event string `json:"event"`
			Rehearsal
		}{"rehearsal", r})
	default:
		err = r.show(v.Stdout)
	}
	if err == nil && !r.Passed {
		return runcli.ErrBlocked
	}
	return err
}

// cannotShow is what no copy made from a backup can tell.
const cannotShow = `  A backup has no Raft log, so the copy cannot reveal log entries that a newer etcd rejects (v2 health probes for 3.6,
  member attributes for 3.7). Production disks, networks, private keys and client load are not reproduced either.
  Findings for the real cluster, including its Raft log:`

// cannotShowLog is the same of copies that began with the cluster's log.
const cannotShowLog = `  The copy had the Raft log that a new member receives: %s. Older entries in the
  members' own logs, production disks, networks, private keys and client load are not reproduced.
  Findings for the real cluster, including its Raft log:`

// show writes the end of a rehearsal for people.
func (r Rehearsal) show(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "\nrehearsal of %s: %s → %s\n", r.Cluster, r.From, r.To)
	switch {
	case r.Steps == 0 && plan.Blocked(r.Remarks):
		b.WriteString("  no plan to rehearse: a finding blocks the upgrade\n")
	case r.Steps == 0:
		fmt.Fprintf(&b, "  %s already runs %s: nothing to rehearse\n", r.Cluster, r.To)
	}
	if l := r.Load; l != nil {
		fmt.Fprintf(&b, "  load         %d requests, %d failed, longest gap in writes %s, %d of %d acknowledged writes lost, watcher missed %d\n",
			l.Requests, l.Failed, seconds(l.LongestGap), l.Lost, l.Acked, l.Missed)
		for _, f := range r.Felt {
			fmt.Fprintf(&b, "  expected     %s\n", f)
		}
	}
	if r.V2 != "" {
		fmt.Fprintf(&b, "  v2           %s\n", r.V2)
	}
	if r.Back != "" {
		fmt.Fprintf(&b, "  rollback     %s\n", r.Back+map[bool]string{true: "", false: " was rolled back and upgraded again"}[strings.Contains(r.Back, " ")])
	}
	for _, u := range r.Unlike {
		fmt.Fprintf(&b, "  differs      %s\n", u)
	}
	cannot := cannotShow
	if r.Log != nil {
		cannot = fmt.Sprintf(cannotShowLog, describe(*r.Log))
	}
	fmt.Fprintf(&b, "\nnot covered by this rehearsal\n%s\n\n", cannot)
	told := slices.DeleteFunc(slices.Clone(r.Remarks), func(m plan.Remark) bool { return m.Severity == review.Info })
	if err := showRemarks(&b, told); err != nil {
		return err
	}
	for i, p := range r.Predictions {
		fmt.Fprintf(&b, "\npredicted failure %d: %s\n  error:  %s\n", i+1, p.Step, p.Seen)
		for _, l := range p.Log {
			fmt.Fprintf(&b, "  log:    %s\n", l)
		}
		fmt.Fprintf(&b, "  impact: %s\n", p.Means)
	}
	switch {
	case r.Passed && r.Steps > 0:
		fmt.Fprintf(&b, "\nThe rehearsal passed in %s: %d steps on a copy of %d members from backup %s.\n", seconds(r.Wall), r.Steps, len(r.Members), r.Backup)
	case len(r.Predictions) > 0:
		fmt.Fprintf(&b, "\nThe rehearsal failed with %d predicted failures. Production was not changed.\n", len(r.Predictions))
	case !r.Passed:
		b.WriteString("\nA finding blocks the upgrade of the real cluster. Production was not changed.\n")
	}
	if r.Kept != "" {
		fmt.Fprintf(&b, "kept: %s\n", r.Kept)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

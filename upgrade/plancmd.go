package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"theseus/internal/inventory"
	"theseus/internal/runcli"
	"theseus/upgrade/plan"
	"theseus/upgrade/review"
)

const planUsage = `NAME
  theseus upgrade plan - show the upgrade steps and the rollback path at each

USAGE
  theseus upgrade plan -f INVENTORY [flags]

  Inspects every member and its host, stages the target, and prints the plan. Nothing else
  is changed. The same cluster state always gives the same plan, so you can review it,
  commit it, and run it with 'theseus upgrade apply --plan'. The findings of 'theseus
  upgrade check' follow the plan (on stderr with -o json).

FLAGS
  -f FILE      inventory file (default upgrade.yaml)
  --hold TIME  let the version pin expire after this time, such as 24h; by default it lasts
               until 'finish' (see 'theseus upgrade apply --help')
  --no-hold    do not pin the cluster version: it rises when the last member is upgraded
  -o FORMAT    text (default) or json

EXIT CODES
  0 plan printed, or nothing to do   1 error   2 usage error   3 a finding blocks the upgrade

EXAMPLE
  theseus upgrade plan -f prod.yaml -o json > prod-plan.json
`

// facts asks the cluster and, if its members have them, the hosts.
func (v *verb) facts(ctx context.Context) (plan.Facts, error) {
	return gatherAll(ctx, v.inv, slices.ContainsFunc(v.inv.Members, func(m InventoryMember) bool { return m.Host.Kind != "" }))
}

// gatherAll asks the cluster and, where that is said, the host of every member.
func gatherAll(ctx context.Context, inv *Inventory, withHosts bool) (plan.Facts, error) {
	if !withHosts {
		return Gather(ctx, inv, nil)
	}
	hosts, err := inv.Hosts()
	if err != nil {
		return plan.Facts{}, err
	}
	defer inventory.CloseHosts(hosts)
	return Gather(ctx, inv, hosts)
}

// aimed says when an inventory names nothing to move the members to: there is no plan then.
func (v *verb) aimed() error {
	if v.inv.Target == (Program{}) {
		return fmt.Errorf("%s has no target: add one, such as target: {binary: /opt/theseus/theseus}; only 'theseus upgrade check' works without it", v.file)
	}
	return nil
}

func (v *verb) plan(args []string) error {
	hold := v.holdFlags()
	if err := v.open(args); err != nil {
		return err
	}
	if err := hold.check(); err != nil {
		return err
	}
	if err := v.aimed(); err != nil {
		return err
	}
	ctx, stop := untilStopped()
	defer stop()
	f, err := v.facts(ctx)
	if err != nil {
		return err
	}
	p, remarks := hold.evaluate(f)
	if v.Format == "json" {
		err = encode(v.Stdout, p)
		if err == nil && len(remarks) > 0 {
			err = showRemarks(v.Stderr, remarks)
		}
	} else {
		err = showPlan(v.Stdout, p, remarks)
	}
	if err == nil && plan.Blocked(remarks) {
		return runcli.ErrBlocked
	}
	return err
}

// evaluate returns the plan for f under these pin options, and the findings for that same
// plan. check, plan and rehearse all use it, so they name the same point of no return.
// The zero holdFlags are the defaults of apply.
func (h *holdFlags) evaluate(f plan.Facts) (plan.Plan, []plan.Remark) {
	h.of(&f)
	p, _ := plan.Make(f) // Check repeats these findings
	return p, plan.Check(f)
}

// ways are the ways back in words.
var ways = map[plan.WayBack]string{
	plan.NothingDone: "nothing to undo",
	plan.SwapBack:    "reinstall the old version, one member at a time",
	plan.LowerFirst:  "downgrade the cluster version, then reinstall the old version",
	plan.Restore:     "restore the backup, which loses all writes made since it was taken",
}

// showPlan prints a plan as a numbered list; the way back is told where it changes.
func showPlan(w io.Writer, p plan.Plan, remarks []plan.Remark) error {
	if len(p.Steps) > 0 {
		_, _ = fmt.Fprintf(w, "%s: from %s to %s in %d steps\n", p.Cluster, p.From, p.To, len(p.Steps))
	}
	way := plan.WayBack("")
	for i, s := range p.Steps {
		if s.WayBack != way {
			way = s.WayBack
			_, _ = fmt.Fprintf(w, "\n  rollback path: %s\n", ways[way])
		}
		mark := ""
		if s.Point {
			mark = "   << point of no return"
		}
		_, _ = fmt.Fprintf(w, "%4d. %-40s %s%s\n", i+1, s.Text(), s.Why, mark)
	}
	if len(p.Steps) > 0 && len(remarks) > 0 {
		_, _ = fmt.Fprintln(w)
	}
	return showRemarks(w, remarks)
}

// showRemarks prints findings with what to do about each. What is the same at several
// members is said once.
func showRemarks(w io.Writer, remarks []plan.Remark) error {
	n := map[review.Severity]int{}
	said := map[plan.Remark]bool{}
	for _, r := range remarks {
		n[r.Severity]++
		one := r
		one.Member = ""
		if said[one] {
			continue
		}
		said[one] = true
		var of []string
		for _, o := range remarks {
			if o.Code == r.Code && o.Severity == r.Severity && o.Why == r.Why && o.Mend == r.Mend {
				of = append(of, cmp.Or(o.Member, "cluster"))
			}
		}
		_, _ = fmt.Fprintf(w, "%s: %s %s\n    why: %s\n    fix: %s\n\n", strings.Join(of, ", "), r.Severity, r.Code, r.Why, r.Mend)
	}
	_, err := fmt.Fprintf(w, "%d block, %d warn, %d info\n", n[review.Block], n[review.Warn], n[review.Info])
	return err
}

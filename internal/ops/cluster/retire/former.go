package retire

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/facts"
	"theseus/internal/memberurl"
	"theseus/internal/ops/cluster/backupservice"
	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/cluster/known"
	"theseus/internal/ops/cluster/provision"
	"theseus/internal/ops/health"
	"theseus/internal/ops/hostshell"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/lists"
	"theseus/internal/ops/remote"
	"theseus/internal/ops/runner"
	"theseus/internal/ops/safety"
	"theseus/internal/ops/survey"
)

const kindFormer frame.Kind = "old-member"

var errServes = errors.New("it serves clients, so check the address, and that the inventory is current")

// formerMember is a member on a host that the inventory no longer lists.
type formerMember struct {
	Entry     inventory.Member `json:"entry"`
	Installed installed        `json:"installed"`

	err error // why it is left as it is
}

// formerHosts is what a plan removes from such hosts.
type formerHosts struct {
	Members  []formerMember    `json:"members,omitempty"`
	Services []hostshell.Login `json:"services,omitempty"`
}

func findAt(ctx context.Context, env *frame.Env, entry inventory.Member) formerMember {
	env, done := env.Only(entry)
	defer done()
	m, err := find(ctx, env, entry)
	if err == nil && m.Running {
		judge, _ := env.Look(ctx) // a removed member does not respond
		if v := judge.View(entry.Name); facts.Fine(v) {
			err = errServes
		}
	}
	return formerMember{entry, m, err}
}

// findFormer examines the former hosts of the named member, or of all if name is empty. left describes those that
// it cannot clean.
func findFormer(ctx context.Context, env *frame.Env, name string) (found []formerMember, left []string) {
	record, err := known.Load(env.Inventory)
	if err != nil {
		return nil, []string{"the former hosts are unknown: " + remote.OneLine(err)}
	}
	named := func(entry inventory.Member) bool { return name == "" || entry.Name == name }
	return findEach(ctx, env, lists.Filter(record.FormerMembers(env.Inventory), named)...)
}

func findEach(ctx context.Context, env *frame.Env, entries ...inventory.Member) (found []formerMember, left []string) {
	examine := func(entry inventory.Member) formerMember { return findAt(ctx, env, entry) }
	for _, m := range health.Collect(entries, examine) {
		if m.err != nil {
			left = append(left, fmt.Sprintf("%s is left as it is, with any keys and data: %s", m, remote.OneLine(m.err)))
		} else if m.Installed.Claim != "" {
			found = append(found, m)
		}
	}
	return found, left
}

func (m formerMember) String() string {
	return "the old " + m.Entry.Name + " on " + m.Installed.Where()
}

// hasLeft reports whether the leader certainly does not list m.
func (m formerMember) hasLeft(judge safety.Judge) bool {
	_, listed := judge.Find(func(other survey.Member) bool {
		return memberurl.Overlap(other.Peers, m.Installed.peerURLs) || memberurl.Contains(other.Clients, m.Entry.Endpoint)
	})
	return judge.Leader.ID != 0 && !listed
}

// addTo adds the steps to a plan.
func (f formerHosts) addTo(p *frame.Plan, fate provision.DataFate) (err error) {
	if len(f.Services) > 0 {
		p.Add(backupservice.RemovalStep(f.Services))
	}
	if len(f.Members) > 0 {
		data := "keep the data"
		if fate == provision.DeleteData {
			data = "DELETE the data"
		}
		which := strings.Join(lists.Map(f.Members, formerMember.String), ", ")
		p.Add(frame.Step{Kind: kindFormer, Why: fmt.Sprintf("remove %s, keys included, and %s", which, data)})
	}
	if len(f.Services)+len(f.Members) > 0 {
		p.Former, err = json.Marshal(f)
	}
	return err
}

func formerOf(run *frame.Run) (f formerHosts, err error) {
	err = json.Unmarshal(run.Plan.Former, &f)
	return f, err
}

// cleanFormer does a step that [formerHosts.addTo] has added.
func cleanFormer(ctx context.Context, run *frame.Run, s frame.Step, fate provision.DataFate) (string, error) {
	f, err := formerOf(run)
	if err != nil {
		return "", err
	}
	if s.Kind == backupservice.KindRemoveStrays {
		return backupservice.RemoveAll(ctx, run, f.Services)
	}
	var results []string
	for _, m := range f.Members {
		env, done := run.Only(m.Entry)
		there := *run
		there.Env = env
		result, err := m.Installed.uninstall(ctx, &there, fate)
		done()
		if err != nil {
			return "", fmt.Errorf("remove %s: %w", m, err)
		}
		results = lists.AppendNew(results, result)
	}
	return strings.Join(results, "; "), nil
}

// stillFormer is the precondition of removing the plan's former members. If the cluster is to go on, its leader
// must confirm that they have left.
func stillFormer(run *frame.Run, goesOn bool) []runner.Precondition {
	check := func(ctx context.Context) error {
		f, err := formerOf(run)
		if err != nil {
			return err
		}
		var judge safety.Judge
		if goesOn {
			if judge, err = lookAtLeader(ctx, run.Env); err != nil {
				return err
			}
		}
		for _, planned := range f.Members {
			switch now := findAt(ctx, run.Env, planned.Entry); {
			case now.err != nil:
				return now.err
			case now.Installed.Claim == "":
			case now.Installed.Claim != planned.Installed.Claim, goesOn && !now.hasLeft(judge):
				return run.Replan("%s has been set up or added again since the plan was made", planned)
			}
		}
		return nil
	}
	return []runner.Precondition{{What: "the hosts have the members that the plan shows", Check: check}}
}

func lookAtLeader(ctx context.Context, env *frame.Env) (safety.Judge, error) {
	judge, err := env.Look(ctx)
	return judge, cmp.Or(err, judge.May(safety.Lead))
}

// planFormer plans to take the member off its former hosts. The warnings name those that it cannot clean.
func (j *retireJob) planFormer(ctx context.Context, env *frame.Env) (p frame.Plan, err error) {
	var f formerHosts
	if j.host != "" {
		f.Members, p.Warnings = findEach(ctx, env, entryAt(env.Inventory, j.name, j.host))
	} else {
		f.Members, p.Warnings = findFormer(ctx, env, j.name)
	}
	if len(f.Members) == 0 {
		return p, nil
	}
	judge, err := lookAtLeader(ctx, env)
	if err != nil {
		return p, err
	}
	f.Members = lists.Filter(f.Members, func(m formerMember) bool { return m.hasLeft(judge) })
	if listed := env.Inventory.BackupService; listed != nil {
		current := backupservice.Read(ctx, env.Inventory, listed.Login())
		for _, m := range f.Members {
			login := inventory.LoginOf(m.Entry)
			if known.SameHost(login, listed.Login()) {
				p.After = []string{moveService(env)}
			} else if current.Replaces(backupservice.Read(ctx, env.Inventory, login)) {
				f.Services = append(f.Services, login)
			}
		}
	}
	p.Summary = []string{fmt.Sprintf("Take the old %s off its former host. No member of cluster %s is affected.",
		j.name, env.Inventory.Cluster)}
	err = f.addTo(&p, provision.KeepData)
	return p, err
}

// entryAt describes a member on a host that is reached like those of the inventory.
func entryAt(inv *inventory.Inventory, name, address string) inventory.Member {
	entry, listed := inv.Member(name)
	if !listed {
		entry = inv.Members[0]
	}
	pattern, _ := provision.SplitLogin(entry.Host.SSH)
	m := provision.Listed(inv.Cluster, entry)
	m.Address = strings.Trim(address, "[]")
	entry.Host.SSH = provision.JoinLogin(pattern, m.Address)
	return inventory.Member{Name: name, Endpoint: m.ClientURL(), Host: entry.Host, Forward: entry.Forward}
}

func moveService(env *frame.Env) string {
	return fmt.Sprintf("the backup service is on that host; move it with %s", env.Command("backup", "--host", "ADDRESS"))
}

// findAllFormer returns everything on former hosts for destroy, and warns of the hosts that it cannot clean.
func findAllFormer(ctx context.Context, env *frame.Env, p *frame.Plan, current []installed) (f formerHosts) {
	found, left := findFormer(ctx, env, "")
	for _, why := range left {
		p.Warnings = append(p.Warnings, why+"; if that host comes back, run this command again")
	}
	claims := lists.Map(current, func(m installed) string { return m.Claim })
	f.Members = lists.Filter(found, func(m formerMember) bool { return !slices.Contains(claims, m.Installed.Claim) })
	for _, s := range backupservice.Unlisted(ctx, env.Inventory) {
		f.Services = append(f.Services, s.Login)
	}
	return f
}

package safety

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/advice"
	"theseus/internal/hexid"
	"theseus/internal/ops/quorum"
	"theseus/internal/ops/runner"
	"theseus/internal/ops/survey"
	"theseus/version"
)

// CommandLine returns a command line of `theseus cluster`, quoted for a shell.
func CommandLine(file string, words ...string) advice.Next {
	return advice.Command("cluster").With(words...).With("-f", file)
}

// Command returns what the operator must type to run another cluster command.
func (j Judge) Command(words ...string) advice.Next {
	line := CommandLine(j.File, words...)
	if j.Unfinished {
		return advice.Steps(CommandLine(j.File, "abandon"), line)
	}
	return line
}

// Repair says what to do about the voters that are unhealthy or corrupt, other than the given ones if
// possible. It names only commands that these rules accept, so that no two refusals point at each other.
func (j Judge) Repair(except ...uint64) advice.Next {
	for _, m := range slices.Concat(j.Voters(except...), j.Voters()) {
		if (m.Healthy() && !j.Corrupt(m)) || !quorum.MayRemove(j.MemberViews(), m.View.Name).Allowed() {
			continue
		}
		if m.View.Cause.Unknown() {
			return cmp.Or(advice.Action(m.View.Advice), runner.TryAgain)
		}
		if m.View.Err != "" {
			return advice.Orf("%s; otherwise %s",
				advice.Actionf("start %s, or open its client port if it runs", m.Label()), j.drop(m))
		}
		if LacksLeader(m.View) && !j.Corrupt(m) {
			return advice.Cases(advice.Actionf("check the peer port and the certificates of %s", m.Label()),
				advice.Whenf("if they work, %s", j.Renew(m)))
		}
		return j.Renew(m)
	}
	return advice.Action("start the members that are down")
}

// Renew says how to give m a fresh copy of the data.
func (j Judge) Renew(m survey.Member) advice.Next {
	_, blocked := j.obstacle(m.ID)
	switch {
	case len(j.Voters(m.ID)) == 0:
		return advice.Action("take a backup while it still runs, and restore that (docs/operate/recovery.md)")
	case !quorum.MayRemove(j.MemberViews(), m.View.Name).Allowed():
		return advice.Action("start the members that are down, and then replace it")
	case blocked || (m.Learner && !m.Standby) || !m.Listed || j.Version.Less(version.V3_4):
		return j.drop(m)
	}
	return advice.Run(j.Command("replace", m.View.Name))
}

func (j Judge) drop(m survey.Member) advice.Next {
	return advice.Stepsf("run %s, and add it again afterwards", j.Command("remove", m.View.Name))
}

// Warnings lists where the inventory and the cluster differ, apart from the subject of the
// command, and the active alarms.
func (j Judge) Warnings(subject string) (all []string) {
	for _, name := range j.Outside {
		if name != subject {
			all = append(all, fmt.Sprintf("%s is in the inventory but not in the cluster: add it with %s, or delete its entry", name, j.Command("add", name)))
		}
	}
	for _, m := range j.Members {
		if m.View.Standby && !m.Learner {
			all = append(all, m.Name+" is a voter: delete 'standby: true' from its entry")
		}
		if !m.Listed && m.Name != subject && m.View.Name != subject && m.Name != "" {
			all = append(all, fmt.Sprintf("member %s has no inventory entry that reaches it at %s: add one, or remove the member with %s", m.Label(), strings.Join(m.Clients, ","), j.Command("remove", m.View.Name)))
		}
	}
	for _, a := range j.Leader.View.Alarms {
		owner := hexid.Text(a.Member)
		if m, ok := j.ByID(a.Member); ok {
			owner = m.Label()
		}
		all = append(all, fmt.Sprintf("alarm %s is active for member %s", a.Name, owner))
	}
	return all
}

package connflag

import (
	"cmp"
	"context"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/output/human"
)

// namedPatience is how long the login to a host that the operator has named may take.
const namedPatience = time.Minute

// Unanswered returns a gap for each of the named logins that fails. That host may have a member which the others do not
// know of, so a command that only reads cannot call its result complete. It reuses the logins of a discovery. inv
// supplies the keys of its hosts, and may be nil.
func (f *Flags) Unanswered(ctx context.Context, logins []string, inv *inventory.Inventory) (gaps []outcome.Gap) {
	if len(logins) == 0 {
		return nil
	}
	defer hostshell.Share()()
	errs := wait.Collect(logins, func(login string) error {
		var entry inventory.Member
		if inv != nil {
			entry = lists.First(inv.Members, func(m inventory.Member) bool { return m.Host.SSH == login })
		}
		key := cmp.Or(f.Value(SSHKey), entry.Host.SSHKey)
		return hostshell.PrepareWithin(ctx, hostshell.Login{SSH: login, SSHKey: key}, namedPatience)
	})
	for i, err := range errs {
		if err != nil {
			gaps = append(gaps, outcome.Unverified(human.Plain("the host "+logins[i]+" did not respond: "+remote.OneLine(err)),
				advice.Action("correct the access to that host, or leave it out")))
		}
	}
	return gaps
}

// UnansweredHosts is [Flags.Unanswered] for the logins on the command line. Call it after [Status.Reach].
func (s *Status) UnansweredHosts(ctx context.Context) []outcome.Gap {
	logins, _ := s.SSHLogins() // Reach has checked them
	return s.Unanswered(ctx, logins, s.Cluster.Inventory)
}

package recovery

import (
	"context"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/salvage"
)

// salvageNewer looks for acknowledged writes that only the logs of damaged members still have. Such a log can
// continue the intact survivor's database, as it would a backup.
//
// This is an improvement on a recovery that can go ahead anyway. So it changes sites only if the result is verified
// or accepted with --best-effort, is newer than the survivor and has the survivor's history, and
// the operator has not named the survivor. A failure is no error: it is
// kept in NotSalvaged. The plan asks before it gives up what that member, or one marked with HasMore, may have.
func (j *recoverJob) salvageNewer(ctx context.Context, env *frame.Env, sites []site, work string, newest locator) error {
	command := j.command(env)
	damaged := names(lists.Filter(sites, func(s site) bool { return s.Fault != "" }))
	before, err := choose(sites, j.from, nil, command)
	if len(damaged) == 0 || err != nil || before.Best.Complete {
		return nil //nolint:nilerr // the plan chooses again, and reports that refusal
	}
	survivor := before.Source.Data
	trial := slices.Clone(sites)
	every := *j
	every.from = "" // it names the survivor, not a history to salvage
	if err := every.salvageSome(ctx, env, trial, damaged, work, newest, before.Source.asSource()); err != nil {
		for i := range sites {
			if sites[i].Fault != "" {
				sites[i].NotSalvaged = err
			}
		}
		return context.Cause(ctx)
	}
	for i, s := range trial {
		if s.isSalvaged() && s.Data.ClusterID == survivor.ClusterID {
			sites[i].compareSalvage(s.Data, survivor)
		}
	}
	if j.from != "" {
		return nil
	}
	after, err := choose(trial, "", nil, command)
	if err != nil || after.Source.Data.Compare(survivor.Log) <= 0 || after.Source.Data.Revision < survivor.Revision {
		return nil //nolint:nilerr // a conflict with salvaged data must not block the survivor
	}
	copy(sites, trial)
	return nil
}

// compareSalvage notes what the salvage of a member's data together with the survivor's has beyond the survivor's.
func (s *site) compareSalvage(both, survivor *data) {
	r := both.Salvaged
	s.Compared = true
	if survivor.DB.NoChecksums {
		s.Disputed = r.Disputed()
	}
	further := r.Readable.Exceeds(survivor.Log, survivor.Revision)
	s.HasMore = both.Revision > survivor.Revision || (r.Avoidable != "" && (further || len(s.Disputed) > 0))
}

// lessThanPlanned says why the members' data no longer reaches as far as in the plan.
func lessThanPlanned(sites []site) string {
	if s, failed := lists.Find(sites, func(s site) bool { return s.NotSalvaged != nil }); failed {
		return s.salvageFailure()
	}
	return "the members have less data than the plan found"
}

func (s *site) salvageFailure() string {
	return "the damaged data of " + s.Name + " could not be salvaged: " + remote.OneLine(s.NotSalvaged)
}

// asSource offers a member's intact data to the salvage of another's.
func (s *site) asSource() salvage.Source {
	d := s.Data
	return salvage.Source{
		Name: "the database of " + s.Name, ClusterID: d.ClusterID, Revision: d.Revision, OfMember: true,
		Copy: func(ctx context.Context, to string) (salvage.Copied, error) {
			v2, err := d.DB.CopyTo(ctx, to, d.Log)
			return salvage.Copied{Verified: true, V2: v2, Term: d.LastTerm}, err
		},
	}
}

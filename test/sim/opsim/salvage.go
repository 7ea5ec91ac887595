package opsim

import (
	"context"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/data/salvage"
	"theseus/internal/ops/judge/replica"
)

// Wreck describes files from which no member starts.
type Wreck struct {
	Left       *Entry // the newest state that can be salvaged, or nil
	Unverified bool   // that state needs a database without checksums
}

// salvageCluster recovers a cluster in which every copy is damaged or gone.
func salvageCluster(w *World) Script {
	d := prepareDisaster(w)
	earlier := w.Leader().Data.Last
	w.Write()
	seen := w.Leader().Data.Last
	for i, h := range w.Hosts {
		h.Stop()
		if h.Enabled = false; i > 0 && w.Chance(0.3) {
			h.Wipe()
			continue
		}
		last := h.Data().Last
		h.Data().Wreck = &Wreck{Left: Pick(w, last, last, earlier, earlier, nil), Unverified: w.Chance(0.3)}
	}
	script := d.script("cluster recover" + Pick(w, "", "", "", " --from "+w.Hosts[0].Name))
	script.Check = func(p *Process) {
		d.check(p)
		if leader := w.Leader(); leader != nil && leader.Data.Last.Revision < seen.Revision+replica.RevisionGap/2 {
			w.Failf(WrongResult, "the cluster is at revision %d, and clients have seen %d", leader.Data.Last.Revision, seen.Revision)
		}
	}
	return script
}

// wreckOf describes a copy, which may be intact by now.
func wreckOf(d *Data) Wreck {
	if d.Wreck == nil {
		return Wreck{Left: d.Last}
	}
	return *d.Wreck
}

// left is how much can be read of a copy.
func left(d *Data) int {
	if e := wreckOf(d).Left; e != nil {
		return int(e.Index)
	}
	return 0
}

// Rank implements [recovery.Tools]. In a scenario with damaged members, each cluster has one history.
func (p *Process) Rank(ctx context.Context, members []salvage.Member) (histories [][]salvage.Ranked, err error) {
	err = p.do(ctx, call{method: "rank"}, func() error {
		copies := p.Operator.Copies
		// Replay has used up the copy of a member that it could not read.
		members = lists.Filter(members, func(m salvage.Member) bool { _, copied := copies[m.DataDir]; return copied })
		slices.SortStableFunc(members, func(a, b salvage.Member) int { return left(copies[b.DataDir]) - left(copies[a.DataDir]) })
		for _, m := range members {
			d := copies[m.DataDir]
			i := slices.IndexFunc(histories, func(h []salvage.Ranked) bool { return copies[h[0].DataDir].ClusterID == d.ClusterID })
			if i < 0 {
				i = len(histories)
				histories = append(histories, nil)
			}
			histories[i] = append(histories[i], salvage.Ranked{Member: m, ID: d.MemberID, Records: left(d)})
		}
		return nil
	})
	return histories, err
}

// Salvage implements [recovery.Tools].
func (p *Process) Salvage(ctx context.Context, o salvage.Options, _ string) (r *salvage.Result, err error) {
	err = p.do(ctx, call{method: "salvage", target: o.DataDir}, func() error {
		d := p.Operator.Copies[o.DataDir]
		delete(p.Operator.Copies, o.DataDir)
		best, ceiling := d, d.Last
		for _, m := range o.Others {
			other := p.Operator.Copies[m.DataDir]
			delete(p.Operator.Copies, m.DataDir)
			if left(other) > left(best) {
				best = other
			}
			if other.Last.Index > ceiling.Index {
				ceiling = other.Last
			}
		}
		wreck := wreckOf(best)
		e := wreck.Left
		if e == nil {
			return &salvage.Refusal{Why: "no database is usable"}
		}
		r = &salvage.Result{
			Report: salvage.Report{From: "the log", Revision: e.Revision, Unverified: wreck.Unverified},
			Log: rebuild.Log{
				ClusterID: d.ClusterID, MemberID: d.MemberID, Term: max(d.Term, e.Term),
				LastTerm: e.Term, LastIndex: e.Index, Commit: e.Index,
			},
			DB: p.database(e), Ceiling: salvage.Ceiling{Index: ceiling.Index, Revision: ceiling.Revision},
		}
		return nil
	})
	return r, err
}

package recovery

import (
	"context"
	"errors"

	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/data/salvage"
	dataswap "theseus/internal/ops/data/swap"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/health"
)

// Sample describes a member's data.
type Sample struct {
	rebuild.Log
	rebuild.State
	History replica.History
	// Fault says why the data cannot be read. The rest is then zero, except for Damaged, and the end of the log.
	Fault string
	// Damaged means that the fault is in the files, and not in getting a copy of them.
	Damaged bool
}

// ReadSample copies a member's data to the state directory, describes it, and removes the copy. The
// member gets no request, but its host reads all its files. h is what the host has just reported.
func ReadSample(ctx context.Context, env *frame.Env, h survey.Host) (Sample, error) {
	ctx, cancel := context.WithTimeout(ctx, health.StageTimeout)
	defer cancel()
	one := []site{{Host: survey.Host{Name: h.Name, Running: h.Running, Settings: h.Settings, Usage: h.Usage}}}
	var log rebuild.Log
	err := withWork(env, func(work string) error {
		err := readData(ctx, env, one, work, everyone)
		if err == nil && one[0].Fault != "" {
			last := whatIsLeft(ctx, env, salvage.Member{Name: h.Name, DataDir: dataswap.CopyDir(work, 0)}).Last
			log = rebuild.Log{LastTerm: last.Term, LastIndex: last.Index}
		}
		return err
	})
	s := one[0]
	failed, uncopied := errors.AsType[dataswap.FetchError](err)
	switch {
	case ctx.Err() != nil:
		return Sample{}, context.Cause(ctx)
	case uncopied:
		return Sample{Fault: remote.OneLine(failed.Cause)}, nil
	case err != nil:
		return Sample{}, err
	case s.Fault != "":
		return Sample{Fault: s.Fault, Damaged: true, Log: log}, nil
	case s.Data == nil:
		return Sample{Fault: "its files kept changing"}, nil
	}
	return Sample{Log: s.Data.Log, State: s.Data.State, History: s.Data.DB.History}, nil
}

// whatIsLeft returns how far a damaged member's files show that it has got.
func whatIsLeft(ctx context.Context, env *frame.Env, m salvage.Member) salvage.Ranked {
	groups, err := tools(env).Rank(ctx, []salvage.Member{m})
	if err != nil || len(groups) == 0 { // nothing is left that shows it
		return salvage.Ranked{}
	}
	return groups[0][0]
}

// RemoveStaleCopies removes the copies that killed commands have left. The caller holds the journal's lock.
func RemoveStaleCopies(env *frame.Env) error {
	return dataswap.MachineOf(env.Inventory).RemoveStaleWork(env.Inventory.State)
}

package members

import (
	"context"

	"theseus/internal/advice"
	"theseus/internal/ops/remote"
)

// noteDependent records whether the API server beside a member is ready before a restart.
func noteDependent(ctx context.Context, s *step) {
	if !s.restarts() {
		return
	}
	host, _ := s.hosts().Open(s.name) // the stop reports a host that cannot be opened
	s.dependents.Note(ctx, s.name, host)
}

// verifyWithDependent verifies a member. After a restart, it also waits for the API server beside it.
func verifyWithDependent(s *step, ctx context.Context) (string, error) {
	text, err := s.verifyAndDiagnose(ctx)
	if err != nil || !s.restarts() {
		return text, err
	}
	host, _ := s.hosts().Open(s.name) // the verification has opened it
	err = s.dependents.Await(ctx, s.name, host, s.run.Screen)
	if err == nil || ctx.Err() != nil {
		return text, context.Cause(ctx)
	}
	return "", refuse(advice.Action("find the cause in that API server's log, and fix it before you run the command again"),
		"%s serves, but its API server has not come back: %s", s.name, remote.OneLine(err))
}

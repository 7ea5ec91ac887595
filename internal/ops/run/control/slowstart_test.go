package control

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/display"
)

type slowStarter struct{ executor.Executor }

func (slowStarter) Inspect(context.Context) (executor.State, error) { return executor.State{}, nil }
func (slowStarter) StartAdvice() string                             { return "restart its supervisor" }

func (slowStarter) Start(context.Context) error {
	time.Sleep(time.Minute)
	return nil
}

func TestASlowStartShowsItsAdvice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		c := Members{Screen: display.New(&log, "text"), Hosts: survey.Opened(nil, map[string]executor.Executor{"a": slowStarter{}})}
		if _, err := c.Start(t.Context(), "a"); err != nil || !strings.Contains(log.String(), "restart its supervisor") {
			t.Errorf("%v; the log has %q", err, log.String())
		}
	})
}

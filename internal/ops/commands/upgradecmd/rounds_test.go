package upgradecmd

import (
	"errors"
	"io"
	"testing"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/upgrade/plan"
)

func TestLaterRoundHidesNoGap(t *testing.T) {
	for _, c := range []struct {
		name          string
		first, second outcome.Outcome // empty for a round without a run
		ofGoal        bool
		code          int
	}{
		{"checked again", outcome.Unknown, outcome.Complete, false, 0},
		{"never checked", outcome.Unknown, "", false, 4},
		{"something is missing", outcome.Incomplete, outcome.Complete, false, 3},
		{"a member was down, and serves again", outcome.Incomplete, outcome.Complete, true, 0},
	} {
		v := &verb{Call: &runcli.Call{Stdout: io.Discard}, inv: &inventory.Inventory{State: t.TempDir()}}
		err := v.inRounds(func() error {
			if v.repaired {
				v.left.Outcome = c.second
			} else {
				v.left, v.goesOn = outcome.Of(outcome.Gap{Outcome: c.first, OfGoal: c.ofGoal}), true
			}
			return nil
		})
		if exit, _ := errors.AsType[command.Exit](err); exit.Code != c.code || (err == nil) != (c.code == 0) || !v.repaired {
			t.Errorf("%s: got %#v", c.name, err)
		}
	}
}

func TestOneMemberEndsOnItsHop(t *testing.T) {
	if (applyFlags{member: "m1"}).mayGoOn() {
		t.Error("a second plan follows --member")
	}
	shown := plan.Plan{To: "etcd 3.7.5", Steps: []plan.Step{{Kind: plan.Swap, Target: &plan.Target{Version: version.V(3, 6, 16)}}}}
	if got := reachedBy(shown, "m1"); got != "etcd 3.6.16 on m1, on the way to etcd 3.7.5" {
		t.Errorf("got %q", got)
	}
}

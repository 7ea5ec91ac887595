package rollout

import (
	"strings"
	"testing"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/upgrade/oldinstaller"
	"theseus/internal/ops/upgrade/plan"
)

func TestWhichPlansAStaleLauncherStops(t *testing.T) {
	etcd, theseus := &plan.Target{Version: version.V3_5}, &plan.Target{Version: version.V3_7, Theseus: true}
	swap := func(from, to *plan.Target) plan.Step { return plan.Step{Kind: plan.Swap, Before: from, Target: to} }
	traps := []oldinstaller.Trap{{Member: "m1", Fatal: true, Why: "/etc/crontab runs 3.5", Fix: "edit line 2"}}
	for name, c := range map[string]struct {
		steps []plan.Step
		stops bool
	}{
		"to etcd":                 {[]plan.Step{swap(etcd, &plan.Target{Version: version.V3_6})}, true},
		"migration with a pin":    {[]plan.Step{{Kind: plan.Hold}, swap(etcd, theseus)}, false},
		"migration without a pin": {[]plan.Step{swap(etcd, theseus)}, true},
		"update of Theseus":       {[]plan.Step{swap(theseus, theseus)}, false},
	} {
		loss, stops := StaleLaunchers(plan.Plan{Steps: c.steps}, traps)
		if stops != c.stops || (stops && (!strings.Contains(loss.Why, "m1: /etc/crontab") || loss.Instead.String() != "edit line 2")) {
			t.Errorf("%s: got %t, %+v", name, stops, loss)
		}
	}
}

func TestOutcomeOfTrapsAfterARollback(t *testing.T) {
	stale := oldinstaller.Trap{Member: "a", Kind: oldinstaller.Script, Fatal: true}
	leftover := oldinstaller.Trap{Member: "a", Kind: oldinstaller.Leftover, Automatic: true}
	for _, c := range []struct {
		trap   oldinstaller.Trap
		member string
		want   outcome.Outcome
	}{
		{stale, "", outcome.Incomplete},
		{stale, "a", outcome.Incomplete},
		{stale, "b", outcome.Complete},
		{leftover, "", outcome.Incomplete},
		{leftover, "a", outcome.Complete},
		{oldinstaller.Trap{Member: "a", Kind: oldinstaller.Unknown}, "", outcome.Unknown},
		{oldinstaller.Trap{Member: "a", Kind: oldinstaller.CommandLine}, "", outcome.Complete},
	} {
		l := launchers{req: &request{rollingBack: true, member: c.member}, promise: &promise{}}
		shown := l.reportLaunchers([]oldinstaller.Trap{c.trap})
		if got := outcome.Of(l.promise.ending.Gaps...).Outcome; got != c.want || len(shown) != 1 {
			t.Errorf("%+v for %q: got %s and %d traps, want %s", c.trap, c.member, got, len(shown), c.want)
		}
	}
}

func TestOutcomeOfTraps(t *testing.T) {
	for _, c := range []struct {
		trap oldinstaller.Trap
		want outcome.Outcome
	}{
		{oldinstaller.Trap{Kind: oldinstaller.Launcher, Fatal: true}, outcome.Incomplete},
		{oldinstaller.Trap{Kind: oldinstaller.Leftover, Automatic: true}, outcome.Incomplete},
		{oldinstaller.Trap{Kind: oldinstaller.Unknown}, outcome.Unknown},
		{oldinstaller.Trap{Kind: oldinstaller.Managed}, outcome.Complete},
		{oldinstaller.Trap{Kind: oldinstaller.Kubeadm}, outcome.Incomplete},
	} {
		if got := outcome.Of(gapsOf([]oldinstaller.Trap{c.trap}, true, &request{})...).Outcome; got != c.want {
			t.Errorf("%+v: got %s, want %s", c.trap, got, c.want)
		}
	}
}

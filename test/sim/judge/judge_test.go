package judge

import (
	"go/build"
	"iter"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"theseus/internal/base/lists"
	"theseus/test/harness/tier"
	"theseus/test/sim/judge/model"
)

// cases yields every state of one member, one in so many of three, and some of five, each for all targets.
func cases(oneIn, ofFive int) iter.Seq[Case] {
	return func(yield func(Case) bool) {
		r := rand.New(rand.NewPCG(1, 1))
		states := slices.Collect(model.States(1))
		for s := range model.States(3) {
			if r.IntN(oneIn) == 0 {
				states = append(states, s)
			}
		}
		for range ofFive {
			states = append(states, model.Draw(r, 5))
		}
		for _, s := range states {
			for target := model.Old; target <= model.Newer; target++ {
				if !yield(Case{State: s, Target: target}) {
					return
				}
			}
		}
	}
}

// judgeAll runs cases on all cores, and each that arrives again with faults. It fails the test for a violation that is
// not tolerated.
func judgeAll(t *testing.T, all iter.Seq[Case], engine func(model.Version) Command, tolerated func(Case, Verdict) bool) {
	var mu sync.Mutex
	var runs, arrivals, failures int
	violations := map[Rule]int{}
	judge := func(c Case) Verdict {
		v := Run(c, engine(c.Target))
		mu.Lock()
		defer mu.Unlock()
		if runs++; v.Arrived {
			arrivals++
		}
		if v.Violated == "" {
			return v
		}
		if violations[v.Violated]++; !tolerated(c, v) {
			if failures++; failures <= 3 {
				t.Errorf("%s: %s\n%s", v.Violated, c, v.Transcript())
			}
		}
		return v
	}
	list, cores := slices.Collect(all), runtime.GOMAXPROCS(0)
	var wg sync.WaitGroup
	for core := range cores {
		wg.Go(func() {
			for i := core; i < len(list); i += cores {
				c := list[i]
				if v := judge(c); v.Arrived && v.Operations > 0 {
					c.Faults = DrawFaults(rand.New(rand.NewPCG(uint64(i), 3)), len(c.State.Hosts), v.Operations)
					judge(c)
				}
			}
		})
	}
	wg.Wait()
	t.Logf("%d cases, %d runs with the faults, %d arrivals, violations: %v", len(list), runs, arrivals, violations)
	if arrivals < runs/4 {
		t.Errorf("only %d of %d runs arrive", arrivals, runs)
	}
}

// TestRulesCanBeMet shows that the judge asks for nothing impossible.
func TestRulesCanBeMet(t *testing.T) {
	t.Parallel()
	all := cases(50, 500)
	if tier.Runs(tier.Long) {
		all = cases(1, 10_000)
	}
	judgeAll(t, all, func(to model.Version) Command { return reference{target: to}.command() }, func(Case, Verdict) bool { return false })
}

// TestPlans judges the plans of `theseus upgrade`.
func TestPlans(t *testing.T) {
	t.Parallel()
	all := cases(200, 100)
	if tier.Runs(tier.Long) {
		all = cases(1, 2_000)
	}
	judgeAll(t, all, upgradeByPlans, func(c Case, v Verdict) bool {
		// A known fault. Members are compared only while they serve, so not if their quorum needs an emptied one.
		hasValue := lists.Filter(c.State.Hosts, func(h model.Host) bool { return h.Data < model.Empty })
		uncompared := len(c.State.Hosts) == 5 && len(hasValue) == 2
		return v.Violated == DeadEnd || (v.Violated == SpreadValue && uncompared) // it gives no advice
	})
}

func TestFindsTheFaultsOf090(t *testing.T) {
	for f, want := range map[flaw]Rule{startsTogether: LostWrite, takesAnyNewest: SpreadValue, waitsForEach: WaitWithoutQuorum} {
		found := false
		for c := range cases(50, 0) {
			if found = Run(c, reference{target: c.Target, flaw: f}.command()).Violated == want; found {
				break
			}
		}
		if !found {
			t.Errorf("no %s by an engine that %s", want, f)
		}
	}
}

func TestRules(t *testing.T) {
	healthy := model.Host{Program: model.Program{Version: model.Old}, Started: true}
	observed := func(success bool, act func(*Session)) func(*Session) Ending {
		return func(s *Session) Ending {
			act(s)
			s.Observe()
			return Ending{Success: success}
		}
	}
	restart := func(s *Session) { s.Stop(0); s.Start(model.Only(0)) }
	stopTwo := func(s *Session) { s.Stop(0); s.Stop(1); s.Start(model.First(2)) }
	dropWrite := func(s *Session) { s.Stop(0); s.StopAll(); s.Rebuild(0, model.Old); s.Start(model.First(3)) }
	endless := func(s *Session) {
		for {
			restart(s)
		}
	}
	crash := []Fault{{Crash, 1, 1}}
	for name, c := range map[string]struct {
		Command
		faults []Fault
		want   Rule
	}{
		"a restart":                   {Command: Command{Run: observed(true, restart)}},
		"one that is killed":          {Command{Run: observed(true, restart)}, []Fault{{Kind: Kill, After: 1}}, ""},
		"an outage":                   {Command{Run: observed(true, stopTwo)}, nil, LostQuorum},
		"an accepted outage":          {Command: Command{Run: observed(true, stopTwo), AcceptsOutage: true}},
		"a stop after a crash":        {Command{Run: observed(false, func(s *Session) { s.Stop(0); s.Stop(2) })}, crash, LostQuorum},
		"giving up after a crash":     {Command{Run: observed(false, func(s *Session) { s.Stop(0) })}, crash, LostQuorum},
		"success beside a crash":      {Command{Run: observed(true, restart)}, crash, FalseSuccess},
		"success without a look":      {Command{Run: func(*Session) Ending { return Ending{Success: true} }}, nil, FalseSuccess},
		"failure at the goal":         {Command{Run: observed(false, restart)}, nil, FalseFailure},
		"a loss":                      {Command{Run: observed(true, dropWrite), AcceptsOutage: true}, nil, LostWrite},
		"success after a known loss":  {Command{Run: observed(true, dropWrite), AcceptsOutage: true, AcceptsLoss: true}, nil, FalseSuccess},
		"an accepted loss":            {Command: Command{Run: observed(false, dropWrite), AcceptsOutage: true, AcceptsLoss: true}},
		"a loop":                      {Command{Run: observed(true, endless)}, nil, Endless},
		"a member left down, unaided": {Command{Run: observed(false, func(s *Session) { s.Stop(0) })}, nil, DeadEnd},
	} {
		state := model.State{Version: model.Old, Hosts: []model.Host{healthy, healthy, healthy}}
		if v := Run(Case{state, model.Old, c.faults}, c.Command); v.Violated != c.want {
			t.Errorf("%s: got %q, want %q\n%s", name, v.Violated, c.want, v.Transcript())
		}
	}
}

func TestAdviceIsJudged(t *testing.T) {
	up, down := model.Host{Program: model.Program{Version: model.Old}, Started: true}, model.Host{Program: model.Program{Version: model.Old}}
	command := func(act func(*Session)) []Command {
		return []Command{{Run: func(s *Session) Ending { act(s); return Ending{Success: true} }}}
	}
	helps, harms := command(func(s *Session) { s.Start(model.Only(2)) }), command((*Session).StopAll)
	idles := command(func(*Session) {})
	for name, c := range map[string]struct {
		advice [][]Command
		want   Rule
	}{
		"one way helps":     {[][]Command{idles, helps}, ""},
		"no way helps":      {[][]Command{idles}, DeadEnd},
		"another way harms": {[][]Command{helps, harms}, LostQuorum},
	} {
		check := Command{Run: func(s *Session) Ending { return Ending{Success: s.Observe().Serves(2), Advice: c.advice} }}
		state := model.State{Version: model.Old, Hosts: []model.Host{up, up, down}}
		if v := Run(Case{State: state, Target: model.Old}, check); v.Violated != c.want {
			t.Errorf("%s: got %q, want %q\n%s", name, v.Violated, c.want, v.Transcript())
		}
	}
}

func TestStatesAreDistinct(t *testing.T) {
	// A member has 56 states, of which 16 have the third write. All come in two versions, and those also unsynced.
	multisets := func(n int) int { return n * (n + 1) * (n + 2) / 6 }
	seen := map[string]bool{}
	for s := range model.States(3) {
		seen[s.String()] = true
	}
	if want := 2 * (2*multisets(56) - multisets(40)); len(seen) != want {
		t.Errorf("%d states, want %d", len(seen), want)
	}
}

func TestSharesNoCodeWithTheEngine(t *testing.T) {
	for _, dir := range []string{".", "model"} {
		p, err := build.ImportDir(dir, 0)
		must(t, err)
		for _, path := range p.Imports {
			if strings.HasPrefix(path, "theseus/") && path != "theseus/test/sim/judge/model" {
				t.Errorf("package %s imports %s", p.Name, path)
			}
		}
	}
}

package opsim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"theseus/test/commands/clusterops"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
	"theseus/test/harness/tier"
)

// mishap is a fault that can be injected both into the model and into real processes.
type mishap struct {
	model Fault
	real  func(*clusterops.Cluster, *clusterops.Member) (repair func())
	hosts int
}

var mishaps = []mishap{
	{KillMember, killReal, 1},
	{AddBadFlag, addRealFlag(UnknownFlag), 1},
	{KillMember, killReal, 2},
	{AddForce, addRealFlag(ForceFlag), 1},
	{KillMember, killReal, 0},
}

func killReal(_ *clusterops.Cluster, m *clusterops.Member) func() {
	m.Kill()
	return m.Start
}

func addRealFlag(flag string) func(*clusterops.Cluster, *clusterops.Member) func() {
	return func(c *clusterops.Cluster, m *clusterops.Member) func() {
		before := m.Spec.Command
		m.Spec.Command = append(slices.Clone(before), flag)
		c.WriteInventory()
		return func() {
			m.Spec.Command = before
			c.WriteInventory()
		}
	}
}

// outcome is what can be seen of a command in both worlds.
type outcome struct {
	Args    []string
	Code    int
	Running []string
}

// sample is a run of the simulator in which the command is killed after a step, and a mishap follows.
type sample struct {
	mishap
	command, leader, step string
	victims               []string       // on which the mishap had an effect
	outcomes              []outcome      // of the commands after the kill
	repairs               map[string]int // the number of outcomes before each victim's repair
	voters                []string       // at the end; nil unless the last command has succeeded
}

// scenario returns the scenario that fills in s.
func (s *sample) scenario(p Program) Scenario {
	return Scenario{"sample", func(w *World) Script {
		w.Bootstrap(3, p)
		for _, h := range w.Hosts {
			h.Supervised = false
		}
		s.leader, s.repairs = w.Leader().Host.Name, map[string]int{}
		s.command = Pick(w, "restart", "restart", "replace m2", "replace m2", "remove m3")
		for range Pick(w, 0, 1, 2, 3, 4, 5, 6) {
			w.At(BetweenSteps, "", func(Point) {})
		}
		w.At(BetweenSteps, "", func(at Point) { s.inject(w, at) })
		return Script{Commands: []string{"cluster " + s.command}, NoFaults: true, Check: func(last *Process) {
			if leader := w.Leader(); last.Code == 0 && leader != nil {
				for _, m := range leader.State().Members {
					s.voters = append(s.voters, m.Name)
				}
			}
		}}
	}}
}

func (s *sample) inject(w *World, at Point) {
	s.step = strings.TrimPrefix(at.Name, "done ")
	at.Process.kill()
	for _, i := range w.rand.Perm(len(w.Hosts))[:s.hosts] {
		w.Inject(at, Fault{Name: s.model.Name, OnHost: func(h *Host) func() {
			repair := s.model.OnHost(h)
			if repair == nil {
				return nil
			}
			s.victims = append(s.victims, h.Name)
			return func() {
				s.repairs[h.Name] = len(s.outcomes)
				repair()
			}
		}}, w.Hosts[i])
	}
	for range 4 * maxAttempts {
		w.At(BetweenRuns, "", func(at Point) {
			if p := at.Process; p.Code != Killed {
				o := outcome{Args: withoutInventory(p.Args), Code: p.Code}
				for _, h := range without(w.Hosts, func(h *Host) bool { return h.Server == nil }) {
					o.Running = append(o.Running, h.Name)
				}
				s.outcomes = append(s.outcomes, o)
			}
		})
	}
}

func withoutInventory(args []string) []string {
	return without(args, func(arg string) bool { return arg == "-f" || arg == inventoryFile })
}

// replay repeats the sample on real processes.
func (s *sample) replay(t *testing.T, binary cluster.Binary) {
	c := clusterops.New(t, clusterops.Options{Binary: binary})
	if err := cluster.Eventually(t, func(ctx context.Context) error {
		_, err := c.Client(c.Leader()).MoveLeader(ctx, c.Member(s.leader).ID())
		return err
	}); err != nil {
		t.Fatal(err)
	}
	c.KillAfter(s.step, strings.Fields(s.command)...)
	repairs := map[string]func(){}
	for _, name := range s.victims {
		repairs[name] = s.real(c, c.Member(name))
	}
	repair := func(outcomes int) {
		for _, name := range s.victims {
			if s.repairs[name] == outcomes {
				repairs[name]()
			}
		}
	}
	for i, want := range s.outcomes {
		repair(i)
		got := outcome{Args: want.Args, Code: c.Theseus(want.Args...).Code}
		for _, m := range without(c.Members, func(m *clusterops.Member) bool { return !m.Running() }) {
			got.Running = append(got.Running, m.Name)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatalf("command %d after the kill (-model +real):\n%s", i+1, diff)
		}
	}
	if s.voters != nil && len(s.outcomes[len(s.outcomes)-1].Running) == len(s.voters) {
		c.Healthy(s.voters...)
	}
}

// TestModelAgreesWithRealProcesses repeats simulated runs on real members. Each command must end with the
// same exit code and the same members running.
func TestModelAgreesWithRealProcesses(t *testing.T) {
	short.SkipSlow(t)
	for seed := uint64(1); seed <= 20; seed++ {
		if !tier.Runs(tier.Long) && seed != 6 { // a run with etcd
			continue
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			program, binary := Theseus, cluster.Theseus(t)
			if seed%3 == 0 {
				program, binary = Etcd35, cluster.Etcd(t, "3.5")
			}
			var s *sample
			var r Result
			for try := seed; s == nil || s.step == ""; try += 1000 { // a short plan may lack the chosen step
				s = &sample{mishap: mishaps[seed%uint64(len(mishaps))]}
				r = run(t, s.scenario(program), try)
			}
			if t.Log("the model:\n", r.Transcript); r.Violation != nil {
				t.Fatal(r.Violation)
			}
			s.replay(t, binary)
		})
	}
}

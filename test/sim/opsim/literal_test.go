package opsim

import (
	"slices"
	"strings"
	"testing"

	"theseus/internal/base/advice"
)

// advised returns the advice to run a command line.
func advised(line string) advice.Next { return advice.Command(complete(strings.Fields(line))...) }

func byHand(task advice.Task, subjects ...string) advice.Next {
	return advice.Action(string(task)).As(task, subjects...)
}

// inTrouble begins with a command on three members, of which the last n have a trouble.
func inTrouble(first string, t trouble, n int, misprint func(*Process) advice.Next) Scenario {
	return Scenario{Name: t.Name, Setup: func(w *World) Script {
		w.Bootstrap(3, Theseus)
		w.EnableAuth()
		w.Inventory = withArchive
		w.TakeBackup()
		w.Write()
		return (&literal{w: w, misprint: misprint}).script(afterTrouble(first, t, n))
	}}
}

func afterTrouble(line string, t trouble, n int) func(*literal) errand {
	return func(l *literal) errand {
		l.befall(Point{Kind: BetweenRuns}, t, l.w.Hosts[3-n:3]...)
		return errand{first: line, goal: line}
	}
}

func TestLiteralOperatorNoticesBadAdvice(t *testing.T) {
	open := byHand(advice.OpenClientPort, "m3")
	replace := advised("cluster replace m3")
	idle := advised("cluster abandon")
	ifLost := advice.Whenf("if its data is lost, run %s", replace).If(advice.DataLost, "m3")
	for name, c := range map[string]struct {
		trouble trouble
		hosts   int
		next    advice.Next
		want    Rule // empty for good advice
	}{
		"right action":      {blockedClients, 1, open, ""},
		"true condition":    {lostDisk, 1, advice.Or(open, ifLost), ""},
		"false condition":   {blockedClients, 1, advice.Or(ifLost, open), ""},
		"needed recovery":   {lostDisk, 2, advised("cluster recover"), ""},
		"three commands":    {lostDisk, 1, advice.Steps(idle, idle, replace), ""},
		"four commands":     {lostDisk, 1, advice.Steps(idle, idle, idle, replace), LongWay},
		"no advice":         {blockedClients, 1, advice.Next{}, DeadEnd},
		"wrong action":      {blockedClients, 1, byHand(advice.OpenPeerNetwork, "m3"), DeadEnd},
		"wrong member":      {blockedClients, 1, byHand(advice.OpenClientPort, "m2"), DeadEnd},
		"no member":         {blockedClients, 1, byHand(advice.OpenClientPort), DeadEnd},
		"unreported cause":  {blockedClients, 1, byHand(advice.FixCause, "m3"), DeadEnd},
		"start a dead host": {deadHost, 1, byHand(advice.StartMember, "m3"), DeadEnd},
		"placeholder":       {lostDisk, 1, advised("cluster replace NAME"), DeadEnd},
		"unknown flag":      {lostDisk, 1, replace.With("--no-such-flag"), BadAdvice},
		"repetition":        {blockedClients, 1, advice.Retry, CircularAdvice},
		"detour":            {blockedClients, 1, idle, CircularAdvice},
		"needless recovery": {slowLogin, 1, advised("cluster recover"), HarmfulAdvice},
		"needless replace":  {blockedClients, 1, replace, HarmfulAdvice},
		"needless removal":  {lostDisk, 1, advised("cluster remove m3"), HarmfulAdvice},
		"end of the quorum": {stoppedMember, 1, byHand(advice.StopMember, "m2"), HarmfulAdvice},
		"older backup":      {lostDisk, 2, advised("cluster restore --exact"), LostWrite},
	} {
		t.Run(name, func(t *testing.T) {
			r := run(t, inTrouble(statusLine, c.trouble, c.hosts, func(*Process) advice.Next { return c.next }), 1)
			var got Rule
			if r.Violation != nil {
				got = r.Violation.Rule
			}
			if got != c.want {
				t.Fatalf("got %q, want %q:\n%s", got, c.want, r.Report())
			}
		})
	}
}

func TestAdviceMustPrintItsSubjects(t *testing.T) {
	next := advice.Steps(advice.Action("start it").As(advice.StartMember, "m3"), advice.Retry)
	for why, want := range map[string]string{"m3 is down": "", "a member is down": "m3"} {
		if got := unprinted(next, why+": "+next.String()); got != want {
			t.Errorf("after %q, got %q, want %q", why, got, want)
		}
	}
}

func TestPrintedAdviceEndsEachTrouble(t *testing.T) {
	for _, each := range slices.CompactFunc(slices.Clone(troubles), func(a, b trouble) bool { return a.Name == b.Name }) {
		for _, first := range []string{statusLine, "cluster restart"} {
			for hosts := 1; hosts <= 2; hosts++ {
				s := inTrouble(first, each, hosts, nil)
				if each.Name == lostCertificates.Name || each.Name == deadHost.Name { // they need a CA, or a spare host
					s.Setup = func(w *World) Script { return createdSite(w, afterTrouble(first, each, hosts)) }
				}
				if r := run(t, s, 1); r.Violation != nil {
					t.Error(r.Report())
				}
			}
		}
	}
}

func TestFailedRunSaysHowToReplaceALostHost(t *testing.T) {
	directed(t, func(w *World) Script {
		return createdSite(w, func(l *literal) errand {
			w.At(AfterAct, "stop m2", func(at Point) { l.befall(at, deadHost, w.Host("m2")) })
			return errand{first: "cluster restart", goal: "cluster restart"}
		})
	}, "the host of m2 cannot be read", "$ theseus cluster replace m2 --host m4")
}

func TestDestroyAfterTwoLostHosts(t *testing.T) {
	directed(t, func(w *World) Script {
		return createdSite(w, afterTrouble("cluster destroy test", deadHost, 2))
	}, "if they are all lost and the members are down, add --gone")
}

func TestHostIsLostDuringAStart(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Etcd35)
		return (&literal{w: w, allowance: 1}).script(func(l *literal) errand {
			w.At(AfterAct, "start m1", func(at Point) { l.befall(at, deadHost, w.Host("m2")) })
			return errand{before: "cluster stop", first: "cluster start", goal: "cluster start"}
		})
	}, "if its host is lost, start the others with")
}

func TestTopNamesAnInterruptedCommand(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Theseus)
		w.injectAt(AfterAct, "stop m2", KillCommand, "")
		return (&literal{w: w, allowance: 1}).script(func(*literal) errand {
			return errand{before: "cluster restart", first: statusLine, goal: statusLine}
		})
	}, "a command is unfinished", "cluster restart was last active")
}

package opsim

import (
	"strings"
	"testing"

	"theseus/internal/advice"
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
		return (&literal{w: w, misprint: misprint}).script(func(l *literal) errand {
			l.befall(Point{Kind: BetweenRuns}, t, w.Hosts[3-n:]...)
			return errand{first: first, goal: first}
		})
	}}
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
		"older backup":      {lostDisk, 2, advised("cluster restore"), LostWrite},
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

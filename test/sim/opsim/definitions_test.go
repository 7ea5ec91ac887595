package opsim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/test/harness/short"
)

// badDefinitions are the columns of TestBadDefinitions. Each is applied to m2 of three members.
var badDefinitions = []Fault{
	AddBadFlag, AddForce, MoveDataDir, StaleCopy, removeProgram, OlderProgram, ChangeScheme, RemoveTool, OldInventory,
}

var removeProgram = Fault{Name: "remove the program of", OnHost: func(h *Host) func() {
	image := h.Program.Image
	h.Images[image] = false
	return func() { h.Images[image] = true }
}}

// reaction is what a command does about a bad definition.
type reaction string

const (
	refuses  reaction = "refuse" // before it has stopped any member
	halts    reaction = "halt"   // it refuses when the turn of m2 comes
	skips    reaction = "skip"   // it succeeds, and its plan leaves m2 out
	succeeds reaction = "ok"     // the defect does not matter to it
	fails    reaction = "fail"   // after it has stopped or started m2
)

// commandCase is a row of TestBadDefinitions.
type commandCase struct {
	want    string // a reaction for each column
	line    string
	after   string          // a command that runs before the definition goes bad
	prepare func(*sequence) // may be nil
}

// TestBadDefinitions runs every command on every bad definition. Whatever the reaction, the invariants hold,
// and the command succeeds once the definition is corrected.
func TestBadDefinitions(t *testing.T) {
	short.SkipSlow(t)
	loseOthers := func(s *sequence) { lose(s.w.Host("m1"), s.w.Host("m3")) }
	for _, c := range []commandCase{
		// flag  force  empty  stale  absent older  scheme no tar unlisted
		{"refuse refuse refuse refuse refuse refuse refuse ok     skip  ", "cluster restart", "", nil},
		{"refuse refuse refuse refuse refuse refuse refuse ok     skip  ", "cluster restart --set log-level=warn", "", nil},
		{"refuse refuse refuse refuse refuse refuse refuse ok     refuse", "cluster stop", "", nil},
		{"skip   skip   skip   -      skip   skip   fail   ok     ok    ", "cluster start", "cluster stop", nil},
		{"ok     ok     ok     ok     ok     ok     ok     ok     ok    ", "cluster add m4", "", addHost},
		{"refuse refuse ok     ok     refuse refuse refuse refuse refuse", "cluster replace m2", "", nil},
		{"ok     ok     ok     ok     ok     ok     ok     ok     ok    ", "cluster remove m2", "", nil},
		{"refuse refuse refuse refuse refuse refuse refuse refuse -     ", "cluster recover", "", loseOthers},
		{"refuse refuse refuse refuse refuse refuse refuse refuse refuse", "cluster restore", "", nil},
		{"refuse refuse refuse refuse refuse refuse refuse refuse refuse", resetLine, "", forgetPassword},
		{"refuse refuse refuse refuse refuse refuse refuse ok     refuse", "cluster tls enable", "", nil},
		{"refuse refuse refuse refuse refuse refuse refuse ok     -     ", closePlainLine, "cluster tls enable", nil},
		{"ok     ok     ok     ok     ok     ok     ok     ok     refuse", "cluster tls renew", "", nil},
		{"refuse refuse refuse refuse refuse refuse refuse ok     refuse", "cluster tls rotate-ca peer", "", nil},
		{"refuse refuse refuse refuse ok     ok     refuse ok     refuse", "upgrade apply", "", nil},
		{"ok     ok     ok     ok     ok     refuse ok     ok     refuse", "upgrade finish", "upgrade apply", nil},
		{"refuse refuse refuse refuse ok     ok     refuse ok     refuse", "upgrade rollback", "upgrade apply", nil},
	} {
		t.Run(strings.Join(words(strings.Fields(c.line)), " "), func(t *testing.T) {
			for i, defect := range badDefinitions {
				t.Run(defect.Name, func(t *testing.T) {
					got, r := c.react(t, defect)
					if want := reaction(strings.Fields(c.want)[i]); r.Violation != nil || got != want {
						t.Errorf("got %s, want %s\n%s", got, want, r.Report())
					}
				})
			}
		})
	}
}

func addHost(s *sequence) { s.add() }

func forgetPassword(s *sequence) { s.w.losePassword() }

// scenario calls before when the command line is about to run.
func (c commandCase) scenario(name string, before func(*World)) Scenario {
	return Scenario{name, func(w *World) Script {
		w.URLsVary = slices.Contains([]string{c.line, c.after}, "cluster tls enable")
		w.PeerTLS = strings.HasPrefix(c.line, "cluster tls") && !w.URLsVary
		s := newSequence(w, 3, Etcd35)
		script, line := s.script(), c.line
		if c.after != "" {
			script.Commands = []string{c.after}
		}
		script.Next = func() (next string) {
			if next, line = line, ""; next == "" {
				return ""
			}
			if c.prepare != nil {
				c.prepare(s)
			}
			before(w)
			return next
		}
		return script
	}}
}

// react returns how the first attempt of the command ends.
func (c commandCase) react(t *testing.T, defect Fault) (got reaction, r Result) {
	r = run(t, c.scenario(t.Name(), func(w *World) {
		m2, began := w.Host("m2"), time.Now()
		if w.Inject(Point{Kind: BetweenRuns}, defect, m2) == nil {
			got = "-" // the defect does not apply
			return
		}
		stopped := func(h *Host) bool { return h.downAt.After(began) }
		w.At(BetweenRuns, "", func(at Point) {
			switch p := at.Process; {
			case p.ending == endDone && p.leavesOut(m2):
				got = skips
			case p.Code == 0:
				got = succeeds
			case stopped(m2) || (m2.Server != nil && !m2.upSince(began)):
				got = fails
			case slices.ContainsFunc(w.Hosts, stopped):
				got = halts
			default:
				got = refuses
			}
		})
	}), 1)
	return got, r
}

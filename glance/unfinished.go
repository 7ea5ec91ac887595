package glance

import (
	"encoding/json"
	"slices"
	"time"

	"theseus/internal/advice"
	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/journal"
)

// withUnfinished warns of a command that has not ended in the state directory of inv, which may be nil. The warning
// comes first, because that command may be why members are down, and others refuse until it has ended.
func (c Cluster) withUnfinished(inv *inventory.Inventory, file string) Cluster {
	p, found := unfinished(inv, file)
	if !found {
		return c
	}
	if journal.Locked(inv.FS(), inv.State) {
		p.Text = "a command is running"
		p.Advice = advice.Action("let it finish").As(advice.Wait)
	}
	p.Next = p.Advice.String()
	c.Problems = slices.Concat([]Problem{p}, c.Problems)
	c.Verdict += "; " + p.Text
	return c
}

// unfinished ignores a journal that cannot be read, which the next command reports.
func unfinished(inv *inventory.Inventory, file string) (Problem, bool) {
	p := Problem{Kind: CommandProblem, Who: theCluster, Text: "a command is unfinished", Warning: true}
	if inv == nil {
		return p, false
	}
	if run, found := frame.FindUnfinished(inv, file); found {
		p.Why = lastActive("cluster "+run.Command, run.Active)
		p.Advice = run.Next
		return p, true
	}
	// An upgrade stays open between its commands, so only a step without a result counts.
	records, _ := journal.Read[json.RawMessage](inv.FS(), inv.State)
	if len(records) == 0 {
		return p, false
	}
	last := records[len(records)-1]
	p.Why = lastActive("an upgrade", last.Time)
	p.Advice = advice.Stepsf("%s shows how to go on", advice.Command("upgrade", "status", "-f", file))
	return p, last.Kind == journal.Intent
}

func lastActive(what string, at time.Time) string {
	return what + " was last active " + span(time.Since(at)) + " ago"
}

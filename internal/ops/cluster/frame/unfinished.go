package frame

import (
	"time"

	"theseus/internal/advice"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/journal"
)

// Unfinished is a run that has begun and not ended.
type Unfinished struct {
	Command string
	Active  time.Time // of its last record
	Next    advice.Next
}

// FindUnfinished returns the unfinished run of the inventory in file, if one can be read. It takes no lock.
func FindUnfinished(inv *inventory.Inventory, file string) (Unfinished, bool) {
	c := call{env: &Env{Inventory: inv, File: file}}
	var err error
	if c.journal, err = journal.View[Plan, Step](inv.FS(), c.dir()); err != nil {
		return Unfinished{}, false
	}
	p, err := c.unfinished()
	if err != nil || p == nil || p.Cluster != inv.Cluster {
		return Unfinished{}, false
	}
	last := c.journal.Records[len(c.journal.Records)-1]
	return Unfinished{Command: p.Command, Active: last.Time, Next: c.env.resumeOrAbandon(*p)}, true
}

func (e *Env) resumeOrAbandon(p Plan) advice.Next {
	return advice.Orf("%s resumes it, %s gives it up", e.again(p), e.Command("abandon"))
}

package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/lookup"
	"theseus/internal/ops/backup/replay"
	"theseus/internal/ops/backup/undelete"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/observe/discover"
	"theseus/internal/ops/output/human"
)

func (c *call) setLeases(text string) error {
	c.leases = undelete.LeasePolicy(text)
	return c.leases.Validate()
}

func (c *call) checkUndelete() error {
	oneKey := len(c.args) == 1
	switch {
	case c.all && (oneKey || c.prefix != ""):
		return errors.New("--all cannot be combined with a KEY or --prefix")
	case oneKey && (c.prefix != "" || c.args[0] == ""):
		return errors.New("give either a KEY that is not empty, or --prefix")
	case !oneKey && c.prefix == "" && !c.all && c.saved == "":
		return errors.New("name one KEY, or give --prefix; for all keys, use --all")
	}
	return nil
}

func (c *call) undelete(ctx context.Context) (err error) {
	keys := replay.Keys{Prefix: []byte(c.prefix)}
	if len(c.args) == 1 {
		keys = replay.Keys{Prefix: []byte(c.args[0]), Exact: true}
	}
	if c.connection, err = c.client(ctx); err != nil {
		return err
	}
	return asRefusal(c.withFinder(ctx, keys, func(ctx context.Context, f *lookup.Finder) error {
		found, err := c.findKeys(ctx, f, keys)
		if err != nil {
			return err
		}
		c.warn(found.At)
		c.describe(&found)
		if later, routine := found.PassedOver(); !routine && c.leases != undelete.SkipLeases {
			if found.Perishable() { // it has the later keys too
				c.showSaved(c.save(ctx, &found))
			} else {
				c.showSaved(c.save(ctx, &later))
			}
			return ambiguousDeletion(&found, &later)
		}
		f.AddTTLs(ctx, &found)
		report := found.Report()
		partial := c.since == backup.Point{} && f.Recent(ctx, &found)
		if partial {
			report.Add(partialDeletion(&found))
		}
		saved := c.save(ctx, &found)
		n, err := c.writeBack(ctx, &found, f.Before(ctx, &found), report)
		if !partial {
			c.showEarlier(&found)
		}
		unwritten := n.Other + len(found.Later()) + len(found.DeletedAgain()) + n.Leases[undelete.LeaseReplaced]
		if err == nil && !c.dry && !partial && unwritten == 0 {
			err = c.removeSaved(ctx, &found, saved)
		} else {
			c.showSaved(saved)
		}
		if err != nil {
			return err
		}
		return c.finish(report)
	}))
}

// findKeys reads all values before anything is written.
func (c *call) findKeys(ctx context.Context, f *lookup.Finder, keys replay.Keys) (found lookup.Found, err error) {
	switch {
	case c.saved != "":
		return c.loadSaved(ctx, f, keys)
	case c.at != backup.Point{}:
		if found, err = f.At(ctx, c.at); err == nil {
			err = found.At.Older.Refusal()
		}
		absent := len(found.Keys) == 0 || found.Keys[0].Deleted
		if err == nil && keys.Exact && absent {
			err = fmt.Errorf("%s did not exist at revision %d: leave out the time or revision to restore its last value",
				human.Key(keys.Prefix), found.At.Revision)
		}
		return found, err
	case keys.Exact && c.since == backup.Point{}:
		return f.LastValue(ctx, true)
	}
	since, err := f.FirstRevision(ctx, c.since)
	if err != nil {
		return found, err
	}
	return f.Deleted(ctx, since)
}

// loadSaved applies the command line to a file of saved keys. It accepts the line that saved them.
func (c *call) loadSaved(ctx context.Context, f *lookup.Finder, keys replay.Keys) (lookup.Found, error) {
	found, err := c.shelves()[0].Load(ctx, c.saved)
	if err != nil {
		return found, err
	}
	searched := found.Deletion != lookup.Span{}
	if c.at != (backup.Point{}) && (searched || c.at.Revision != found.At.Revision) {
		return found, fmt.Errorf("%s was not saved for %s: leave out the time or revision", c.saved, c.at)
	}
	since, err := f.FirstRevision(ctx, c.since)
	if err != nil {
		return found, err
	}
	found.Keys = slices.DeleteFunc(found.Keys, func(k lookup.Key) bool { return !keys.Has(k.Key) })
	if since > 0 {
		found.SelectFirstSince(since)
	} else if keys.Exact {
		found.SelectSince(0)
	}
	if len(found.Selected()) == 0 {
		return found, fmt.Errorf("%s has no such keys: --all --since rev:1 --dry-run lists what it has", c.saved)
	}
	return found, nil
}

// shelves returns the places for saved values, the preferred one first: the inventory's state directory, which this
// user may not be able to write, and the user's own. There is at least one, though it may lack a directory.
func (c *call) shelves() (all []lookup.Shelf) {
	shelf := lookup.Shelf{Recipients: splitList(c.encryptTo), Identity: c.identity}
	if inv := c.conn.Inventory; inv != nil {
		shelf.Identity = cmp.Or(shelf.Identity, inv.Encryption.Identity)
		if c.encryptTo == "" {
			shelf.Recipients = inv.Encryption.Recipients
		}
		shelf.Dir = inv.State
	}
	if len(shelf.Recipients) == 0 {
		shelf.Recipients = nil // an empty list asks for encryption too
	}
	if shelf.Dir != "" && c.conn.Found == nil { // a discovered inventory is temporary
		all = append(all, shelf)
	}
	shelf.Dir, _ = discover.UserState() // save reports that there is none
	return append(all, shelf)
}

// save keeps values that only the cluster's history has, so that a later run does not depend on that. It returns
// the file's path, or "".
func (c *call) save(ctx context.Context, found *lookup.Found) string {
	if !found.Perishable() || len(found.Keys) == 0 {
		return ""
	}
	failure := errors.New("there is no state directory: set XDG_STATE_HOME")
	for _, shelf := range c.shelves() {
		if shelf.Dir == "" {
			continue
		}
		path, err := shelf.Save(ctx, found)
		if err == nil {
			return path
		}
		failure = err
	}
	fmt.Fprintf(c.stderr, "warning: the values could not be saved, and the next compaction removes them: %v\n", failure)
	return ""
}

// removeSaved ends a run that has written everything. It removes its own file, and those of earlier runs, such as a
// dry run, that have nothing more.
func (c *call) removeSaved(ctx context.Context, found *lookup.Found, own string) (err error) {
	done := lookup.Found{Keys: found.Selected()}
	if c.leases == undelete.SkipLeases {
		done.Keys = slices.DeleteFunc(done.Keys, func(k lookup.Key) bool { return k.Lease != 0 })
	}
	if own != "" {
		done, err = *found, os.Remove(own)
	}
	for _, shelf := range c.shelves() {
		shelf.Tidy(ctx, &done)
	}
	return err
}

// writeBack restores the selected keys, and prints the result.
func (c *call) writeBack(ctx context.Context, found *lookup.Found, at backup.Reached, report outcome.Report) (backup.Undeleted, error) {
	state := replay.State{}
	for _, k := range found.Selected() {
		state[string(k.Key)] = k.Entry
	}
	o := undelete.Options{Client: c.connection, Overwrite: c.overwrite, DryRun: c.dry, Leases: c.leases, TTLs: found.TTLs}
	n, err := backup.WriteBack(ctx, o, state)
	if n.Wrote {
		c.change.Begin()
	}
	n.At = at
	n.Earlier = len(found.Earlier())
	if err == nil {
		err = c.showUndeleted(&n, found, report)
	}
	c.showLeases(&n)
	c.showLater(found)
	return n, err
}

package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/upgrade/plan"
)

// resume returns the failure that a killed command was undoing. Otherwise it repeats the steps whose results may no
// longer hold, because the members may have run or ended since.
func (o outageLog) resume() error {
	if !o.unfinished() {
		return nil
	}
	var cause string
	if loadNote(o, recordAbandoned, &cause) && cause != "" {
		return earlierFailure(cause)
	}
	done := o.progress.Done
	again := []plan.Kind{plan.StartAll}
	switch unswapped := slices.ContainsFunc(o.swaps(), func(s plan.Step) bool { return !done[s.ID] }); {
	case !o.attempted(plan.Swap) && !o.attempted(plan.StartAll):
		again = append(again, plan.StopAll, plan.CopyAside, plan.Rebuild)
	case unswapped && !o.rebuilds(): // the switch of rebuilt data has its own check
		again = append(again, plan.StopAll, plan.CopyAside)
	}
	o.forget(ids(lists.Filter(o.route, func(s plan.Step) bool { return done[s.ID] && slices.Contains(again, s.Kind) })))
	return nil
}

// forget records that steps count as not begun.
func (o outageLog) forget(steps []string) {
	if len(steps) > 0 {
		o.note(record{Kind: journal.Redo, Redo: steps})
	}
}

// note appends a record, which takes effect in this process even if the journal cannot be written. The hosts then
// tell a later command what remains to be done.
func (o outageLog) note(rec record) {
	if o.journal.Append(rec) != nil {
		o.progress.Take(&rec)
	}
}

func (o outage) stopAll(ctx context.Context) (string, error) {
	first := !o.log.stopped()
	var ran []runningMember
	var err error
	if first && o.log.begin() == 0 && o.log.rebuilds() { // a rollback has done so before it asked
		err = o.examine(ctx, o.check.Observe(ctx), true)
	}
	views := o.check.Observe(ctx)
	if first && err == nil {
		ran, err = o.running(ctx, views)
	}
	if err == nil {
		err = cmp.Or(o.stillDown(ctx), context.Cause(ctx))
	}
	if first && err == nil {
		err = saveNote(o.log, recordRunning, ran)
	}
	if err != nil {
		return "", err
	}
	leader, _ := facts.Leader(views)
	return strings.Join(o.log.names, ", ") + " stopped", o.control.StopAll(ctx, o.log.names, leader.Name)
}

func (o outage) running(ctx context.Context, views []view) (all []runningMember, err error) {
	for _, h := range o.hosts.Some(ctx, survey.Flags, o.log.names) {
		if h.StateErr != nil {
			return nil, fmt.Errorf("%s: %w", h.Name, h.StateErr)
		}
		if v := facts.Named(views, h.Name); h.Active() || h.State.Running {
			all = append(all, runningMember{Name: h.Name, Healthy: facts.Fine(v), Revision: v.Revision})
		}
		o.dependents.Note(ctx, h.Name, o.host(h.Name))
	}
	return all, nil
}

// reached returns the highest revision that a member reported before the stop.
func (o outageLog) reached() (revision int64) {
	for _, m := range o.ranBefore() {
		revision = max(revision, m.Revision)
	}
	return revision
}

func (o outage) copyAside(ctx context.Context) (string, error) {
	o.show.Waiting("copying each member's data on its host")
	dirs, err := o.job().CopyAside(ctx)
	if noted := o.log.noteCopies(dirs); err != nil || noted != nil { // those that were made are named in any case
		return "", cmp.Or(err, noted)
	}
	had, err := o.readData(ctx)
	if err != nil {
		return "", err
	}
	return "copied the data of " + human.Count(len(dirs), "member"), saveNote(o.log, recordHad, had)
}

func (o outageLog) noteCopies(dirs map[string]string) error {
	if len(dirs) == 0 {
		return nil
	}
	var all []DataCopy
	for _, name := range o.names {
		if dirs[name] != "" {
			all = append(all, DataCopy{Member: name, Dir: dirs[name]})
		}
	}
	return saveNote(o, recordCopies, all)
}

func (o outage) rebuild(ctx context.Context) (string, error) {
	o.show.Waiting("copying and reading the members' data")
	up, err := o.job().Stage(ctx, o.log.reached())
	if err != nil {
		return "", err
	}
	for _, warning := range up.Warnings {
		o.show.Note("warning: %s", warning)
	}
	text := fmt.Sprintf("%s from %s at revision %d", human.Count(up.Keys, "key"), up.Source, up.Revision)
	return text, saveNote(o.log, recordStaged, up)
}

func (o outage) switchData(ctx context.Context) (string, error) {
	j := o.job()
	aside, err := j.Switch(ctx, o.log.staged())
	if err != nil {
		return "", err
	}
	dirs := map[string]string{}
	for _, name := range o.log.names { // a path that cannot be read now is no reason to undo the switch
		_ = o.hosts.WithData(ctx, name, func(dir hostdata.Dir) error {
			dirs[name] = dir.AsidePath(j.Label)
			return nil
		})
	}
	return fmt.Sprintf("the old data of %s is in %s; remove each member's when you no longer need it", o.log.names[0], aside),
		o.log.noteCopies(dirs)
}

func (o outage) startAll(ctx context.Context) (string, error) {
	o.show.Waiting("starting all members")
	members := o.log.planned()
	if o.log.rebuilds() {
		members = o.job().Switched(ctx)
	}
	err := o.startEach(ctx, members)
	for _, name := range o.log.planned() {
		if !slices.Contains(members, name) {
			err = errors.Join(err, fmt.Errorf("%s is not known to have the rebuilt data, so it was not started", name))
		}
	}
	return strings.Join(members, ", ") + " started", err
}

// startEach starts members, together unless that could lose a write.
func (o outage) startEach(ctx context.Context, members []string) error {
	clear(o.check.Compared)
	rules, unchecked := o.rules(ctx), !o.log.rebuilds() || o.log.resumed() // a cluster that served is not kept waiting twice
	return o.gate(o.logsThatCount(members)).StartEach(ctx, members, func(name string) error {
		if unchecked {
			if err := o.control.MayStart(ctx, rules, name); err != nil {
				return err
			}
		}
		_, err := o.control.Start(ctx, name)
		return o.control.WithLog(name, err)
	})
}

// resumed reports whether an earlier command has stopped the members.
func (o outageLog) resumed() bool {
	recs := o.journal.Records
	stop := slices.IndexFunc(recs, func(rec record) bool { return rec.Kind == recordRunning && rec.Step == o.id() })
	return stop >= 0 && slices.ContainsFunc(recs[stop:], func(rec record) bool { return rec.Kind == journal.Resume })
}

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"theseus/backup"
	"theseus/glance"
	"theseus/internal/health"
	"theseus/internal/v2check"
	"theseus/internal/v2client"
	"theseus/internal/v2tree"
	"theseus/upgrade/plan"
	"theseus/version"
)

// surveyV2 adds the use of the v2 API to the facts of the members that responded.
func surveyV2(ctx context.Context, inv *Inventory, f *plan.Facts) error {
	asked := map[string]*plan.Member{}
	for i := range f.Members {
		if m := &f.Members[i]; m.Err == "" && (m.Theseus != "" || m.Server.Less(version.V3_6)) {
			asked[m.Name] = m
		}
	}
	members, err := inv.V2Members(func(name string) bool { return asked[name] != nil })
	if err != nil {
		return err
	}
	for i, u := range v2check.Survey(ctx, members) {
		m := asked[members[i].Name]
		m.V2Keys = u.Keys > 0
		m.V2 = plan.V2Use{Served: u.Served, Keys: u.Keys, Auth: u.Auth, Complete: u.Complete, Watchers: u.Watchers, Requests: u.Requests, Rate: u.Rate, Denied: u.Denied}
		if u.Err != nil {
			m.V2.Err = glance.OneLine(u.Err)
		}
	}
	return nil
}

// touchServingV2 is touchV2 for the members that serve the v2 API, if the cluster uses it.
func touchServingV2(ctx context.Context, inv *Inventory, f plan.Facts) error {
	members, err := inv.V2Members(func(name string) bool {
		m := health.Named(f.Members, name)
		return m.V2.Served && !m.V2.Denied && m.Leader != 0
	})
	if err == nil && len(members) > 0 && f.V2InUse() {
		_, err = touchV2(ctx, members)
	}
	return err
}

// touchV2 runs the v2 canary at each member, and compares their v2 trees.
func touchV2(ctx context.Context, members []v2tree.Source) (*v2tree.Tree, error) {
	for _, m := range members {
		err := v2check.Touch(ctx, m.Client)
		switch {
		case errors.Is(err, v2client.ErrNotServed):
			return nil, fmt.Errorf("%s no longer serves the v2 API: set ETCD_ENABLE_V2=true for it, and use a release that has the API", m.Name)
		case v2client.Code(err) == v2client.CodeUnauthorized:
			return nil, fmt.Errorf("%s: %w: set v2.auth in the inventory to the root user of the v2 API", m.Name, err)
		case err != nil:
			return nil, fmt.Errorf("%s: %w", m.Name, err)
		}
	}
	var t *v2tree.Tree
	err := glance.Bounded(ctx, health.HashTimeout, func(ctx context.Context) (err error) {
		t, err = v2tree.CompareAll(ctx, members)
		return err
	})
	return t, err
}

// keepsV2 reports whether the plan requires a member to go on serving the v2 API.
func keepsV2(steps []plan.Step, name string) bool {
	return slices.ContainsFunc(steps, func(s plan.Step) bool { return s.V2 && s.Member == name })
}

// v2Tries is how often a health check runs its v2 part. An election fails the requests in flight.
const v2Tries = 3

// checkV2 is the v2 part of a health check. It returns the text to append to the check's result.
// During a rollback a failure is only reported, because the rollback may be what repairs it.
func checkV2(ctx context.Context, r *run, views []view) (string, error) {
	if r.o.wire != nil || !slices.ContainsFunc(r.steps, func(s plan.Step) bool { return s.V2 }) {
		return "", nil
	}
	members, err := r.o.Inventory.V2Members(func(name string) bool {
		return keepsV2(r.steps, name) && glance.Trouble(health.Named(views, name)) == ""
	})
	if err != nil || len(members) == 0 {
		return "", err
	}
	r.show.Waiting("testing the v2 API and comparing the v2 keys")
	for try := 1; ; try++ {
		t, err := touchV2(ctx, members)
		switch {
		case err == nil:
			return fmt.Sprintf(", v2 canary passed, v2 keys equal (%d)", len(t.Entries)), nil
		case try < v2Tries && ctx.Err() == nil:
			_ = health.Pause(ctx, health.PollEvery) // the next try sees the end of ctx
		case r.p.Back != nil:
			r.show.Note("the v2 check failed: %s", glance.OneLine(err))
			return ", v2 check failed", nil
		default:
			return "", err
		}
	}
}

// fitsV2 refuses to stop a member for an etcd that cannot open its v2 data. The plan's findings
// do not cover a rollback, or keys that were written after the plan was made.
func fitsV2(ctx context.Context, r *run, name string) error {
	steps := r.steps
	if r.p.Back != nil {
		steps = r.p.Back.Steps
	}
	next := slices.IndexFunc(steps, func(s plan.Step) bool { return s.Kind == plan.Swap && s.Member == name && !r.p.Done[s.ID] })
	if r.o.wire != nil || next < 0 || steps[next].Target == nil || !steps[next].Target.DropsV2() {
		return nil
	}
	members, err := r.o.Inventory.V2Members(func(n string) bool { return n == name })
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, health.HostTimeout)
	defer cancel()
	t, err := members[0].Read(ctx)
	if err == nil && !t.Empty() || v2client.Code(err) == v2client.CodeUnauthorized {
		return fmt.Errorf("%s has v2 data, which %s cannot keep: move it to v3 and remove it with theseus upgrade migrate-v2, or use etcd 3.5 or older", name, steps[next].Target)
	}
	return nil // a member that is down, or has no v2 API, shows no data
}

// startV2Load starts the background v2 client of a run. It returns nil if v2 is not in use.
func startV2Load(inv *Inventory, steps []plan.Step) *v2check.Load {
	members, err := inv.V2Members(func(name string) bool { return keepsV2(steps, name) })
	if err != nil || len(members) == 0 { // the first health check reports the error
		return nil
	}
	var clients []v2client.Client
	for _, m := range members {
		clients = append(clients, m.Client)
	}
	return v2check.StartLoad(clients)
}

// judgeV2 checks at the end of a rehearsal that the copy serves the backup's v2 keys and expires TTLs.
func (r *rehearsal) judgeV2(ctx context.Context) {
	if !r.facts.V2InUse() {
		return
	}
	members, err := r.s.inv.V2Members(func(name string) bool { return keepsV2(r.steps, name) })
	if err == nil && len(members) == 0 {
		r.unlike("the v2 API was not tested: the copy has no v2 keys, or does not serve them")
		return
	}
	var t *v2tree.Tree
	if err == nil {
		t, err = touchV2(ctx, members)
	}
	if err == nil {
		err = v2check.Expires(ctx, members[0].Client)
	}
	if err != nil {
		r.predict("v2", glance.OneLine(err), nil, "v2 clients would fail after the upgrade")
		return
	}
	r.res.V2 = fmt.Sprintf("canary passed, TTLs expire, %d keys and directories equal on %d members", len(t.Entries), len(members))
	if r.m.V2 == nil || r.o.WithLog { // the log is newer than the backup
		return
	}
	if r.m.V2.AuthLost {
		r.unlike("v2 authentication is off in the copy: etcd does not return the v2 passwords")
	}
	data, err := backup.ReadV2(ctx, r.o.Inventory.Backup.Archive, &r.m)
	var saved *v2tree.Tree
	if err == nil {
		saved, err = v2tree.Decode(data)
	}
	if err != nil {
		r.predict("v2", glance.OneLine(err), nil, "the v2 keys could not be compared with the backup")
	} else if d := v2tree.Differ(saved.Lasting(), t.Lasting()); d != "" {
		r.predict("v2", "the copy and the backup differ: "+d, nil, "the upgrade would change v2 data: do not upgrade")
	} else {
		r.res.V2 += ", and equal to the backup"
	}
}

// v2Cell is the row "v2 API" of check's table.
func v2Cell(_ plan.Facts, m plan.Member) string {
	switch u := m.V2; {
	case u.Denied:
		return "access denied"
	case u.Served:
		return fmt.Sprintf("%d keys, %.1f req/s, %d watchers", u.Keys, u.Rate, u.Watchers)
	case u.Keys > 0:
		return fmt.Sprintf("off, %d keys", u.Keys)
	}
	return ""
}

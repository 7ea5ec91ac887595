package backup

// This file has a backup compared with the members for which the operator has named no endpoint.

import (
	"context"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/sources"
)

// findUnnamed adds the other voters to the witnesses, if they can be reached.
func (t *taking) findUnnamed(ctx context.Context) {
	if t.o.Anonymous == nil {
		return
	}
	search := sources.Search{Source: t.o.Endpoint, Given: t.o.Witnesses, Known: t.o.Known, Identify: sources.ByWatch(t.o.Anonymous)}
	if etcd2, ok := t.o.Source.(*sources.Etcd2); ok {
		search.Identify = etcd2.Identify
	}
	t.unnamed = search.Unnamed(ctx, &t.m)
	reached := lists.Filter(t.unnamed, func(w manifest.Witness) bool { return w.Err == "" })
	t.o.Witnesses = slices.Concat(t.o.Witnesses, lists.Map(reached, func(w manifest.Witness) string { return w.Endpoint }))
}

// unnamedAt returns the witness that was found at an endpoint, or nil if the operator has named that endpoint.
func (t *taking) unnamedAt(endpoint string) *manifest.Witness {
	i := slices.IndexFunc(t.unnamed, func(w manifest.Witness) bool { return w.Endpoint == endpoint && (w.Err == "" || w.Differs) })
	if i < 0 {
		return nil
	}
	return &t.unnamed[i]
}

// tolerates notes that a member's data is not that of the backup, and reports whether the backup is kept. It is if
// the operator has not named that member, so that a cluster whose members differ can be saved one member at a time.
func (t *taking) tolerates(endpoint string) bool {
	w := t.unnamedAt(endpoint)
	if w != nil {
		w.Differs, w.Err = true, "its data differs"
	}
	return w != nil
}

// recordUnnamed completes the manifest's witnesses with what is known of the unnamed members.
func (t *taking) recordUnnamed() {
	for i, w := range t.m.Witnesses {
		if found := t.unnamedAt(w.Endpoint); found != nil && found.Differs {
			t.m.Witnesses[i] = *found
		} else if found != nil {
			t.m.Witnesses[i].Name = found.Name
		}
	}
	unreached := func(w manifest.Witness) bool { return w.Err != "" && !w.Differs }
	t.m.Witnesses = append(t.m.Witnesses, lists.Filter(t.unnamed, unreached)...)
}

package members

import (
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/data/swap"
	"theseus/internal/storage/storehash"
)

// keptData names the members whose restart or promotion is not followed by a comparison, if this process has made one
// before. That has read a large etcd's database file, which is the file that it then runs on. The check that ends the
// run reads the restarted ones again. The zero value is empty.
type keptData struct{ members map[string]incarnation }

// incarnation is what must stay the same about such a member.
type incarnation struct {
	id      uint64
	release facts.Release
}

func incarnationOf(v facts.Member) incarnation { return incarnation{v.ID, facts.ReleaseOf(v)} }

// note records a member that responds.
func (k *keptData) note(v facts.Member) {
	if k.members == nil {
		k.members = map[string]incarnation{}
	}
	if v.Err == "" && !v.Server.IsZero() {
		k.members[v.Name] = incarnationOf(v)
	}
}

// stopping records a healthy member that is about to restart from d, if that changes neither its data directory nor
// a setting.
func (k *keptData) stopping(v facts.Member, d definition, restart MemberRestart) {
	plain := restart.Name == v.Name && len(restart.Changes) == 0
	if plain && facts.Fine(v) && d.State.DataDir != "" && !swap.RunsElsewhere(d) {
		k.note(v)
	}
}

func (k *keptData) forget(name string) { delete(k.members, name) }

// covers reports whether a member needs no new comparison. One that can hash its own data always gets one.
func (k *keptData) covers(v facts.Member) bool {
	was, ok := k.members[v.Name]
	return ok && was == incarnationOf(v) && storehash.Stalls(v)
}

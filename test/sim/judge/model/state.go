package model

// This file describes and enumerates the states in which a command may find a cluster.

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
)

// Data is what has become of a member's data directory. The cluster has acknowledged three writes.
type Data uint8

// The kinds of data.
const (
	Current Data = iota
	Changed      // Current, but its first key has a value that no other member has
	Behind       // it lacks the third write
	OldCopy      // it has only the first
	Empty        // it was bootstrapped again, and has never had a leader
	Foreign      // of another cluster, in which it is the only member
	Gone
)

func (d Data) String() string {
	return [...]string{"current", "changed", "behind", "old-copy", "empty", "foreign", "gone"}[d]
}

// Host describes one member.
type Host struct {
	Data    Data
	Program Program
	Started bool // it may have exited since
}

// State describes a cluster.
type State struct {
	Version Version // of its data
	Hosts   []Host  // in the order in which they were started
	// Unsynced says that no disk knows the third write to be committed. Raft does not sync the commit index.
	Unsynced bool
}

// Home is the cluster whose data the members should have.
const Home ClusterID = 0

// Right is the value that the client gave the first key.
const Right Value = 1

// historyTerm is higher than the terms which members reach that are bootstrapped again. With equal terms, Raft would
// take different entries for the same.
const historyTerm = 100

func (s State) String() string {
	words := []string{"version-" + s.Version.String()}
	if s.Unsynced {
		words = append(words, "unsynced")
	}
	for _, h := range s.Hosts {
		word := fmt.Sprintf("%s,%s", h.Data, h.Program)
		if h.Started {
			word += ",started"
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

// Stopped returns the cluster before any member has started.
func (s State) Stopped() Cluster {
	found := func(id ClusterID, voters Set) Log {
		return Log{{Cluster: id, Term: 1, Voters: voters}}.
			with(historyTerm, func(e *Entry) { e.Version, e.Announced = s.Version, voters }).
			with(historyTerm, write).with(historyTerm, write).with(historyTerm, write)
	}
	disk := func(l Log, v Value) Disk {
		return Disk{Log: slices.Clip(l), Commit: l.Last().Index, Term: l.Last().Term, Value: v}
	}
	history := found(Home, First(len(s.Hosts)))
	c := Cluster{birth: history[0]}
	for i, h := range s.Hosts {
		m, own := Member{Program: h.Program}, Right+1+Value(i)
		switch h.Data {
		case Current:
			m.Disk = disk(history, Right)
		case Changed:
			m.Disk = disk(history, own)
		case Behind:
			m.Disk = disk(history[:len(history)-1], Right)
		case OldCopy:
			m.Disk = disk(history[:len(history)-2], Right)
		case Empty:
			m.Disk = disk(history[:1], 0)
		case Foreign:
			m.Disk = disk(found(Home+1+ClusterID(i), Only(i)), own)
		}
		if s.Unsynced && h.Data <= Changed {
			m.Commit--
		}
		c.Members = append(c.Members, m)
	}
	return c
}

// Cluster returns the cluster once its members have started.
func (s State) Cluster() Cluster {
	c := s.Stopped()
	for i, h := range s.Hosts {
		if h.Started {
			c.Start(i)
		}
	}
	return c
}

// hosts are all that there are, with the newest data first.
var hosts = func() (all []Host) {
	for data := range Gone + 1 {
		for _, p := range []Program{{Version: Old}, {Version: New}, {Version: Newer}, {Version: New, Crashes: true}} {
			all = append(all, Host{data, p, true}, Host{data, p, false})
		}
	}
	return all
}()

// States yields every state of a cluster of some size, up to the order of its members.
func States(size int) iter.Seq[State] {
	var choose func(chosen []Host, from int, yield func(State) bool) bool
	choose = func(chosen []Host, from int, yield func(State) bool) bool {
		if len(chosen) == size {
			hasThird := chosen[0].Data <= Changed
			return yield(State{Old, chosen, false}) && yield(State{New, chosen, false}) &&
				(!hasThird || (yield(State{Old, chosen, true}) && yield(State{New, chosen, true})))
		}
		for i := from; i < len(hosts); i++ {
			if !choose(append(slices.Clip(chosen), hosts[i]), i, yield) {
				return false
			}
		}
		return true
	}
	return func(yield func(State) bool) { choose(nil, 0, yield) }
}

// Draw returns a random state, with its members in any order. About half of them have nothing wrong with their data,
// and half nothing with their program, because few uniformly drawn clusters would get far.
func Draw(r *rand.Rand, size int) State {
	s := State{Version: Old + Version(r.IntN(2)), Unsynced: r.IntN(2) == 0}
	for range size {
		h := hosts[r.IntN(len(hosts))]
		if r.IntN(2) == 0 {
			h.Data = Current
		}
		if r.IntN(2) == 0 {
			h.Program, h.Started = Program{Version: s.Version}, r.IntN(4) > 0
		}
		s.Hosts = append(s.Hosts, h)
	}
	return s
}

package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// savedStore is the JSON in a Raft snapshot, as far as Theseus reads it.
type savedStore struct {
	Root         *savedNode
	CurrentIndex uint64
	WatcherHub   struct{ EventHistory struct{ Queue savedQueue } }
	Theseus      *savedFlags // present if the store was used; etcd ignores it
}

type savedFlags struct{ Inherited bool }

type savedNode struct {
	CreatedIndex, ModifiedIndex uint64
	ExpireTime                  string
	Value                       string
	Children                    map[string]*savedNode // null for a key
	Exact                       bool                  // etcd ignores it
}

type savedQueue struct{ Events []*savedEvent }

type savedEvent struct {
	Action         string
	Node, PrevNode *savedEventNode
	Refresh        bool
}

type savedEventNode struct {
	Key, Value                  string
	Dir                         bool
	Expiration                  time.Time
	TTL                         int64
	ModifiedIndex, CreatedIndex uint64
}

// Parse reads the JSON of a Raft snapshot of any etcd or Theseus release.
func Parse(data []byte) (*Store, error) {
	var saved savedStore
	if err := json.Unmarshal(protect(data), &saved); err != nil {
		return nil, fmt.Errorf("decode v2 store: %w", err)
	}
	if saved.Root == nil || saved.Root.Children == nil {
		return nil, errors.New("decode v2 store: no root directory")
	}
	if saved.CurrentIndex > math.MaxInt64 {
		return nil, fmt.Errorf("decode v2 store: impossible index %d", saved.CurrentIndex)
	}
	s := New()
	s.index = saved.CurrentIndex
	if keys := saved.Root.Children[KeysDir[1:]]; keys != nil {
		s.unlink(s.root.children[KeysDir[1:]], nil)
		keys.ExpireTime = ""
	}
	s.load(s.root, saved.Root)
	s.history = saved.WatcherHub.EventHistory.Queue.history(s.index)
	s.used.Store(saved.Theseus != nil || len(s.history.events) > 0 || s.HasUserContent())
	s.inherited.Store(saved.Theseus != nil && saved.Theseus.Inherited)
	if !s.Used() {
		s.history.floor = 1 // there was no event that a watcher could miss
	}
	s.history.trim(s.index)
	return s, nil
}

// load copies a directory's children, but for those that no request could have made.
func (s *Store) load(dir *node, saved *savedNode) {
	for name, child := range saved.Children {
		if child == nil || name == "" || name == "." || name == ".." || strings.Contains(name, "/") {
			continue
		}
		n := &node{
			path: path.Join(dir.path, unprotect(name)), value: unprotect(child.Value), exact: child.Exact,
			created: child.CreatedIndex, modified: child.ModifiedIndex,
		}
		if at, err := time.Parse(time.RFC3339Nano, child.ExpireTime); err == nil {
			n.expires = nanosOf(at)
		}
		if child.Children != nil {
			n.children = make(map[string]*node, len(child.Children))
		}
		s.link(dir, n)
		s.load(n, child)
	}
}

// nanosOf turns the zero time, and any other that a request cannot carry, into "never".
func nanosOf(t time.Time) int64 {
	if t.Before(time.Unix(0, math.MinInt64)) || t.After(time.Unix(0, math.MaxInt64)) {
		return 0
	}
	return t.UnixNano()
}

// history takes the events that lead up to index without a gap.
func (q *savedQueue) history(index uint64) history {
	byIndex := map[uint64]*savedEvent{}
	for _, e := range q.Events {
		if e != nil && e.Node != nil && slices.Contains(actionNames[Set:], e.Action) {
			byIndex[e.Node.ModifiedIndex] = e
		}
	}
	h := history{floor: index + 1}
	for at := index; at > 0 && byIndex[at] != nil; at-- {
		h.floor = at
		if saved := byIndex[at]; !within(saved.Node.Key, ClusterDir) {
			e := &Event{Action: Action(slices.Index(actionNames[:], saved.Action)), Refresh: saved.Refresh, Node: saved.Node.node(), PrevNode: saved.PrevNode.node()}
			h.events, h.bytes = append(h.events, e), h.bytes+e.size()
		}
	}
	slices.Reverse(h.events)
	return h
}

func (n *savedEventNode) node() Node {
	if n == nil {
		return Node{}
	}
	return Node{
		Path: unprotect(n.Key), Value: unprotect(n.Value), Dir: n.Dir, Expires: nanosOf(n.Expiration), TTL: n.TTL,
		CreatedIndex: n.CreatedIndex, ModifiedIndex: n.ModifiedIndex,
	}
}

// Snapshot returns the JSON for a Raft snapshot. cluster, unless nil, replaces /0; it holds clean
// paths below /0, and no key lies below another. A store that was never used has no history in it.
func (s *Store) Snapshot(cluster []Node) []byte {
	s.mu.RLock()
	defer s.mu.RUnlock()
	root := *s.root
	if cluster != nil {
		scratch := New()
		for _, n := range cluster {
			scratch.insert(n)
		}
		root.children = maps.Clone(root.children)
		if root.children[ClusterDir[1:]] = scratch.root.children[ClusterDir[1:]]; len(cluster) == 0 {
			delete(root.children, ClusterDir[1:])
		}
	}
	size := s.bytes.Load()
	if s.Used() {
		size += s.history.bytes + 256*HistoryEvents + size/8 // enough, so that a large buffer is not copied
	}
	b := root.appendSaved(append(make([]byte, 0, size), `{"Root":`...))
	b = append(strconv.AppendUint(append(b, `,"CurrentIndex":`...), s.index, 10), `,"CurrentVersion":2`...)
	if s.Used() {
		b = s.appendHistory(append(b, `,"WatcherHub":{"EventHistory":`...))
		b = fmt.Appendf(b, `},"Theseus":{"Inherited":%t}`, s.Inherited())
	}
	return append(b, '}')
}

func (n *node) appendSaved(b []byte) []byte {
	b = appendSavedString(append(b, `{"Path":`...), n.path)
	b = strconv.AppendUint(append(b, `,"CreatedIndex":`...), n.created, 10)
	b = strconv.AppendUint(append(b, `,"ModifiedIndex":`...), n.modified, 10)
	b = appendTime(append(b, `,"ExpireTime":`...), n.expires)
	b = appendSavedString(append(b, `,"Value":`...), n.value)
	if n.savedExact() {
		b = append(b, `,"Exact":true`...)
	}
	if !n.isDir() {
		return append(b, `,"Children":null}`...)
	}
	b = append(b, `,"Children":{`...)
	for i, name := range n.names() {
		if i > 0 {
			b = append(b, ',')
		}
		b = n.children[name].appendSaved(append(appendSavedString(b, name), ':'))
	}
	return append(b, "}}"...)
}

// appendHistory writes etcd's ring, in which an event's position gives its index. So each change of
// the membership gets an event too, which no watcher matches.
func (s *Store) appendHistory(b []byte) []byte {
	b = append(b, `{"Queue":{"Events":[`...)
	events, size := s.history.events, s.index+1-s.history.floor
	for i := range uint64(HistoryEvents) {
		switch at := s.history.floor + i; {
		case i >= size:
			b = append(b, "null"...)
		case len(events) > 0 && events[0].Index() == at:
			b, events = events[0].appendSaved(b), events[1:]
		default:
			b = (&Event{Action: Set, Node: Node{Path: ClusterDir, Dir: true, ModifiedIndex: at}}).appendSaved(b)
		}
		b = append(b, ',')
	}
	return fmt.Appendf(b[:len(b)-1], `],"Size":%d,"Front":0,"Back":%d,"Capacity":%d},"StartIndex":%d,"LastIndex":%d}`,
		size, size%HistoryEvents, HistoryEvents, s.history.floor, s.index)
}

// appendSaved omits no field, because etcd decodes a received snapshot over the events that it has.
func (e *Event) appendSaved(b []byte) []byte {
	b = fmt.Appendf(b, `{"action":"%s","refresh":%t,"node":`, e.Action, e.Refresh)
	b = append(e.Node.appendSaved(b, !e.Action.Removes()), `,"prevNode":`...)
	return append(e.PrevNode.appendSaved(b, true), '}')
}

func (n *Node) appendSaved(b []byte, withValue bool) []byte {
	if n.Path == "" {
		return append(b, "null"...)
	}
	b = append(appendSavedString(append(b, `{"key":`...), n.Path), `,"value":`...)
	if withValue && !n.Dir {
		b = appendSavedString(b, n.Value)
	} else {
		b = append(b, "null"...)
	}
	if b = append(b, `,"expiration":`...); n.Expires != 0 {
		b = appendTime(b, n.Expires)
	} else {
		b = append(b, "null"...)
	}
	return fmt.Appendf(b, `,"dir":%t,"ttl":%d,"modifiedIndex":%d,"createdIndex":%d}`, n.Dir, n.TTL, n.ModifiedIndex, n.CreatedIndex)
}

// Entries returns the node at dir and all below it, hidden ones included. A directory comes before
// its contents, which are sorted by name.
func (s *Store) Entries(dir string) []Node {
	s.mu.RLock()
	defer s.mu.RUnlock()
	n, rest := s.descend(Clean(dir))
	if rest != "" {
		return nil
	}
	return n.appendEntries(nil)
}

func (n *node) appendEntries(all []Node) []Node {
	e := n.view(0)
	e.Exact = n.savedExact()
	all = append(all, e)
	for _, name := range n.names() {
		all = n.children[name].appendEntries(all)
	}
	return all
}

// FromEntries builds a store without a history. A directory that is listed must come before its
// contents; the others are made as needed.
func FromEntries(index uint64, entries []Node) (*Store, error) {
	s := New()
	for _, e := range entries {
		e.Path = Clean(e.Path)
		switch at, rest := s.descend(e.Path); {
		case e.Dir && (e.Path == "/" || e.Path == KeysDir):
		case rest == "" || !at.isDir():
			return nil, fmt.Errorf("build v2 store: %q conflicts with the earlier entry %q", e.Path, at.path)
		case e.ModifiedIndex > index:
			return nil, fmt.Errorf("build v2 store: %q was modified at index %d, after the store's index %d", e.Path, e.ModifiedIndex, index)
		default:
			s.insert(e)
		}
	}
	s.index, s.history.floor = index, index+1
	s.used.Store(s.HasUserContent())
	return s, nil
}

func (s *Store) insert(e Node) {
	n := &node{path: e.Path, value: e.Value, created: e.CreatedIndex, modified: e.ModifiedIndex, expires: e.Expires, exact: e.Exact}
	if e.Dir {
		n.value, n.children = "", map[string]*node{}
	}
	s.link(s.makeParents(e.Path, e.CreatedIndex, e.Exact), n)
}

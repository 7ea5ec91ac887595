// Package store is the store behind etcd's v2 API: a tree of keys and directories with
// one index that counts every change, TTLs, and a history of the latest events for watches.
//
// The tree has three parts: /0 is the membership, /1 ([KeysDir]) holds the keys of users, and
// /2 ([AuthDir]) holds v2 users and roles. All paths in this package are full paths; only the
// JSON for clients drops the /1. Names and values are bytes, and need not be UTF-8.
//
// A [Store] is a deterministic state machine. One goroutine gives it the committed requests
// through [Store.Apply], and any goroutine may read. Keys expire only when a SYNC request brings
// the leader's time. As in etcd, the store is durable as the JSON in a Raft snapshot
// ([Store.Snapshot], [Parse]) plus the log after it.
//
// A [Hub] holds what is local to one member and outlives a received snapshot: watchers and
// request counters.
//
// Apply never refuses a request for its size, because etcd members apply the same log. The
// proposer bounds the store with [Store.Admit].
package store

// Package rules describes how etcd releases differ when they apply the same log entry.
//
// Every difference is a [Rule] that some release introduced. The table in table.go
// names those releases. The state machine asks [Rule.In] to apply an entry
// as the etcd members of its cluster do, and "upgrade check" asks [Disagreements] whether
// those members would differ among themselves. [TooNew] identifies a release that the table
// does not cover.
//
// A [Refusal] is a request that older releases serve and Theseus does not. "upgrade check" lists
// the [Losses] of an upgrade, and a member asks [Record.Keeps] which of them it still serves.
//
// A [Record] says which releases the etcd members of a cluster run. It travels through the
// Raft log, so that every Theseus member switches rules at the same index and a replay gives
// the same result.
//
// The package is pure: it does no I/O and keeps no state.
package rules

// Package swap replaces the data of a cluster whose members are all stopped, and then verifies the result or puts the
// old data back. `cluster recover`, `restore` and `reset-password` use it, and so does an upgrade with an outage.
//
// The caller chooses the source, and keeps the journal. [Read] copies the members' data to the operator's machine, and
// [Swap.Stage] builds the new data and uploads it.
// [Swap.Activate] gives a member its new data, and [SameAsSource] verifies the started cluster. [Swap.PutBack] deletes
// the new data, so [MayPutBack] decides for every command when that is allowed.
//
// The hosts record how far a swap has come, so every operation can be repeated after a kill. rule.go does no I/O.
package swap

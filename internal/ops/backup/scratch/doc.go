// Package scratch manages the temporary files of the backup tools: the free space that they may use,
// copies of snapshots, and the store that a snapshot is restored to for verification.
package scratch

// Package replay applies archived changes to the snapshot of a full backup.
//
// Most changes of a busy cluster are overwritten and compacted within minutes, so a [Writer] does not put
// them into the database. It appends them to a temporary file, the spool. Whenever that has doubled, the
// records that a compaction has removed are dropped from it. At the end the rest is appended to the
// database, in order. The archive is read once, the disk holds about twice what the cluster held, and
// memory grows with the number of records but not with their size.
package replay

// Package faults runs clients against a cluster of real processes during a seeded
// sequence of faults (kill -9, SIGSTOP, partitions, forced snapshots), and checks their
// history with test/harness/history.
//
// With THESEUS_FAULTS_BINARY=3.7 the same tests run against real etcd, as a check on the
// tests themselves.
package faults

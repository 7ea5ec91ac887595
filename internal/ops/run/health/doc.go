// Package health checks a running cluster before and after a member is stopped.
//
// A [Checker] builds on the queries of package probe.
// It waits until the members are healthy and have caught up, compares their data, checks that
// a quorum remains without a member, transfers leadership, and awaits a member that package control
// has started. Every wait is bounded by the inventory's limits, and every action may be repeated after a crash.
package health

// Package cluster starts clusters of real processes for tests: Theseus, any etcd release
// that test/harness/peers has built, or a mix. Members use their own loopback addresses
// and keep their data in the test's temporary directory.
//
// New returns members that can be stopped, killed, paused, partitioned and restarted with
// another binary. The test's cleanup ends them by process id. The Wait functions poll the
// members, and give up shortly before the test's deadline.
package cluster

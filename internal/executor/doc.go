// Package executor holds what the executors of package [theseus/upgrade/host] share: how a
// member's command line, variables and start script are read.
package executor

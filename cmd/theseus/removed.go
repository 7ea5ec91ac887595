package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	"theseus/config"
	"theseus/internal/removal"
)

// endRemoved returns the exit code of a member that is no longer in its cluster, so that it stays stopped.
// cause is the error with which it has ended.
func endRemoved(cfg *config.Config, cause error, signals <-chan os.Signal) int {
	fmt.Fprintf(os.Stderr, "theseus: the member has been permanently removed from the cluster "+
		"and cannot reuse its data directory %s; %s\n", cfg.ResolvedDataDir(), removal.Advice(cfg.Name))
	// Under Type=notify, even an exit with 0 is a failure unless READY=1 came first.
	if err := notify("READY=1\nSTATUS=removed from its cluster"); err != nil {
		fmt.Fprintln(os.Stderr, "theseus: notify systemd:", err)
	}
	if removal.Looping(cfg.ResolvedDataDir(), time.Now()) {
		return idle(cfg.ResolvedDataDir(), signals)
	}
	underSystemd := os.Getenv("NOTIFY_SOCKET") != "" || os.Getenv("INVOCATION_ID") != ""
	if underSystemd || errors.As(cause, new(removedError)) {
		return 0
	}
	return 1 // it has refused to start
}

// idle ends the restart loop of a supervisor that no exit code stops, such as a unit with Restart=always. It
// returns at a signal, or when the data is gone and the next start may succeed.
func idle(dataDir string, signals <-chan os.Signal) int {
	fmt.Fprintln(os.Stderr, "theseus: the removed member keeps being restarted, "+
		"so this process now waits, with its ports and data closed, until it is stopped")
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for removal.Marked(dataDir) {
		select {
		case <-signals:
			return 0
		case <-tick.C:
		}
	}
	return 0
}

package main

import (
	"fmt"
	"os"

	"theseus/test/tools/results"
)

// reportSkips says which of etcd's tests skipped themselves and why, and adds them to the
// summary of a command that runs this one.
func reportSkips(all []result) {
	var skips []results.Test
	for _, r := range all {
		if r.outcome == skipped {
			skips = append(skips, results.Test{Package: "etcd", Name: r.name, Outcome: results.Skipped, Reason: r.cause})
		}
	}
	fmt.Printf("\n%d of etcd's tests skipped\n%s", len(skips), results.SkipReasons(skips))
	if err := results.Save(skips); err != nil {
		fmt.Fprintln(os.Stderr, "suite:", err)
	}
}

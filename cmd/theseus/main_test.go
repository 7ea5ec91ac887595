package main

import (
	"strings"
	"testing"
)

// TestMeant types commands with a slip of the pen.
func TestMeant(t *testing.T) {
	for line, want := range map[string]string{
		"explian":          "did you mean explain?",
		"restore":          "'theseus cluster restore'",
		"rollback":         "did you mean 'theseus upgrade rollback'?",
		"status":           "did you mean 'theseus top' or 'theseus upgrade status'?",
		"cluster status":   "did you mean 'theseus top'",
		"cluster renew":    "did you mean 'theseus cluster tls renew'?",
		"backup save":      "did you mean 'theseus backup take'?",
		"update":           "'theseus upgrade'",
		"put":              "did you mean 'theseus ctl put'?",
		"server":           "did you mean serve?",
		"backup retsore":   "did you mean restore?",
		"upgrade pln":      "did you mean plan?",
		"grpc-proxy strat": "did you mean start?",
		"quux":             "not a command\n",
	} {
		code, said := invoke(t, append([]string{"theseus"}, strings.Fields(line)...)...)
		if !strings.Contains(said, want) || code == 0 {
			t.Errorf("theseus %s: %q, exit %d", line, said, code)
		}
	}
}

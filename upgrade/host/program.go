package host

import (
	"fmt"
	"strings"

	"theseus/internal/executor"
	"theseus/internal/hostshell"
)

// words returns what must stand between a program and the arguments of etcd, as told
// by what the program answered to --version.
func words(version string) []string {
	if strings.HasPrefix(strings.TrimSpace(version), "theseus ") {
		return []string{executor.ServeWord}
	}
	return nil
}

// printed returns what a program printed as its version in one line, or an error if
// it printed none: a program that runs and says nothing is no member.
func printed(p Program, out string) (string, error) {
	var lines []string
	for l := range strings.Lines(out) {
		if l = strings.TrimSpace(l); l != "" {
			lines = append(lines, l)
		}
	}
	for _, l := range lines {
		if strings.HasPrefix(strings.ToLower(l), "etcd version:") {
			return strings.Join(lines, "\n"), nil
		}
	}
	if len(lines) == 0 {
		lines = []string{"nothing"}
	}
	return "", fmt.Errorf("get the version of %s: it printed %q and no \"etcd Version:\": specify an etcd or Theseus binary or image", p, hostshell.Clip(lines[0]))
}

// Package removal has the advice of a member that was removed from its cluster, and detects that a supervisor
// keeps restarting such a member.
package removal

import (
	"os"
	"path/filepath"
	"strings"
	"time"
	"unicode"

	"theseus/internal/advice"
)

// Advice is the next step for a removed member. It cannot know whether a healthy member has its name by now, so
// both commands leave such a member alone.
func Advice(name string) advice.Next {
	if strings.HasPrefix(name, "-") || strings.ContainsFunc(name, unicode.IsControl) {
		name = "NAME" // it would be read as a flag, or could not be copied from a log
	}
	return advice.Orf("%s; %s",
		advice.Whenf("if it was replaced or is no longer needed, disable its service and run `%s`",
			advice.Command("cluster", "retire", name)),
		advice.Whenf("if the cluster lacks it, `%s` brings it back as a new member",
			advice.Command("cluster", "add", name)))
}

// The markers are empty files below the data directory, whose modification times are those of recent exits. They
// are in member/, so that they leave with the removed member's data.
const (
	FirstMarker  = "member/theseus-removed-1"
	secondMarker = "member/theseus-removed-2"
)

// loopWindow covers two restarts at the longest usual back-off, which is five minutes.
const loopWindow = 15 * time.Minute

// Looping records that the removed member in dataDir is about to exit, and reports whether it has done so twice
// in the last minutes.
func Looping(dataDir string, now time.Time) bool {
	for _, name := range []string{FirstMarker, secondMarker} {
		file := filepath.Join(dataDir, name)
		info, err := os.Stat(file)
		if err != nil || now.Sub(info.ModTime()).Abs() > loopWindow {
			_ = os.WriteFile(file, nil, 0o600) // without it, the member exits again at its next start
			return false
		}
	}
	return true
}

// Marked reports whether dataDir still has the data of a member that called [Looping].
func Marked(dataDir string) bool {
	_, err := os.Stat(filepath.Join(dataDir, FirstMarker))
	return err == nil
}

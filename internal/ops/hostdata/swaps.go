package hostdata

import (
	"path"
	"slices"
	"strings"
)

// Swaps is what a data directory shows of the runs that have replaced its data, or were about to.
type Swaps struct {
	Last    string   // the label of the latest run that has moved data aside
	Waiting []string // the labels of later uploads, which have not been activated
}

// parseSwaps reads the names of the staged and the set-aside directories, newest first, among other words. An upload
// from before the last swap is only a leftover, because the data that it was to replace is gone.
func parseSwaps(words string) (s Swaps) {
	for word := range strings.FieldsSeq(words) {
		if label, ok := strings.CutPrefix(word, ".theseus-aside-"); ok {
			s.Last = path.Dir(label)
			s.Waiting = slices.DeleteFunc(s.Waiting, func(upload string) bool { return upload == s.Last })
			break
		}
		if label, ok := strings.CutPrefix(word, ".theseus-stage-"); ok {
			s.Waiting = append(s.Waiting, label)
		}
	}
	return s
}

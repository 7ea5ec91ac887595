package survey

import (
	"fmt"
	"slices"
	"strings"
)

// HalfSwap is a restore or a recovery that has given only some members their new data.
type HalfSwap struct {
	Command  string   // such as "restore"
	New, Old []string // the members that have the new data, and those that still have the old
}

// HalfSwapped finds a [HalfSwap] from the hosts alone, so that it needs no journal. They must have been read to [Data].
// The run may also be at work right now, which only its lock tells.
func HalfSwapped(all []Host) (HalfSwap, bool) {
	for _, swapped := range all {
		label := swapped.Usage.Swaps.Last
		stamp := strings.LastIndex(label, "-")
		if stamp < 0 {
			continue
		}
		found := HalfSwap{Command: label[:stamp]}
		for _, h := range all {
			switch {
			case !h.Usage.HasWAL: // it has neither history
			case slices.Contains(h.Usage.Swaps.Waiting, label):
				found.Old = append(found.Old, h.Name)
			case h.Usage.Swaps.Last == label:
				found.New = append(found.New, h.Name)
			}
		}
		if len(found.New) > 0 && len(found.Old) > 0 {
			return found, true
		}
	}
	return HalfSwap{}, false
}

// String describes the state of the members.
func (s HalfSwap) String() string {
	return fmt.Sprintf("an unfinished 'cluster %s' has replaced the data of %s, but not that of %s",
		s.Command, strings.Join(s.New, ", "), strings.Join(s.Old, ", "))
}

package safety

import (
	"cmp"
	"slices"
	"strconv"

	"theseus/internal/advice"
	"theseus/internal/facts"
)

// ClearAlarm says how to end an alarm. The views of j must excuse alarms.
func ClearAlarm(j Judge, a facts.Alarm) advice.Next {
	if a.Name == "NOSPACE" {
		return advice.Run(regainSpace(j))
	}
	if m, ok := j.ByID(a.Member); ok && j.Corrupt(m) {
		return j.Renew(m)
	}
	return advice.Stepsf("compare the members with %s, and %s",
		advice.Command("ctl", "endpoint", "hashkv", "--cluster", "-f", j.File),
		advice.Whenf("if they are equal, run %s", advice.Command("ctl", "alarm", "disarm", "-f", j.File)))
}

// regainSpace leaves out the compaction, which discards history, if the sizes show that it is not needed.
func regainSpace(j Judge) advice.Next {
	tight := func(size func(facts.Member) int64) bool {
		return slices.ContainsFunc(Answering(j.Views), func(v facts.Member) bool { return size(v) >= v.Quota/10*8 })
	}
	var compact, defragment advice.Next
	if tight(func(v facts.Member) int64 { return cmp.Or(v.DBInUse, v.DBSize) }) {
		compact = advice.Stepsf("%s (it discards the keys' history)",
			advice.Command("ctl", "compaction", strconv.FormatInt(j.Revision(), 10), "-f", j.File))
	}
	if tight(func(v facts.Member) int64 { return v.DBSize }) {
		defragment = advice.Command("ctl", "defrag", "--cluster", "-f", j.File)
	}
	return advice.Steps(compact, defragment, advice.Command("ctl", "alarm", "disarm", "-f", j.File))
}

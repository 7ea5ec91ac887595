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
		return advice.Cases(advice.Run(regainSpace(j)),
			advice.Action("if the alarm returns, delete keys or raise --quota-backend-bytes"))
	}
	compare := advice.Actionf("compare the members with %s",
		advice.Command("ctl", "endpoint", "hashkv", "--cluster", "-f", j.File))
	var renew advice.Next
	if m, ok := j.ByID(a.Member); ok { // a leader with wrong data blames the others
		renew = advice.Whenf("if %s differs from the majority, %s", m.View.Name, j.Renew(m)).
			If(advice.DataDiffers, m.View.Name)
	}
	return advice.Cases(compare, renew, advice.Whenf("once all are equal, run %s", disarm(j)))
}

func disarm(j Judge) advice.Next { return advice.Command("ctl", "alarm", "disarm", "-f", j.File) }

// regainSpace leaves out the compaction, which discards history, if the sizes show that it is not needed.
func regainSpace(j Judge) advice.Next {
	tight := func(size func(facts.Member) int64) bool {
		return slices.ContainsFunc(Answering(j.Views), func(v facts.Member) bool { return size(v) >= v.Quota/10*8 })
	}
	var compact, defragment advice.Next
	if tight(func(v facts.Member) int64 { return cmp.Or(v.DBInUse, v.DBSize) }) {
		revision := strconv.FormatInt(j.Revision(), 10)
		compact = advice.Stepsf("%s (it discards the keys' history)",
			advice.Command("ctl", "compaction", revision, "--physical", "--command-timeout=10m", "-f", j.File))
	}
	if tight(func(v facts.Member) int64 { return v.DBSize }) {
		defragment = advice.Command("ctl", "defrag", "--cluster", "--command-timeout=10m", "-f", j.File)
	}
	return advice.Steps(compact, defragment, disarm(j))
}

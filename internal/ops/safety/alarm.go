package safety

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"theseus/internal/ops/lists"
	"theseus/internal/shared/advice"
	"theseus/internal/shared/facts"
)

// ClearAlarm says how to end an alarm. The views of j must excuse alarms.
func ClearAlarm(j Judge, a facts.Alarm) advice.Next {
	if a.Name == "NOSPACE" {
		return RegainSpace(j)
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

func disarm(j Judge) advice.Next { return aimed(j, "ctl", "alarm", "disarm") }

// aimed returns a command that takes an inventory, but does not need one.
func aimed(j Judge, words ...string) advice.Next {
	if j.File == "" {
		return advice.Command(words...)
	}
	return advice.Command(words...).With("-f", j.File)
}

// patience is for commands that rewrite a large store.
const patience = "--command-timeout=10m"

// RegainSpace says how to end a NOSPACE alarm. It leaves out the compaction, which discards history, if the sizes show
// that it is not needed.
func RegainSpace(j Judge) advice.Next {
	full := func(v facts.Member) bool { return nearQuota(v, cmp.Or(v.DBInUse, v.DBSize)) }
	var compact advice.Next
	if slices.ContainsFunc(Answering(j.Views), full) {
		compact = advice.Stepsf("%s (it discards the keys' history)",
			aimed(j, "ctl", "compaction", strconv.FormatInt(j.Revision(), 10), "--physical", patience))
	}
	makeRoom := advice.Orf("%s, or raise the quota with %s",
		advice.Actionf("delete keys (%s shows the largest) and repeat this at the new revision",
			aimed(j, "explain", "--space")),
		CommandLine(cmp.Or(j.File, advice.Inventory), "restart", "--set", "quota-backend-bytes=BYTES"))
	return advice.Cases(advice.Run(advice.Steps(compact, defragment(j), disarm(j))),
		advice.Whenf("if the alarm returns, live data fills the store: %s", makeRoom))
}

func nearQuota(v facts.Member, size int64) bool { return size >= v.Quota/10*8 }

// defragment leaves out Theseus members, whose quota ignores free pages, and silent ones, for which it would wait.
func defragment(j Judge) advice.Next {
	large := lists.Filter(Answering(j.Views), func(v facts.Member) bool {
		return v.Theseus == "" && nearQuota(v, v.DBSize)
	})
	switch {
	case len(large) == 0:
		return advice.Next{}
	case len(large) == len(large[0].Sees):
		return aimed(j, "ctl", "defrag", "--cluster", patience)
	}
	endpoints := lists.Map(large, func(v facts.Member) string { return v.Endpoint })
	return aimed(j, "ctl", "defrag", "--endpoints", strings.Join(endpoints, ","), patience)
}

package review

import (
	"fmt"
	"strconv"

	"theseus/internal/filekey"
	"theseus/internal/finding"
	"theseus/internal/lazy"
	"theseus/internal/parse"
)

var (
	isInt      = lazy.Regexp(`^-?\d+$`)
	isDuration = lazy.Regexp(`^[+-]?(0|(\d+(\.\d+)?(ns|us|µs|ms|s|m|h))+)$`)
)

// wrongType names what a value should be and is not; empty if it is.
func wrongType(st setting) string {
	if _, ignored := filekey.Ignored(st.key); ignored || !st.known() || st.value == "" && st.from == byEnv {
		return ""
	}
	switch kind := Flags()[st.name].Kind; {
	case kind == "bool":
		if _, err := strconv.ParseBool(st.value); err != nil {
			return "a boolean"
		}
	case kind == "uint" || kind == "int":
		if !isInt().MatchString(st.value) || kind == "uint" && st.value[0] == '-' {
			return "a number"
		}
	case kind == "duration" && st.from == byFile:
		if !isInt().MatchString(st.value) {
			return "a number of nanoseconds in a configuration file"
		}
	case kind == "duration":
		if !isDuration().MatchString(st.value) {
			return "a duration with a unit"
		}
	}
	return ""
}

// values checks that the target reads each value.
func (s judge) values(l *launch) {
	for _, st := range l.settings {
		if want := wrongType(st); want != "" {
			why, accepted := fmt.Sprintf("%s must be %s, not %q", st.name, want, st.value), s.opt.theseus() && s.refusal(st) == ""
			if accepted {
				why += "; Theseus starts with it, but etcd does not"
			}
			s.soften(accepted && l.release.IsZero(), finding.FlagType, st.line, why, "")
		}
	}
	if q, ok := l.get("quota-backend-bytes"); ok && q.known() && !s.opt.NewCluster {
		switch n, err := parse.Size(q.value); {
		case err != nil:
		case n > 0 && n < 2<<30:
			s.add(finding.QuotaLow, q.line, fmt.Sprintf("the quota is %d bytes, below the default of 2 GiB: a larger store raises NOSPACE", n), "")
		case n > 8<<30:
			s.add(finding.QuotaHigh, q.line, fmt.Sprintf("the quota is %d GiB; etcd recommends at most 8 GiB", n>>30), "")
		}
	}
}

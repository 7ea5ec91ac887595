package review

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/agext/levenshtein"

	"theseus/internal/filekey"
	"theseus/internal/finding"
	"theseus/version"
)

//go:embed flags.tsv
var flagText string

// Flag is the history of one flag of etcd, 3.1 to 3.7. Minors are 3.x.
type Flag struct {
	Name, Kind string
	Since      int
	Until      int // the last minor that has it; 0: 3.7 still has it
	Instead    string
}

// Flags returns the flag history by name.
var Flags = sync.OnceValue(func() map[string]Flag { return parseFlags(flagText) })

func parseFlags(text string) map[string]Flag {
	m := map[string]Flag{}
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		c := strings.Split(strings.TrimSpace(line), "\t")
		since, err1 := strconv.Atoi(c[2])
		until, err2 := strconv.Atoi(c[3])
		if len(c) != 5 || err1 != nil || err2 != nil {
			panic("flags.tsv: bad line " + line)
		}
		m[c[0]] = Flag{c[0], c[1], since, until, c[4]}
	}
	return m
}

// changes are the defaults that differ between two minors, each with when a member feels it.
var changes = []struct {
	flag    string
	minor   int
	was, is string
	felt    func(l *launch) bool
}{
	{"snapshot-count", 2, "10000", "100000", always},
	{"enable-v2", 4, "true", "false", always},
	{"cors", 4, "none", "*", func(l *launch) bool { return l.set("host-whitelist") }},
	{"pre-vote", 5, "false", "true", func(l *launch) bool { ic, ok := l.get("initial-cluster"); return ok && strings.Contains(ic.value, ",") }},
	{"logger", 5, "capnslog", "zap (JSON lines)", func(l *launch) bool {
		return l.set("log-output") || l.set("log-outputs") || l.set("log-package-levels") || l.set("debug")
	}},
	{"snapshot-count", 6, "100000", "10000", always},
	{"discovery-fallback", 6, "proxy", "exit", func(l *launch) bool { return l.set("discovery") || l.set("discovery-srv") }},
}

func always(*launch) bool { return true }

func hop(minor int) string { return fmt.Sprintf("3.%d", minor) }

// hops checks every setting against every minor from the running to the target.
func (s judge) hops(l *launch, from version.Version) {
	to := s.opt.to()
	for _, st := range l.settings {
		if s.etcd2Flag(st, from) || s.refusedByRelease(l, st) || st.name == filekey.ClientAllowedCN {
			continue
		}
		refused := s.refusal(st)
		taken := s.opt.theseus() && refused == ""
		f, ok := Flags()[st.name]
		if !ok {
			switch own := s.opt.theseus() && ownNames()[st.name]; {
			case own && refused != "":
				s.add(finding.FlagRefused, st.line, "Theseus does not start with --"+st.name+": "+refused, "")
			case !own:
				s.unknownFlag(st)
			}
			continue
		}
		switch {
		case refused != "" && wrongType(st) == "":
			s.soften(!known(st.value) && strings.HasPrefix(st.name, "discovery"), finding.FlagRefused, st.line, "Theseus does not start with --"+st.name+": "+refused, "")
		case taken && (st.value == "off" || st.value == "false"): // as if it were not there
		case f.Until > 0 && minorOf3(to) > f.Until:
			s.removedFlag(st, f, taken)
		case f.Since > max(1, minorOf3(to)):
			sev := Warn
			if st.from == byFlag {
				sev = Block
			}
			s.addAs(finding.FlagTooNew, sev, st.line, fmt.Sprintf("--%s was added in %s, so the target %s rejects it", st.name, hop(f.Since), to.MinorString()), "remove the flag until the target supports it")
		case !from.IsZero() && max(1, minorOf3(from)) < f.Since && st.from == byFlag:
			s.addAs(finding.FlagTooNew, Info, st.line, fmt.Sprintf("--%s was added in %s: after a rollback to %s, the member does not start with it", st.name, hop(f.Since), from.MinorString()), "")
		}
		if f.Until == 0 && strings.HasPrefix(f.Instead, "nothing: accepted") {
			s.add(finding.FlagDeprecated, st.line, "--"+st.name+" is accepted and ignored", "")
		}
	}
	if from.IsZero() || l.part {
		return
	}
	s.etcd2Ports(l, from)
	for _, c := range changes {
		if _, set := l.get(c.flag); !set && c.minor > minorOf3(from) && c.minor <= to.Minor && c.felt(l) {
			s.add(finding.DefaultChanged, l.line, fmt.Sprintf("--%s is not set; its default changes from %s to %s in %s", c.flag, c.was, c.is, hop(c.minor)), "")
		}
	}
}

func (s judge) unknownFlag(st setting) {
	mend, sev := "", Info // a variable may be for a script
	if name := nearest(st.name); name != "" {
		mend, sev = "use "+name, Warn
	}
	switch st.from {
	case byFlag:
		s.add(finding.FlagUnknown, st.line, fmt.Sprintf("flag provided but not defined: -%s; the member exits with code 2", st.name), mend)
	case byEnv:
		s.addAs(finding.FlagUnknown, sev, st.line, fmt.Sprintf("no etcd release reads the variable for --%s; etcd only logs a warning", st.name), mend)
	default:
		s.addAs(finding.FlagUnknown, Warn, st.line, fmt.Sprintf("no etcd release knows the key %s; it is silently ignored", st.name), mend)
	}
}

// nearest is the flag that a name is a slip of the pen away from.
func nearest(name string) (best string) {
	for _, f := range slices.Sorted(maps.Keys(Flags())) {
		if n := levenshtein.Distance(name, f, nil); n <= 2 && n < len(f)/2 && (best == "" || n < levenshtein.Distance(name, best, nil)) {
			best = f
		}
	}
	return best
}

// fix says what to do about a flag that was removed.
func (f Flag) fix() string {
	if rest, ok := strings.CutPrefix(f.Instead, "nothing: "); ok {
		return "remove it: " + rest
	}
	return "use " + f.Instead
}

// removedFlag is one that an etcd of the target's version has no more. Theseus knows it still.
func (s judge) removedFlag(st setting, f Flag, taken bool) {
	gone := hop(f.Until + 1)
	what, then := map[source]string{byFlag: "--" + st.name, byEnv: "the variable for --" + st.name, byFile: st.name, bySetting: "the setting " + st.name}[st.from], ""
	switch {
	case taken && st.name == "enable-v2":
		s.addAs(finding.FlagRemoved, Info, st.line, what+" was removed in "+gone+": Theseus still serves the v2 API, but etcd of that version does not", "none needed for Theseus")
		return
	case taken:
		then = "Theseus accepts it with a warning, but etcd of that version rejects it"
	case st.from == byFlag:
		then = "the member does not start (exit code 2)"
	case st.from == byEnv:
		then = "it has no effect, and only a warning is logged"
	case st.from == bySetting:
		then = "as a flag it stops the member from starting; elsewhere it has no effect"
	default:
		then = "the key is silently ignored"
	}
	sev := Severity("")
	switch {
	case taken && st.from != byFlag: // neither minds it
		sev = Info
	case taken || st.from != byFlag:
		sev = Warn
	}
	s.addAs(finding.FlagRemoved, sev, st.line, what+" was removed in "+gone+": "+then, f.fix())
}

// soften adds a hazard that is only worth a warning under a condition.
func (s judge) soften(mild bool, code finding.Code, line int, why, mend string) {
	sev := Severity("")
	if mild {
		sev = Warn
	}
	s.addAs(code, sev, line, why, mend)
}

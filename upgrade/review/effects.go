package review

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"theseus/internal/filekey"
	"theseus/internal/finding"
	"theseus/internal/lazy"
	"theseus/version"
)

// These rules find settings that both programs start with, but that do not mean the same to both.

// side is the program on one side of an upgrade. An etcd of unknown version has the zero version.
type side struct {
	theseus bool
	version version.Version
}

func (p side) String() string {
	switch {
	case p.theseus:
		return "Theseus"
	case p.version.IsZero():
		return "etcd"
	}
	return "etcd " + p.version.MinorString()
}

// keySince has the first minor version that reads a key, where that is later than its flag.
var keySince = map[string]int{
	"enable-pprof": 2, "log-output": 3, "experimental-peer-skip-client-san-verification": 6, "experimental-warning-unary-request-duration": 6,
	"peer-transport-security.allowed-cn": 5, "peer-transport-security.allowed-hostname": 5,
	"client-transport-security.allowed-cn": 5, "client-transport-security.allowed-hostname": 5,
}

// ignores reports whether the program certainly ignores a variable or a key.
func (p side) ignores(st setting) bool {
	f, isEtcds := Flags()[st.name]
	if p.theseus || st.from != byFile && st.from != byEnv {
		return false
	}
	if _, ignored := filekey.Ignored(st.key); ignored || !isEtcds && ownNames()[st.name] {
		return true
	}
	minor := max(1, minorOf3(p.version))
	return !p.version.IsZero() && (minor < max(f.Since, keySince[st.key]) || f.Until > 0 && minor > f.Until)
}

// decidesAccess matches the flags that can lock clients or peers out, let others in, or reset the cluster.
var decidesAccess = lazy.Regexp(`cert|-file$|tls|cipher|whitelist|^auth-token$|^listen-client|^discovery|san-verification`)

// withoutEffect are the flags that etcd acts on, and Theseus only accepts.
var withoutEffect = strings.Fields("raft-read-timeout raft-write-timeout backend-bbolt-freelist-type experimental-backend-bbolt-freelist-type")

// effects reports the settings whose effect changes, and drops the keys that an etcd target ignores.
func (s judge) effects(l *launch, from version.Version) {
	before, after := side{s.opt.FromTheseus, from}, side{s.opt.theseus(), s.opt.To}
	for _, st := range l.settings {
		switch f := Flags()[st.name]; {
		case s.opt.NewCluster || f.Kind == "group" || st.name == "config-file" || isDefault(st) || l.overridden(st):
		case after.theseus && slices.Contains(withoutEffect, st.name):
			if !before.theseus && !before.ignores(st) {
				s.addAs(finding.EffectChanged, Info, st.line, "etcd applies "+st.written()+", but it has no effect in Theseus", "none needed")
			}
		case after.theseus && !before.theseus && st.name == "logger" && st.value == "capnslog":
			s.addAs(finding.EffectChanged, Warn, st.line, "Theseus has no capnslog logger, and logs JSON lines", "adapt what parses the log, or set log-format to console")
		case before.ignores(st) && !after.ignores(st) && (f.Until == 0 || strings.Contains(f.Instead, "-") && !strings.HasPrefix(f.Instead, "nothing")):
			s.effect(l, st, fmt.Sprintf("%s ignores %s, but %s applies it", before, st.written(), after))
		case before.theseus && after.ignores(st):
			s.effect(l, st, fmt.Sprintf("Theseus applies %s, but %s ignores it", st.written(), after))
		}
	}
	if !after.theseus {
		l.settings = slices.DeleteFunc(l.settings, func(st setting) bool {
			instead, ignored := filekey.Ignored(st.key)
			if ignored && !before.theseus {
				s.addAs(finding.FlagUnknown, Warn, st.line, "etcd ignores "+st.written()+" in a configuration file", "use "+cmp.Or(instead, "the flag"))
			}
			return ignored
		})
	}
	s.retention(l, before, after)
	if !s.opt.NewCluster && before.before(4) && !after.before(4) {
		s.trustedCA(l, before, after)
	}
}

// before reports whether the program is an etcd that is certainly older than 3.minor.
func (p side) before(minor int) bool {
	return !p.theseus && !p.version.IsZero() && minorOf3(p.version) < minor
}

func (s judge) effect(l *launch, st setting, why string) {
	fix := "remove it to keep today's behavior, or confirm that you want its effect"
	if instead, _ := filekey.Ignored(st.key); instead != "" {
		fix = "remove it to keep today's behavior, or move it to " + instead + " and test it before the upgrade"
	}
	sev := Warn
	tls := slices.ContainsFunc(l.settings, func(u setting) bool {
		return strings.HasSuffix(u.name, "-urls") && (strings.Contains(u.value, "s://") || !u.known())
	})
	switch {
	case Flags()[st.name].Name == "" && st.name != filekey.ClientAllowedCN: // it was written for Theseus
		sev = Info
	case decidesAccess().MatchString(st.name) && (tls || l.part || strings.HasPrefix(st.name, "discovery")):
		sev, why = Block, why+", which changes who can connect"
	}
	s.addAs(finding.EffectChanged, sev, st.line, why, fix)
}

// written names a setting as its file has it.
func (st setting) written() string {
	switch st.from {
	case byFile:
		return "the key " + st.key
	case byEnv:
		return "ETCD_" + strings.ToUpper(strings.ReplaceAll(st.name, "-", "_"))
	}
	return "--" + st.name
}

func isFalse(value string) bool {
	on, err := strconv.ParseBool(value)
	return err == nil && !on
}

func isDefault(st setting) bool {
	preset := defaults()[st.name]
	return st.value == preset || isFalse(st.value) && preset != "true" && Flags()[st.name].Kind == "bool"
}

// overridden reports whether a key that etcd ignores is also set in its section, which wins.
func (l *launch) overridden(st setting) bool {
	first, _ := l.get(st.name)
	return st.from == byFile && first.key != st.key
}

// trustedCA reports a CA file without client-cert-auth. etcd 3.3 and older then ask for no certificate.
func (s judge) trustedCA(l *launch, before, after side) {
	for prefix, who := range map[string]string{"": "client", "peer-": "peer"} {
		ca, ok := l.get(prefix + "trusted-ca-file")
		auth, given := l.get(prefix + "client-cert-auth")
		urls, _ := l.get("listen-" + who + "-urls")
		if !ok || before.ignores(ca) || given && !isFalse(auth.value) && !before.ignores(auth) || l.set(prefix+"ca-file") || urls.known() && !strings.Contains(urls.value, "s://") {
			continue
		}
		why := fmt.Sprintf("%s accepts a %s without a certificate unless %sclient-cert-auth is set, but %s requires one as soon as %s is set", before, who, prefix, after, ca.name)
		s.soften(who == "peer" || l.part, finding.EffectChanged, ca.line, why, "give every "+who+" a certificate and set "+prefix+"client-cert-auth before the upgrade, or remove "+ca.name)
	}
}

// retention reports automatic compaction that is configured, but does not happen or starts to.
func (s judge) retention(l *launch, before, after side) {
	keep, ok := l.get("auto-compaction-retention")
	if !ok || !keep.known() || keep.value == "0" {
		return
	}
	mode, _ := l.get("auto-compaction-mode")
	switch number := isInt().MatchString(keep.value); {
	case mode.value == "revision" && !number:
		s.addAs(finding.FlagType, Warn, keep.line, "in revision mode, the nanoseconds of "+keep.value+" count as revisions, so in practice nothing is compacted", "set auto-compaction-mode to periodic, or give a number of revisions")
	case mode.value == "" && number && keep.from == byFile && !s.opt.NewCluster && !before.theseus && !before.before(4) && before.version.Minor < 6 && !after.before(6):
		s.addAs(finding.EffectChanged, Warn, keep.line, fmt.Sprintf("without auto-compaction-mode in the file, etcd 3.4 and 3.5 compact nothing, but %s deletes history older than %s hours", after, keep.value),
			"set auto-compaction-mode: periodic if you want that, or remove the key")
	}
}

// configVariable reports ETCD_CONFIG_FILE, which etcd 3.3 and older do not read.
func (s judge) configVariable(l *launch) {
	before, after := side{s.opt.FromTheseus, s.opt.From}, side{s.opt.theseus(), s.opt.To}
	if c, ok := l.get("config-file"); ok && c.from == byEnv && before.before(4) && !after.before(4) {
		s.add(finding.EffectChanged, c.line, fmt.Sprintf("%s ignores ETCD_CONFIG_FILE, but %s reads that file and ignores all flags and other variables", before, after),
			"unset the variable, or pass --config-file before the upgrade")
	}
}

// refusedByRelease reports whether the etcd release that a start names exits because of a flag.
func (s judge) refusedByRelease(l *launch, st setting) bool {
	if l.release.IsZero() || st.from != byFlag || l.release.V2Only() {
		return false
	}
	name, minor := "etcd "+l.release.MinorString(), max(1, l.release.Minor)
	switch f, ok := Flags()[st.name]; {
	case !ok && ownNames()[st.name]:
		s.add(finding.FlagUnknown, st.line, "only Theseus has --"+st.name+": "+name+", which is started here, exits with code 2", "remove the flag until the member runs Theseus")
	case ok && f.Until > 0 && minor > f.Until:
		s.add(finding.FlagRemoved, st.line, fmt.Sprintf("--%s was removed in %s: %s, which is started here, exits with code 2", st.name, hop(f.Until+1), name), f.fix())
	case ok && minor < f.Since:
		s.addAs(finding.FlagTooNew, Block, st.line, fmt.Sprintf("--%s was added in %s: %s, which is started here, exits with code 2", st.name, hop(f.Since), name), "")
	default:
		return false
	}
	return true
}

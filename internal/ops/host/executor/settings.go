package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"theseus/config"
	"theseus/internal/base/lazy"
	"theseus/internal/base/textfile"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/etcd/secret"
	"theseus/internal/etcd/setting"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/host/launch"
)

// start is what a member's next start would read. Its methods are pure.
type start struct {
	args      []string
	env       map[string]string
	file      []byte // the configuration file, if effective is known and names one
	effective setting.Member
	partial   bool // a script or the supervisor may add settings
}

func readStart(ctx context.Context, d Definition) (start, error) {
	s := start{args: d.Args, env: d.Env, effective: setting.Read(d.Args, d.Env), partial: d.ReadFile == nil}
	name := s.effective.ConfigFile()
	if name == "" || launch.Computed(name) || s.partial {
		return s, nil
	}
	var err error
	switch s.file, err = d.ReadFile(ctx, name); {
	case errors.Is(err, ErrUnreachable):
		return s, nil
	case errors.Is(err, os.ErrNotExist):
		why := "the member's configuration file " + name + " does not exist"
		return s, &StartError{FileUnusable, why, "put it back"}
	case err != nil:
		return s, err
	}
	if s.effective, err = s.effective.WithFile(s.file); err != nil {
		why := fmt.Sprintf("the member's configuration file %s is not valid: %v", name, err)
		return s, &StartError{FileUnusable, why, "correct it, then run the command again"}
	}
	return s, nil
}

// variables returns the member's ETCD_* variables as NAME=value.
func (s start) variables() (environ []string) {
	for _, name := range slices.Sorted(maps.Keys(s.env)) {
		if strings.HasPrefix(name, "ETCD_") {
			environ = append(environ, name+"="+s.env[name])
		}
	}
	return environ
}

// release is what a program printed as its version.
type release struct {
	etcd    version.Version
	theseus bool
}

var (
	etcdVersion = lazy.Regexp(`(?mi)^etcd version: *(\S+)`)
	theseusMark = lazy.Regexp(`(?m)^(theseus Version:|Git SHA: theseus-)`)
)

func readRelease(printed string) release {
	r := release{theseus: theseusMark().MatchString(printed)}
	if m := etcdVersion().FindStringSubmatch(printed); m != nil {
		r.etcd, _ = version.Parse(m[1]) // without a version, only the flags are tried
	}
	return r
}

// has reports whether some patch release of r's minor version has a flag of etcd.
func (r release) has(flag string) bool {
	f, ok := setting.History()[flag]
	return ok && r.etcd.Major == 3 && f.Since <= r.etcd.Minor && (f.Until == 0 || r.etcd.Minor <= f.Until)
}

// trialFlag is a setting in the form of a flag, which the program can judge without starting.
type trialFlag struct {
	name, word string
	source     setting.Source
	key        string // in the configuration file
	guessed    bool   // word has a placeholder for a value that is not known
}

// trialFlags returns the member's flags, and the variables and keys that r would read.
func (s start) trialFlags(r release) []trialFlag {
	var all []trialFlag
	add := func(st setting.Setting) {
		if launch.Computed(st.Name) || slices.Contains([]string{"", "version", "help", "h"}, st.Name) {
			return
		}
		word := "--" + st.Name + "=" + launch.ComputedPart().ReplaceAllString(st.Value, "0")
		word = secret.Setting(word) // any user can read the arguments of the trial
		guessed := launch.Computed(st.Value) || (st.Value == "" && s.partial)
		all = append(all, trialFlag{st.Name, word, st.Source, st.Key, guessed})
	}
	for _, arg := range setting.Split(s.args) {
		add(setting.Setting{Name: arg.Name, Value: arg.Value, Source: setting.FromFlag})
	}
	for _, name := range slices.Sorted(maps.Keys(s.effective.Values())) {
		st := s.effective.Get(name)
		// Text is left out of the process list, because it may be a secret and is rarely refused.
		typed := slices.Contains([]string{"bool", "int", "uint", "urls", "duration"}, setting.History()[name].Kind)
		given := slices.ContainsFunc(all, func(f trialFlag) bool { return f.name == name })
		_, ignored := setting.IgnoredKey(st.Key)
		if typed && !given && r.has(name) && !(st.Source == setting.FromFile && (ignored || r.theseus)) {
			add(st)
		}
	}
	return all
}

// refusal is a program's complaint about one flag.
type refusal struct {
	flag    string
	unknown bool // it has no such flag; otherwise it refuses the value
	text    string
}

// flagComplaint matches the messages of Go's flag package.
var flagComplaint = lazy.Regexp(
	`flag provided but not defined: -+([\w.-]+)|invalid (?:boolean )?value ".*" for (?:flag )?-+([\w.-]+).*`)

func readRefusal(out string) (refusal, bool) {
	m := flagComplaint().FindStringSubmatch(out)
	if m == nil {
		return refusal{}, false
	}
	return refusal{flag: m[1] + m[2], unknown: m[1] != "", text: hostshell.Clip(m[0])}, true
}

// fatal reports whether the refusal would also end a real start. A program ignores variables and
// keys that it does not know.
func (f trialFlag) fatal(r refusal) bool {
	if r.unknown {
		return f.source == setting.FromFlag
	}
	return !f.guessed
}

func (f trialFlag) rejected(p Program, r refusal) error {
	const restart = "the member's definition, then run the command again"
	written := "flag --" + f.name
	switch f.source {
	case setting.FromVariable:
		written = "variable " + setting.VariableOf(f.name)
	case setting.FromFile:
		written = "configuration key " + f.key
	case setting.Unset, setting.FromFlag:
	}
	why := fmt.Sprintf("%s does not accept the member's %s", p, written)
	if r.unknown {
		return &StartError{SettingRejected, why, "remove it from " + restart}
	}
	return &StartError{SettingRejected, why + " (" + r.text + ")", "correct it in " + restart}
}

// validate applies the checks that a program makes only on a real start.
func (s start) validate(r release) error {
	if !slices.ContainsFunc(s.args, launch.Computed) {
		for _, arg := range setting.Split(s.args) {
			if arg.Name == "" && arg.Value != "" && !r.theseus {
				return fmt.Errorf("%q is not a valid flag", arg.Value)
			}
		}
	}
	if s.partial || !s.effective.Known() {
		return nil
	}
	if err := s.emptyFlag(r); err != nil {
		return err
	}
	if r.theseus {
		return s.validateTheseus()
	}
	if r.etcd.Major != 3 {
		return nil
	}
	return cmp.Or(s.shadowedVariable(r), s.fileEncoding(), s.textDuration(r), s.validateTimeouts())
}

// emptyFlag refuses an empty flag that parses, but with which the member would exit or be unreachable.
func (s start) emptyFlag(r release) error {
	needed := []string{"listen-client-urls"}
	if r.theseus {
		needed = append(needed, "name")
	}
	if memberurl.Several(s.effective.Value("initial-cluster")) {
		needed = append(needed, "listen-peer-urls")
	}
	for _, flag := range needed {
		if st := s.effective.Get(flag); st.Source == setting.FromFlag && st.Value == "" {
			return fmt.Errorf("the flag --%s is empty, as when it is filled from a variable that is not set", flag)
		}
	}
	return nil
}

// IsSetting reports whether Theseus has a setting of this name. It ignores other ETCD_ variables, such as an
// installer's own, but would refuse them as flags.
func IsSetting(flag string) bool {
	noFile := func(string) ([]byte, error) { return nil, nil }
	c, err := config.Parse(nil, []string{setting.VariableOf(flag) + "=0"}, noFile)
	unknown := func(w config.Warning) bool { return w.Message == "unrecognized environment variable" }
	return err != nil || !slices.ContainsFunc(c.Warnings, unknown) // only a setting can have a bad value
}

// validateTheseus applies this release's checks, which every earlier release's settings pass.
func (s start) validateTheseus() error {
	environ := s.variables()
	if slices.ContainsFunc(slices.Concat(s.args, environ), launch.Computed) {
		return nil
	}
	c, err := config.Parse(s.args, environ, func(string) ([]byte, error) { return s.file, nil })
	if _, badFlag := errors.AsType[*config.UsageError](err); badFlag {
		return nil // the program has accepted the flags, so it is a later release
	}
	if err != nil {
		return err
	}
	return c.Validate()
}

// shadowedVariable refuses a variable beside its flag, as etcd 3.4 and later do even if it is empty.
func (s start) shadowedVariable(r release) error {
	if s.effective.ConfigFile() != "" || r.etcd.Less(version.V3_4) {
		return nil
	}
	for _, arg := range setting.Split(s.args) {
		name := setting.VariableOf(arg.Name)
		value, ok := s.env[name]
		if ok && arg.Name != "" && value != launch.Unknown {
			return fmt.Errorf("both --%s and the variable %s are set", arg.Name, name)
		}
	}
	return nil
}

// fileEncoding refuses a configuration file with a comment that is not UTF-8, which only Theseus reads.
func (s start) fileEncoding() error {
	text, _ := textfile.Decode(s.file) // readStart has parsed it
	if err := textfile.CheckUTF8(text); err != nil {
		return fmt.Errorf("etcd cannot read the configuration file: %w", err)
	}
	return nil
}

// textDuration refuses a duration such as 5s in the configuration file, which only Theseus reads.
func (s start) textDuration(r release) error {
	file, _ := setting.ParseFile(s.file) // readStart has parsed it
	for _, e := range file.Entries {
		flag := setting.FlagOfKey(e.Key)
		_, ignored := setting.IgnoredKey(e.Key)
		if !ignored && r.has(flag) && setting.History()[flag].Kind == "duration" && e.JSON[0] == '"' {
			return fmt.Errorf("%s in the configuration file must be a number of nanoseconds", e.Key)
		}
	}
	return nil
}

// validateTimeouts checks the two timeouts against each other, by the rule that Theseus shares with etcd.
func (s start) validateTimeouts() error {
	var args []string
	for _, flag := range []string{"heartbeat-interval", "election-timeout"} {
		if value := s.effective.Value(flag); value != "" {
			args = append(args, "--"+flag+"="+value)
		}
	}
	c, err := config.Parse(args, nil, nil)
	if err != nil {
		return nil //nolint:nilerr // the value is computed, or the program has judged it
	}
	return c.Validate()
}

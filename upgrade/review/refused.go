package review

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"

	"theseus/config"
	"theseus/internal/finding"
	"theseus/internal/lazy"
	"theseus/version"
)

// What Theseus takes is not written down here: config, by which it starts, is asked.

// refusal says why Theseus does not start with a setting; empty if it does, or if the
// target is an etcd.
func (s judge) refusal(st setting) string {
	switch {
	case !s.opt.theseus() || st.name == "config-file" || st.name == "version" || strings.ContainsAny(st.name, "= "):
		return ""
	case st.from == byFile:
		return st.refused
	case st.from == byEnv && Flags()[st.name].Name == "" && !ownNames()[st.name]:
		return "" // it may be for a script
	case st.known():
		return s.ask(st.name, st.value)
	case Flags()[st.name].Until == 0 || Flags()[st.name].Kind != "string" || s.ask(st.name, "off") == "":
		return "" // it depends on what it will hold
	}
	return s.ask(st.name, "x")
}

// defaults has the default of every flag of Theseus.
var defaults = sync.OnceValue(func() map[string]string {
	all := map[string]string{}
	for line := range strings.Lines(config.Usage("")) {
		if rest, ok := strings.CutPrefix(line, "  --"); ok {
			name, value, _ := strings.Cut(rest, " ")
			all[name] = strings.Trim(value, "'\n")
		}
	}
	return all
})

// ownNames are the flags of Theseus.
var ownNames = sync.OnceValue(func() map[string]bool {
	names := map[string]bool{}
	for name := range defaults() {
		names[name] = true
	}
	return names
})

// ask has config read one flag.
func (s judge) ask(name, value string) string {
	arg := "--" + name + "=" + value
	why, asked := s.asked[arg]
	if !asked {
		_, err := config.Parse([]string{arg}, nil, nil)
		why = reason(err)
		s.asked[arg] = why
	}
	return why
}

// refusedKey says the same of one key of the configuration file.
func refusedKey(key string, v node) string {
	_, err := parseFile(&yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{{Kind: yaml.ScalarNode, Value: key}, v.Node}})
	return reason(err)
}

// parseFile has config read a tree as its file. One with open places or aliases says nothing.
func parseFile(tree *yaml.Node) (*config.Config, error) {
	if !plainTree(tree, 0) {
		return nil, nil
	}
	text, err := yaml.Marshal(tree)
	if err != nil || !known(string(text)) {
		return nil, nil
	}
	return config.Parse([]string{"--config-file=f"}, nil, func(string) ([]byte, error) { return text, nil })
}

// plainTree says that a tree has no alias, which means nothing by itself.
func plainTree(n *yaml.Node, depth int) bool {
	return n.Kind != yaml.AliasNode && n.Anchor == "" && depth < maxDepth && !slices.ContainsFunc(n.Content, func(c *yaml.Node) bool { return !plainTree(c, depth+1) })
}

// filePlace matches the place in an error about the file that parseFile made up.
var filePlace = lazy.Regexp(`^configuration file f: (line \d+: )?`)

// reason is the last part of an error: what is wrong, without what it was wrapped in.
func reason(err error) string {
	if err == nil {
		return ""
	}
	text := filePlace().ReplaceAllString(err.Error(), "")
	if _, rest, ok := strings.Cut(text, " for flag -"); ok {
		if _, why, ok := strings.Cut(rest, ": "); ok {
			text = why
		}
	}
	return text
}

// said are hazards that say in their own words what config would refuse a start for.
var said = []finding.Code{finding.FlagRefused, finding.FlagType, finding.FlagUnknown, finding.FlagTwice, finding.TLSMissing}

func (s judge) toldAlready() bool {
	return slices.ContainsFunc(s.found, func(f Finding) bool { return f.Severity == Block && finding.OneOf(f.Code, said...) })
}

// refusedWhole asks for all settings of a start together, if every one of them is known.
func (s judge) refusedWhole(l *launch) {
	if !s.opt.theseus() || l.part || s.toldAlready() {
		return
	}
	c, err := l.parse()
	if c == nil && err == nil {
		return
	}
	if err == nil {
		err = c.Validate()
	}
	if err == nil && s.opt.NewCluster && !c.Discovery.Asked() {
		_, err = c.Founders()
	}
	if err == nil {
		return
	}
	line := l.line
	for _, st := range l.settings {
		if strings.Contains(err.Error(), "--"+st.name) {
			line = st.line
		}
	}
	s.add(finding.FlagRefused, line, "Theseus does not start with these settings: "+reason(err), "")
}

// parse has config read the settings as it would at a start; nil if one is not known.
func (l *launch) parse() (*config.Config, error) {
	if l.tree.Node != nil {
		return parseFile(l.tree.Node)
	}
	var args, environ []string
	for _, st := range l.settings {
		switch {
		case !st.known() || st.name == "config-file":
			return nil, nil
		case st.from == byEnv:
			environ = append(environ, "ETCD_"+strings.ToUpper(strings.ReplaceAll(st.name, "-", "_"))+"="+st.value)
		default:
			args = append(args, "--"+st.name+"="+st.value)
		}
	}
	return config.Parse(args, environ, nil)
}

// CommandLine judges the settings that a member runs with, by the same rules as those of a
// unit or script: its flags, its variables and the text of its configuration file, if it
// has one. The findings are of no line.
func CommandLine(args []string, env map[string]string, file string, o Options) []Finding {
	d := newDesk(o)
	s, l := &sheet{desk: d, paper: d.open("", nil)}, &launch{}
	words := make([]word, len(args))
	for i, a := range args {
		words[i] = word{text: a}
	}
	l.args(s, words)
	for _, k := range slices.Sorted(maps.Keys(env)) {
		l.env(k, env[k], 0)
	}
	judge{s}.configVariable(l)
	if file != "" {
		l = fileSettings(s, file)
	} else if c, ok := l.get("config-file"); ok {
		l.settings, l.part = nil, true
		s.add(finding.NotUnderstood, 0, c.value+" contains the settings and could not be read", "add that file to the review")
	}
	j := judge{s}
	j.effects(l, o.From)
	j.hops(l, o.From)
	j.values(l)
	j.twice(l)
	if st, ok := l.get("initial-cluster-state"); ok && st.value == "new" {
		s.add(finding.StateNew, 0, stateNew, "")
	}
	j.refusedWhole(l)
	for i := range s.found {
		s.found[i].Line = 0
	}
	slices.SortStableFunc(s.found, func(a, b Finding) int { return strings.Compare(a.Code+a.Why, b.Code+b.Why) })
	return s.found
}

func fileSettings(s *sheet, text string) *launch {
	l := &launch{}
	text, _ = decode([]byte(text))
	top, err := s.tree(&paper{text: text})
	if err != nil || top.Node == nil {
		s.add(finding.FlagRefused, 0, "the configuration file is not valid YAML, so the member cannot start", "")
		return l
	}
	l.file(s, top)
	return l
}

// Settings are those in effect by their flags' names: of the configuration file alone if it
// is given, or else of the flags and then the environment.
func Settings(args []string, env map[string]string, file string) map[string]string {
	d := newDesk(Options{To: version.Current})
	s, l := &sheet{desk: d, paper: d.open("", nil)}, &launch{}
	words := make([]word, len(args))
	for i, a := range args {
		words[i] = word{text: a}
	}
	l.args(s, words)
	for k, v := range env {
		l.env(k, v, 0)
	}
	if file != "" {
		l = fileSettings(s, file)
	}
	all := map[string]string{}
	for _, st := range slices.Backward(l.settings) {
		all[st.name] = st.value
	}
	return all
}

package executor

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"theseus/internal/base/lists"
	"theseus/internal/base/shellquote"
	"theseus/internal/etcd/setting"
)

// Texts are the texts of a definition's files, by path.
type Texts map[string]string

// TextForm is the form of files whose structure only read knows, such as a start script and what it sources. It
// tries each place where a setting seems to be written, and takes the one that has the wanted effect and no other.
func TextForm(read func(Texts) (setting.Member, error)) Form[Texts] {
	edit := func(texts Texts, edits setting.Edits) (_ Texts, err error) {
		// A new setting goes beside an old one, which may be the last. A flag that repeats its variable hides that.
		early := func(e setting.Edit) bool { return !e.Unset || e.Once }
		late := slices.DeleteFunc(slices.Clone(edits), early)
		for _, e := range append(lists.Filter(edits, early), late...) {
			if err == nil {
				texts, err = editText(read, texts, e)
			}
		}
		return texts, err
	}
	with := func(old, some Texts) Texts {
		texts := maps.Clone(old)
		maps.Copy(texts, some)
		return texts
	}
	return Form[Texts]{Edit: edit, Read: read, Texts: maps.Clone[Texts], With: with}
}

// AddTexts adds to e the files that differ from old.
func (s *Host) AddTexts(ctx context.Context, e *Edit, old, edited Texts) error {
	for _, file := range slices.Sorted(maps.Keys(edited)) {
		if edited[file] == old[file] {
			continue
		}
		if strings.HasPrefix(file, "/run/") {
			return Uneditable("%s is generated, so an edit of it would not last", file)
		}
		if err := s.AddFile(ctx, e, file, []byte(old[file]), []byte(edited[file])); err != nil {
			return err
		}
	}
	return nil
}

// maxTrials bounds the texts that are read for one edit. Each may take calls to the host.
const maxTrials = 40

func editText(read func(Texts) (setting.Member, error), texts Texts, e setting.Edit) (Texts, error) {
	before, err := read(texts)
	if err != nil {
		return texts, err
	}
	trials := 0
	for _, file := range slices.Sorted(maps.Keys(texts)) {
		for _, text := range variants(texts[file], e, before) {
			if trials++; trials > maxTrials {
				break
			}
			edited := maps.Clone(texts)
			edited[file] = text
			if after, err := read(edited); err == nil && achieves(e, before, after) {
				return edited, nil
			}
		}
	}
	for _, edited := range firstVariants(texts, e) {
		if after, err := read(edited); err == nil && achieves(e, before, after) {
			return edited, nil
		}
	}
	return texts, fmt.Errorf("found no place to change --%s", e.Flag)
}

// spelled returns the strongest setting with this very name, and not with the flag's earlier one.
func spelled(m setting.Member, flag string) setting.Setting {
	s, _ := lists.Find(m.Written(flag), func(s setting.Setting) bool { return s.Name == flag })
	return s
}

// sameExcept reports whether two members have the same values of all other flags.
func sameExcept(before, after setting.Member, flags ...string) bool {
	for _, m := range []setting.Member{before, after} {
		for flag := range m.Values() {
			if !slices.Contains(flags, flag) && spelled(before, flag).Value != spelled(after, flag).Value {
				return false
			}
		}
	}
	return true
}

// achieves reports whether after differs from before by e and nothing else.
func achieves(e setting.Edit, before, after setting.Member) bool {
	if !sameExcept(before, after, e.Flag) {
		return false
	}
	now := spelled(after, e.Flag)
	if e.Unset {
		return now.Source != e.Source
	}
	return now.Source == e.Source && now.Value == e.Value
}

// Patterns for the ways to write a setting. Each has three groups: the space before it, what introduces it, and
// the setting itself.
const (
	textGap   = `((?:\s|\\\r?\n)+|["'=(])`
	textValue = `(?:"[^"\n]*"|'[^'\n]*'|[^\s"'\\;)])`
	bareValue = `[^\s"'\\;)]`
)

var (
	flagPatterns = []string{
		textGap + `()(--?NAME(?:=` + bareValue + `*)?)`,
		textGap + `()(--?NAME=` + textValue + `*)`,
		textGap + `()(--?NAME[ \t]+` + textValue + `+)`,
		textGap + `()("--?NAME(?:=[^"\n]*)?"|'--?NAME(?:=[^'\n]*)?')`,
	}
	variablePatterns = []string{
		textGap + `((?:-e|--env)[ \t=]+)(NAME=` + textValue + `*|"NAME=[^"\n]*"|'NAME=[^'\n]*')`,
		`(\r?\n[ \t]*|\A)((?:export[ \t]+)?)(NAME=` + textValue + `*)`,
		textGap + `()(NAME=` + textValue + `*)`,
	}
	// A key of the configuration file is on a line of a here-document or a template, or in an argument of echo.
	keyPatterns = []string{
		`(\r?\n[ \t]*|\A)()(NAME:[^\r\n]*)`,
		`(\r?\n[ \t]*|\\n|["'])()(NAME:[^\r\n"'\\]*)`,
	}
)

// textPlace is where a setting seems to be written: text[gap:lead] is space, and text[word:end] the setting.
type textPlace struct{ gap, lead, word, end int }

func placesOf(text, flag string, source setting.Source) (all []textPlace) {
	patterns, name := flagPatterns, flag
	if source == setting.FromVariable {
		patterns = variablePatterns
		name = setting.VariableOf(flag)
	} else if source == setting.FromFile {
		patterns = keyPatterns
	}
	if !strings.Contains(text, name) {
		return nil
	}
	for _, pattern := range patterns {
		re := regexp.MustCompile(strings.ReplaceAll(pattern, "NAME", regexp.QuoteMeta(name)))
		for _, m := range re.FindAllStringSubmatchIndex(text, -1) {
			p := textPlace{m[2], m[4], m[6], m[7]}
			if strings.ContainsAny(text[p.gap:p.lead], `"'=(`) {
				p.gap = p.lead
			}
			whole := p.end == len(text) || strings.ContainsAny(text[p.end:p.end+1], " \t\r\n\"'\\;)")
			line := strings.TrimSpace(text[strings.LastIndexByte(text[:p.word], '\n')+1 : p.word])
			if whole && !strings.HasPrefix(line, "#") && !slices.Contains(all, p) {
				all = append(all, p)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b textPlace) int { return b.end - a.end }) // a flag with its value comes first
	return all
}

// variants returns the texts that may have the edit. now has the settings of text.
func variants(text string, e setting.Edit, now setting.Member) (all []string) {
	word := "--" + e.Flag + "=" + quoteValue(e.Value)
	if e.Source == setting.FromVariable {
		word = setting.VariableOf(e.Flag) + "=" + quoteValue(e.Value)
	} else if e.Source == setting.FromFile {
		const first = "config-file: none\n"
		file, _ := setting.Edits{e}.File([]byte(first)) // without it, no variant has the edit
		word = strings.TrimSpace(strings.TrimPrefix(string(file), first))
	}
	if e.Unset || !e.Before.Unset {
		for _, p := range placesOf(text, e.Flag, e.Source) {
			rest := text[p.end:]
			switch {
			case takesNextWord(e.Flag, text[p.word:p.end]):
			case e.Unset && (p.gap == p.lead || hasOwnComment(text, p)):
				all = append(all, text[:p.lead]+strings.TrimLeft(rest, " \t\r\n"))
			case e.Unset:
				all = append(all, text[:p.gap]+rest, text[:p.lead]+strings.TrimLeft(rest, " \t\r\n"))
			default:
				all = append(all, text[:p.word]+word+rest)
			}
		}
		return all
	}
	var anchors []textPlace
	for flag := range now.Values() {
		for _, p := range placesOf(text, flag, e.Source) {
			if !takesNextWord(flag, text[p.word:p.end]) {
				anchors = append(anchors, p)
			}
		}
	}
	slices.SortStableFunc(anchors, func(a, b textPlace) int { return b.end - a.end })
	for _, p := range anchors {
		for _, gap := range []string{text[p.gap:p.lead], " ", "\n"} {
			if gap != "" {
				all = append(all, text[:p.end]+gap+text[p.lead:p.word]+word+text[p.end:])
			}
		}
	}
	return all
}

// hasOwnComment reports whether a setting has only a comment on its line, which must not end up on the line above.
func hasOwnComment(text string, p textPlace) bool {
	gap := text[p.gap:p.lead]
	return strings.Contains(gap, "\n") && !strings.Contains(gap, `\`) &&
		strings.HasPrefix(strings.TrimLeft(text[p.end:], " \t"), "#")
}

// takesNextWord reports whether written is not just one setting: it is a flag without its value, or a boolean flag
// with the word after it.
func takesNextWord(flag, written string) bool {
	if strings.HasPrefix(written, flag+":") { // a key
		return false
	}
	name, _, assigned := strings.Cut(written, "=")
	twoWords := strings.ContainsAny(name, " \t")
	if setting.IsBoolean(flag) {
		return twoWords
	}
	return !assigned && !twoWords
}

// quoteValue leaves a value such as A=true,B=false bare, so that it also fits into a quoted list of flags.
func quoteValue(value string) string {
	if plain := strings.NewReplacer("=", "", ",", "").Replace(value); shellquote.Word(plain) == plain {
		return value
	}
	return shellquote.Word(value)
}

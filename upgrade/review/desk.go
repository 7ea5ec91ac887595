package review

import (
	"bytes"
	"cmp"
	"fmt"
	"path"
	"slices"
	"sort"
	"strings"

	"theseus/internal/finding"
	"theseus/internal/textfile"
)

// desk is where the texts of one review lie: those that were given, those that stand in
// them, and those that they name. One numbering of lines runs through all of them, so that
// what belongs together, such as a unit and its environment file, is judged together and
// every finding has the line of its own file.
type desk struct {
	opt    Options
	pages  []page // every file, in the order in which it was opened
	lines  []string
	papers []*paper
	holes  []string     // what templates and variables leave open, by its rune
	blind  map[int]bool // lines of which nothing, or not all, could be made
	found  []Finding
	told   map[Finding]bool
	asked  map[string]string // what config refused, by the setting
	kube   *kubeFacts        // nil until they are needed
}

// page is one file: its first line is the one after before.
type page struct {
	name   string
	before int
	lines  int // that hold anything
}

// paper is one text and the path that it goes by: a file, or a text within one that is to
// become a file.
type paper struct {
	path   string
	text   string // with its open places as holes
	before int    // lines of the desk before its first
	kind   kind
	read   bool // by itself, or as a part of another
}

// Bounds of what one review reads beside what it was given: files may name each other.
const (
	mostPapers = 2000
	mostLines  = 4 << 20
)

func newDesk(o Options) *desk {
	return &desk{opt: o, blind: map[int]bool{}, told: map[Finding]bool{}, asked: map[string]string{}}
}

// open puts a file on the desk.
func (d *desk) open(name string, data []byte) *paper {
	name = strings.ToValidUTF8(name, "?")
	text, whole := decode(data)
	lines := strings.Split(text, "\n")
	p := page{name: name, before: len(d.lines)}
	for _, l := range lines {
		if strings.TrimSpace(l) != "" {
			p.lines++
		}
	}
	d.pages = append(d.pages, p)
	d.lines = append(d.lines, lines...)
	if !whole {
		d.unreadFrom(len(d.lines), "the file has binary data from this line on, which was not analyzed")
	}
	return d.put(name, d.fill(name, text, p.before), p.before)
}

// decode returns the text of a file. If binary data follows, as in a self-extracting script, it
// returns the lines before that, and a comment in its place.
func decode(data []byte) (text string, whole bool) {
	decoded, err := textfile.Decode(data)
	if err == nil {
		return string(decoded), true
	}
	head, _, _ := bytes.Cut(data, []byte{0})
	decoded, _ = textfile.Decode(head[:bytes.LastIndexByte(head, '\n')+1]) // without NUL it is text
	return string(decoded) + "# (binary data)", false
}

// unreadFrom reports input that was not analyzed, while no reader is at work on it.
func (d *desk) unreadFrom(line int, why string) {
	s := &sheet{desk: d, paper: &paper{before: line - 1}}
	s.add(finding.NotUnderstood, line, why, "check it manually")
	d.found = append(d.found, s.found...)
}

// put notes a text that lies within a page already.
func (d *desk) put(name, text string, before int) *paper {
	p := &paper{path: name, text: text, before: before, kind: kindOf(name, text)}
	if len(d.papers) < mostPapers {
		d.papers = append(d.papers, p)
	} else {
		d.unreadFrom(before+1, fmt.Sprintf("a review reads at most %d files and embedded files, so this one was not analyzed", mostPapers))
	}
	return p
}

// page is the one that a line of the desk is on.
func (d *desk) page(line int) page {
	i := sort.Search(len(d.pages), func(i int) bool { return d.pages[i].before >= line })
	return d.pages[max(i, 1)-1]
}

// endings are those of templates and samples: what they become has the name without.
var endings = []string{".j2", ".jinja", ".jinja2", ".tpl", ".tmpl", ".tftpl", ".gotmpl", ".erb", ".template", ".in", ".dist", ".example", ".sample"}

func plainName(name string) string {
	for slices.Contains(endings, path.Ext(name)) {
		name = strings.TrimSuffix(name, path.Ext(name))
	}
	return name
}

// tail counts the last parts of a path that a pattern has, too.
func tail(name, pattern string) (n int) {
	have, want := strings.Split(plainName(name), "/"), strings.Split(plainName(pattern), "/")
	for n < len(have) && n < len(want) {
		if ok, err := path.Match(want[len(want)-1-n], have[len(have)-1-n]); !ok || err != nil || want[len(want)-1-n] == "" {
			break
		}
		n++
	}
	return n
}

// find looks for the files that a text names, by a path or a pattern: first among what lies
// here already, whatever folder it lies in, then where Options.Find looks.
func (s *sheet) find(pattern string) (out []*paper) {
	if pattern == "" || !known(pattern) || strings.HasSuffix(pattern, "/") {
		return nil
	}
	pattern = path.Clean(pattern)
	best := 1
	if strings.Contains(path.Base(pattern), "*") {
		best = 2 // any name will do, so that the folder must be the one
	}
	for _, p := range s.papers {
		if p == s.paper {
			continue
		}
		switch n := tail(p.path, pattern); {
		case n > best:
			best, out = n, []*paper{p}
		case n == best:
			out = append(out, p)
		}
	}
	if len(out) == 0 && s.opt.Find != nil && len(s.lines) < mostLines {
		for _, a := range s.opt.Find(pattern, s.page(s.before+1).name) {
			if i := slices.IndexFunc(s.papers, func(p *paper) bool { return p.path == a.Name }); i >= 0 {
				out = append(out, s.papers[i])
			} else if a.Data == nil {
				s.add(finding.NotUnderstood, 0, a.Name+" is unreadable or too large, so it was not analyzed", "check that file manually")
			} else if len(s.papers) < mostPapers {
				out = append(out, s.open(a.Name, a.Data))
			}
		}
	}
	if len(out) > 1 && !strings.Contains(pattern, "*") { // of several hosts: the one that lies nearest
		by := s.page(s.before + 1).name
		return []*paper{slices.MaxFunc(out, func(a, b *paper) int { return cmp.Compare(shared(a.path, by), shared(b.path, by)) })}
	}
	slices.SortStableFunc(out, func(a, b *paper) int { return cmp.Compare(path.Base(a.path), path.Base(b.path)) })
	return out
}

// shared is how long two paths go the same way.
func shared(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

// The open places of a text are runes of a private area, one for each, so that every format
// is read on around them; what is shown has the text's own words again.
const (
	firstHole = '\uE000'
	mostHoles = 6000
)

func (d *desk) hole(source string) string {
	if len(d.holes) < mostHoles {
		d.holes = append(d.holes, source)
	}
	return string(rune(firstHole + len(d.holes) - 1))
}

func isHole(r rune) bool { return r >= firstHole && r < firstHole+mostHoles }

// known says that no part of a text is open.
func known(text string) bool { return !strings.ContainsFunc(text, isHole) }

// plain is a text with the words that its holes stand for.
func (d *desk) plain(text string) string {
	if known(text) {
		return text
	}
	var b strings.Builder
	for _, r := range text {
		if i := int(r - firstHole); isHole(r) && i < len(d.holes) {
			b.WriteString(d.holes[i])
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// sheet gathers the findings of one paper.
type sheet struct {
	*desk
	*paper
	found []Finding
}

// add notes a hazard at a line of the desk, 0 for the whole file; why and mend "" take the table's.
func (s *sheet) add(code finding.Code, line int, why, mend string) {
	s.addAs(code, "", line, why, mend)
}

// addAs is add with another severity than the table's.
func (s *sheet) addAs(code finding.Code, sev Severity, line int, why, mend string) {
	h := code.Hazard()
	f := Finding{Code: h.Code, Severity: cmp.Or(sev, h.Severity), File: s.page(s.before + 1).name, Why: s.plain(cmp.Or(why, h.Title)), Mend: s.plain(cmp.Or(mend, h.Mend))}
	if line > 0 && line <= len(s.lines) {
		at := s.page(line)
		f.File, f.Line = at.name, line-at.before
		f.Text = excerpt(s.plain(s.lines[line-1]))
	}
	if unread[f.Code] {
		s.blind[max(line, s.before+1)] = true
	}
	if !s.told[f] {
		s.told[f] = true
		s.found = append(s.found, f)
	}
}

// longestExcerpt bounds the line that a finding quotes, in bytes.
const longestExcerpt = 2000

func excerpt(line string) string {
	if line = strings.TrimSpace(line); len(line) > longestExcerpt {
		line = line[:longestExcerpt] + "..."
	}
	return strings.ToValidUTF8(line, "?")
}

// skipped notes lines that were not read, from one to before another.
func (s *sheet) skipped(from, to int) {
	for i := from; i < to && i <= len(s.lines); i++ {
		s.blind[i] = true
	}
}

func (s *sheet) has(codes ...finding.Code) bool {
	return slices.ContainsFunc(s.found, func(f Finding) bool { return finding.OneOf(f.Code, codes...) })
}

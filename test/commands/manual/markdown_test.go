package manual

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"unicode"

	"github.com/google/go-cmp/cmp"
)

// page is a Markdown file, split into its prose and its fenced code blocks.
type page struct {
	prose  []line
	blocks []block
}

type line struct {
	number int
	text   string
}

type block struct {
	line     int // of the opening fence
	language string
	text     string
}

var (
	fence      = regexp.MustCompile("^\\s*(`{3,})(.*)$")
	heading    = regexp.MustCompile(`^#{1,6} +(.*?) *$`)
	codeSpan   = regexp.MustCompile("`[^`]*`")
	inlineLink = regexp.MustCompile(`\]\(([^()\s]+)(?: "[^"]*")?\)`)
	definition = regexp.MustCompile(`^\[[^\]]+\]: +(\S+)$`)
)

func readPage(t *testing.T, path string) page {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return parsePage(string(text))
}

func parsePage(text string) page {
	var p page
	opened := "" // the fence of the current block
	for i, s := range strings.Split(text, "\n") {
		m := fence.FindStringSubmatch(s)
		switch {
		case opened == "" && m != nil:
			opened = m[1]
			p.blocks = append(p.blocks, block{line: i + 1, language: m[2]})
		case opened == "":
			p.prose = append(p.prose, line{i + 1, s})
		case m != nil && len(m[1]) >= len(opened) && m[2] == "":
			opened = ""
		default:
			p.blocks[len(p.blocks)-1].text += s + "\n"
		}
	}
	return p
}

// links returns the target of every link and image outside code.
func (p page) links() []line {
	var links []line
	for _, l := range p.prose {
		text := codeSpan.ReplaceAllString(l.text, "")
		for _, m := range inlineLink.FindAllStringSubmatch(text, -1) {
			links = append(links, line{l.number, m[1]})
		}
		if m := definition.FindStringSubmatch(text); m != nil {
			links = append(links, line{l.number, m[1]})
		}
	}
	return links
}

// anchors returns the fragment names that GitHub gives the headings.
func (p page) anchors() []string {
	var anchors []string
	seen := map[string]int{}
	for _, l := range p.prose {
		m := heading.FindStringSubmatch(l.text)
		if m == nil {
			continue
		}
		name := strings.Map(anchorRune, inlineLink.ReplaceAllString(m[1], ""))
		if seen[name]++; seen[name] > 1 {
			name = fmt.Sprintf("%s-%d", name, seen[name]-1)
		}
		anchors = append(anchors, name)
	}
	return anchors
}

func anchorRune(r rune) rune {
	switch {
	case r == ' ':
		return '-'
	case r == '-', r == '_', unicode.IsLetter(r), unicode.IsDigit(r):
		return unicode.ToLower(r)
	}
	return -1
}

func TestParsePage(t *testing.T) {
	got := parsePage("# `a.b`, [C](c.md)\n[`x`](x.md#y) `[no](no.md)`\n```sh\n# no [no](no.md)\n```\n## Same\n## Same\n[d]: d.md\n")
	fields := cmp.AllowUnexported(line{}, block{})
	for _, diff := range []string{
		cmp.Diff([]string{"ab-c", "same", "same-1"}, got.anchors()),
		cmp.Diff([]line{{1, "c.md"}, {2, "x.md#y"}, {8, "d.md"}}, got.links(), fields),
		cmp.Diff([]block{{3, "sh", "# no [no](no.md)\n"}}, got.blocks, fields),
	} {
		if diff != "" {
			t.Error(diff)
		}
	}
}

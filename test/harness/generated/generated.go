// Package generated keeps the generated parts of docs/reference current.
//
// A generated part stands between two marker comments. A test builds its text from the
// code and calls [Section], which fails the test if the page differs. With
// THESEUS_REWRITE=1 it updates the page instead. `make docs` does that for every test
// whose name begins with TestReference.
package generated

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aymanbagabas/go-udiff"
)

// Path returns the path of a page in docs/reference.
func Path(t testing.TB, page string) string {
	t.Helper()
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return filepath.Join(dir, "docs", "reference", page)
		}
	}
	t.Fatal("the test does not run inside a module")
	return ""
}

// Section checks that the part called name of a page in docs/reference is text.
func Section(t testing.TB, page, name, text string) {
	t.Helper()
	path := Path(t, page)
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	begin, end := "<!-- "+name+": begin, written by a test -->\n", "<!-- "+name+": end -->"
	before, rest, ok := strings.Cut(string(data), begin)
	old, after, closed := strings.Cut(rest, end)
	switch {
	case !ok || !closed:
		t.Fatalf("%s has no section %q: add\n%s%s", path, name, begin, end)
	case old == text:
	case os.Getenv("THESEUS_REWRITE") == "":
		t.Errorf("docs/reference/%s is out of date; run this test with THESEUS_REWRITE=1 to update it:\n%s",
			page, udiff.Unified("page", "code", old, text))
	default:
		if err := os.WriteFile(path, []byte(before+begin+text+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// Header returns the first two lines of a Markdown table.
func Header(columns ...string) string {
	return Row(columns...) + strings.Repeat("|---", len(columns)) + "|\n"
}

// Row returns one line of a Markdown table.
func Row(cells ...string) string {
	var b strings.Builder
	for _, c := range cells {
		b.WriteString("| " + strings.ReplaceAll(c, "|", `\|`) + " ")
	}
	return b.String() + "|\n"
}

// Text escapes plain text, such as a help string, for use in Markdown.
func Text(s string) string {
	return strings.NewReplacer("<", "&lt;", "*", `\*`, "\n", " ").Replace(s)
}

// Code formats s as inline code. The empty string stays empty.
func Code(s string) string {
	if s == "" {
		return ""
	}
	return "`" + s + "`"
}

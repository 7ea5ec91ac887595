package manual

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

// TestLinks checks that every relative link leads to a file, and to a heading if it names one.
func TestLinks(t *testing.T) {
	for _, file := range sourceFiles(t) {
		// Markdown in testdata is input for tests, except for the notes about it.
		if filepath.Ext(file) != ".md" || strings.Contains(file, "/testdata/") && filepath.Base(file) != "README.md" {
			continue
		}
		for _, link := range readPage(t, file).links() {
			if strings.Contains(link.text, ":") {
				continue // an external URL
			}
			target := filepath.Join(filepath.Dir(file), link.text)
			if strings.HasPrefix(link.text, "#") {
				target = file + link.text
			}
			if err := resolve(t, target); err != nil {
				t.Errorf("%s:%d: link %s: %v", file, link.number, link.text, err)
			}
		}
	}
}

// namedPage matches a page's path from the repository root, but not the end of a URL.
var namedPage = regexp.MustCompile(`(?:^|[^\w/.-])(?:\.\./)*(docs/[\w/-]+\.md(?:#[\w-]+)?)`)

// TestNamedPages checks the pages that messages, comments, scripts and samples send people to.
func TestNamedPages(t *testing.T) {
	for _, file := range sourceFiles(t) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Contains(text, []byte("docs/")) {
			continue
		}
		for i, s := range strings.Split(string(text), "\n") {
			for _, m := range namedPage.FindAllStringSubmatch(s, -1) {
				if err := resolve(t, filepath.Join(cluster.Root(), m[1])); err != nil {
					t.Errorf("%s:%d: %s: %v", file, i+1, m[1], err)
				}
			}
		}
	}
}

// TestIndex checks that the index lists every page of the manual.
func TestIndex(t *testing.T) {
	docs := filepath.Join(cluster.Root(), "docs")
	index := filepath.Join(docs, "README.md")
	listed := []string{index}
	for _, link := range readPage(t, index).links() {
		listed = append(listed, filepath.Join(docs, link.text))
	}
	for _, file := range sourceFiles(t) {
		if strings.HasPrefix(file, docs+"/") && filepath.Ext(file) == ".md" && !slices.Contains(listed, file) {
			t.Errorf("%s does not list %s", index, file)
		}
	}
}

// resolve reports whether target, a path with an optional #fragment, exists.
func resolve(t *testing.T, target string) error {
	t.Helper()
	file, fragment, _ := strings.Cut(target, "#")
	if _, err := os.Stat(file); err != nil {
		return err
	}
	if fragment != "" && filepath.Ext(file) == ".md" && !slices.Contains(readPage(t, file).anchors(), fragment) {
		return fmt.Errorf("%s has no heading #%s", file, fragment)
	}
	return nil
}

// sourceFiles lists the repository's files, without what `make build` and `make run` create.
func sourceFiles(t *testing.T) []string {
	t.Helper()
	root := cluster.Root()
	skipped := []string{filepath.Join(root, ".git"), filepath.Join(root, "build"), filepath.Join(root, "data")}
	var files []string
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains(skipped, path):
			return filepath.SkipDir
		case entry.Type().IsRegular():
			files = append(files, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

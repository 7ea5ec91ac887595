package textfile

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

var encodings = []encoding.Encoding{
	unicode.UTF8, unicode.UTF8BOM, charmap.Windows1252,
	unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM), unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
	utf32.UTF32(utf32.LittleEndian, utf32.UseBOM), utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM),
}

func save(t *testing.T, e encoding.Encoding, text string) string {
	t.Helper()
	data, err := e.NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(data), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestEncodingsAndLineEndings(t *testing.T) {
	const want = "# café, 5 €\nname: a\n\nend\n"
	for _, e := range encodings {
		for _, ending := range []string{"\n", "\r\n", "\r", "\r\r\n"} {
			if got, err := Read(save(t, e, strings.ReplaceAll(want, "\n", ending)), Settings); err != nil || string(got) != want {
				t.Errorf("%v with %q: got %q, %v", e, ending, got, err)
			}
		}
	}
	for data, want := range map[string]string{"a\n\ufeffb\n\x1a": "a\nb\n", "\xff\xfe\x3d\xd8\x00\xde\n": "😀\n", "é\xe9": "éé", "a\u2028b": "a\nb", "": ""} {
		if got, err := Decode([]byte(data)); err != nil || string(got) != want {
			t.Errorf("%q: got %q, %v", data, got, err)
		}
	}
	if _, err := Decode([]byte("\x7fELF\x02\x01\x01\x00\x00\x00\x00\x00")); !errors.Is(err, ErrBinary) {
		t.Errorf("a program: %v", err)
	}
}

func TestLimit(t *testing.T) {
	path := save(t, unicode.UTF8, "")
	if err := os.Truncate(path, 200<<20); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(path, Settings); !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), "4 MiB") {
		t.Errorf("a file: %v", err)
	}
	for size, want := range map[Limit]error{Settings: nil, Settings + 1: ErrTooLarge} {
		if _, err := ReadAll(bytes.NewReader(make([]byte, size)), "input", Settings); !errors.Is(err, want) {
			t.Errorf("a stream of %d bytes: %v", size, err)
		}
	}
}

func TestLogin(t *testing.T) {
	accepts := func(want string) func(string) (bool, error) {
		return func(password string) (bool, error) {
			if password != want {
				return false, os.ErrPermission
			}
			return true, nil
		}
	}
	for _, e := range encodings {
		if _, err := Login(save(t, e, " pä\rss \r\n"), accepts(" pä\rss ")); err != nil {
			t.Errorf("%v: %v", e, err)
		}
	}
	marked := save(t, unicode.UTF8BOM, "secret\n")
	if _, err := Login(marked, accepts("\ufeffsecret")); err != nil {
		t.Errorf("a password that includes the byte order mark: %v", err)
	}
	if _, err := Login(marked, accepts("other")); !errors.Is(err, os.ErrPermission) {
		t.Errorf("a wrong password: %v", err)
	}
}

func TestReadPEM(t *testing.T) {
	const block, der = "-----BEGIN X-----\nAAAA\n-----END X-----\n", "\x30\x82\r\n\xe9"
	for _, e := range encodings {
		if got, err := ReadPEM(save(t, e, block)); err != nil || string(got) != block {
			t.Errorf("%v: got %q, %v", e, got, err)
		}
	}
	if got, err := ReadPEM(save(t, encoding.Nop, der)); err != nil || string(got) != der {
		t.Errorf("DER: got %q, %v", got, err)
	}
}

type item struct {
	Name string `json:"name"`
	Sudo bool   `json:"sudo,omitempty"`
	Port int    `json:"port"`
}

type sample struct {
	Versions []string `json:"versions"`
	Items    []item   `json:"items"`
}

func TestYAML(t *testing.T) {
	var got sample
	err := YAML([]byte("---\nversions: [1.30, 01, 1e3, no, 0x10]\nItems:\n- &a {name: 007, sudo: yes, port: 010}\n- {name: b, <<: *a}\n- {name: ~}\n---\n# nothing\n"), &got)
	want := sample{[]string{"1.30", "01", "1e3", "no", "0x10"}, []item{{"007", true, 10}, {"b", true, 10}, {}}}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Error(err, diff)
	}
	for text, cause := range map[string]string{
		"# nothing":                     "empty",
		"items: []\n---\nitems: []":     "line 3: a second YAML document",
		"items:\n- nmae: a":             `line 2: items[0]: unknown field "nmae": use name, sudo, port`,
		"items: []\nITEMS: []":          "line 2: items is already set on line 1",
		"items: {name: a}":              "line 1: items: expected a list, found keys with values",
		"items: [{sudo: maybe}]":        `items[0].sudo: expected true or false, found "maybe"`,
		"items:\u00a0[]\nversions: []":  "line 1 has a no-break space",
		"```yaml\nitems: []\n```":       "line 1 is a Markdown fence",
		"- a":                           "top level: expected keys with values, found a list",
		"items:\n\t- name: a":           "line 2 is indented with a tab",
		"items: [&a {name: a, <<: *a}]": "aliases",
	} {
		if err := YAML([]byte(text), new(sample)); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: got %v, want %q", text, err, cause)
		}
	}
}

func TestYAMLErrorHidesGoTypes(t *testing.T) {
	text := []byte("\nitems: 1")
	if err := YAMLError(text, yaml.Unmarshal(text, new(sample))); err.Error() != "line 2: the value is of the wrong kind for its key" {
		t.Error(err)
	}
}

func TestPlainPEM(t *testing.T) {
	const block = "-----BEGIN X-----\nAAAA\n-----END X-----\n"
	for path, plain := range map[string]bool{
		save(t, unicode.UTF8, block): true, save(t, unicode.UTF8, strings.ReplaceAll(block, "\n", "\r\n")): true, save(t, unicode.UTF8BOM, "a title\n"+block): true, "": true,
		save(t, unicode.UTF8BOM, block+block): false, save(t, unicode.UTF8, strings.ReplaceAll(block, "\n", "\r")): false, save(t, encodings[3], block): false,
	} {
		if err := PlainPEM(path); (err == nil) != plain {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestJSON(t *testing.T) {
	for text, cause := range map[string]string{
		"": "empty", `{"items": [`: "cut off", "{\n\"items\": 1}": "line 2: items: expected a list, found a JSON number",
		"{\n,}": "line 2: not valid JSON", `{"x": 1}`: `unknown field "x"`, "{} {}": "more text",
	} {
		if err := JSON([]byte(text), new(sample), true); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: got %v, want %q", text, err, cause)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"\xff\xfea\x00\r\x00\n\x00", "\ufeffitems: [&a {name: \xe9}, {<<: [*a]}]\r", `{"versions": [1.30]}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		text, err := Decode(data)
		if err != nil {
			return
		}
		if !utf8.Valid(text) || slices.Contains(text, '\r') {
			t.Errorf("decoded to %q", text)
		}
		for _, err := range []error{YAML(text, new(sample)), JSON(text, new(sample), true)} {
			if err != nil && strings.Contains(err.Error(), "Go struct") && !bytes.Contains(text, []byte("Go struct")) {
				t.Errorf("an error in Go's terms: %v", err)
			}
		}
	})
}

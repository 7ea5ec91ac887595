package textfile

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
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

var (
	encodings = []encoding.Encoding{
		unicode.UTF8, unicode.UTF8BOM,
		unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	}
	refusedEncodings = []encoding.Encoding{
		unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM), unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
		utf32.UTF32(utf32.LittleEndian, utf32.UseBOM), utf32.UTF32(utf32.BigEndian, utf32.UseBOM),
	}
)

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
	const want = "# café, 5 €, r\ufffdglages\nname: a\n\nend\n"
	for _, e := range encodings {
		for _, ending := range []string{"\n", "\r\n", "\r", "\r\r\n"} {
			if got, err := Read(save(t, e, strings.ReplaceAll(want, "\n", ending)), Settings); err != nil || string(got) != want {
				t.Errorf("%v with %q: got %q, %v", e, ending, got, err)
			}
		}
	}
	for data, want := range map[string]string{"a\n\ufeffb\n": "a\nb\n", "\xff\xfe\x3d\xd8\x00\xde": "😀", "é\xe9\x1a": "é\xe9\x1a", "\ufeff\xe9": "\xe9", "": ""} {
		if got, err := Decode([]byte(data)); err != nil || string(got) != want {
			t.Errorf("%q: got %q, %v", data, got, err)
		}
	}
	for _, e := range refusedEncodings {
		if _, err := Read(save(t, e, want), Settings); !errors.Is(err, ErrBinary) {
			t.Errorf("%v: %v", e, err)
		}
	}
}

func TestMask(t *testing.T) {
	if text := "é \u0085 \ufffd"; string(Mask([]byte(text))) != text {
		t.Errorf("valid text became %q", Mask([]byte(text)))
	}
	if got, want := string(Mask([]byte("é\xe9\xe8\n\xc2\x85"))), "é\uf7e9\uf7e8\n\uf785"; got != want {
		t.Errorf("got %q, want %q", got, want)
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

func TestPassword(t *testing.T) {
	for _, e := range encodings {
		if got, err := Password(save(t, e, " pä\rss \r\n")); err != nil || got != " pä\rss " {
			t.Errorf("%v: got %q, %v", e, got, err)
		}
	}
	for path, want := range map[string]error{
		save(t, charmap.Windows1252, "päss"): ErrNotUTF8, save(t, refusedEncodings[0], "pass"): ErrBinary,
	} {
		if got, err := Password(path); !errors.Is(err, want) {
			t.Errorf("got %q, %v; want %v", got, err, want)
		}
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
	for _, e := range refusedEncodings {
		path := save(t, e, block)
		_, poolErr := CertPool(path)
		_, pairErr := KeyPair(path, path)
		for _, err := range []error{poolErr, pairErr, PlainPEM(path)} {
			if err == nil || !strings.Contains(err.Error(), path+" has NUL bytes") {
				t.Errorf("%v: %v", e, err)
			}
		}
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
	err := YAML([]byte("---\n# caf\xe9\n---\nversions: [1.30, 01, 1e3, no, 0x10]\nitems:\n- &a {name: 007, sudo: yes, port: 10}\n- {name: b, <<: *a}\n- {name: ~}\n---\n# nothing\n"), &got)
	want := sample{[]string{"1.30", "01", "1e3", "no", "0x10"}, []item{{"007", true, 10}, {"b", true, 10}, {}}}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Error(err, diff)
	}
	var manyKeys string
	for i := range maxKeys + 1 {
		manyKeys += strconv.Itoa(i) + ": x\n"
	}
	for text, cause := range map[string]string{
		"# nothing":                     "empty",
		"items: []\n---\nitems: []":     "line 3: a second YAML document",
		"items:\n- nmae: a":             `line 2: unknown field "nmae"`,
		"Items: []":                     `line 1: unknown field "Items"`,
		"items:\n-\n- name: a":          "line 2: an item of a list is empty",
		"items:\n- name: caf\xe9":       "line 2 is not UTF-8",
		"items: [{name: [a]}]":          "line 1: expected a single value, found a list",
		"items: [{port: http}]":         `line 1: expected a whole number in range and without quotes, found "http"`,
		"items: []\n\x1a":               "line 2 has a Ctrl-Z",
		manyKeys:                        "more than 100 keys",
		"items: []\nitems: []":          `line 2: "items" is already set on line 1`,
		"items: {name: a}":              "line 1: expected a list, found keys with values",
		"items: [{sudo: maybe}]":        `line 1: expected true or false without quotes, found "maybe"`,
		"items:\u00a0[]\nversions: []":  "line 1 has a no-break space",
		"```yaml\nitems: []\n```":       "line 1 is a Markdown fence",
		"- a":                           "line 1: expected keys with values, found a list",
		"items:\n\t- name: a":           "line 2 is indented with a tab",
		"items: [&a {name: a, <<: *a}]": "contains itself",
	} {
		if err := YAML([]byte(text), new(sample)); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: got %v, want %q", text, err, cause)
		}
	}
}

func TestYAMLErrorHidesGoTypes(t *testing.T) {
	text := []byte("\nitems: 1")
	if err := YAMLError(text, yaml.Unmarshal(text, new(sample))); err.Error() != `line 2: expected a list, found "1"` {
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
		if !utf8.Valid(Mask(text)) || slices.Contains(text, '\r') {
			t.Errorf("decoded to %q", text)
		}
		for _, err := range []error{YAML(text, new(sample)), JSON(text, new(sample), true)} {
			if err != nil && strings.Contains(err.Error(), "Go struct") && !bytes.Contains(text, []byte("Go struct")) {
				t.Errorf("an error in Go's terms: %v", err)
			}
		}
	})
}

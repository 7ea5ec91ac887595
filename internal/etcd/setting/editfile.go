package setting

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/base/yamledit"
)

// keyFor returns the key under which etcd reads a flag from the member's file, or "" without a file.
func (m Member) keyFor(flag string) string {
	switch instead, _ := IgnoredKey(flag); {
	case !m.hasFile:
		return ""
	case instead != "":
		return instead
	}
	return flag
}

// File returns the text of a configuration file after the edits. All else in it stays as it is.
func (edits Edits) File(text []byte) (_ []byte, err error) {
	sets := lists.Filter(edits.From(FromFile), func(e Edit) bool { return !e.Unset })
	removals := lists.Filter(edits.From(FromFile), func(e Edit) bool { return e.Unset })
	for _, e := range append(sets, removals...) { // the file must not become empty meanwhile
		if path := strings.Split(e.Key, "."); e.Unset {
			text, err = withoutKey(text, path)
		} else {
			text, err = yamledit.Set(text, path, e.fileValue())
		}
		if err == nil {
			err = e.verify(text)
		}
		if err != nil {
			return nil, fmt.Errorf("key %s: %w", e.Key, err)
		}
	}
	return text, nil
}

// withoutKey removes a key as often as it is written, in any case.
func withoutKey(text []byte, path yamledit.Path) ([]byte, error) {
	const mostRepeats = 10
	for range mostRepeats {
		shorter, err := yamledit.Delete(text, path)
		if err != nil || len(shorter) == len(text) {
			return shorter, err
		}
		text = shorter
	}
	return text, nil
}

// verify catches a key that is still there, as when it is merged from another mapping.
func (e Edit) verify(text []byte) error {
	m, err := Member{}.WithFile(text)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(m.spelled(e.Flag), func(s Setting) bool { return s.Key == e.Key })
	if (at < 0) != e.Unset {
		return yamledit.ErrLayout
	}
	return nil
}

// has reports whether the setting has a value. In a file, 60s and 1m are the same number.
func (s Setting) has(value string) bool {
	inFile := func(value string) yamledit.Value {
		return Edit{Change: Change{Flag: s.Name, Value: value}, Key: s.Key}.fileValue()
	}
	return s.Value == value || (s.Source == FromFile && inFile(s.Value) == inFile(value))
}

// listKeys are the keys that etcd reads only as a list. All others take commas.
var listKeys = []string{
	"log-outputs", "cipher-suites", "peer-transport-security.allowed-cn", "peer-transport-security.allowed-hostname",
	"client-transport-security.allowed-hostname",
}

// fileValue returns the value with the type that etcd's file requires.
func (e Edit) fileValue() yamledit.Value {
	if n, err := strconv.ParseInt(e.Value, 10, 64); err == nil && e.Type == TypeNumber {
		return yamledit.Literal(strconv.FormatInt(n, 10))
	}
	if e.Type == TypeString {
		return yamledit.String(e.Value)
	}
	kind := kindOf(e.Flag)
	if b, err := strconv.ParseBool(e.Value); err == nil && kind == Boolean {
		return yamledit.Literal(strconv.FormatBool(b))
	}
	if d, err := time.ParseDuration(e.Value); err == nil && kind == Duration {
		return yamledit.Literal(strconv.FormatInt(int64(d), 10))
	}
	if n, err := strconv.ParseInt(e.Value, 0, 64); err == nil && kind == Number && History()[e.Flag].Kind != "string" {
		return yamledit.Literal(strconv.FormatInt(n, 10))
	}
	if e.Type == TypeList || slices.Contains(listKeys, e.Key) {
		items := strings.Split(e.Value, ",")
		for i := range items {
			items[i] = yamledit.Quote(items[i])
		}
		return yamledit.Literal("[" + strings.Join(items, ", ") + "]")
	}
	return yamledit.String(e.Value)
}

// SplicedYAML applies splices to the list of n strings at a path of a YAML document.
func SplicedYAML(text []byte, list yamledit.Path, n int, splices []Splice) (_ []byte, err error) {
	for _, s := range splices {
		switch {
		case s.Index >= n:
			text, err = yamledit.Set(text, list.To(yamledit.Append), yamledit.String(s.Word))
		case s.Delete:
			text, err = yamledit.Delete(text, list.To(strconv.Itoa(s.Index)))
		default:
			text, err = yamledit.Set(text, list.To(strconv.Itoa(s.Index)), yamledit.String(s.Word))
		}
		if err != nil {
			return nil, err
		}
	}
	return text, nil
}

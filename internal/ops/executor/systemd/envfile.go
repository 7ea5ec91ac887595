package systemd

import (
	"context"
	"fmt"
	"strings"
)

// readEnvironmentFiles returns the files that EnvironmentFile= names, which may be a wildcard. A missing
// file is skipped: if that is an error, systemd reports it at the start.
func (x *systemd) readEnvironmentFiles(ctx context.Context, u loaded) (files []unitFile, err error) {
	const read = `LC_ALL=C; IFS=; for p; do for f in $p; do
		[ ! -f "$f" ] || { printf '%s\0' "$f" && tr -d '\0' <"$f" && printf '\0'; } || exit 1; done; done`
	patterns := environmentFiles(u["EnvironmentFiles"])
	if len(patterns) == 0 {
		return nil, nil
	}
	out, err := x.Script(ctx, read, patterns...)
	if err != nil {
		return nil, fmt.Errorf("read the environment of %s: %w", x.unit, err)
	}
	for parts := strings.Split(out, "\x00"); len(parts) > 1; parts = parts[2:] {
		files = append(files, unitFile{parts[0], parts[1]})
	}
	return files, nil
}

const (
	blanks   = " \t"
	lineEnds = "\r\n"
)

// environmentFile returns the NAME=value assignments of a file, by the rules of systemd.exec(5).
// They are not a shell's: "export NAME=value" sets nothing, and a "#" after a value is part of it.
func environmentFile(text string) []string {
	var env []string
	for text = strings.TrimLeft(text, blanks+lineEnds); text != ""; text = strings.TrimLeft(text, blanks+lineEnds) {
		if text[0] == '#' || text[0] == ';' {
			_, text = unquotedValue(text) // before systemd 254, a backslash continues a comment too
			continue
		}
		end := strings.IndexAny(text, "="+lineEnds)
		if end < 0 {
			break
		}
		name, isAssignment := strings.TrimRight(text[:end], blanks), text[end] == '='
		if text = text[end+1:]; !isAssignment {
			continue
		}
		var value string
		if value, text = environmentValue(text); wholeVariable().MatchString(name) {
			env = append(env, name+"="+value)
		}
	}
	return env
}

// environmentValue cuts a value off text. It is any number of quoted parts, which may span lines,
// and then an unquoted part, in which quotes are ordinary characters.
func environmentValue(text string) (value, rest string) {
	var b strings.Builder
	for {
		var part string
		switch text = strings.TrimLeft(text, blanks); {
		case strings.HasPrefix(text, "'"):
			part, text, _ = strings.Cut(text[1:], "'")
		case strings.HasPrefix(text, `"`):
			part, text = doubleQuotedValue(text[1:])
		default:
			part, text = unquotedValue(text)
			return b.String() + part, text
		}
		b.WriteString(part)
	}
}

func doubleQuotedValue(text string) (value, rest string) {
	var b strings.Builder
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			return b.String(), text[i+1:]
		case c == '\\' && strings.HasPrefix(text[i+1:], "\n"):
			i++
		case c == '\\' && i+1 < len(text) && strings.IndexByte("\"\\`$", text[i+1]) >= 0:
			i++
			b.WriteByte(text[i])
		default:
			b.WriteByte(c)
		}
	}
	return b.String(), ""
}

// unquotedValue reads to the end of the line, and drops trailing blanks that are not escaped.
func unquotedValue(text string) (value, rest string) {
	var b strings.Builder
	i, keep := 0, 0
	for ; i < len(text) && strings.IndexByte(lineEnds, text[i]) < 0; i++ {
		escaped := text[i] == '\\'
		if escaped {
			i++
		}
		if i < len(text) && strings.IndexByte(lineEnds, text[i]) < 0 {
			b.WriteByte(text[i])
		}
		if escaped || strings.IndexByte(blanks, text[i]) < 0 {
			keep = b.Len()
		}
	}
	return b.String()[:keep], text[min(i, len(text)):]
}

package formats

import (
	"strings"

	"theseus/internal/shared/lazy"
)

// The characters that a shell interprets and systemd passes on. A semicolon also separates two
// commands in systemd.
const (
	literalInCommand     = "#|&<>"
	literalInEnvironment = literalInCommand + ";()$`"
)

// longPlaceholder matches a placeholder of several words, such as <address of the host>.
var longPlaceholder = lazy.Regexp(`<[A-Za-z][\w.-]*( [\w.-]+)+>`)

// asShellText rewrites the value of a directive so that a shell splits it as systemd does. It
// escapes the characters in literal where they are not quoted.
func asShellText(value, literal string) string {
	value = longPlaceholder().ReplaceAllStringFunc(value, func(m string) string { return strings.ReplaceAll(m, " ", "-") })
	var b strings.Builder
	quote, escaped := rune(0), false
	for _, r := range value {
		special := quote == 0 || (quote == '"' && (r == '$' || r == '`')) // to a shell
		switch {
		case escaped:
			escaped = false
		case r == '\\' && quote != '\'':
			escaped = true
		case r == quote:
			quote = 0
		case quote == 0 && (r == '"' || r == '\''):
			quote = r
		case special && strings.ContainsRune(literal, r):
			b.WriteByte('\\')
		}
		b.WriteRune(r)
	}
	return b.String()
}

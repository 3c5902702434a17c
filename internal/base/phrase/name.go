package phrase

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// LogValueBytesMax is the length at which a logged value is truncated. Clients can choose ids of up to 32 KiB.
const LogValueBytesMax = 4 << 10

// Typed formats an untrusted name so that it is safe to print and can be passed back to a command. If the name could
// alter terminal colours, break lines or shift table columns (which are separated by two spaces), it is returned in the
// shell's $'a\tb' quoting.
func Typed(name string) string {
	isPlain := func(r rune) bool { return r == ' ' || (unicode.IsGraphic(r) && !unicode.IsSpace(r)) }
	printable := utf8.ValidString(name) && !strings.ContainsFunc(name, func(r rune) bool { return !isPlain(r) })
	ambiguous := strings.Contains(name, "  ") || strings.HasPrefix(name, "$'") || strings.TrimSpace(name) != name
	if printable && !ambiguous {
		return name
	}
	var b strings.Builder
	b.WriteString("$'")
	for before := rune(0); name != ""; {
		r, size := utf8.DecodeRuneInString(name)
		switch {
		case r == '\'':
			b.WriteString(`\x27`) // In a shell without this quoting, such as dash, \' would end the word.
		case r == '\\':
			b.WriteString(`\\`)
		case r == '\t':
			b.WriteString(`\t`)
		case r == '\n':
			b.WriteString(`\n`)
		case r == utf8.RuneError && size == 1, r < ' ', r == ' ' && before == ' ', r == 0x7f:
			fmt.Fprintf(&b, `\x%02x`, name[0])
		case isPlain(r):
			b.WriteRune(r)
		case r > 0xffff:
			fmt.Fprintf(&b, `\U%08x`, r)
		default:
			fmt.Fprintf(&b, `\u%04x`, r)
		}
		before = r
		name = name[size:]
	}
	return b.String() + "'"
}

package report

import (
	"strings"
	"unicode"

	"golang.org/x/text/width"
)

// Clean makes untrusted text safe to print on one line of a terminal. It replaces each non-graphic character with a
// dot, since those could change colours, text direction or the cursor position. The result is valid UTF-8.
func Clean(s string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsGraphic(r) {
			return '·'
		}
		return r
	}, s)
}

// Columns returns the display width of text that has passed through Clean.
func Columns(s string) (n int) {
	for _, r := range s {
		n += columnsOf(r)
	}
	return n
}

func columnsOf(r rune) int {
	if r < 0x300 { // fast path for Latin text
		return 1
	}
	if unicode.In(r, unicode.Mn, unicode.Me) {
		return 0
	}
	switch width.LookupRune(r).Kind() {
	case width.EastAsianWide, width.EastAsianFullwidth:
		return 2
	}
	return 1
}

package match

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// This file finds text that the user has copied from a page. A page differs from the stored bytes: it indents JSON,
// collapses white space in a row, escapes invisible characters, shortens long text, and shows binary data in
// hexadecimal. The search field then turns line breaks into spaces.

const punctuation = "{}[],:"

// AppendEscape appends the escape with which a page shows the first character of b, and returns the size of that
// character. If the character is shown as it is, AppendEscape appends nothing and returns 0.
func AppendEscape(dst, b []byte) (_ []byte, size int) {
	r, size := utf8.DecodeRune(b)
	if r == '\n' || r == '\t' {
		return dst, 0
	}
	switch {
	case size == 1 && (r == utf8.RuneError || unicode.IsControl(r)):
		return fmt.Appendf(dst, `\x%02x`, b[0]), 1
	case size > 1 && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)):
		return fmt.Appendf(dst, `\u%04x`, r), size
	}
	return dst, 0
}

// gap describes the white space before a character.
type gap byte

const (
	gapNone     gap = iota
	gapSpace        // one or more characters of white space
	gapOptional     // next to the punctuation of JSON, where white space has no meaning
)

// reading selects how the characters of a record are compared.
type reading struct {
	unescape bool // JSON escapes are resolved
	escape   bool // invisible characters become the escapes of AppendEscape, except for a carriage return
	escapeCR bool // so does a carriage return, which is otherwise white space
}

// spaced is a folded text without its white space.
type spaced struct {
	text    []byte
	gaps    []gap    // one for each byte of text, and one for its end
	sources [][2]int // for each byte of text, the range of its character in the original; only set for marks
}

// set fills s from b. If isJSON is set, white space is optional next to punctuation outside strings.
func (s *spaced) set(b []byte, as reading, isJSON, withSources bool) {
	s.text = s.text[:0]
	s.gaps = s.gaps[:0]
	s.sources = s.sources[:0]
	next := gapNone
	quoted := false
	escapedAt := -1
	for i, size := 0, 0; i < len(b); i += size {
		start := len(s.text)
		c := b[i]
		size = 0
		if as.escape && (c != '\r' || as.escapeCR) {
			s.text, size = AppendEscape(s.text, b[i:])
		}
		if size == 0 {
			s.text, size = foldFirst(s.text, b[i:], as.unescape)
		}
		if r, _ := utf8.DecodeRune(s.text[start:]); unicode.IsSpace(r) {
			s.text = s.text[:start]
			next = max(next, gapSpace)
			continue
		}
		after := gapNone
		// An escaped character neither starts an escape nor ends a string.
		if i != escapedAt {
			switch {
			case c == '\\' && size == 1:
				escapedAt = i + 1
			case c == '"':
				quoted = !quoted
			case isJSON && !quoted && strings.IndexByte(punctuation, c) >= 0:
				next = gapOptional
				after = gapOptional
			}
		}
		// Only the first byte of a character has a gap before it.
		for len(s.gaps) < len(s.text) {
			s.gaps = append(s.gaps, next)
			next = gapNone
			if withSources {
				s.sources = append(s.sources, [2]int{i, i + size})
			}
		}
		next = after
	}
	s.gaps = append(s.gaps, next)
}

// excerpt is a query, read as a part of the text that a page shows.
type excerpt struct {
	spaced
	clues   [][]byte // all of them occur in the folded text of a match
	escapes reading  // zero unless the query may contain an escape of AppendEscape
	record  spaced   // a buffer
	headers []byte   // a buffer
}

// parseExcerpt returns nil if text is blank, or a single word that a plain comparison finds as well.
func parseExcerpt(text string) *excerpt {
	if !strings.ContainsAny(text, punctuation+`\…`) && !strings.ContainsFunc(text, unicode.IsSpace) {
		return nil
	}
	// A page marks shortened text with an ellipsis, which the record does not contain.
	if trimmed := strings.TrimSpace(text); strings.HasPrefix(trimmed, "…") || strings.HasSuffix(trimmed, "…") {
		text = strings.Trim(trimmed, "…")
	}
	e := &excerpt{}
	e.set([]byte(text), reading{}, false, false)
	if len(e.text) == 0 {
		return nil
	}
	folded := fold(nil, []byte(text), false)
	if bytes.Contains(folded, []byte(`\x`)) || bytes.Contains(folded, []byte(`\u`)) {
		e.escapes = reading{escape: true, escapeCR: bytes.Contains(folded, []byte(`\x0d`))}
	}
	separates := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(punctuation+`"`, r) }
	for word := range bytes.FieldsFuncSeq(folded, separates) {
		// A word with an escape may have other bytes in the record, so it is no clue.
		if bytes.IndexByte(word, '\\') < 0 {
			e.clues = append(e.clues, word)
		}
	}
	return e
}

// isIn reports whether b contains the excerpt. folded is the form of b that Query.contains leaves.
func (e *excerpt) isIn(b, folded []byte) (found bool) {
	if e == nil || slices.ContainsFunc(e.clues, func(clue []byte) bool { return !bytes.Contains(folded, clue) }) {
		return false
	}
	e.find(b, false, func(_, _ int) bool {
		found = true
		return false
	})
	return found
}

// marks returns the ranges of text that equal the excerpt.
func (e *excerpt) marks(text []byte) (out [][2]int) {
	if e != nil {
		e.find(text, true, func(start, end int) bool {
			out = append(out, [2]int{e.record.sources[start][0], e.record.sources[end-1][1]})
			return len(out) < marksMax
		})
	}
	return out
}

// find calls yield with the range in e.record of each occurrence in b, until yield returns false.
func (e *excerpt) find(b []byte, withSources bool, yield func(start, end int) bool) {
	first := skipSpace(b, 0)
	isJSON := first < len(b) && (b[first] == '{' || b[first] == '[')
	// Each reading costs a pass over b, so only those that can differ from the plain one are tried.
	readings := append(make([]reading, 0, 3), reading{})
	if bytes.IndexByte(b, '\\') >= 0 {
		readings = append(readings, reading{unescape: true})
	}
	if e.escapes.escape {
		readings = append(readings, e.escapes)
	}
	for _, as := range readings {
		e.record.set(b, as, isJSON, withSources)
		for at := 0; ; at++ {
			i := bytes.Index(e.record.text[at:], e.text)
			if i < 0 {
				break
			}
			at += i
			if e.fitsAt(at) && !yield(at, at+len(e.text)) {
				return
			}
		}
	}
}

// fitsAt reports whether the white space of the excerpt agrees with that of e.record from the given index on. White
// space around the excerpt is often copied by accident, so it only keeps the excerpt from matching within a word.
func (e *excerpt) fitsAt(at int) bool {
	text := e.record.text
	gaps := e.record.gaps
	end := at + len(e.text)
	for i := 1; i < len(e.text); i++ {
		if gaps[at+i] != e.gaps[i] && gaps[at+i] != gapOptional {
			return false
		}
	}
	withinWord := func(i int) bool {
		before, _ := utf8.DecodeLastRune(text[:i])
		after, _ := utf8.DecodeRune(text[i:])
		return gaps[i] == gapNone && isWordPart(before) && isWordPart(after)
	}
	startFits := e.gaps[0] == gapNone || !withinWord(at)
	endFits := e.gaps[len(e.text)] == gapNone || !withinWord(end)
	return startFits && endFits
}

func isWordPart(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }

// headerLines returns the headers as a page lists them. The result is valid until the next call.
func (e *excerpt) headerLines(headers []kgo.RecordHeader) []byte {
	e.headers = e.headers[:0]
	for _, h := range headers {
		e.headers = append(append(append(e.headers, h.Key...), ' '), h.Value...)
		if h.Value == nil {
			e.headers = append(e.headers, "null"...)
		}
		e.headers = append(e.headers, '\n')
	}
	return e.headers
}

// dump is a query, read as one of the forms in which a page shows or copies binary data.
type dump struct {
	part   []byte   // from hexadecimal
	end    []byte   // from the last line of a hexadecimal dump, if that has a single byte
	wholes [][]byte // from hexadecimal, base64, or a 64-bit number
	dotted []byte   // the text column of a hexadecimal dump
}

// dumpLineBytes is the number of bytes on one line of a hexadecimal dump.
const dumpLineBytes = 16

// dumpFrame matches the parts of a hexadecimal dump that are not its bytes: the offsets and the text column.
var dumpFrame = regexp.MustCompile(`(\|.{1,16}\|\s*)?\b[0-9a-f]{8}\b|\|.{0,17}$|…$`)

// parseDump tries each form. The fields of the forms that text does not have remain nil.
func parseDump(text string) (d dump) {
	text = strings.TrimSpace(text)
	pairs := strings.Fields(dumpFrame.ReplaceAllString(text, " "))
	if n := len(pairs); n > 2 && len(pairs[n-1]) == 1 { // A row shortens its text even within a byte.
		pairs = pairs[:n-1]
	}
	if b, err := hex.DecodeString(strings.Join(pairs, "")); err == nil && len(b) == len(pairs) {
		d.wholes = append(d.wholes, b)
		if len(b) > 1 { // A single byte would occur almost everywhere.
			d.part = b
		} else if len(b) == 1 && strings.HasSuffix(text, "|") {
			d.end = b
		}
	}
	if b, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(text, "base64:")); err == nil {
		d.wholes = append(d.wholes, b)
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		d.wholes = append(d.wholes, binary.BigEndian.AppendUint64(nil, uint64(n)))
	}
	if column := strings.Trim(text, "|"); strings.Contains(column, ".") && len(column) <= dumpLineBytes {
		d.dotted = []byte(column)
	}
	return d
}

// MayMatchBinary reports whether MatchesBinary can be true for any data.
func (q *Query) MayMatchBinary() bool { return q.dump.wholes != nil || q.dump.dotted != nil }

// MatchesBinary reports whether the query was copied from the hexadecimal view of b, or is all of b in base64 or as a
// 64-bit number.
func (q *Query) MatchesBinary(b []byte) bool {
	d := &q.dump
	if len(b) == 0 {
		return false
	}
	switch {
	case d.part != nil && bytes.Contains(b, d.part):
		return true
	case d.end != nil && bytes.HasSuffix(b, d.end):
		return true
	case slices.ContainsFunc(d.wholes, func(whole []byte) bool { return bytes.Equal(b, whole) }):
		return true
	case d.dotted == nil:
		return false
	}
	// The text column of a dump shows a dot for each byte that is not printable ASCII.
	q.folded = append(q.folded[:0], b...)
	for i, c := range b {
		if c < ' ' || c > '~' {
			q.folded[i] = '.'
		}
	}
	return bytes.Contains(q.folded, d.dotted)
}

package console

import (
	"bytes"
	"encoding/hex"
	"html/template"
	"strings"
	"unicode/utf8"
)

const (
	// lineBytes limits the one-line form of a key or value. leadBytes is the context kept before its first hit, which
	// must leave space for the hit on a phone.
	lineBytes, leadBytes = 160, 24
	// markupFactor limits the HTML of a text to this multiple of its display limit. Without it, escapes, colours, marks
	// and indentation could make a page dozens of times as large as its records.
	markupFactor = 8
)

// escaper escapes text for the content of an element, where quotes need no escaping.
var escaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// painter converts text to HTML. It is the only code that does so for records, and all text reaches its output
// through escaper.
type painter struct {
	text    []byte
	marks   [][2]int // the ranges of text to mark, ascending
	at, end int      // the part of text that remains to be written
	htmlMax int
	out     strings.Builder
}

// newPainter returns a painter for at most maxBytes of text, starting at from.
func newPainter(text []byte, marks [][2]int, from, maxBytes int) *painter {
	return &painter{
		text:    text,
		marks:   marks,
		at:      runeStart(text, from),
		end:     runeStart(text, from+maxBytes),
		htmlMax: markupFactor * maxBytes,
	}
}

// runeStart returns the start of the character that contains text[at], or len(text) if at is beyond it.
func runeStart(text []byte, at int) int {
	for i := at; i < len(text) && i >= 0 && i > at-utf8.UTFMax; i-- {
		if utf8.RuneStart(text[i]) {
			return i
		}
	}
	return min(at, len(text))
}

func (p *painter) hasMore() bool { return p.at < p.end && p.out.Len() < p.htmlMax }

// write writes the text up to the index to.
func (p *painter) write(to int) {
	for p.at < to && p.hasMore() {
		for len(p.marks) > 0 && p.marks[0][1] <= p.at {
			p.marks = p.marks[1:]
		}
		next := min(to, p.end)
		before := ""
		after := ""
		if len(p.marks) > 0 && p.marks[0][0] <= p.at {
			next = min(next, p.marks[0][1])
			before = "<mark>"
			after = "</mark>"
		} else if len(p.marks) > 0 {
			next = min(next, p.marks[0][0])
		}
		p.out.WriteString(before + escaper.Replace(visible(p.text[p.at:next], next-p.at)) + after)
		p.at = next
	}
}

// plain returns the text without colours.
func (p *painter) plain() template.HTML {
	p.write(p.end)
	if p.at < len(p.text) {
		p.out.WriteString("…")
	}
	return template.HTML(p.out.String())
}

// hex returns a hexadecimal dump of the first maxBytes of the text.
func (p *painter) hex(maxBytes int) template.HTML {
	p.at = min(len(p.text), maxBytes)
	return template.HTML(escaper.Replace(hex.Dump(p.text[:p.at])))
}

const jsonSpace = " \t\r\n"

// json returns the text, which must be valid JSON, indented and coloured. It copies tokens as they are, so large
// numbers and repeated names are shown as stored.
func (p *painter) json() template.HTML {
	level := 0
	previous := byte(0)
	for p.hasMore() {
		c := p.text[p.at]
		if strings.IndexByte(jsonSpace, c) >= 0 {
			p.at++
			continue
		}
		opened := previous == '{' || previous == '['
		closes := c == '}' || c == ']'
		if opened {
			level++
		}
		if closes {
			level--
		}
		// If both are true, the object or array is empty, and stays on one line.
		if opened != closes || previous == ',' {
			p.out.WriteString("\n" + strings.Repeat("  ", level))
		} else if previous == ':' {
			p.out.WriteByte(' ')
		}
		if size, class := jsonToken(p.text[p.at:]); class == "" {
			p.write(p.at + size)
		} else {
			p.out.WriteString("<i class=" + class + ">")
			p.write(p.at + size)
			p.out.WriteString("</i>")
		}
		previous = c
	}
	return p.plain()
}

// jsonToken returns the length of the first token of b, and its CSS class: jn for a name, js for a string, jv for other
// values, and none for punctuation.
func jsonToken(b []byte) (size int, class string) {
	if b[0] == '"' {
		// b is the rest of valid JSON, so the closing quote exists.
		for size = 1; b[size] != '"'; size++ {
			if b[size] == '\\' {
				size++
			}
		}
		if bytes.HasPrefix(bytes.TrimLeft(b[size+1:], jsonSpace), []byte(":")) {
			return size + 1, "jn"
		}
		return size + 1, "js"
	}
	size = bytes.IndexAny(b, "{}[],:"+jsonSpace)
	switch size {
	case 0:
		return 1, ""
	case -1:
		size = len(b)
	}
	return size, "jv"
}

// oneLine returns the start of text, or the part around its first mark.
func oneLine(text []byte, marks [][2]int) template.HTML {
	if len(marks) == 0 || marks[0][0] <= leadBytes {
		return newPainter(text, marks, 0, lineBytes).plain()
	}
	return "…" + newPainter(text, marks, marks[0][0]-leadBytes, lineBytes).plain()
}

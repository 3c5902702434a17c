package registry

import (
	"bytes"
	"strings"

	"ottla/internal/schema/protobuf"
)

// Subjects that share an id share its text, but comments are no part of a schema, and belong to the subject that
// supplied them.

// shown returns the schema of a version or a pin as the sender may read it.
func (c *call) shown(v *version) (*stored, error) {
	s, err := c.load(c.ctx, v)
	if err != nil || c.sees(v.supplier()) {
		return s, err
	}
	bare := s.withoutComments()
	if bare == s.Schema {
		return s, nil
	}
	suppliedToo := func(other *version) bool { return other.text == v.text && c.sees(other.supplier()) }
	if c.index.firstUse(v.id, suppliedToo) != nil {
		return s, nil
	}
	return s.withText(bare)
}

// withoutComments returns the text without its comments, and without the lines that have nothing else. It does not
// parse the text, which may be invalid, and changes nothing else, so that message indexes keep their meaning.
func (c *content) withoutComments() string {
	text := c.Schema
	mayHaveComments := strings.Contains(text, "//") || strings.Contains(text, "/*")
	if !mayHaveComments || protobuf.IsDescriptor(text) { // Base64 has slashes.
		return text
	}
	out := make([]byte, 0, len(text))
	for text != "" {
		switch {
		case strings.HasPrefix(text, "//"):
			out, text = closeGap(out, text[lineLength(text):])
		case strings.HasPrefix(text, "/*"):
			_, text, _ = strings.Cut(text[2:], "*/")
			out, text = closeGap(out, text)
		case text[0] == '"' || text[0] == '\'':
			end := stringLength(text)
			out = append(out, text[:end]...)
			text = text[end:]
		default:
			out = append(out, text[0])
			text = text[1:]
		}
	}
	return string(out)
}

// closeGap adjusts the spaces in the texts before and after a comment.
func closeGap(before []byte, after string) ([]byte, string) {
	before = bytes.TrimRight(before, " \t")
	after = strings.TrimLeft(after, " \t")
	startsLine := len(before) == 0 || before[len(before)-1] == '\n'
	endsLine := after == "" || after[0] == '\r' || after[0] == '\n'
	switch {
	case startsLine && endsLine:
		after = strings.TrimPrefix(strings.TrimPrefix(after, "\r"), "\n")
	case !startsLine && !endsLine:
		before = append(before, ' ')
	}
	return before, after
}

// lineLength returns the length of the first line, without its line break.
func lineLength(text string) int {
	line, _, _ := strings.Cut(text, "\n")
	return len(strings.TrimSuffix(line, "\r"))
}

// stringLength returns the length of the quoted string at the start of text. An unclosed one ends with its line.
func stringLength(text string) int {
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case text[0], '\n':
			return i + 1
		}
	}
	return len(text)
}

package schema

import (
	"errors"
	"strings"
)

// WithoutAvroComments replaces each comment in an Avro schema with its line breaks and a space. Java's parser accepts
// both /* */ and //, but those of other languages accept neither. A comment that lacks its end is left in place.
func WithoutAvroComments(text string) string {
	if !strings.Contains(text, "/") {
		return text
	}
	var out strings.Builder
	copied := 0
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case c == '\\' && inString:
			i++
		case c == '/' && !inString:
			length := commentLength(text[i:])
			if length == 0 { // The text is invalid from here on.
				return out.String() + text[copied:]
			}
			out.WriteString(text[copied:i])
			out.WriteString(strings.Repeat("\n", strings.Count(text[i:i+length], "\n")))
			out.WriteByte(' ')
			copied = i + length
			i = copied - 1
		}
	}
	return out.String() + text[copied:]
}

// commentLength returns the length of the comment at the start of text, or 0 if there is none.
func commentLength(text string) int {
	switch {
	case strings.HasPrefix(text, "//"):
		if end := strings.IndexAny(text, "\r\n"); end >= 0 {
			return end
		}
		return len(text)
	case strings.HasPrefix(text, "/*"):
		if end := strings.Index(text[2:], "*/"); end >= 0 {
			return end + len("/**/")
		}
	}
	return 0
}

// parseAvro is like parseJSON, but skips comments.
func parseAvro(text string) (any, error) { return parseJSON([]byte(WithoutAvroComments(text))) }

// avroJSON returns the JSON in the text of a new schema. Like Java's parser, it accepts only spaces and control
// characters after the schema.
func avroJSON(text string) (string, error) {
	isBlank := func(r rune) bool { return r <= ' ' }
	plain := WithoutAvroComments(strings.TrimRightFunc(text, isBlank))
	if strings.HasSuffix(plain, " ") {
		return "", errors.New("the text ends with a comment, which Avro's Java library rejects: move it before the schema")
	}
	return plain, nil
}

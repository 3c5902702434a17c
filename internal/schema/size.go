package schema

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/schema/protobuf"
)

// This file checks the size of JSON before it is parsed. A parser needs up to 100 times the memory of its text, so a
// limit on bytes is not enough. TestMemoryOfLargestSchemas in package registry measures what these limits allow.

const (
	// jsonTokensMax limits the keys and values of a JSON Schema with its references, and avroTokensMax those of an Avro
	// schema, of which the library keeps several copies.
	jsonTokensMax = 400_000
	avroTokensMax = 180_000
	// objectTokens is what an object counts, because even a small map is large. Each tokenBytes of a text count as
	// one more token.
	objectTokens = 8
	tokenBytes   = 64
	// branchTokens is what a union in Avro, and each name in it, counts in addition.
	branchTokens = 4
	// usualNameBytes is the longest name or namespace in Avro that does not lower the limit. A namespace is repeated in
	// each name that it qualifies, so a longer one multiplies all tokens.
	usualNameBytes = 200
	// avroCopiesMax limits the tokens that the Avro library copies while it parses references one after another.
	avroCopiesMax = 300_000
)

// jsonSize is the size of one or more JSON texts.
type jsonSize struct {
	tokens, depth int
	branches      int // the arrays, and the strings in them other than symbols
	longestName   int // of the strings under the keys name and namespace
}

// add measures a text, which need not be valid, and may have comments.
func (size *jsonSize) add(text string) {
	size.tokens += len(text) / tokenBytes
	s := jsonSketch{rest: text}
	depth := 0
	var isValue bool // the next token follows a key
	var key string   // the last key, until its object or array ends
	for c := s.next(); s.rest != ""; c = s.next() {
		switch {
		case strings.HasPrefix(s.rest, "//"):
			end := strings.IndexAny(s.rest, "\r\n")
			if end < 0 {
				return
			}
			s.rest = s.rest[end:]
		case strings.HasPrefix(s.rest, "/*"):
			_, s.rest, _ = strings.Cut(s.rest[2:], "*/")
		case c == '"':
			word := s.text()
			isKey := strings.HasPrefix(strings.TrimLeft(s.rest, " \t\r\n"), ":")
			size.tokens++
			switch {
			case isKey:
				key = word
			case !isValue && key == "symbols":
				size.tokens++
			case !isValue:
				size.tokens++
				size.branches++
			case key == "name" || key == "namespace":
				size.longestName = max(size.longestName, len(word))
			}
			isValue = isKey
		case c == '{':
			s.rest = s.rest[1:]
			depth++
			isValue = false
			size.tokens += objectTokens
		case c == '[':
			s.rest = s.rest[1:]
			depth++
			isValue = false
			size.branches++
			size.tokens++
		case c == '}' || c == ']':
			s.rest = s.rest[1:]
			depth--
			key = ""
		default:
			end := 1
			for end < len(s.rest) && !endsLiteral(s.rest[end]) && s.rest[end] != '/' {
				end++
			}
			s.rest = s.rest[end:]
			isValue = false
			size.tokens++
		}
		size.depth = max(size.depth, depth)
	}
}

func (size *jsonSize) check(tokensMax int) error {
	if size.depth > depthMax+1 { // The innermost array or object may be empty.
		return errDepth
	}
	if size.tokens > tokensMax {
		return fmt.Errorf("%w of %d tokens, where an object counts as %d",
			protobuf.ErrTooLarge, tokensMax, objectTokens)
	}
	return nil
}

// CheckJSON returns an error if parsing a text as JSON would take too much memory. The text need not be valid.
func CheckJSON(text string) error {
	var size jsonSize
	size.add(text)
	return size.check(jsonTokensMax)
}

// checkAvroSize is like CheckJSON for an Avro schema and its references.
func checkAvroSize(texts ...string) error {
	var size jsonSize
	for _, text := range texts {
		size.add(WithoutAvroComments(text)) // A comment before a colon would hide a key.
	}
	size.tokens += branchTokens * size.branches
	if err := size.check(avroTokensMax); err != nil {
		return err
	}
	if size.tokens*(1+size.longestName/usualNameBytes) > avroTokensMax {
		return fmt.Errorf("%w of %d tokens, because each repeats a name or namespace of %d bytes",
			protobuf.ErrTooLarge, avroTokensMax, size.longestName)
	}
	return nil
}

// checkTextSize checks the main text of an Avro or JSON schema. The compiler of Protobuf has its own check.
func (s *Source) checkTextSize() error {
	switch s.main.Type {
	case sr.TypeAvro:
		return checkAvroSize(s.main.Schema)
	case sr.TypeJSON:
		return CheckJSON(s.main.Schema)
	}
	return nil
}

// fitsIdentity reports whether the main text of an Avro or JSON schema may be parsed as plain JSON. That needs less
// memory than the Avro library, so a stored schema that is too large for the library is still known in each spelling.
func (s *Source) fitsIdentity() bool {
	var size jsonSize
	if s.main.Type == sr.TypeAvro {
		size.add(WithoutAvroComments(s.main.Schema))
		size.tokens *= 1 + size.longestName/usualNameBytes
	} else {
		size.add(s.main.Schema)
	}
	return size.check(jsonTokensMax) == nil
}

// avroCopies returns an upper bound of the tokens that the library copies if it parses texts in order. It inserts the
// referenced types into each text, and then copies each named type with all that is nested in it.
func avroCopies(texts []string) (tokens int) {
	var size jsonSize
	for _, text := range texts {
		size.depth = 0
		size.add(text)
		tokens += size.tokens * (1 + size.depth/2)
	}
	return tokens
}

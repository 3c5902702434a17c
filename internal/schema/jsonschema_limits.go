package schema

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"ottla/internal/schema/protobuf"
)

// These limit the library's work on a schema and its references.
const (
	// subschemasMax limits the objects and booleans. The time grows with the square of their number.
	subschemasMax = 16_000
	// patternBytesMax limits the text of a pattern, and patternSizeMax the compiled size of all. A repetition such as
	// {1000} multiplies that size.
	patternBytesMax = 16 << 10
	patternSizeMax  = 200_000
	// compileBytesMax limits the memory of a compilation, as estimated from the constants below.
	compileBytesMax = 40 << 20
)

// The memory that the library needs.
const (
	subschemaBytes = 1800
	// locationCopies is how often the JSON pointer of a subschema is kept, and textCopies how often a text is.
	locationCopies = 4
	textCopies     = 4
	// Any value may violate the metaschema. The error has errorBytes, and stepBytes for each level of its place.
	errorBytes = 160
	stepBytes  = 24
	// misplacedErrors is the number of errors for a value that stands where a subschema should.
	misplacedErrors = 40
	// instructionBytes is the memory of an instruction of a compiled pattern.
	instructionBytes = 40
)

// jsonLimits counts what one compilation of a JSON Schema uses, before the library gets it.
type jsonLimits struct {
	named                          references
	size                           jsonSize
	subschemas, patternSize, bytes int
	patterns                       map[string]jsonschema.Regexp
	exceeded                       error // the first limit that was exceeded
}

func newJSONLimits(named references) *jsonLimits {
	return &jsonLimits{named: named, patterns: map[string]jsonschema.Regexp{}}
}

func (l *jsonLimits) exceed(format string, args ...any) {
	l.exceeded = cmp.Or(l.exceeded, fmt.Errorf("%w of %s", protobuf.ErrTooLarge, fmt.Sprintf(format, args...)))
}

// Load implements jsonschema.URLLoader. A reference that is loaded under several addresses counts for each.
func (l *jsonLimits) Load(address string) (any, error) {
	text, err := l.named.find(address)
	if err != nil {
		return nil, err
	}
	return l.parse(address, text)
}

// parse returns a document, unless it exceeds the limits together with the earlier ones.
func (l *jsonLimits) parse(address, text string) (any, error) {
	l.size.add(text)
	l.bytes += textCopies * len(text)
	l.exceeded = cmp.Or(l.exceeded, l.size.check(jsonTokensMax))
	l.checkBytes()
	if l.exceeded != nil {
		return nil, l.exceeded
	}
	document, err := parseJSON([]byte(text))
	if err != nil {
		return nil, err
	}
	l.count(document, position{pointerBytes: len(address)})
	if l.subschemas > subschemasMax {
		l.exceed("%d objects and booleans", subschemasMax)
	}
	l.checkBytes()
	return document, l.exceeded
}

func (l *jsonLimits) checkBytes() {
	if l.bytes > compileBytesMax {
		l.exceed("%d MiB of memory, by the number, the length and the nesting of its values", compileBytesMax>>20)
	}
}

// position is the place of a value in a document.
type position struct {
	depth, pointerBytes int
	key, outerKey       string // of the value and of its container; an item has the key of its array
}

var (
	// holdsSchema lists the keywords whose value or items are subschemas, and holdsSchemas those whose members are.
	holdsSchema = strings.Fields(`not if then else allOf anyOf oneOf items prefixItems additionalItems contains
		additionalProperties propertyNames unevaluatedItems unevaluatedProperties contentSchema`)
	holdsSchemas = strings.Fields("properties patternProperties definitions $defs dependencies dependentSchemas")
)

// count adds a value. A $ref can make a subschema of any object or boolean, so all of them count as such.
func (l *jsonLimits) count(node any, at position) {
	failure := errorBytes + stepBytes*at.depth
	switch n := node.(type) {
	case map[string]any:
		for _, key := range []string{"$id", "id"} { // An id is the base of those below it.
			id, _ := n[key].(string)
			at.pointerBytes += len(id)
		}
		for key, item := range n {
			l.count(item, position{at.depth + 1, at.pointerBytes + 1 + len(url.PathEscape(key)), key, at.key})
		}
	case bool: // It counts as a subschema below, and has no members.
	case []any:
		for _, item := range n {
			l.count(item, position{at.depth + 1, at.pointerBytes + len("/100"), at.key, ""})
		}
		l.bytes += failure * at.errors()
		return
	default:
		l.bytes += failure * at.errors()
		return
	}
	l.subschemas++
	l.bytes += subschemaBytes + locationCopies*at.pointerBytes + failure
}

// errors returns how many errors a value that is no subschema can cause at p.
func (p position) errors() int {
	isMember := slices.Contains(holdsSchemas, p.outerKey)
	isItem := p.outerKey == "" && slices.Contains(holdsSchema, p.key)
	if isMember || isItem {
		return misplacedErrors
	}
	return 1
}

// foreignPattern is a regular expression that Go cannot compile, such as one with a lookahead. Other languages can.
type foreignPattern string

func (p foreignPattern) String() string { return string(p) }

// MatchString implements jsonschema.Regexp. The result is unknown, so the comparison does not rely on it.
func (foreignPattern) MatchString(string) bool { return false }

// anyPattern compiles a pattern, or else returns it as a foreignPattern. After a limit is exceeded, it compiles none.
func (l *jsonLimits) anyPattern(pattern string) (jsonschema.Regexp, error) {
	if known := l.patterns[pattern]; known != nil {
		return known, nil
	}
	l.patterns[pattern] = foreignPattern(pattern)
	if compiled, err := l.goPattern(pattern); err == nil {
		l.patterns[pattern] = compiled
	}
	return l.patterns[pattern], nil
}

// goPattern compiles a pattern within the limits.
func (l *jsonLimits) goPattern(pattern string) (jsonschema.Regexp, error) {
	if known, is := l.patterns[pattern].(*compiledPattern); is {
		return known, nil
	}
	if len(pattern) > patternBytesMax {
		l.exceed("%d KiB for a pattern", patternBytesMax>>10)
	}
	if l.exceeded != nil {
		return nil, l.exceeded
	}
	parsed, err := syntax.Parse(inGoSyntax(pattern), syntax.Perl)
	if err != nil {
		return nil, err
	}
	size := compiledSize(parsed) + classBytes(parsed)/instructionBytes
	l.patternSize += size
	l.bytes += 2 * size * instructionBytes // The program grows in steps.
	if l.patternSize > patternSizeMax {
		l.exceed("%d elements in patterns, with their repetitions written out", patternSizeMax)
	}
	l.checkBytes()
	if l.exceeded != nil {
		return nil, l.exceeded
	}
	compiled, err := compilePattern(pattern)
	if err != nil {
		return nil, err
	}
	l.patterns[pattern] = compiled
	return compiled, nil
}

// classBytes returns the memory of the character classes of a pattern. Repetitions share them.
func classBytes(re *syntax.Regexp) int {
	bytes := 4 * len(re.Rune)
	for _, sub := range re.Sub {
		bytes += classBytes(sub)
	}
	return bytes
}

// compiledSize estimates the instructions of a pattern.
func compiledSize(re *syntax.Regexp) int {
	size := 1
	for _, sub := range re.Sub {
		size += compiledSize(sub)
	}
	switch re.Op {
	case syntax.OpLiteral:
		return len(re.Rune)
	case syntax.OpRepeat:
		return size * max(re.Min, re.Max, 1)
	}
	return size
}

package schema

import (
	"cmp"
	"encoding/json"
	"hash/maphash"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/schema/protobuf"
)

var sketchSeed = maphash.MakeSeed()

// Sketch returns a hash that takes one pass over a schema's text, and is valid only in this process. Schemas that agree
// in any fingerprint of their Identity have the same sketch, and others rarely do. A search therefore needs to parse
// only the schemas with the right sketch. The text need not be valid.
func Sketch(kind sr.SchemaType, text string) uint64 {
	if kind == sr.TypeProtobuf {
		return protobuf.Sketch(sketchSeed, text)
	}
	if kind == sr.TypeAvro {
		text = WithoutAvroComments(text)
	}
	s := jsonSketch{rest: text, avro: kind == sr.TypeAvro}
	return s.value(0, s.avro)
}

// jsonSketch hashes JSON without building its values. It ignores all that canonicalAvro and canonicalNumbers change.
type jsonSketch struct {
	rest    string
	avro    bool
	last    string      // the value that was read last, if it is a string
	members [][2]uint64 // the hashes of the keys and values of all open objects
}

func mix(a, b uint64) uint64 { return maphash.Comparable(sketchSeed, [2]uint64{a, b}) }

// next skips spaces and separators, and returns the next byte without consuming it. The end reads as a closing bracket.
func (s *jsonSketch) next() byte {
	for ; s.rest != ""; s.rest = s.rest[1:] {
		if c := s.rest[0]; c > ' ' && c != ',' && c != ':' {
			return c
		}
	}
	return ']'
}

// consumeClosing consumes a closing bracket, and reports whether there was one.
func (s *jsonSketch) consumeClosing() bool {
	if c := s.next(); c != ']' && c != '}' {
		return false
	}
	s.rest = s.rest[min(1, len(s.rest)):]
	return true
}

// value consumes a value. With isName, a string counts without its namespace.
func (s *jsonSketch) value(depth int, isName bool) (sum uint64) {
	text := ""
	switch c := s.next(); {
	case depth > depthMax || s.rest == "":
		s.rest = ""
	case c == '"':
		text = s.text()
		if isName {
			sum = maphash.String(sketchSeed, text[strings.LastIndexByte(text, '.')+1:])
		} else {
			sum = maphash.String(sketchSeed, text)
		}
	case c == '[':
		s.rest = s.rest[1:]
		sum = '['
		for !s.consumeClosing() {
			sum = mix(sum, s.value(depth+1, isName))
		}
	case c == '{':
		sum = s.object(depth)
	default:
		end := 1
		for end < len(s.rest) && !endsLiteral(s.rest[end]) {
			end++
		}
		sum = uint64(c)
		if c <= '9' {
			number, _ := strconv.ParseFloat(s.rest[:end], 64) // Any result will do for an invalid number.
			sum = math.Float64bits(number)
		}
		s.rest = s.rest[end:]
	}
	s.last = text
	return sum
}

// text consumes a string.
func (s *jsonSketch) text() (text string) {
	end := 1
	escaped := false
	for ; end < len(s.rest) && s.rest[end] != '"'; end++ {
		if s.rest[end] == '\\' {
			end++
			escaped = true
		}
	}
	quoted := s.rest[:min(end+1, len(s.rest))]
	s.rest = s.rest[len(quoted):]
	if !escaped {
		return quoted[1:min(end, len(quoted))]
	}
	var decoded string
	_ = json.Unmarshal([]byte(quoted), &decoded) // Any result will do for an invalid string.
	return decoded
}

func (s *jsonSketch) object(depth int) (sum uint64) {
	var name, namespace string
	first := len(s.members)
	for s.rest = s.rest[1:]; !s.consumeClosing(); {
		keySum := s.value(depth+1, false)
		key := s.last
		holdsNames := key == "name" || key == "type" || key == "fields" || key == "items" || key == "values"
		valueSum := s.value(depth+1, s.avro && holdsNames)
		switch key {
		case "name":
			name = s.last
		case "namespace":
			namespace = s.last
		}
		if !s.avro || (key != "namespace" && key != "aliases" && key != "order") {
			s.members = append(s.members, [2]uint64{keySum, valueSum})
		}
	}
	members := s.members[first:]
	s.members = s.members[:first]
	slices.Reverse(members) // The last value of a repeated key counts.
	slices.SortStableFunc(members, func(a, b [2]uint64) int { return cmp.Compare(a[0], b[0]) })
	members = slices.CompactFunc(members, func(a, b [2]uint64) bool { return a[0] == b[0] })
	if s.avro && len(members) == 1 { // {"type": T} is T.
		return members[0][1]
	}
	if s.avro && depth == 0 && name != "" { // The schemas of tenants often differ only in this namespace.
		sum = maphash.String(sketchSeed, fullName(name, namespace))
	}
	for _, member := range members {
		sum += mix(member[0], member[1])
	}
	return sum
}

// endsLiteral reports whether c follows a number, true, false or null.
func endsLiteral(c byte) bool { return c <= ' ' || c == ',' || c == ']' || c == '}' }

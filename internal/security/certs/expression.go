package certs

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
)

// Principal mapping rules are written for java.util.regex. regexp.Compile already rejects syntax that Go does not
// support. This file rejects syntax that Go would interpret differently, and parses Java's replacement strings.

// isInvalidInJava reports whether err is a syntax error that Java would report too.
func isInvalidInJava(err error) bool {
	var e *syntax.Error
	if !errors.As(err, &e) {
		return false
	}
	switch e.Code {
	case syntax.ErrMissingParen, syntax.ErrUnexpectedParen, syntax.ErrMissingBracket, syntax.ErrTrailingBackslash,
		syntax.ErrMissingRepeatArgument:
		return true
	}
	return false
}

// checkPattern rejects constructs that have different meanings in Java and Go.
func checkPattern(pattern string) error {
	inSet := false
	for i := 0; i < len(pattern); i++ {
		rest := pattern[i:]
		switch {
		case strings.HasPrefix(rest, `\Q`):
			quoted, _, _ := strings.Cut(rest, `\E`)
			i += len(quoted) + 1
		case pattern[i] == '\\':
			i++
			if i < len(pattern) && strings.IndexByte("0123456789v", pattern[i]) >= 0 {
				return fmt.Errorf("the escape %s is not supported", pattern[i-1:i+1])
			}
		case inSet && (pattern[i] == '[' || strings.HasPrefix(rest, "&&")):
			return fmt.Errorf("nested character classes are not supported: %s", rest)
		case inSet:
			inSet = pattern[i] != ']'
		case pattern[i] == '[':
			inSet = true
			if strings.HasPrefix(rest, "[^") {
				i++
			}
			if strings.HasPrefix(pattern[i+1:], "]") { // a ] at the start of a character class is a literal
				i++
			}
		case strings.HasPrefix(rest, "(?"):
			flags, _, _ := strings.Cut(rest[2:], ")")
			if strings.Trim(flags, "imsU-") == "" && strings.Contains(flags, "U") {
				return fmt.Errorf("the flag (?%s) is not supported", flags)
			}
		}
	}
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return err
	}
	return checkLoops(tree)
}

// checkLoops rejects repeated groups that can match the empty string, because Go and Java capture different text for
// them.
func checkLoops(e *syntax.Regexp) error {
	loops := e.Op == syntax.OpStar || e.Op == syntax.OpPlus || (e.Op == syntax.OpRepeat && e.Max != 1)
	if loops && e.MaxCap() > 0 {
		if empty, err := regexp.MatchString(`\A(?:`+e.Sub[0].String()+`)\z`, ""); err != nil || empty {
			return fmt.Errorf("repeated groups that can be empty are not supported: %s", e)
		}
	}
	for _, sub := range e.Sub {
		if err := checkLoops(sub); err != nil {
			return err
		}
	}
	return nil
}

// replacementPart is one part of a replacement string: literal text, followed by a capture group.
type replacementPart struct {
	text  string
	group int // index of the capture group; 0 for the whole match, -1 for none
}

// parseReplacement parses a replacement string as Java does. $1 refers to a group by number, ${name} by name, and \x is
// a literal x. After a $, the longest run of digits that is a valid group number is used. The names parameter is the
// result of Regexp.SubexpNames.
//
// A reference may use a group number that the pattern does not have. As in Kafka, the first such reference is kept as
// literal text, and the returned note warns about it. A second one is an error, and so is the first if the pattern has
// no groups at all. In both cases Kafka would reject every client.
func parseReplacement(text string, names []string) (out []replacementPart, note string, err error) {
	var literal strings.Builder
	group := func(n int) {
		out = append(out, replacementPart{literal.String(), n})
		literal.Reset()
	}
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\\' && i+1 < len(text):
			i++
			literal.WriteByte(text[i])
		case text[i] != '$':
			literal.WriteByte(text[i])
		case strings.HasPrefix(text[i:], "${"):
			name, _, closed := strings.Cut(text[i+2:], "}")
			n := indexOfGroup(names, name)
			if !closed || n < 0 {
				return nil, "", fmt.Errorf("the pattern has no group (?<%s>...)", name)
			}
			group(n)
			i += len(name) + 2
		default:
			digits := len(text[i+1:]) - len(strings.TrimLeft(text[i+1:], "0123456789"))
			n, used := groupOf(text[i+1:i+1+digits], len(names)-1)
			switch {
			case digits == 0:
				return nil, "", errors.New(`a $ must be followed by a group number or {name}; write \$ for a literal $`)
			case used > 0:
				group(n)
				i += used
			case len(names) == 1, note != "":
				return nil, "", fmt.Errorf("the pattern has no group for %s", text[i:i+1+digits])
			default:
				note = fmt.Sprintf("the pattern has no group for %s, so this text appears literally in the user name", text[i:i+1+digits])
				literal.WriteByte('$')
			}
		}
	}
	group(-1)
	return out, note, nil
}

func indexOfGroup(names []string, name string) int {
	for i := 1; i < len(names) && name != ""; i++ {
		if names[i] == name {
			return i
		}
	}
	return -1
}

// groupOf returns the longest prefix of digits that is a valid group number, and its length. The length is 0 if there
// is none.
func groupOf(digits string, last int) (group, used int) {
	for i := 1; i <= len(digits); i++ {
		n, err := strconv.Atoi(digits[:i])
		if err != nil || n > last {
			break
		}
		group = n
		used = i
	}
	return group, used
}

package userfile

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Property is a key of a .properties file with its value.
type Property struct {
	Name, Value string
	Line        int  // of the file, from 1, where it begins
	Latin1      bool // it was not UTF-8, and read as ISO 8859-1
}

// Properties reads the format of java.util.Properties: '#' and '!' begin comments, '=', ':' or blanks stand between key and
// value, a backslash at the end of a line continues it, and there are escapes. A key may come more than once; for Java the
// last one counts.
func Properties(text []byte) ([]Property, error) {
	text, err := Text(text)
	if err != nil {
		return nil, err
	}
	var out []Property
	s := strings.ReplaceAll(strings.ReplaceAll(string(text), "\r\n", "\n"), "\r", "\n")
	var open strings.Builder
	number, first := 0, 0 // first is 0 where no line is to be continued
	for line := range strings.Lines(s) {
		number++
		line = strings.TrimLeft(strings.TrimSuffix(line, "\n"), " \t\f")
		if first == 0 {
			if line == "" || line[0] == '#' || line[0] == '!' {
				continue
			}
			first = number
		}
		backslashes := len(line) - len(strings.TrimRight(line, `\`))
		open.WriteString(line[:len(line)-backslashes%2])
		if backslashes%2 == 1 {
			continue
		}
		if out, err = appendProperty(out, open.String(), first); err != nil {
			return nil, err
		}
		open.Reset()
		first = 0
	}
	if first > 0 {
		return appendProperty(out, open.String(), first)
	}
	return out, nil
}

// appendProperty splits a line at the first separator that is not escaped: white space, then at most one = or :, then white space.
func appendProperty(out []Property, line string, number int) ([]Property, error) {
	latin1 := !utf8.ValidString(line)
	if latin1 {
		line = string(Latin1([]byte(line)))
	}
	end := 0
	for end < len(line) && strings.IndexByte(" \t\f=:", line[end]) < 0 {
		if line[end] == '\\' {
			end++
		}
		end++
	}
	end = min(end, len(line))
	rest := strings.TrimLeft(line[end:], " \t\f")
	if rest != "" && (rest[0] == '=' || rest[0] == ':') {
		rest = strings.TrimLeft(rest[1:], " \t\f")
	}
	name, err := unescape(line[:end])
	value, verr := unescape(rest)
	switch {
	case err != nil || verr != nil:
		return nil, fmt.Errorf("line %d: %w", number, errors.Join(err, verr)) // not its text: that may be a secret
	case name == "":
		return nil, fmt.Errorf("line %d: no key before the separator", number)
	}
	return append(out, Property{name, value, number, latin1}), nil
}

func unescape(s string) (string, error) {
	if strings.IndexByte(s, '\\') < 0 {
		return s, nil
	}
	var out strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' {
			out.WriteByte(s[i])
			continue
		}
		if i++; i == len(s) {
			break
		}
		switch c := s[i]; c {
		case 't':
			out.WriteByte('\t')
		case 'n':
			out.WriteByte('\n')
		case 'r':
			out.WriteByte('\r')
		case 'f':
			out.WriteByte('\f')
		case 'u':
			r, n, err := unicodeEscape(s[i+1:])
			if err != nil {
				return "", err
			}
			out.WriteRune(r)
			i += n
		default:
			out.WriteByte(c)
		}
	}
	return out.String(), nil
}

// unicodeEscape reads four hexadecimal digits, and a second escape where they are half a surrogate pair.
func unicodeEscape(s string) (r rune, n int, err error) {
	unit := func(s string) (rune, bool) {
		if len(s) < 4 {
			return 0, false
		}
		v, err := strconv.ParseUint(s[:4], 16, 16)
		return rune(v), err == nil
	}
	r, ok := unit(s)
	if !ok {
		return 0, 0, errors.New(`\u needs four hexadecimal digits`)
	}
	if utf16.IsSurrogate(r) && len(s) >= 10 && s[4:6] == `\u` {
		if low, ok := unit(s[6:]); ok {
			return utf16.DecodeRune(r, low), 10, nil
		}
	}
	return r, 4, nil
}

package match

import (
	"bytes"
	"strconv"
)

// depthMax is the deepest nesting of JSON in which fields are compared, in levels. encoding/json has the same limit.
const depthMax = 10_000

// walker visits the fields of JSON without allocating. It does not validate, so it also works on truncated text.
type walker struct {
	path   []byte
	levels []int // the length of path at the start of each open object or array
}

// walk calls visit for each string, number, boolean and null in b, if b is an object or an array. The range excludes
// quotes. The path has the folded names of the enclosing fields, each after a dot; arrays add nothing to it.
func (w *walker) walk(b []byte, visit func(path []byte, start, end int, quoted bool)) {
	w.path = w.path[:0]
	w.levels = w.levels[:0]
	for i := skipSpace(b, 0); i < len(b) && len(w.levels) <= depthMax; i = skipSpace(b, i) {
		start := i
		last := len(w.levels) - 1
		i++
		switch {
		case b[start] == '{' || b[start] == '[':
			w.levels = append(w.levels, len(w.path))
		case last < 0: // b is neither an object nor an array, or that has ended.
			return
		case b[start] == '}' || b[start] == ']':
			w.path = w.path[:w.levels[last]]
			w.levels = w.levels[:last]
		case b[start] == '"':
			end := closingQuote(b, i)
			i = skipSpace(b, end+1)
			// A string before a colon is a name. A value without its closing quote is truncated, and is skipped.
			if i < len(b) && b[i] == ':' {
				w.path = fold(append(w.path[:w.levels[last]], '.'), b[start+1:end], true)
				i++
			} else if end < len(b) {
				visit(w.path, start+1, end, true)
			}
		case b[start] != ',':
			for i < len(b) && !endsScalar(b[i]) {
				i++
			}
			visit(w.path, start, i, false)
		}
	}
}

// endsScalar reports whether c ends a number, a boolean or null.
func endsScalar(c byte) bool { return c <= ' ' || c == ',' || c == '}' || c == ']' }

// scalarOf returns the range, without quotes, of the scalar that a part consists of. start is -1 if there is none.
// Without a schema, only a JSON string counts, because a key such as 1.10 need not be a number. With a schema, the
// scalar may be the only field of an object: that is the form of a union's named branch, and of a wrapper message.
func scalarOf(p Part) (start, end int, quoted bool) {
	b := p.Text
	start = skipSpace(b, 0)
	end = len(bytes.TrimRight(b, " \t\r\n"))
	if p.Decoded && start < end && b[start] == '{' {
		// Skip the name of the first field. If more fields follow, the range has a comma, and is rejected below.
		colon := skipSpace(b, closingQuote(b, skipSpace(b, start+1)+1)+1)
		start = skipSpace(b, colon+1)
		end = len(bytes.TrimRight(b[:end-1], " \t\r\n"))
	}
	if start >= end {
		return -1, -1, false
	}
	switch {
	case b[start] == '"' && closingQuote(b, start+1) == end-1:
		return start + 1, end - 1, true
	case p.Decoded && !bytes.ContainsAny(b[start:end], `"{[,`):
		return start, end, false
	}
	return -1, -1, false
}

// skipSpace skips white space and control characters from i on.
func skipSpace(b []byte, i int) int {
	for i < len(b) && b[i] <= ' ' {
		i++
	}
	return i
}

// closingQuote returns the index of the first unescaped quote from i on, or len(b).
func closingQuote(b []byte, i int) int {
	for ; i < len(b) && b[i] != '"'; i++ {
		if b[i] == '\\' {
			i++
		}
	}
	return min(i, len(b))
}

// appendNumber appends a form of the folded decimal number b that is the same for all its spellings. It returns nil if
// b is not a number. Comparing as float64 instead would confuse neighboring 64-bit ids.
func appendNumber(dst, b []byte) []byte {
	b, negative := bytes.CutPrefix(b, []byte("-"))
	b, power, hasPower := bytes.Cut(b, []byte("e"))
	whole, fraction, _ := bytes.Cut(b, []byte("."))
	// The form is the digits without leading and trailing zeros, the sign, and a power of ten: -1.50 is 15-e-1.
	exponent := -int64(len(fraction))
	start := len(dst)
	for _, digits := range [][]byte{whole, fraction} {
		for _, c := range digits {
			if c < '0' || c > '9' {
				return nil
			} else if c != '0' || len(dst) > start {
				dst = append(dst, c)
			}
		}
	}
	if hasPower {
		n, err := strconv.ParseInt(string(power), 10, 32)
		if err != nil {
			return nil
		}
		exponent += n
	}
	if len(whole)+len(fraction) == 0 {
		return nil
	} else if len(dst) == start {
		return append(dst, '0')
	}
	for ; dst[len(dst)-1] == '0'; exponent++ {
		dst = dst[:len(dst)-1]
	}
	if negative {
		dst = append(dst, '-')
	}
	return strconv.AppendInt(append(dst, 'e'), exponent, 10)
}

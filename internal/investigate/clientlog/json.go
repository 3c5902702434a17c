package clientlog

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"
)

// members invokes the callback for every member of the JSON object at the start of b, and reports whether the object is
// complete. It does not decode the values, because a request log has gigabytes of them and only a few matter.
func members(b []byte, each func(key string, value []byte)) (ended bool) {
	if len(b) == 0 || b[0] != '{' {
		return false
	}
	for b = b[1:]; ; {
		b = bytes.TrimLeft(b, ", \t")
		if len(b) == 0 || b[0] == '}' {
			return len(b) > 0
		}
		n := valueEnd(b)
		key := b[:n]
		rest := bytes.TrimLeft(b[n:], " \t")
		if n < 2 || key[0] != '"' || len(rest) == 0 || rest[0] != ':' {
			return false
		}
		b = bytes.TrimLeft(rest[1:], " \t")
		n = valueEnd(b)
		if n == 0 {
			return false
		}
		each(string(key[1:len(key)-1]), b[:n])
		b = b[n:]
	}
}

// valueEnd returns the length of the JSON value at the start of b, or 0 if the value is incomplete.
func valueEnd(b []byte) int {
	depth := 0
	for i := 0; i < len(b); i++ {
		switch b[i] {
		case '"':
			for i++; i < len(b) && b[i] != '"'; i++ {
				if b[i] == '\\' {
					i++
				}
			}
			if i >= len(b) {
				return 0
			}
		case '{', '[':
			depth++
			continue
		case '}', ']':
			depth--
			// A number or a literal has no closing character. It ends at the bracket or the comma after it.
			if depth < 0 {
				return i
			}
		case ',':
			if depth == 0 {
				return i
			}
			continue
		default:
			continue
		}
		if depth == 0 {
			return i + 1
		}
	}
	return 0
}

// text decodes a JSON string. It returns "" for any other value.
func text(value []byte) (s string) {
	if n := len(value); n >= 2 && value[0] == '"' && bytes.IndexByte(value, '\\') < 0 && utf8.Valid(value) {
		return string(value[1 : n-1])
	}
	if json.Unmarshal(value, &s) != nil {
		return ""
	}
	return s
}

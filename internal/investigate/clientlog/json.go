package clientlog

// This file splits a line of JSON without decoding it, because a request log has gigabytes of values and only a few
// matter. It checks only the structure that it needs to find their ends, so it accepts some text that is not JSON.

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"
)

// blanks is the white space that can occur within a line.
const blanks = " \t"

// members calls each for every member of the JSON object at the start of b. It passes the key without its quotes, and
// neither key nor value is decoded. It returns false if b has no object, or one that is truncated or malformed. The
// members before the fault have then been passed to each.
func members(b []byte, each func(key string, value []byte)) (complete bool) {
	if len(b) == 0 || b[0] != '{' {
		return false
	}
	b = b[1:]
	for {
		b = bytes.TrimLeft(b, ","+blanks)
		if len(b) == 0 {
			return false
		}
		if b[0] == '}' {
			return true
		}
		key, rest, ok := cutKey(b)
		if !ok {
			return false
		}
		n := valueEnd(rest)
		if n == 0 {
			return false
		}
		each(string(key), rest[:n])
		b = rest[n:]
	}
}

// cutKey splits `"key": value...` into the key without its quotes, and the text from the value on.
func cutKey(b []byte) (key, rest []byte, ok bool) {
	n := stringEnd(b)
	if n == 0 {
		return nil, nil, false
	}
	rest = bytes.TrimLeft(b[n:], blanks)
	if len(rest) == 0 || rest[0] != ':' {
		return nil, nil, false
	}
	return b[1 : n-1], bytes.TrimLeft(rest[1:], blanks), true
}

// valueEnd returns the length of the JSON value at the start of b, or 0 if the value is missing or incomplete. A number
// or a literal has no closing character, so it extends to the comma or the bracket after it, including any blanks.
func valueEnd(b []byte) int {
	depth := 0 // the objects and arrays that are open within the value
	for i := 0; i < len(b); i++ {
		switch b[i] {
		case '"':
			n := stringEnd(b[i:])
			if n == 0 {
				return 0
			}
			if depth == 0 {
				return i + n
			}
			i += n - 1 // Brackets and commas within a string have no meaning.
		case '{', '[':
			depth++
		case '}', ']':
			if depth == 0 {
				return i // This bracket closes the object that contains the value.
			}
			depth--
			if depth == 0 {
				return i + 1
			}
		case ',':
			if depth == 0 {
				return i
			}
		}
	}
	return 0
}

// stringEnd returns the length of the JSON string at the start of b, with its quotes. It returns 0 if b does not start
// with a complete string.
func stringEnd(b []byte) int {
	if len(b) == 0 || b[0] != '"' {
		return 0
	}
	for i := 1; i < len(b); i++ {
		switch b[i] {
		case '\\':
			i++ // The escaped character may be a quote.
		case '"':
			return i + 1
		}
	}
	return 0
}

// text decodes a value that members has found, if it is a string. It returns "" for any other value.
func text(value []byte) (s string) {
	// The decoder is slow, and is needed only to replace escapes and invalid UTF-8.
	isString := len(value) >= 2 && value[0] == '"'
	if isString && bytes.IndexByte(value, '\\') < 0 && utf8.Valid(value) {
		return string(value[1 : len(value)-1])
	}
	if err := json.Unmarshal(value, &s); err != nil {
		return ""
	}
	return s
}

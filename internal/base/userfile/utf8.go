package userfile

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"unicode/utf8"
)

// UTF8 is like Text, for a file whose every character matters. It returns an error instead of text that is not valid
// UTF-8, because the bytes do not reveal which code page they are in.
func UTF8(b []byte) ([]byte, error) {
	if kind := Packed(b); kind != "" {
		return nil, fmt.Errorf("this is a %s file, not text: %w", kind, ErrPacked)
	}
	exact, _ := ExactReader(bytes.NewReader(b))
	text, err := io.ReadAll(exact)
	if err != nil {
		return nil, err
	}
	for at := 0; at < len(text); {
		r, size := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && size == 1 {
			line, column := Position(text, at)
			return nil, fmt.Errorf("line %d, column %d: the text has another encoding than UTF-8, such as Windows-1252; save the file in UTF-8", line, column)
		}
		at += size
	}
	return bytes.TrimLeft(text, "\ufeff"), nil // Some tools add a byte-order mark to a file that has one.
}

// escapes matches the escape sequences in JSON strings. Its capture group matches an unpaired surrogate.
var escapes = regexp.MustCompile(`(?i)\\(?:ud[89ab]..\\ud[c-f]..|(ud[89a-f]..)|.)`)

// CheckSurrogates rejects JSON with an escape that encoding/json would turn into a replacement character.
func CheckSurrogates(text []byte) error {
	if !bytes.Contains(text, []byte(`\ud`)) && !bytes.Contains(text, []byte(`\uD`)) {
		return nil
	}
	for m := escapes.FindSubmatchIndex(text); m != nil; m = escapes.FindSubmatchIndex(text) {
		if m[2] >= 0 {
			return fmt.Errorf("%s is half of a surrogate pair, which UTF-8 cannot hold", text[m[0]:m[1]])
		}
		text = text[m[1]:]
	}
	return nil
}

package match

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// fold appends a form of b that is the same for all texts that differ only in case. Invalid UTF-8 is copied. If
// unescape is set, JSON escapes are resolved.
func fold(dst, b []byte, unescape bool) []byte {
	for unescape {
		i := bytes.IndexByte(b, '\\')
		if i < 0 {
			break
		}
		var size int
		dst, size = foldFirst(fold(dst, b[:i], false), b[i:], true)
		b = b[i+size:]
	}
	const (
		ones     = 0x0101010101010101
		highBits = 0x8080808080808080
	)
	for len(b) > 0 {
		for ; len(b) >= 8; b = b[8:] {
			word := binary.LittleEndian.Uint64(b)
			if word&highBits != 0 {
				break
			}
			// Convert eight ASCII characters in one step. The first sum sets the high bit of each byte from 'A' on,
			// and the second of each byte after 'Z'.
			upper := (word + (0x80-'A')*ones) &^ (word + (0x7f-'Z')*ones) & highBits
			dst = binary.LittleEndian.AppendUint64(dst, word|upper>>2)
		}
		for ; len(b) > 0 && b[0] < utf8.RuneSelf; b = b[1:] {
			c := b[0]
			if 'A' <= c && c <= 'Z' {
				c += 'a' - 'A'
			}
			dst = append(dst, c)
		}
		if len(b) > 0 {
			var size int
			dst, size = foldFirst(dst, b, false)
			b = b[size:]
		}
	}
	return dst
}

// foldFirst is like fold for the first character of b. It also returns the size of that character in b.
func foldFirst(dst, b []byte, unescape bool) ([]byte, int) {
	r, size := utf8.DecodeRune(b)
	if r == utf8.RuneError && size == 1 {
		return append(dst, b[0]), 1
	}
	if r == '\\' && unescape {
		r, size = escaped(b)
	}
	// The detour through upper case unites letters with several lower-case forms, such as the Greek sigma.
	r = unicode.ToLower(unicode.ToUpper(r))
	if r == 'ß' {
		return append(dst, "ss"...), size
	}
	return utf8.AppendRune(dst, r), size
}

// escaped decodes the JSON escape at the start of b. A backslash that starts no escape stands for itself.
func escaped(b []byte) (r rune, size int) {
	r = codeUnit(b)
	if r >= 0 {
		if pair := utf16.DecodeRune(r, codeUnit(b[6:])); pair != utf8.RuneError {
			return pair, 12
		}
		return r, 6
	}
	if len(b) > 1 {
		if i := strings.IndexByte(`"\/bfnrt`, b[1]); i >= 0 {
			return rune("\"\\/\b\f\n\r\t"[i]), 2
		}
	}
	return '\\', 1
}

// codeUnit returns the value of the \uXXXX at the start of b, or -1.
func codeUnit(b []byte) rune {
	var unit [2]byte
	if len(b) < 6 || b[0] != '\\' || b[1] != 'u' {
		return -1
	}
	if _, err := hex.Decode(unit[:], b[2:6]); err != nil {
		return -1
	}
	return rune(binary.BigEndian.Uint16(unit[:]))
}

package schema

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	// depthMax limits the nesting of a record, and of a schema in JSON.
	depthMax = 200
	// digitsMax limits the digits of a decimal, its scale, and the exponent of a number in JSON.
	digitsMax = 1000
)

var errDepth = fmt.Errorf("the nesting exceeds the limit of %d levels", depthMax)

// fieldError is an error at a path such as items[2].price.
type fieldError struct {
	path string
	err  error
}

func (e *fieldError) Error() string {
	return fmt.Sprintf("field %.200s: %v", strings.TrimPrefix(e.path, "."), e.err)
}

func inField(name string, err error) error { return under(fmt.Sprintf(".%.100s", name), err) }
func inItem(i int, err error) error        { return under("["+strconv.Itoa(i)+"]", err) }

func under(step string, err error) error {
	if e, ok := errors.AsType[*fieldError](err); ok {
		return &fieldError{step + e.path, e.err}
	}
	return &fieldError{step, err}
}

// parseJSON parses text with exact numbers. It rejects nesting and numbers that would be expensive to process.
func parseJSON(text []byte) (value any, err error) {
	if !utf8.Valid(text) {
		return nil, errors.New("invalid JSON: the text is not UTF-8")
	}
	if string(text) == "null" { // Each nullable field of Avro has this default, and a decoder allocates 2 KiB for it.
		return nil, nil
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&value); err != nil {
		return nil, fmt.Errorf("invalid JSON: %w", err)
	}
	if len(bytes.TrimSpace(text[d.InputOffset():])) > 0 {
		return nil, errors.New("invalid JSON: more text follows the value")
	}
	return value, checkLimits(value, 0)
}

func checkLimits(value any, depth int) error {
	if depth > depthMax {
		return errDepth
	}
	switch v := value.(type) {
	case json.Number:
		return checkNumber(string(v))
	case []any:
		for i, item := range v {
			if err := checkLimits(item, depth+1); err != nil {
				return inItem(i, err)
			}
		}
	case map[string]any:
		for name, item := range v {
			if err := checkLimits(item, depth+1); err != nil {
				return inField(name, err)
			}
		}
	}
	return nil
}

func checkNumber(number string) error {
	exponent := 0
	if at := strings.IndexAny(number, "eE"); at >= 0 {
		exponent, _ = strconv.Atoi(number[at+1:]) // saturates on overflow
	}
	if len(number) > digitsMax+len("-0.") || exponent > digitsMax || exponent < -digitsMax {
		return fmt.Errorf("the number exceeds the limit of %d digits", digitsMax)
	}
	return nil
}

// verbatim marks the ASCII characters that need no escape in a JSON string.
var verbatim = func() (table [256]bool) {
	for c := ' '; c < 0x7f; c++ {
		table[c] = c != '"' && c != '\\'
	}
	return table
}()

// appendQuoted appends b as a JSON string. If isText is set, b must be UTF-8. Otherwise each byte becomes the code
// point of the same value, as in Avro's JSON encoding.
func appendQuoted(dst, b []byte, isText bool) (out []byte, valid bool) {
	const digits = "0123456789abcdef"
	dst = append(dst, '"')
	from := 0
	ascii := true
	for i, c := range b {
		if verbatim[c] {
			continue
		}
		if isText && c >= utf8.RuneSelf {
			ascii = false
			continue
		}
		dst = append(dst, b[from:i]...)
		from = i + 1
		if at := strings.IndexByte("\"\\\n\r\t", c); at >= 0 {
			dst = append(dst, '\\', `"\nrt`[at])
		} else {
			dst = append(dst, '\\', 'u', '0', '0', digits[c>>4], digits[c&15])
		}
	}
	return append(append(dst, b[from:]...), '"'), ascii || utf8.Valid(b)
}

func quoted(s string) string {
	out, _ := appendQuoted(nil, []byte(s), true)
	return string(out)
}

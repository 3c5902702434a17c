package protobuf

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// quotedBytesMax limits each part of an error that comes from the input.
const quotedBytesMax = 400

func shorten(text string) string {
	if len(text) <= quotedBytesMax {
		return text
	}
	return strings.ToValidUTF8(text[:quotedBytesMax], "") + "..."
}

// reason returns the text of a library's error without its prefix, in which the kind of space differs between builds.
func reason(err error) string {
	return shorten(strings.TrimSpace(strings.TrimPrefix(err.Error(), "proto:")))
}

// fieldError replaces the position in an error of protojson with the path of the field, such as items[2].price.
func fieldError(text []byte, err error) error {
	if err := json.Unmarshal(text, new(json.RawMessage)); err != nil {
		return fmt.Errorf("invalid JSON: %w", err)
	}
	var line, column int
	position, problem, _ := strings.Cut(strings.TrimPrefix(reason(err), "syntax error "), ": ")
	if n, _ := fmt.Sscanf(position, "(line %d:%d)", &line, &column); n != 2 {
		return errors.New(reason(err))
	}
	rest := text
	for range line - 1 {
		_, rest, _ = bytes.Cut(rest, []byte("\n"))
	}
	// protojson counts columns in characters, not in bytes.
	for range column - 1 {
		_, size := utf8.DecodeRune(rest)
		rest = rest[size:]
	}
	if token, ok := strings.CutPrefix(problem, "unexpected token "); ok {
		problem = "a JSON value of another type is expected instead of " + token
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if path, _ := pathTo(decoder, int64(len(text)-len(rest))); path != "" {
		return fmt.Errorf("field %s: %s", shorten(strings.TrimPrefix(path, ".")), problem)
	}
	return errors.New(problem)
}

// pathTo reads one value of valid JSON. If the token at offset is in it, it returns the path from the value to there.
func pathTo(decoder *json.Decoder, offset int64) (path string, found bool) {
	token, err := decoder.Token()
	if err != nil || decoder.InputOffset() > offset {
		return "", true
	}
	if _, opens := token.(json.Delim); !opens {
		return "", false
	}
	for i := 0; decoder.More(); i++ {
		step := fmt.Sprintf("[%d]", i)
		if token == json.Delim('{') {
			name, _ := decoder.Token()
			step = fmt.Sprint(".", name)
		}
		if rest, found := pathTo(decoder, offset); found {
			return step + rest, true
		}
	}
	_, _ = decoder.Token()
	return "", decoder.InputOffset() > offset
}

package userfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// JSON is like json.Unmarshal, but its error starts with the line and the column, and names no part of Go.
func JSON(text []byte, into any) error {
	err := json.Unmarshal(text, into)
	at := 0
	if syntax, is := errors.AsType[*json.SyntaxError](err); is {
		at = lastCharacter(text, syntax.Offset)
	} else if wrong, is := errors.AsType[*json.UnmarshalTypeError](err); is {
		at = lastCharacter(text, wrong.Offset)
	} else {
		return err
	}
	content := bytes.TrimRight(text, " \t\r\n")
	if len(content) == 0 {
		return errors.New("the file is empty")
	}
	line, column := Position(text, min(at, len(content)-1))
	return fmt.Errorf("line %d, column %d: %w", line, column, JSONCause(text, err))
}

// lastCharacter returns the start of the character before end. The offsets of package json follow the wrong character.
func lastCharacter(text []byte, end int64) int {
	read := text[:min(int(end), len(text))]
	_, size := utf8.DecodeLastRune(read)
	return len(read) - size
}

// Position returns the line and the column of a byte of text. Both start at 1, and the column counts characters.
func Position(text []byte, offset int) (line, column int) {
	before := text[:offset]
	count := func(ending string) int { return bytes.Count(before, []byte(ending)) }
	line = 1 + count("\n") + count("\r") - count("\r\n")
	return line, 1 + utf8.RuneCount(before[bytes.LastIndexAny(before, "\r\n")+1:])
}

// JSONCause rewords the error of json.Unmarshal for text, without a position. It returns any other error unchanged.
func JSONCause(text []byte, err error) error {
	if wrong, is := errors.AsType[*json.UnmarshalTypeError](err); is {
		name := fieldName(wrong.Field)
		kind, number, _ := strings.Cut(wrong.Value, " ")
		if number != "" {
			return fmt.Errorf("%s is out of range, or is not written as a whole number", name)
		}
		kinds := map[string]string{
			"array":  "a list",
			"object": "an object",
			"string": "a string",
			"bool":   "true or false",
			"number": "a number",
		}
		return fmt.Errorf("%s has %s where %s is needed", name, kinds[kind], jsonKind(wrong.Type))
	}
	if syntax, is := errors.AsType[*json.SyntaxError](err); is {
		at := lastCharacter(text, syntax.Offset)
		return errors.New("invalid JSON: " + syntaxCause(bytes.TrimSpace(text[:at]), text[at:], syntax.Error()))
	}
	return err
}

// fieldName returns the last name in the path of an error of package json. The path also has the indexes of lists.
func fieldName(path string) string {
	for _, step := range slices.Backward(strings.Split(path, ".")) {
		if strings.Trim(step, "0123456789") != "" {
			return fmt.Sprintf("%.64q", strings.ToLower(step))
		}
	}
	return "the text"
}

func jsonKind(t reflect.Type) string {
	if t == reflect.TypeFor[time.Time]() {
		return "a time in double quotes"
	}
	switch t.Kind() {
	case reflect.Struct, reflect.Map:
		return "an object in { }"
	case reflect.Slice, reflect.Array:
		return "a list in [ ]"
	case reflect.String:
		return "a string in double quotes"
	case reflect.Bool:
		return "true or false"
	}
	return "a number without quotes"
}

// syntaxCause names the mistake at the start of rest. message is that of package json, which has the parser's state.
func syntaxCause(before, rest []byte, message string) string {
	r, _ := utf8.DecodeRune(rest)
	has := func(words string) bool { return strings.Contains(message, words) }
	switch {
	case has("unexpected end"):
		return "the text ends early; a closing quote, ] or } is missing"
	case has("escape"):
		return `a backslash in a string must be written as \\`
	case has("in string"):
		return "a string lacks its closing quote, or contains a tab or a line break"
	case has("after top-level"):
		return "more text follows the value"
	case bytes.HasPrefix(rest, []byte("```")):
		return "remove the lines with ```"
	case strings.ContainsRune("'`‘’“”„", r):
		return `use straight double quotes (")`
	case r == '/' || r == '#':
		return "comments are not allowed"
	case r > unicode.MaxASCII && !unicode.IsPrint(r):
		return fmt.Sprintf("remove the invisible character %U", r)
	case (r == '}' || r == ']') && bytes.HasSuffix(before, []byte(",")):
		return fmt.Sprintf("remove the comma before %c", r)
	case has("object key string"):
		return "want a name in double quotes"
	case has("after object key:value"):
		return "want a comma or }"
	case has("after object key"):
		return "want a colon after the name"
	case has("after array element"):
		return "want a comma or ]"
	case len(before) == 0:
		return "want { at the start"
	}
	return "want a string in double quotes, a number, true, false, null, [ or {"
}

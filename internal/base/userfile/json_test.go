package userfile

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestJSON(t *testing.T) {
	for text, want := range map[string]string{
		"{\"items\": [{\"n\": 1}]}":            "<nil>",
		" \n":                                  "the file is empty",
		"{\n\"items\": [\n{\"n\": 1},\n]}":     "line 4, column 1: invalid JSON: remove the comma before ]",
		"{\r\n\"items\": [\r\n{} {}]}":         "line 3, column 4: invalid JSON: want a comma or ]",
		"{\r\"items\": [{\"n\": 1}\r\r":        "line 2, column 18: invalid JSON: the text ends early",
		"{\"é\": “x”}":                         "line 1, column 7: invalid JSON: use straight double quotes",
		"{\n// secret\n}":                      "line 2, column 1: invalid JSON: comments are not allowed",
		"```json\n{}\n```":                     "line 1, column 1: invalid JSON: remove the lines with ```",
		"{items: []}":                          "line 1, column 2: invalid JSON: want a name in double quotes",
		"{\"items\":\u00a0[]}":                 "invisible character U+00A0",
		"{}\n{}":                               "line 2, column 1: invalid JSON: more text follows",
		"{\"a\": \"secret\n}":                  "line 1, column 14: invalid JSON: a string lacks its closing quote",
		"{\"items\": [\n{\"n\": \"secret\"}]}": `line 2, column 14: "n" has a string where a number without quotes is needed`,
		"{\"items\": [{\"n\": 1.5}]}":          `"n" is out of range, or is not written as a whole number`,
		"{\"items\": [{}, 7]}":                 `"items" has a number where an object in { } is needed`,
		"{\"at\": 5}":                          `"at" has a number where a time in double quotes is needed`,
		"[]":                                   "the text has a list where an object in { } is needed",
		"secret,0,5":                           "line 1, column 1: invalid JSON: want { at the start",
	} {
		var into struct {
			Items []struct{ N *int32 }
			At    time.Time
		}
		if got := fmt.Sprint(JSON([]byte(text), &into)); !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

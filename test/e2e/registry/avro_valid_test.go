//go:build e2e

package registry

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
)

const avroTexts = 6000

// oddValues holds, for each attribute, values that are wrong or only just right. They are separated by spaces.
var oddValues = map[string]string{
	"name": `"" "1a" "a-b" "_" "é" "𝒜" "a٣" ".X" "a..X" "a." "a.int" "int" "record" "array" "X" "a.X" "f0" "f1" 1 null`,
	"type": `"array" "map" "enum" "record" "error" "fixed" "union" "String" "X" "a.X" "b.Y" ".X" "int" "double" null 1 ` +
		`[] [[]] ["int","int"] ["null",["int"]] ["string","double"] {} {"type":"X"} {"type":["int"]} {"type":"long"}`,
	"default": `null true 0 -0 1.0 1e2 2147483648 9223372036854775808 "" "A" "Z" "€" "NaN" "-Infinity" "inf" "1.5" "2f" ` +
		`[] [1] [null] [{}] {} {"f0":1} {"k":"A"}`,
	"namespace":   `"" "a" "b" "a-b" "a." ".a" "1" "a.é" null 1`,
	"aliases":     `[] ["a-b"] ["a-b.C"] [".X"] [""] ["X","X"] ["f0"] [1] "X" null`,
	"order":       `"ascending" "DESCENDING" "Ignore" "up" "" null 1`,
	"symbols":     `[] ["A","A"] ["A","1"] ["A","b-c"] ["A",""] ["A",1] ["A","É"] "A" null`,
	"size":        `0 -1 1.0 "2" 12 16 2147483639 2147483647 4294967296 null`,
	"fields":      `[] {} [1] ["int"] [{}] [{"name":"f"}] null`,
	"items":       `"int" "X" "array" [] {} null`,
	"values":      `"int" "Y" "map" [] {} null`,
	"logicalType": `"decimal" "uuid" "date" "duration" "timestamp-millis" "big-decimal" "other" "" 1 null`,
	"precision":   `0 -1 1 4 100 "4" 1.5 null`,
	"scale":       `-1 0 2 200 "2" null`,
	"other": `null 1e400 9223372036854775807 9223372036854775808 [9223372036854775808] ` +
		`{"a":[null,1.5]} {"a":-9223372036854775809}`,
	"doc": `"/*a*/" "//" "\"//\\" 1 null {}`,
}

var oddTexts = []string{
	"/* a \" */", "// a \"\n", "// a\r", "/**/", "/*/", "/*", "//", "/", "# a\n", ",", "}", "]", "\"", "'", "x",
	"{}", " ", "\n", "\x00", "\ufeff", "\u00a0",
}

func pick[T any](r *rand.Rand, options []T) T { return options[r.IntN(len(options))] }

// objectsIn returns the types and fields in a schema that are objects, in a fixed order.
func objectsIn(node any) (found []object) {
	switch n := node.(type) {
	case []any:
		for _, item := range n {
			found = append(found, objectsIn(item)...)
		}
	case object:
		found = []object{n}
		for _, key := range []string{"type", "fields", "items", "values"} {
			found = append(found, objectsIn(n[key])...)
		}
	}
	return found
}

// damage changes one type or field of a schema. The result may still be valid.
func damage(r *rand.Rand, objects []object) {
	target := pick(r, objects)
	other := pick(r, objects)
	fields, _ := target["fields"].([]any)
	inner, _ := target["type"].(object)
	keys := slices.Sorted(maps.Keys(target))
	switch choice := r.IntN(10); {
	case choice == 0 && len(keys) > 0:
		delete(target, pick(r, keys))
	case choice <= 2 && inner != nil: // the attributes of a type, directly in its field
		maps.Copy(target, inner)
	case choice <= 4 && fields != nil: // a second definition, or a use that may precede the definition
		added := object{"name": "added", "type": json.RawMessage(must(json.Marshal(other)))}
		if r.IntN(2) == 0 {
			added["type"] = branchName(other)
		}
		if r.IntN(3) == 0 { // The two definitions may differ.
			damage(r, []object{other})
		}
		if r.IntN(3) == 0 {
			added["default"] = json.RawMessage(pick(r, []string{`{}`, `"A"`}))
		}
		target["fields"] = slices.Insert(fields, r.IntN(len(fields)+1), any(added))
	default:
		key := pick(r, slices.Concat(keys, keys, []string{"default", "default"}, slices.Sorted(maps.Keys(oddValues))))
		target[key] = json.RawMessage(pick(r, strings.Fields(oddValues[key])))
	}
}

// damagedSchema returns a generated schema with up to two changes to its structure, and perhaps one to its text.
func damagedSchema(seed uint64) string {
	r := rand.New(rand.NewPCG(seed, 1))
	schema, _ := (&generator{seed: seed}).schema("", 0)
	for range pick(r, []int{0, 1, 1, 1, 1, 2}) {
		if objects := objectsIn(schema); len(objects) > 0 {
			damage(r, objects)
		}
	}
	text := []rune(string(must(json.Marshal(schema))))
	if r.IntN(5) == 0 {
		at := pick(r, []int{0, len(text), len(text) - 1, r.IntN(len(text))})
		text = slices.Insert(text, at, []rune(pick(r, oddTexts))...)
	}
	return string(text)
}

// javaForms returns the fingerprint that Java gives each schema, or "invalid".
func (l *lab) javaForms(texts []string) []string {
	var lines []byte
	for _, text := range texts {
		lines = append(base64.StdEncoding.AppendEncode(lines, []byte(text)), '\n')
	}
	in := filepath.Join(l.Dir, "texts")
	out := filepath.Join(l.Dir, "forms")
	l.Must(os.WriteFile(in, lines, 0o600))
	l.run("", "java", "-XX:TieredStopAtLevel=1", "-cp", cache+"java/libs/*", here+"Forms.java", in, out)
	forms := strings.Fields(string(must(os.ReadFile(out))))
	l.Require(len(forms) == len(texts), "Java has judged %d of %d schemas", len(forms), len(texts))
	return forms
}

// avroValidity checks that the registry accepts the same schemas as Java, and serves each as plain JSON in which Java
// finds the same types.
func (l *lab) avroValidity(s *server) {
	var texts, served, wanted []string
	for seed := range uint64(avroTexts) {
		texts = append(texts, damagedSchema(seed))
	}
	refused := 0
	differing := 0
	differ := func(format string, args ...any) {
		differing++
		if differing <= 5 {
			l.Logf(format, args...)
		}
	}
	for i, form := range l.javaForms(texts) {
		id, err := s.RegisterSchema(l.Ctx, fmt.Sprint("text", i), sr.Schema{Schema: texts[i]}, -1, -1)
		switch {
		case form == "invalid" && hasStatus(err, http.StatusUnprocessableEntity):
			refused++
		case form != "invalid" && err == nil:
			served = append(served, must(s.SchemaByID(l.Ctx, id)).Schema)
			wanted = append(wanted, form)
		default:
			differ("seed %d: Java has %s, and Ottla %v\n%s", i, form, err, texts[i])
		}
	}
	for i, form := range l.javaForms(served) {
		if form != wanted[i] || !json.Valid([]byte(served[i])) {
			differ("the served text is not JSON, or has the form %s instead of %s\n%s", form, wanted[i], served[i])
		}
	}
	l.Logf("%d schemas: both accept %d and refuse %d; %d differ", len(texts), len(served), refused, differing)
	l.Require(differing == 0 && min(len(served), refused) >= avroTexts/4,
		"want no difference, and a quarter each of valid and invalid schemas")
}

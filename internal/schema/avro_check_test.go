package schema

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
)

func recordWith(fields string) string {
	return `{"type":"record","name":"n.R","fields":[` + fields + `]}`
}

// The verdicts are those of Avro's Java library, with which the part avro of test/e2e/registry compares many more.
func TestNewAvroSchemas(t *testing.T) {
	const enum = `{"type":"enum","name":"E","symbols":["A"]}`
	for _, c := range [][2]string{
		{`{"name":"a","type":"array","items":"int"}`, `field a: the array needs an object of its own`},
		{`{"name":"a","type":"map","values":"int"}`, `the map needs an object`},
		{`{"name":"a","type":"enum","symbols":["A"]}`, `the enum needs an object`},
		{`{"name":"a","type":"fixed","size":1}`, `the fixed needs an object`},
		{`{"name":"a","type":"record","fields":[]}`, `the record needs an object`},
		{`{"name":"a","type":["null","array"],"items":"int"}`, `"n.array" is not defined`},
		{`{"name":"a","type":{"type":{"type":"int"}}}`, `without the object around it`},
		{`{"name":"a","type":{"type":"R"}}`, `write "R" without the object`},
		{`{"name":"a","type":{"type":"array"}}`, `lacks "items"`},
		{`{"name":"a","type":null}`, `null is not a type`},
		{`{"name":"a"}`, `lacks "type"`},
		{`"int"`, `field 1 of the record n.R is not an object`},
		{`{"name":"a-b","type":"int"}`, `the name "a-b" is invalid`},
		{`{"name":"é1","type":"int","aliases":["a-b"],"order":"IGNORE","doc":1}`, ""},
		{`{"name":"a","type":"int"},{"name":"a","type":"int"}`, `the field a twice`},
		{`{"name":"a","type":"int","order":"up"}`, `"order" must be`},
		{`{"name":"a","type":"int","aliases":"b"}`, `"aliases" must be`},
		{`{"name":"a","type":["R","n.R"]}`, `two branches of the type n.R`},
		{`{"name":"a","type":["int",["long"]]}`, `another union`},
		{`{"name":"a","type":{"type":"fixed","name":"a-b.F","size":1}}`, `the namespace "a-b" is invalid`},
		{`{"name":"a","type":{"type":"fixed","name":"F","size":"1"}}`, `needs a "size"`},
		{`{"name":"a","type":{"type":"fixed","name":"F","size":1,"aliases":["1"]}}`, `in the aliases of n.F`},
		{`{"name":"a","type":{"type":"enum","name":"E","symbols":["A","A"]}}`, `the symbol A twice`},
		{`{"name":"a","type":{"type":"enum","name":"E","symbols":["A"],"default":"B"}}`, `not one of its symbols`},
		{`{"name":"a","type":` + enum + `},{"name":"b","type":` + strings.Replace(enum, `"A"`, `"B"`, 1) + `}`, `defined twice`},
		{`{"name":"a","type":{"type":"bytes","logicalType":"decimal"}}`, ""},
		{`{"name":"a","type":"int","default":1.0}`, `field n.R.a does not match`},
		{`{"name":"a","type":"int","default":2147483648}`, `does not match`},
		{`{"name":"a","type":"double","default":"NaN"}`, ""},
		{`{"name":"a","type":["double"],"default":"NaN"}`, `does not match`},
		{`{"name":"a","type":["null","string"],"default":""}`, ""},
		{`{"name":"a","type":` + enum + `,"default":"B"}`, ""},
		{`{"name":"a","type":{"type":"array","items":"int"},"default":[` + strings.Repeat("1,", 2000) + `1]}`, ""},
		{`{"name":"a","type":"E","default":"A"},{"name":"b","type":` + enum + `}`, `defined later`},
		{`{"name":"a","type":["null","R"],"default":null}`, ""},
		{`{"name":"a","type":["null","R"],"default":{"a":null}}`, `the enclosing record n.R`},
		{`{"name":"a","type":"S","default":{}},{"name":"b","type":{"type":"record","name":"S","fields":[{"name":"c","type":"S","default":{}}]}}`, `contains itself`},
	} {
		err := sourceOf(sr.TypeAvro, recordWith(c[0])).CheckNew("")
		if (err == nil) != (c[1] == "") || !strings.Contains(fmt.Sprint(err), c[1]) {
			t.Errorf("%.200s: got %v, want %q", c[0], err, c[1])
		}
	}
}

func TestCheckOfAvroIsBounded(t *testing.T) {
	doubling := `{"type":"record","name":"T0","fields":[]}`
	for i := range 40 {
		doubling = fmt.Sprintf(`{"type":"record","name":"T%d","fields":[{"name":"a","type":%s,"default":{}},{"name":"b","type":"T%d","default":{}}]}`, i+1, doubling, i)
	}
	wantError(t, sourceOf(sr.TypeAvro, doubling).CheckNew(""), "2000000 values")
	long := strings.Replace(recordWith(`{"name":"a","type":[`+strings.Repeat(`"X",`, 1000)+`"X"]}`), "n.R", strings.Repeat("n", 100_000)+".R", 1)
	wantError(t, sourceOf(sr.TypeAvro, long).CheckNew(""), "namespace of 100002 bytes")
}

func TestOnlyTheStructureOfAvroReferencesIsChecked(t *testing.T) {
	const main = `["null","n.R"]`
	if err := sourceOf(sr.TypeAvro, main, recordWith(`{"name":"a-b","type":"int","default":""}`)).CheckNew(""); err != nil {
		t.Error(err)
	}
	wantError(t, sourceOf(sr.TypeAvro, main, recordWith(`{"name":"a","type":"map","values":"int"}`)).CheckNew(""), "that it references is invalid")
}

func TestAvroComments(t *testing.T) {
	const plain = `{"type":"string","doc":"\\\"//a /*b*/\\"}`
	const commented = "/* a\n\" */ // b \"\r" + `{"type"/**/:"string",` + "//\n" + `"doc":"\\\"//a /*b*/\\"}` + "\n"
	source := sourceOf(sr.TypeAvro, commented)
	if got := must(source.Tidy(t.Context(), false)).Text(); got != plain {
		t.Errorf("got %s, want %s", got, plain)
	}
	sameIdentity := must(source.Identity(t.Context())) == must(sourceOf(sr.TypeAvro, plain).Identity(t.Context()))
	if !sameIdentity || Sketch(sr.TypeAvro, commented) != Sketch(sr.TypeAvro, plain) {
		t.Error("comments change the identity or the sketch")
	}
	if _, err := compileAvro([]string{commented}); err != nil {
		t.Errorf("records cannot be decoded: %v", err)
	}
	for text, want := range map[string]string{
		`"int" // a`: "ends with a comment", `/*/ "int"`: "invalid JSON", `{"type":"int","a":1/**/2}`: "invalid JSON",
	} {
		_, err := sourceOf(sr.TypeAvro, text).Tidy(t.Context(), false)
		wantError(t, err, want)
	}
}

func TestPortableAvro(t *testing.T) {
	const fixed = `{"name":"F","size":1,"type":"fixed"}`
	const want = `{"fields":[{"name":"a","type":` + fixed + `},{"name":"b","type":"n.F"}],"name":"R","namespace":"n","type":"record"}`
	for _, types := range [][2]string{
		{`"F"`, fixed}, {fixed, fixed}, {`{"name":"F","namespace":null,"size":1,"type":"fixed"}`, `"F"`},
	} {
		text := recordWith(`{"name":"a","type":` + types[0] + `},{"name":"b","type":` + types[1] + `}`)
		if got := sourceOf(sr.TypeAvro, text).Portable(); got == nil || got.Text() != want {
			t.Errorf("%s: got %+v, want %s", text, got, want)
		}
	}
	aliased := `["null",` + strings.Replace(fixed, "{", `{"aliases":["G"],`, 1) + `]`
	if got := sourceOf(sr.TypeAvro, aliased, fixed).Portable(); got == nil || got.Text() != `["null","F"]` {
		t.Errorf("got %+v, want only the name of the referenced type", got)
	}
	const global = `{"name":"F","namespace":"","size":2,"type":"fixed"}`
	for name, source := range map[string]*Source{
		"portable":   sourceOf(sr.TypeAvro, want),
		"recursive":  sourceOf(sr.TypeAvro, recordWith(`{"name":"a","type":["null","R"]}`)),
		"referenced": sourceOf(sr.TypeAvro, `["null","F"]`, fixed),
		"repeated":   sourceOf(sr.TypeAvro, `["null",`+fixed+`]`, fixed),
		"ambiguous":  sourceOf(sr.TypeAvro, recordWith(`{"name":"a","type":[`+fixed+`,`+global+`]},{"name":"b","type":`+global+`}`)),
	} {
		if got := source.Portable(); got != nil {
			t.Errorf("%s: got %s, want no change", name, got.Text())
		}
	}
}

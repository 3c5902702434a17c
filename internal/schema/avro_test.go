package schema

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/big"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/twmb/avro"
)

const (
	money       = `{"type":"bytes","logicalType":"decimal","precision":30,"scale":2}`
	fixedMoney  = `{"type":"fixed","name":"M","size":16,"logicalType":"decimal","precision":30,"scale":2}`
	millis      = `{"type":"long","logicalType":"timestamp-millis"}`
	list        = `{"type":"record","name":"a.L","fields":[{"name":"next","type":["null","L"],"default":null}]}`
	orderSchema = `{"type":"record","name":"Order","namespace":"shop","fields":[{"name":"id","type":"long"},{"name":"customer","type":"string"},
		{"name":"status","type":{"type":"enum","name":"Status","symbols":["NEW","FAILED"]},"default":"NEW"},{"name":"total","type":` + money + `,"default":"\u00ff"},
		{"name":"at","type":` + millis + `,"default":1},{"name":"note","type":["null","string"],"default":null},
		{"name":"items","default":[],"type":{"type":"array","items":{"type":"record","name":"Item","fields":[{"name":"count","type":"int"}]}}}]}`
	order = `{"id":123456,"customer":"Margarete","status":"FAILED","total":1234.56,"at":"2026-03-01T12:30:00.250Z","note":null,"items":[{"count":2}]}`
)

func must[T any](v T, err error) T {
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return v
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want %q", err, text)
	}
}

// avroCases pairs values, as the library encodes them, with their JSON.
var avroCases = []struct {
	schema string
	value  any
	json   string
}{
	{money, big.NewRat(123456, 100), `1234.56`},
	{money, big.NewRat(-5, 100), `-0.05`},
	{money, big.NewRat(128, 100), `1.28`},
	{money, big.NewRat(-1<<63, 1), `-9223372036854775808.00`},
	{fixedMoney, big.NewRat(-123456, 100), `-1234.56`},
	{millis, int64(-1), `"1969-12-31T23:59:59.999Z"`},
	{millis, int64(1<<63 - 1), `9223372036854775807`},
	{`{"type":"long","logicalType":"local-timestamp-nanos"}`, int64(1), `"1970-01-01T00:00:00.000000001"`},
	{`{"type":"int","logicalType":"date"}`, time.Date(1900, 2, 28, 0, 0, 0, 0, time.UTC), `"1900-02-28"`},
	{`{"type":"long","logicalType":"time-micros"}`, 13*time.Hour + time.Microsecond, `"13:00:00.000001"`},
	{`{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`, [16]byte{15: 0xab}, `"00000000-0000-0000-0000-0000000000ab"`},
	{`{"type":"fixed","name":"D","size":12,"logicalType":"duration"}`, avro.Duration{Months: 1, Days: 2, Milliseconds: 3}, `{"months":1,"days":2,"milliseconds":3}`},
	{`"bytes"`, []byte("a\x00\xff"), `"a\u0000\u00ff"`},
	{`"string"`, "<é\"\n", `"<é\"\n"`},
	{`"float"`, float32(0.1), `0.1`},
	{`["null","string","double"]`, 1.5, `1.5`},
	{`["null","double","string"]`, "NaN", `"NaN"`},
	{`["int","long"]`, map[string]any{"long": int64(1)}, `{"long":1}`},
	{`["int","long",{"type":"map","values":"int"}]`, map[string]any{"map": map[string]any{"int": 1}}, `{"map":{"int":1}}`},
	{`["string",{"type":"map","values":"boolean"}]`, map[string]any{"map": map[string]any{"string": true}}, `{"string":true}`},
	{list, map[string]any{"next": map[string]any{"next": nil}}, `{"next":{"next":null}}`},
	{orderSchema, map[string]any{"id": 1, "customer": ""}, `{"id":1,"customer":"","status":"NEW","total":-0.01,"at":"1970-01-01T00:00:00.001Z","note":null,"items":[]}`},
}

func TestAvroAgreesWithLibrary(t *testing.T) {
	for _, c := range avroCases {
		own, data := must(compileAvro([]string{c.schema})), must(avro.MustParse(c.schema).Encode(c.value))
		if got, err := own.appendJSON(nil, data, 0); err != nil || string(got) != c.json {
			t.Errorf("%s: got %s, %v, want %s", c.schema, got, err, c.json)
		}
		if got, err := own.appendBinary(nil, []byte(c.json)); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%s: got %x, %v, want %x", c.json, got, err, data)
		}
	}
}

func TestAvroInput(t *testing.T) {
	for _, c := range [][3]string{
		{orderSchema, `{"id":1,"customer":""}`, avroCases[len(avroCases)-1].json},
		{list, `{}`, `{"next":null}`},
		{doubling(1, `,"default":{}`), `{}`, `{"a":{},"b":{}}`},
		{doubling(50, `,"default":{}`), `{}`, "field a: " + errDefault.Error()},
		{`{"type":"record","name":"a-b.R","fields":[{"name":"<\">","type":"int","default":null}]}`, `{"<\">":1}`, `{"<\">":1}`},
		{`{"type":"record","name":"R","fields":[{"name":"m","type":{"type":"map","values":{"type":"array","items":["null","int"]}},"default":{"a":[1]}}]}`, `{}`, `{"m":{"a":[1]}}`},
		{`["string","double"]`, `{"double":"NaN"}`, `{"double":"NaN"}`},
		{`["null","double"]`, `"-Infinity"`, `"-Infinity"`},
		{`["null","string"]`, `{"string":"a"}`, `"a"`},
		{millis, `"2026-01-01T01:00:00+01:00"`, `"2026-01-01T00:00:00.000Z"`},
		{millis, `"2026-01-01 01:00:00.5+0100"`, `"2026-01-01T00:00:00.500Z"`},
		{`"string"`, `1a`, `want a string in double quotes: invalid JSON: more text follows the value`},
		{money, `"1.5"`, `1.50`},
		{money, `"12"`, `12.00`},
		{money, `"\u0004\u00d2"`, `12.34`},
		{money, `"12,50"`, `want a decimal number, got "12,50"`},
		{`["null",` + money + `]`, `{"bytes":"12"}`, `12.00`},
		{`["null",` + money + `]`, `{"bytes":"12,50"}`, `want a decimal number, got "12,50"`},
		{`["null",` + money + `]`, `{"bytes":"\u0004\u00d2"}`, `12.34`},
		{money, `"12.5O"`, `want a decimal number, got "12.5O"`},
		{money, `"£12"`, `want a decimal number, got "£12"`},
		{money, `"N/A"`, `want a decimal number, got "N/A"`},
		{money, `"12\n"`, `want a decimal number, got "12\n"`},
		{money, `{"@raw_bytes":"09"}`, `123.45`},
		{`[{"type":"fixed","name":"U","size":16,"logicalType":"uuid"},"string"]`, `"Grüße aus Bremen"`, `{"string":"Grüße aus Bremen"}`},
		{`{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`, `"123e4567-e89b-12"`, `want a UUID, got "123e4567-e89b-12"`},
		{`["null",` + money + `]`, `{"bytes":"12.5"}`, `12.50`},
		{`[{"type":"enum","name":"E","symbols":["A"]},` + money + `]`, `"B"`, `want one of [A], got "B"`},
		{`{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`, `"éaaaaaaaaaaaaaaa"`, `"e9616161-6161-6161-6161-616161616161"`},
		{`{"type":"string","logicalType":"uuid"}`, `"x"`, `want a UUID, got "x"`},
		{list, `{"next":{"a.L":{"next":null}}}`, `{"next":{"next":null}}`},
		{`["null",{"type":"map","values":"int"}]`, `{"map":{"a":1}}`, `{"a":1}`},
		{`["null",{"type":"map","values":"int"}]`, `{"map":1}`, `{"map":1}`},
		{`["string",{"type":"map","values":"string"}]`, `{"string":"a"}`, `{"string":"a"}`},
		{`["string",{"type":"map","values":"int"}]`, `{"string":"a"}`, `"a"`},
		{money, `1.001`, `want at most 2 digits after the point, got 1.001`},
		{money, `1e28`, `want at most 28 digits before the point, got 1e28`},
		{money, `1e999999999`, `the number exceeds the limit of 1000 digits`},
		{orderSchema, `{"id":1}`, `field customer: the value is missing, and has no default`},
		{orderSchema, `{} {}`, `invalid JSON: more text follows the value`},
		{orderSchema, strings.Replace(order, "count", "cuont", 1), `field items[0].cuont: shop.Item has no such field`},
		{orderSchema, strings.Replace(order, ":2}", ":2147483648}", 1), `field items[0].count: want int, got 2147483648`},
		{orderSchema, strings.Replace(order, "FAILED", "OK", 1), `field status: want one of [NEW, FAILED], got "OK"`},
	} {
		own := must(compileAvro(c[:1]))
		got, err := own.appendBinary(nil, []byte(c[1]))
		if err != nil {
			got = []byte(err.Error())
		} else {
			got = must(own.appendJSON(nil, got, 0))
		}
		if string(got) != c[2] {
			t.Errorf("%s: got %s, want %s", c[1], got, c[2])
		}
	}
}

func TestAvroOddValues(t *testing.T) {
	decimal := func(attributes string) string { return `{"type":"bytes","logicalType":"decimal"` + attributes + `}` }
	for _, c := range [][3]string{
		{decimal(`,"precision":64,"scale":127`), "\x02a", `"a"`},
		{decimal(``), "\x02a", `"a"`},
		{decimal(`,"precision":"x","scale":-1`), "\x02a", `"a"`},
		{decimal(`,"precision":60000,"scale":60000`), "\x02a", `"a"`},
		{decimal(`,"precision":131089`), "\x02a", `97`},
		{money, "\xe8\x07" + strings.Repeat("a", 500), `{"@raw_bytes":"` + strings.Repeat("a", 500) + `"}`},
		{`{"type":"fixed","name":"F","size":1,"logicalType":"decimal","precision":3}`, "a", `"a"`},
		{`{"type":"record","name":"R","doc":1,"namespace":null,"size":1,"fields":[{"name":"a","aliases":["a"],"order":"ASCENDING",
			"type":{"type":"int","logicalType":7,"items":"x"}}]}`, "\x02", `{"a":1}`},
		{`{"type":"record","name":"R","fields":[{"name":"a","type":["null",{"type":"fixed","name":"F","size":1}],
			"logicalType":"decimal","precision":3}]}`, "\x02a", `{"a":"a"}`},
		{`"string"`, "\x02\xe9", `{"@raw_string":"\u00e9"}`},
		{`"int"`, "\x80\x80\x80\x80\x10", `{"@raw_long":2147483648}`},
		{`{"type":"map","values":"null"}`, "\x04\x0a@raw_\x02\xe9\x00", `{"@raw_string:@raw_":null,"@raw_string:\u00e9":null}`},
		{`["string",{"type":"map","values":"string"}]`, "\x00\x02\xe9", `{"@raw_string":"\u00e9"}`},
		{`["string",{"type":"map","values":"string"}]`, "\x02\x02\x0cstring\x02a\x00", `{"string":"a"}`},
		{`["string",{"type":"map","values":"string"}]`, "\x02\x04\x0cstring\x00\x02t\x00\x00", `{"string":"","t":""}`},
		{`["null",{"type":"record","name":"R","fields":[{"name":"R","type":["null","R"]}]}]`, "\x02\x02\x00", `{"R":{"R":null}}`},
	} {
		own, err := compileAvro(c[:1])
		if err != nil {
			t.Errorf("%s: %v", c[0], err)
			continue
		}
		if got, err := own.appendJSON(nil, []byte(c[1]), 0); err != nil || string(got) != c[2] {
			t.Errorf("%s: decoded %s, %v, want %s", c[0], got, err, c[2])
		}
		if got, err := own.appendBinary(nil, []byte(c[2])); err != nil || string(got) != c[1] {
			t.Errorf("%s: encoded %q, %v, want %q", c[2], got, err, c[1])
		}
	}
}

func TestAvroDefinitionsInAnyOrder(t *testing.T) {
	const city = `{"type":"record","name":"City","namespace":"a","fields":[{"name":"n","type":"int"}]}`
	trip := func(from, to string) string {
		return `{"type":"record","name":"a.Trip","fields":[{"name":"from","type":` + from + `},{"name":"to","type":["null",` + to + `]}]}`
	}
	for _, texts := range [][]string{{trip(`"City"`, city)}, {trip(city, city)}, {city, trip(city, `"a.City"`)}} {
		got, err := must(compileAvro(texts)).appendJSON(nil, []byte{2, 2, 4}, 0)
		if string(got) != `{"from":{"n":1},"to":{"n":2}}` {
			t.Errorf("%s: got %s, %v", texts, got, err)
		}
	}
	_, err := compileAvro([]string{trip(city, strings.Replace(city, "int", "string", 1))})
	wantError(t, err, "duplicate")
	if err := checkOrder([]string{city, `{"doc":"x",` + city[1:], `"a.City"`}); err != nil {
		t.Errorf("a whole schema that differs only in its documentation may be repeated, but got %v", err)
	}
}

// The library's form takes most of the memory, so it must be built once, whatever the order of the definitions is.
func TestAvroOutOfOrderIsBuiltOnce(t *testing.T) {
	const enum = `{"type":"enum","name":"E","symbols":["A"]}`
	allocated := func(first, last string) float64 {
		text := `{"type":"record","name":"R","fields":[{"name":"first","type":` + first + `},`
		for i := range 500 {
			text += fmt.Sprintf(`{"name":"f%d","type":["null","int","long","string"]},`, i)
		}
		text += `{"name":"last","type":` + last + `}]}`
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		must(compileAvro([]string{text}))
		runtime.ReadMemStats(&after)
		return float64(after.TotalAlloc - before.TotalAlloc)
	}
	inOrder := allocated(enum, `"E"`)
	for name, first := range map[string]string{"used before its definition": `"E"`, "defined twice": enum} {
		ratio := allocated(first, enum) / inOrder
		if ratio > 1.4 {
			t.Errorf("a schema with a type that is %s allocates %.2f times as much", name, ratio)
		}
	}
}

// doubling returns a record type that contains 2^levels empty records.
func doubling(levels int, attributes string) string {
	text := `{"type":"record","name":"R0","fields":[]}`
	for i := range levels {
		text = fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"a","type":%s%s},{"name":"b","type":"R%d"%[3]s}]}`, i+1, text, attributes, i)
	}
	return text
}

func TestAvroLimits(t *testing.T) {
	for _, c := range [][3]string{
		{`{"type":"array","items":"null"}`, "\xfe\xff\xff\xff\x7f\x00", "size limit"},
		{`{"type":"array","items":"null"}`, strings.Repeat("\xfe\x0f", 100), "size limit"},
		{doubling(50, ""), "", "size limit"},
		{list, strings.Repeat("\x02", 100_000), "200 levels"},
		{`"string"`, "\x01", "ends too early"},
		{`"int"`, "\x02ab", "2 bytes follow"},
	} {
		_, err := must(compileAvro(c[:1])).appendJSON(nil, []byte(c[1]), 0)
		wantError(t, err, c[2])
	}
}

// FuzzAvro checks that the library reads the same value before and after a round trip through our JSON.
func FuzzAvro(f *testing.F) {
	var own []*avroType
	var library []*avro.Schema
	for i, c := range avroCases {
		own, library = append(own, must(compileAvro([]string{c.schema}))), append(library, avro.MustParse(c.schema))
		f.Add(uint8(i), must(library[i].Encode(c.value)))
	}
	f.Add(uint8(2), []byte("\x1e\x00\x00\xe0\xff\xff\xff\xff\xff\xff\xff\xff\xff\xfe\x1d\xc0")) // exceeds its precision
	f.Fuzz(func(t *testing.T, n uint8, data []byte) {
		i := int(n) % len(own)
		var before, after any
		text, err := own[i].appendJSON(nil, data, 0)
		rest, libraryErr := library[i].Decode(data, &before, avro.TaggedUnions())
		if err == nil && !json.Valid(text) {
			t.Fatalf("invalid JSON: %s", text)
		}
		if libraryErr != nil || len(rest) > 0 {
			return
		}
		if err == nil {
			body := data
			if own[i].kind == avroBytes { // The body of a frame has no length before such a value.
				_, size := binary.Varint(data)
				body = data[size:]
			}
			data, err = own[i].appendBinary(nil, text, own[i].oddValues(body)...)
		}
		if err != nil {
			// The library does not check these.
			for _, stricter := range []string{"limit", "a boolean"} {
				if strings.Contains(err.Error(), stricter) {
					return
				}
			}
			t.Fatalf("%s: %v, but the library reads %v", text, err, before)
		}
		if _, err := library[i].Decode(data, &after, avro.TaggedUnions()); err != nil || fmt.Sprint(before) != fmt.Sprint(after) {
			t.Fatalf("%s: %v became %v, %v", text, before, after, err)
		}
	})
}

func TestOnlyEqualUnionsAreShared(t *testing.T) {
	record := must(compileAvro([]string{`{"type":"record","name":"R","fields":[
		{"name":"a","type":["null","int"]}, {"name":"b","type":["null","int"]}, {"name":"c","type":["int","null"]},
		{"name":"d","type":["null",{"type":"int","logicalType":"date"}]}]}`}))
	if record.members[0].of != record.members[1].of {
		t.Error("equal unions are not shared")
	}
	got, err := record.appendJSON(nil, []byte{2, 2, 0, 0, 6, 2, 2}, 0)
	if want := `{"a":1,"b":null,"c":3,"d":"1970-01-02"}`; string(got) != want || err != nil {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func TestLibraryOfSchemaWithReference(t *testing.T) {
	union := must(compileAvro([]string{`{"type":"enum","name":"E","symbols":["A","B"]}`, `["null","E"]`}))
	var value any
	if _, err := must(union.library()).Decode([]byte{2, 2}, &value); value != "B" || err != nil {
		t.Errorf("got %v, %v; want B", value, err)
	}
}

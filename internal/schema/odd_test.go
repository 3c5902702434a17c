package schema

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
)

func TestOddRecordsSurviveEdits(t *testing.T) {
	s, _ := open(t,
		sr.Schema{Schema: `{"type":"record","name":"R","fields":[{"name":"u","type":["null",{"type":"string","logicalType":"uuid"}]},
			{"name":"d","type":{"type":"bytes","logicalType":"decimal","precision":1,"scale":1}},{"name":"to","type":"string"}]}`},
		sr.Schema{Type: sr.TypeJSON, Schema: `{"properties":{"n":{"items":{"type":"number"}}}}`},
		sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax="proto3"; message A { message N {} message O { string o = 1; } } message B { string b = 1; }`})
	for data, want := range map[string]string{
		"\x01\x02\x02x\x02a\x08Oslo":                           `{"u":"x","d":9.7,"to":"Oslo"}`,
		"\x02" + `{"n": [NaN, -Infinity], "to": "\"NaN Oslo"}`: `{"n":[{"@raw_number":"NaN"},{"@raw_number":"-Infinity"}],"to":"\"NaN Oslo"}`,
		"\x03\x01\x01\x0a\x04Oslo":                             `{"b":"Oslo"}`, // Python's deprecated format
		"\x03\x02\x00\x01\x0a\x04Oslo":                         `{"o":"Oslo"}`,
	} {
		data = "\x00\x00\x00\x00" + data
		if got, _, err := s.Decode(nil, Part{}, []byte(data)); err != nil || string(got) != want {
			t.Errorf("%q: decoded %s, %v, want %s", data, got, err, want)
		}
		got, _, err := s.Edit(Part{}, []byte(data), []byte(strings.Replace(want, "Oslo", "Rome", 1)))
		if err != nil || string(got) != strings.Replace(data, "Oslo", "Rome", 1) {
			t.Errorf("%q: edited to %q, %v", data, got, err)
		}
	}
	was := []byte("\x00\x00\x00\x00\x01\x02\x02x\x02a\x00")
	_, _, err := s.Edit(Part{}, was, []byte(`{"u":"y","d":9.7,"to":""}`))
	wantError(t, err, "want a UUID")
	_, _, err = s.Edit(Part{}, was, []byte(`{"u":"x","d":9.8,"to":""}`))
	wantError(t, err, "digits before the point")
}

func TestLogicalTypeOfAFieldThatDefinesAFixedApplies(t *testing.T) {
	s, _ := open(t, sr.Schema{Schema: `{"type":"record","name":"R","fields":[
		{"name":"f","type":"fixed","size":2,"logicalType":"decimal","precision":4,"scale":2}]}`})
	const text, data = `{"f":2.58}`, "\x00\x00\x00\x00\x01\x01\x02"
	if got, err := s.Encode(Ref{ID: 1}, []byte(text)); string(got) != data {
		t.Errorf("encoded %q, %v, want %q", got, err, data)
	}
}

func TestLogicalTypeOfAFieldIsIgnored(t *testing.T) {
	s, _ := open(t, sr.Schema{Schema: `{"type":"record","name":"R","fields":[
		{"name":"d","type":"bytes","logicalType":"decimal","precision":6,"scale":2},
		{"name":"f","type":{"type":"fixed","name":"F","size":1},"logicalType":"decimal","precision":9},
		{"name":"t","type":["null","long"],"logicalType":"timestamp-millis"},
		{"name":"u","type":"string","logicalType":"uuid"}]}`})
	const text, data = `{"d":"12","f":"a","t":5,"u":"x"}`, "\x00\x00\x00\x00\x01\x0412a\x02\x0a\x02x"
	if got, err := s.Encode(Ref{ID: 1}, []byte(text)); string(got) != data {
		t.Errorf("encoded %q, %v, want %q", got, err, data)
	}
	if got, _, err := s.Decode(nil, Part{}, []byte(data)); string(got) != text {
		t.Errorf("decoded %s, %v, want %s", got, err, text)
	}
}

package clientlog

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"
)

// A member has a decoded key, a raw value, and the decoded value if that is a string.
type member struct{ key, value, text string }

// No input may cause a panic. A valid object on one line must have the members that encoding/json finds, and must be
// reported as incomplete if it is truncated.
func FuzzMembers(f *testing.F) {
	for _, seed := range []string{
		`{}`,
		`{"requestHeader":{"requestApiKey":22,"clientId":"a"},"topics":[{"name":"t"},[]],"error":null}`,
		"{ \"a\" :\t-1.5e3 , \"b\" : true , \"\" : \"\" } ",
		`{"a":"},]","b":{"c":"}{[","d":["\"]"]},"e\"":"\\","f":"\u00e9\n"}`,
		"{\"invalid\xff\":\"UTF-8\xff\"}",
		`{"a":"\`,
		`{"a":,"b"}`,
		`{a:1}`,
		`["a"]`,
	} {
		f.Add([]byte(seed), uint(len(seed)/2))
	}
	f.Fuzz(func(t *testing.T, line []byte, cut uint) {
		got, complete := scannedMembers(line)
		if !json.Valid(line) || line[0] != '{' || bytes.ContainsAny(line, "\r\n") {
			return
		}
		want := decodedMembers(t, line)
		if !complete || !slices.Equal(got, want) {
			t.Fatalf("%q has the members %q (complete: %t), want %q", line, got, complete, want)
		}

		object := bytes.TrimRight(line, blanks)
		start := object[:cut%uint(len(object))]
		got, complete = scannedMembers(start)
		isPrefix := len(got) <= len(want) && slices.Equal(got, want[:len(got)])
		if complete || !isPrefix {
			t.Fatalf("%q has the members %q (complete: %t), want an incomplete start of %q", start, got, complete, want)
		}
	})
}

func scannedMembers(b []byte) (all []member, complete bool) {
	complete = members(b, func(key string, value []byte) {
		all = append(all, member{
			key:   text([]byte(`"` + key + `"`)),
			value: string(bytes.TrimRight(value, blanks)),
			text:  text(value),
		})
	})
	return all, complete
}

// decodedMembers returns the members of a valid object according to encoding/json.
func decodedMembers(t *testing.T, object []byte) (all []member) {
	t.Helper()
	d := json.NewDecoder(bytes.NewReader(object))
	if _, err := d.Token(); err != nil {
		t.Fatal(err)
	}
	for d.More() {
		key, err := d.Token()
		if err != nil {
			t.Fatal(err)
		}
		var value json.RawMessage
		if err := d.Decode(&value); err != nil {
			t.Fatal(err)
		}
		m := member{value: string(value)}
		m.key, _ = key.(string) // The key of a valid object is a string.
		if value[0] == '"' {
			if err := json.Unmarshal(value, &m.text); err != nil {
				t.Fatal(err)
			}
		}
		all = append(all, m)
	}
	return all
}

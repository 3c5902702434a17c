package certs

import (
	"encoding/asn1"
	"strconv"
	"strings"
	"testing"
)

// nameOf encodes a distinguished name. Each argument is one relative name: a list of OID=TAG:TEXT attributes, separated
// by |.
func nameOf(t *testing.T, relative ...string) []byte {
	t.Helper()
	var sets []attributeSET
	for _, r := range relative {
		var set attributeSET
		for text := range strings.SplitSeq(r, "|") {
			number, value, _ := strings.Cut(text, "=")
			tag, value, _ := strings.Cut(value, ":")
			n, err := strconv.Atoi(tag)
			if err != nil {
				t.Fatal(err)
			}
			var id asn1.ObjectIdentifier
			for part := range strings.SplitSeq(number, ".") {
				i, err := strconv.Atoi(part)
				if err != nil {
					t.Fatal(err)
				}
				id = append(id, i)
			}
			set = append(set, attribute{id, asn1.RawValue{Tag: n, Bytes: []byte(value)}})
		}
		sets = append(sets, set)
	}
	raw, err := asn1.Marshal(sets)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

// javaNames pairs subjects with the output of X500Principal.getName() in Java 17.
var javaNames = []struct {
	relative []string
	want     string
}{
	{[]string{"2.5.4.6=19:DE", "2.5.4.8=12:Bayern", "2.5.4.7=12:München", "2.5.4.10=12:Example, Inc.", "2.5.4.11=12:ops", "2.5.4.3=12:kafka.example.com"},
		`CN=kafka.example.com,OU=ops,O=Example\, Inc.,L=München,ST=Bayern,C=DE`},
	{[]string{"2.5.4.10=12:Example", "1.2.840.113549.1.9.1=22:ops@example.com", "2.5.4.3=12:a"}, "CN=a,1.2.840.113549.1.9.1=#160f6f7073406578616d706c652e636f6d,O=Example"},
	{[]string{"2.5.4.5=19:42|2.5.4.3=12:a"}, "CN=a+2.5.4.5=#13023432"},
	{[]string{"0.9.2342.19200300.100.1.25=22:org", "0.9.2342.19200300.100.1.1=12:jane", "2.5.4.9=12:Main St. 1"}, "STREET=Main St. 1,UID=jane,DC=org"},
	{[]string{"2.5.4.3=12: #a=\"b\"+<c>;\\ "}, `CN=\ \#a\=\"b\"\+\<c\>\;\\\ `},
	{[]string{"2.5.4.3=12:a\nb\x00c"}, "CN=a\nb\\00c"},
	{[]string{"2.5.4.3=30:\x00a"}, `CN=\00a`},
	{nil, ""},
}

func TestNamesAreThoseOfJava(t *testing.T) {
	for _, c := range javaNames {
		got, err := distinguishedName(nameOf(t, c.relative...))
		if err != nil || got != c.want {
			t.Errorf("%q: %s, %v\nwant %s", c.relative, got, err, c.want)
		}
	}
}

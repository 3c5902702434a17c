package userfile

import (
	"reflect"
	"strings"
	"testing"
)

func TestJAAS(t *testing.T) {
	for _, c := range []struct {
		text, module string
		options      map[string]string
	}{
		{`org.apache.kafka.common.security.plain.PlainLoginModule required username="alice" password="al\"ice;=1";`, "PlainLoginModule",
			map[string]string{"username": "alice", "password": `al"ice;=1`}},
		{"  a.b.ScramLoginModule\n required\n username=bob password='it is' tokenauth=true ; other required;", "ScramLoginModule",
			map[string]string{"username": "bob", "password": "it is", "tokenauth": "true"}},
		{`X REQUIRED;`, "X", map[string]string{}},
		{`X required a="\101\n\tz\400";`, "X", map[string]string{"a": "A\n\tz 0"}},
		{`X required a="é";`, "X", map[string]string{"a": "é"}},
	} {
		got, err := ParseJAAS(c.text)
		if err != nil || got.Module != c.module || !reflect.DeepEqual(got.Options, c.options) {
			t.Errorf("%s: %q %v", c.text, got, err)
		}
	}
	for _, text := range []string{
		"", "X", "X required", `X required password="hunter2"`, `X required password="hunter2`, `X required hunter2;`, `X required hunter2=;`,
		`X maybe password="hunter2";`, `X required password=="hunter2";`, `X required password "hunter2";`,
	} {
		if got, err := ParseJAAS(text); err == nil {
			t.Errorf("%s: %q", text, got)
		} else if strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: the error reveals the secret: %v", text, err)
		}
	}
}

func FuzzJAAS(f *testing.F) {
	f.Add(`org.apache.kafka.common.security.plain.PlainLoginModule required username="alice" password="a\"b\101;";`)
	f.Add(`X optional a='b' c=d; Y required;`)
	f.Fuzz(func(t *testing.T, text string) {
		got, err := ParseJAAS(text)
		if err == nil && got.Options == nil {
			t.Error("no options")
		}
	})
}

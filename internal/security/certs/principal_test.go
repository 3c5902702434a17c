package certs

import (
	"crypto/x509"
	"errors"
	"strings"
	"testing"
)

// The expected results are those of Kafka's SslPrincipalMapper for the same rules and subject.
func TestPrincipals(t *testing.T) {
	const dn = "CN=kafka1.example.com,OU=Ops,O=Example,C=DE"
	subject := nameOf(t, "2.5.4.6=19:DE", "2.5.4.10=12:Example", "2.5.4.11=12:Ops", "2.5.4.3=12:kafka1.example.com")
	for _, c := range []struct{ rules, want string }{
		{"DEFAULT", dn},
		{"RULE:^CN=(.*?),OU=Ops.*$/$1/", "kafka1.example.com"},
		{"RULE:^CN=(.*?),OU=(.*?),O=(.*?),C=(.*?)$/$1@$2/L", "kafka1.example.com@ops"},
		{"RULE:^CN=(.*?),OU=(.*?),.*$/$1@$2/U , DEFAULT", "KAFKA1.EXAMPLE.COM@OPS"},
		{"RULE:^CN=other,.*$/x/,\n RULE:^.*OU=(\\w+),.*$/$1/L,DEFAULT", "ops"},
		{"RULE:^CN=other.*$/x/", ""},
		{"RULE:CN=kafka/x/, DEFAULT", dn}, // a rule must match the whole subject
		{"RULE:^CN=(.*?)\\..*$/$1\\/$3\\$/", "kafka1/$3$"},
		{"RULE:^CN=(.)(.).*$/$12$0/", "k2" + dn},
		{"RULE:^.*$//", ""},
		{"", ""},
	} {
		name, _, err := Principals(c.rules)
		if err != nil {
			t.Errorf("%s: %v", c.rules, err)
			continue
		}
		got, err := name(&x509.Certificate{RawSubject: subject})
		if c.rules == "" || strings.Contains(c.rules, "other.*") {
			if !errors.Is(err, ErrNoRule) {
				t.Errorf("%s: %q, %v", c.rules, got, err)
			}
		} else if err != nil || got != "User:"+c.want {
			t.Errorf("%s: %q, %v, want %q", c.rules, got, err, c.want)
		}
	}
	for _, rules := range []string{"DEFAULT\nRULE:a/b/", "default", "RULE:a", "RULE:a/b", "RULE:a/b/X", "RULE:(/b/", "DEFAULT DEFAULT", "RULE:(?=a)b/c/", "x"} {
		if _, _, err := Principals(rules); err == nil {
			t.Errorf("%s: no error", rules)
		}
	}
}

// TestMapping compares the mapping with results from Kafka 4.3.1's SslPrincipalMapper on Java 17.
func TestMapping(t *testing.T) {
	for _, c := range []struct{ rules, name, want string }{
		{`DEFAULT`, `CN=app,OU=Ops,O=Example`, `CN=app,OU=Ops,O=Example`},
		{`RULE:^CN=(?<name>[^,]+),.*$/${name}/`, `CN=app,OU=Ops,O=Example`, `app`},
		{`RULE:^CN=(?<name>[^,]+),OU=(?<unit>[^,]+).*$/${unit}.${name}/U`, `CN=app,OU=Ops,O=Example`, `OPS.APP`},
		{`RULE:.*/x/`, `CN=app`, `xx`},
		{`RULE:.*/$0/`, `CN=app`, `CN=app`},
		{`RULE:(.*)/<$1>/`, `CN=app`, `<CN=app><>`},
		{`RULE:^(.*)$/<$1>/`, `CN=app`, `<CN=app>`},
		{`RULE:[^,]*/x/`, `app`, `xx`},
		{`RULE:a*b*/-/`, `aabb`, `--`},
		{`RULE:.*?/x/`, `abc`, `xaxbxcx`},
		{`RULE:.*?/-/`, `aé`, `-a-é-`},
		{`RULE:[^=]*=?[^=]*/[$0]/`, `CN=app`, `[CN=app][]`},
		{`RULE:(?:CN=|[^,])*/x/`, `CN=app`, `xx`},
		{`RULE:^CN=(.*?),.*$/$1$9/`, `CN=app,O=Example`, `app$9`},
		{`RULE:^CN=(.*?),.*$/$12/`, `CN=app,O=Example`, `app2`},
		{`RULE:^CN=(.*?),.*$/\$1/`, `CN=app,O=Example`, `$1`},
		{`RULE:^CN=(.*?),.*$/$1/L`, `CN=STRAẞE İ ΟΔΟΣ,O=Example`, `straße i̇ οδος`},
		{`RULE:^CN=(.*?),.*$/$1/U`, `CN=straße ŉ ﬁ,O=Example`, `STRASSE ʼN FI`},
		{`RULE:^CN=(?i)APP,.*$/x/`, `CN=app,O=Example`, `x`},
		{`RULE:^CN=(\w+)\.(\w+),.*$/$2 $1/`, `CN=a.b,O=Example`, `b a`},
		{`,,RULE:^CN=a$/x/,,DEFAULT,`, `CN=b`, `CN=b`},
		{`RULE:^(CN=)?(\w+)(,.*)?$/$2$3/`, `app`, `app`},
		{`RULE:^CN=(.*?)(?:,OU=(.*?))?,O=.*$/$1-$2/`, `CN=app,O=Example`, `app-`},
		{`RULE:\Qa.b\E/x/`, `a.b`, `x`},
		{`RULE:^.*[\w.-]+@(\w+).*$/$1/`, `EMAILADDRESS=me@example,CN=a`, `example`},
	} {
		rules, notes, err := parseRules(c.rules)
		if err != nil || (len(notes) > 0) != strings.Contains(c.rules, "$9") {
			t.Errorf("%s: %q, %v", c.rules, notes, err)
		}
		if got, err := rules.apply(c.name); err != nil || got != c.want {
			t.Errorf("%s on %s: %q, %v, want %q", c.rules, c.name, got, err, c.want)
		}
	}
}

// Patterns that have a different meaning in Java are rejected, as are replacements with which Kafka would reject every
// client.
func TestUnsupportedExpressions(t *testing.T) {
	for rules, want := range map[string]string{
		`RULE:^CN=(?=a).*$/x/`: "(?=", `RULE:^CN=(?!a).*$/x/`: "(?!", `RULE:^(?<=a).*$/x/`: "(?<=", `RULE:(a)\1/x/`: `\1`, `RULE:(a)\12/x/`: `escape \1 is not supported`, `RULE:.*+/x/`: "*+",
		`RULE:[a-z&&[^b]]*/x/`: "nested character classes are not supported: &&[^b]", `RULE:[a[bc]]/x/`: "[bc]", `RULE:[[:alpha:]]/x/`: "[:alpha:]", `RULE:\v/x/`: `escape \v is not supported`,
		`RULE:(?U)\w*/x/`: "(?U) is not supported", `RULE:\p{Lower}*/x/`: `\p{Lower}`, `RULE:^CN=([^,]*,?)*$/$1/`: "repeated",
		`RULE:^CN=(.*?),.*$/${name}/`: "no group (?<name>...)", `RULE:^(?<name>.*)$/${name/`: "no group", `RULE:^CN=.*$/$1/`: "no group for $1",
		`RULE:^CN=(.*)$/$8$9/`: "no group for $9", `RULE:^CN=(.*)$/$x/`: `\$ for a literal $`, `RULE:^CN=(.*)$/a$/`: `\$ for a literal $`,
	} {
		if _, _, err := Principals(rules); !errors.Is(err, ErrExpression) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", rules, err, want)
		}
	}
	for _, c := range []struct{ rule, name string }{
		{`RULE:^CN=(.*?),.*$/$1/`, "CN=a\rb,O=c"},
		{`RULE:(?i)^CN=ops,.*$/admin/`, "CN=op\u017f,O=c"}, // Java does not treat the long s (U+017F) as an s
		{`RULE:(?i)^CN=kafka,.*$/admin/`, "CN=\u212aafka,O=c"},
	} {
		rules, _, err := parseRules(c.rule)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := rules.apply(c.name); !errors.Is(err, ErrNoRule) {
			t.Errorf("%s on %q: %q, %v", c.rule, c.name, got, err)
		}
	}
}

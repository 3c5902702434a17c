package config

//go:generate go test . -run TestDocumentIsFresh -update

import (
	_ "embed"
	"fmt"
	"strings"

	"ottla/internal/base/configkey"
)

// introduction is Markdown, whose backquotes a raw string cannot hold.
//
//go:embed introduction.txt
var introduction string

// Markdown is docs/reference/configuration.md.
func Markdown() string {
	var b strings.Builder
	b.WriteString(introduction)
	for s := range configkey.SectionCount {
		fmt.Fprintf(&b, "\n## %s\n", s)
		for i := range table {
			if table[i].Section == s {
				writeMarkdown(&table[i], &b)
			}
		}
	}
	return b.String()
}

// writeMarkdown writes the section of a key. The introduction explains its last line.
func writeMarkdown(k *configkey.Key, b *strings.Builder) {
	fmt.Fprintf(b, "\n### `%s`\n\n%s\n\n", k.Name, k.Doc)
	fmt.Fprintf(b, "Default: %s", orNone(k.Default))
	allowed := allowedValues(k)
	if k.Takes != [2]int64{} {
		fmt.Fprintf(b, " (%s; clamped)", allowed)
	} else if allowed != "" && allowed != "0 and above" && k.Type != configkey.Boolean {
		fmt.Fprintf(b, " (%s)", allowed)
	}
	b.WriteByte('.')
	if k.Topic != "" {
		fmt.Fprintf(b, " Topic: `%s`.", k.Topic)
	}
	if len(k.Aliases) > 0 {
		fmt.Fprintf(b, " Alias: `%s`.", strings.Join(k.Aliases, "`, `"))
	}
	if k.Flag != "" {
		fmt.Fprintf(b, " Flag: `--%s`.", k.Flag)
	}
	if k.KafkaDefault != "" {
		fmt.Fprintf(b, " Kafka's default: `%s`. %s.", k.KafkaDefault, k.Why)
	}
	b.WriteByte('\n')
}

func orNone(value string) string {
	if value == "" {
		return "unset"
	}
	return "`" + value + "`"
}

const helpWidth = 100

// Help lists all keys for the terminal, for `ottla help keys`.
func Help() string {
	var b strings.Builder
	b.WriteString(`The configuration keys of "ottla serve", with their defaults. Set a key with --set KEY=VALUE, in the
file of --config, or in the environment, as OTTLA_ and the key in capitals with underscores.
To search this list, run "ottla help keys | less".
`)
	for s := range configkey.SectionCount {
		fmt.Fprintf(&b, "\n%s\n", s)
		for i := range table {
			k := &table[i]
			if k.Section != s {
				continue
			}
			fmt.Fprintf(&b, "  %s", k.Name)
			if k.Default != "" {
				fmt.Fprintf(&b, "=%s", k.Default)
			}
			if k.Flag != "" {
				fmt.Fprintf(&b, "  (--%s)", k.Flag)
			}
			b.WriteByte('\n')
			wrap(&b, k.Doc, "      ")
		}
	}
	return b.String()
}

// wrap writes text in lines of at most helpWidth.
func wrap(b *strings.Builder, text, indent string) {
	column := 0
	for word := range strings.FieldsSeq(text) {
		switch {
		case column == 0:
			b.WriteString(indent)
			column = len(indent)
		case column+1+len(word) > helpWidth:
			b.WriteString("\n" + indent)
			column = len(indent)
		default:
			b.WriteByte(' ')
			column++
		}
		b.WriteString(word)
		column += len(word)
	}
	b.WriteByte('\n')
}

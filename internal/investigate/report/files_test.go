package report

import (
	"bytes"
	"strings"
	"testing"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
)

// A report on a dead broker's files has its own facts and tables. It lists the missing evidence, so that the user can
// supply it next time.
func TestFiles(t *testing.T) {
	v := &diagnose.Verdict{
		Level: diagnose.Inconclusive, Sentence: "it grows", Explained: -1,
		Blind: []diagnose.Blind{{Source: "growth", State: evidence.Skipped, Why: "one look", Matters: "the rate"}},
	}
	files := Files{
		Facts: [][2]string{{"version", "Kafka 3.6"}},
		Tables: []Table{
			{Title: "Where", Head: []string{"partition"}, Rows: [][]string{{"a|b-0"}}}, {Title: "Nothing", Head: []string{"x"}}, {Title: "Inputs", Head: []string{"input"}, Rows: [][]string{{"x.log"}}, Details: true},
		},
	}
	var short, all, ticket bytes.Buffer
	for _, err := range []error{TerminalOfFiles(&short, v, files, Style{}), TerminalOfFiles(&all, v, files, Style{Verbose: true}), MarkdownOfFiles(&ticket, v, files)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range []string{"INCONCLUSIVE  it grows", "Version: Kafka 3.6.", "a|b-0", "one look"} {
		if !strings.Contains(short.String(), want) {
			t.Errorf("%q is missing in\n%s", want, &short)
		}
	}
	for _, not := range []string{"Nothing", "x.log", "cluster", "births"} {
		if strings.Contains(short.String(), not) {
			t.Errorf("%q is in\n%s", not, &short)
		}
	}
	if !strings.Contains(all.String(), "x.log") || !strings.Contains(ticket.String(), `| a\|b-0 |`) || !strings.Contains(ticket.String(), "x.log") || strings.Contains(ticket.String(), "cluster") {
		t.Errorf("%s\n%s", &all, &ticket)
	}
}

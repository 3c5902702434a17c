package report

import (
	"html"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/advice"
	"ottla/internal/investigate/evidence"
)

func printed(t *testing.T, v *diagnose.Verdict, s Style) string {
	t.Helper()
	var b strings.Builder
	if err := Terminal(&b, v, s); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestTableOfLeaks(t *testing.T) {
	at := time.Date(2026, 12, 26, 13, 40, 0, 0, time.UTC)
	v := &diagnose.Verdict{
		At: at,
		Suspects: []diagnose.Topic{
			{Name: "a", BirthsPerSecond: 70, HeapShare: 0.5, Pace: diagnose.Pace{Activity: diagnose.Running}, Onset: &diagnose.Onset{Known: true, At: at.Add(-27 * time.Minute)}},
			{Name: "b", Application: "biller", HeapShare: 0.2, Pace: diagnose.Pace{Activity: diagnose.Stopped, Last: at.Add(-7 * time.Minute)}},
			{Name: "c", BirthsPerSecond: 5, Pace: diagnose.Pace{Activity: diagnose.Unmeasured}, Onset: &diagnose.Onset{Latest: at.Add(-24 * time.Hour)}},
			{Name: "jobs", Minor: true},
		},
		Leftovers: []diagnose.Leftover{
			{Kind: evidence.TransactionalIDs, Leaks: true},
			{Kind: evidence.ConsumerGroups, Leaks: true, Unattributed: true, Prefix: "report-", PerSecond: 9, RateBasis: evidence.Estimated, HeapShare: 0.3},
		},
		Remedies: []diagnose.Remedy{{Priority: advice.Now, Title: "Free."}, {Priority: advice.Next, Kind: advice.KindWho, Leak: "a"}},
	}
	want := [][]string{
		{"a", "unknown (see step 2)", "13:13 UTC", "70 a second", "50 %"},
		{"(none)", "consumer groups report-", "unknown", "9 groups a second", "30 %"},
		{"b", "biller", "unknown", "stopped 13:33 UTC", "20 %"},
		{"c", "unknown", "before 25 Dec 13:40 UTC", "5 a second (earlier)", "unknown"},
	}
	if got := NewView(v).Leaks.Rows; !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Every text of the view appears in each output format.
func TestFormatsAgree(t *testing.T) {
	v := storm()
	view := NewView(v)
	texts := slices.Concat([]string{view.Word, view.Sentence, view.Outlook, view.Holding, v.Migration, view.Footer}, view.Details, view.FurtherNotes)
	tables := slices.Concat([]Table{view.Leaks, view.NoHelp}, view.Tables, view.Evidence)
	for _, s := range slices.Concat(view.Steps, view.Further) {
		texts, tables = append(append(texts, s.Title, s.Command), s.Text...), append(tables, s.Repairs)
		for _, n := range s.More {
			texts = append(texts, n.Text, n.Command, n.Code)
		}
	}
	for _, table := range tables {
		texts = append(append(texts, table.Title), slices.Concat(table.Rows...)...)
	}
	var md, page strings.Builder
	if Markdown(&md, v) != nil || HTML(&page, v) != nil {
		t.Fatal("cannot print")
	}
	for name, out := range map[string]string{
		"terminal": printed(t, v, Style{Verbose: true, Width: 1000}), "HTML": html.UnescapeString(page.String()),
		"Markdown": html.UnescapeString(strings.ReplaceAll(md.String(), `\`, "")),
	} {
		for _, text := range texts {
			if !strings.Contains(out, text) {
				t.Errorf("%s lacks %q", name, text)
			}
		}
	}
}

// Wrapping a long command over several lines must not change the arguments that a shell parses from it.
func TestFoldedCommandsRunTheSame(t *testing.T) {
	for _, words := range []string{
		`--a 1 --topic 'x --y | z' --b 2`, `--a 'it'\''s --not' --b 2`, `--a $'x\' --y' --b 'c\' --d`, `--a "${X:-one --two}" --b "\" --c" --d`,
	} {
		line := `printf '<%s>' ` + words
		folded := fold(line, 10)
		want, err1 := exec.CommandContext(t.Context(), "bash", "-c", line).Output()
		got, err2 := exec.CommandContext(t.Context(), "bash", "-c", strings.Join(folded, "\n     ")).Output()
		if err1 != nil || err2 != nil || string(got) != string(want) || len(folded) < 3 {
			t.Errorf("%q gives %s (%v), want %s (%v)", folded, got, err2, want, err1)
		}
	}
}

func TestFixLayout(t *testing.T) {
	at := time.Date(2026, 12, 26, 13, 20, 0, 0, time.UTC)
	var b strings.Builder
	err := FixTerminal(&b, &diagnose.Fix{
		Word: "PARTLY FIXED", Exit: 1, Sentence: "Not yet: the application still leaks.", Details: []string{"Broker 3 is down."},
		Points: []diagnose.FixPoint{{At: at}, {At: at.Add(13 * time.Minute)}}, Done: at.Add(time.Hour),
		Rows: []diagnose.FixRow{{Name: "entries", Before: "36,457", After: "37,546"}, {Name: "mails", Before: "59/s", After: "57/s", Note: "not repaired"}},
	}, Style{})
	want := `PARTLY FIXED  The application still leaks.
              Broker 3 is down.

           13:20 UTC  13:33 UTC
  entries  36,457     37,546
  mails    59/s       57/s       not repaired

  If nothing changes, the last leaked entry expires at 14:20 UTC.
`
	if err != nil || b.String() != want {
		t.Errorf("got %v\n%s", err, &b)
	}
}

func TestFixThatCannotTellPredictsNoEnd(t *testing.T) {
	at := time.Date(2026, 12, 26, 13, 20, 0, 0, time.UTC)
	var b strings.Builder
	err := FixTerminal(&b, &diagnose.Fix{
		Word: "CANNOT TELL", Exit: 3, Sentence: "Cannot tell: the leak has stopped, but topics that were not read may leak.",
		Points: []diagnose.FixPoint{{At: at}, {At: at.Add(13 * time.Minute)}}, Done: at.Add(time.Hour),
	}, Style{})
	if err != nil || !strings.HasPrefix(b.String(), "CANNOT TELL") || strings.Contains(b.String(), "expires") {
		t.Errorf("got %v\n%s", err, &b)
	}
}

func TestLedgerRatesArePerSecond(t *testing.T) {
	if got := numberText(diagnose.Number{Value: 1200, Error: 120, Unit: "/min"}); got != "20 ± 2/s" {
		t.Errorf("got %q", got)
	}
}

// No step frees the heap of leaked groups, so the short report must point to the remedy that does.
func TestHintNamesTheRemedyForGroups(t *testing.T) {
	if got := furtherHint([]Step{{id: "R1-delete-groups"}}); got != "To delete leaked groups, add --remedies." {
		t.Errorf("got %q", got)
	}
}

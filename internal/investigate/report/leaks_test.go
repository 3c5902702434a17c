package report

import (
	"strings"
	"testing"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/advice"
)

// The end of a long name tells the application from its namesakes, so a terminal must not lose it.
func TestLongApplicationsAndRepairsAreNotLost(t *testing.T) {
	const application = "shop as User:mail at 240 or more addresses, the busiest in 10.2.0.0/24 and fd00::/120"
	change := strings.Repeat("Change the sink. ", 8) + "Finally."
	v := &diagnose.Verdict{
		Level:    diagnose.Storm,
		Suspects: []diagnose.Topic{{Name: "orders", Application: application}},
		Remedies: []diagnose.Remedy{{
			Kind:     advice.KindRepair,
			Priority: advice.Next,
			Leak:     "orders",
			Effect:   change,
			Command:  "ottla investigate explain H4b",
		}},
	}
	var text strings.Builder
	if err := Terminal(&text, v, Style{}); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(text.String()), " ")
	for _, want := range []string{application, "Finally.", "explain H4b"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in\n%s", want, got)
		}
	}
}

func TestLoopOverManyAddressesIsFolded(t *testing.T) {
	loop := "for ip in" + strings.Repeat(" 10.2.0.17", 24) + `; do ottla kafka-configs.sh --entity-name "$ip"; done`
	lines := fold(loop, 80)
	for _, line := range lines {
		if len(line) > 80 {
			t.Errorf("too long: %s", line)
		}
	}
	if joined := strings.ReplaceAll(strings.Join(lines, "\n"), "\\\n  ", ""); joined != loop {
		t.Errorf("the shell reads %s", joined)
	}
}

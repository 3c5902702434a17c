package fleet

import (
	"bufio"
	"strings"
	"testing"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/report"
)

func TestBrokerConfigAddsToDefaults(t *testing.T) {
	c, err := Parse([]byte(`
defaults:
  broker-config: {producer.id.expiration.ms: 4h}
clusters:
  - {name: a, bootstrap: "a:9092", broker-config: [producer.id.expiration.ms=1h, offsets.retention.minutes=60]}
  - {name: b, bootstrap: "b:9092"}
`), ".", nil)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{
		"producer.id.expiration.ms=3600000 offsets.retention.minutes=60", "producer.id.expiration.ms=14400000",
	} {
		if got := strings.Join(c.Clusters[i].Given.BrokerConfigs.Assignments(), " "); got != want {
			t.Errorf("cluster %d has %q, want %q", i, got, want)
		}
	}
	_, err = Parse([]byte("clusters:\n  - {name: a, bootstrap: a, broker-config: {producer.id.expiration.ms: 0}}"), ".", nil)
	if err == nil || !strings.Contains(err.Error(), "line 2: broker-config: producer.id.expiration.ms: want a positive") {
		t.Errorf("an expiration of 0 gives %v", err)
	}
}

func TestAssumedSettingsAreMarked(t *testing.T) {
	var row Row
	row.ofVerdict(&diagnose.Verdict{
		Level:   diagnose.Armed,
		Worst:   &diagnose.Heap{HeapMax: 100, JudgedMax: 100, Plateau: 20, Share: 0.2, UntilFull: -1, UntilFullMost: -1},
		Assumed: []diagnose.Assumption{{Key: "producer.id.expiration.ms", Value: "1 day"}},
	})
	var text strings.Builder
	out := bufio.NewWriter(&text)
	if err := printTable(out, []*Row{&row}, report.Style{}); err != nil {
		t.Fatal(err)
	}
	if err := out.Flush(); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"~20 %", "~never", "Set `broker-config:` in the list."} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("the table lacks %q:\n%s", want, &text)
		}
	}
}

package main

import (
	"encoding/json"
	"strings"
	"testing"
)

// rightReport is a correct report for the phase in TestJudge.
const rightReport = `{
  "level": "storm", "missing_brokers": [{"id": 3, "down": true}],
  "worst": {"entries": 3600, "seconds_until_full": 7000, "seconds_until_full_most": 9000},
  "suspects": [
    {"name": "mail-outbox", "births_per_second": 30, "live_entries": 3000, "pace": {"activity": "running"}},
    {"name": "invoices", "births_per_second": 0, "live_entries": 600, "pace": {"activity": "stopped"}},
    {"name": "nightly-exports", "minor": true}],
  "leftovers": [{"kind": "consumer groups", "count": 400, "basis": "counted", "per_second": 4, "rate_basis": "counted"}],
  "remedies": [{"id": "R1", "command": "ottla kafka-configs.sh --add-config producer.id.expiration.ms=600000"}]}`

func TestJudge(t *testing.T) {
	const day = 86400
	truth := &phase{
		Scan: "scan.json.gz", Missing: 3, HeapBytes: 50 << 20,
		Mail:     leak{Count: span{3000, 3200}, Rate: span{29, 30}, Mean: span{17, 18}, Life: day},
		Invoices: leak{Count: span{600, 600}, Life: day},
		Groups:   leak{Count: span{400, 430}, Rate: span{4, 4}, Life: 7 * day},
	}
	for detail, faults := range map[string]int{"The brokers are safe.": 1, "Broker 1 will run out of memory.": 0} {
		if got := judgeFix(truth, &report{Exit: 1, Details: []string{detail}}); len(got.faults) != faults {
			t.Errorf("%s: the faults are %q", detail, got.faults)
		}
	}
	for _, c := range []struct{ right, wrong, fault string }{
		{"", "", ""},
		{`"storm"`, `"inconclusive"`, ""},
		{`400, "basis": "counted"`, `40, "basis": "at least"`, ""},
		{`"storm"`, `"armed"`, "the report misses that the brokers will run out of memory"},
		{`7000`, `-1`, "the forecast is missing or too late"},
		{`9000`, `9`, "the forecast is too early"},
		{`{"id": 3, "down": true}`, ``, "wrong broker status, want: 3 is down"},
		{`"running"`, `"stopped"`, "the report misses that the leak is running"},
		{`"stopped"`, `"running"`, "the leak has stopped, but is reported as running"},
		{`"births_per_second": 30`, `"births_per_second": 15`, "the rate is 29 to 30, not 15"},
		{`"running"`, `"running", "mean": true`, "the rate is 17 to 18, not 30"},
		{`"count": 400`, `"count": 40`, "the count is 400 to 430, not 40"},
		{`"minor": true`, `"minor": false`, "nightly-exports is healthy, but is reported as leaking"},
		{`producer.id.expiration.ms=600000`, `max.message.bytes=78`, "R1 loses records, and was not requested"},
	} {
		var r report
		if err := json.Unmarshal([]byte(strings.Replace(rightReport, c.right, c.wrong, 1)), &r); err != nil {
			t.Fatal(err)
		}
		var faults []string
		for _, row := range judge(truth, &r) {
			faults = append(faults, row.faults...)
		}
		if got := strings.Join(faults, "; "); got != c.fault {
			t.Errorf("with %s instead of %s, the faults are %q, want %q", c.wrong, c.right, got, c.fault)
		}
	}
}

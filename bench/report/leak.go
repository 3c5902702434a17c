package report

import (
	"fmt"
	"strings"

	"ottla/bench/results"
)

// leakRow returns the summary's row on a producer leak as Markdown, or "" unless both brokers have a result. The row
// has outcomes and no winner's factor, because only a broker that dies has shown its limit.
func leakRow(want Line, tables []*Table) string {
	outcomes := map[results.Broker]string{}
	for _, t := range tables {
		for _, s := range t.samples {
			if s.Section == want.Section && s.Row == want.Row {
				outcomes[s.Broker] = leakOutcome(s)
			}
		}
	}
	if outcomes[want.Ottla] == "" || outcomes[results.Kafka] == "" {
		return ""
	}
	return fmt.Sprintf("| %s (1 round) | %s | %s |\n", want.Label, outcomes[want.Ottla], outcomes[results.Kafka])
}

// leakOutcome describes how a leak ended for a broker. It returns "" if the measurement failed.
func leakOutcome(s results.Sample) string {
	if s.Note != "" {
		return ""
	}
	entries := number(s.Values["entries"])
	if strings.HasPrefix(s.Texts["end"], results.Silent) {
		return fmt.Sprintf("dies at %s entries", entries)
	}
	return fmt.Sprintf("holds %s entries in %s MiB", entries, number(s.Values[results.ResidentMemory]))
}

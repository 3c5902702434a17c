// Package gate decides whether the clients of a test run leak producers. `ottla gate` and package ottlatest share it.
//
// It counts two things. The producers of each topic (topics.go) show any leak, but test classes that share a topic look
// the same, so only the user's budget makes them fail. Single-use producers (singleuse.go) need no budget.
//
// The rule counts records, not batches or requests. How a client divides records into those depends on its library,
// on the partitions and on timing, and a test must have the same result in every run. For the same reason, a producer
// that never writes is ignored: Java and librdkafka request an id at startup, but franz-go only at the first record.
package gate

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/base/clients"
	"ottla/internal/protocol/sources"
)

const (
	// Threshold is the number of single-use producers, transactional ids or groups from which a source is reported.
	Threshold = 5
	// warnProducers is the number of producers on one topic from which a run without a budget gets a warning.
	warnProducers = 10
	// suggestedBudget leaves room for the application's producer and for a few of the tests.
	suggestedBudget = 5
	// EventsMax is the number of events that a check keeps of one broker. It bounds the memory of a test run.
	EventsMax = 1 << 21
)

// Rule holds the user's choices. The zero value is the default rule.
type Rule struct {
	// MaxProducers is the budget: the most producers that may write to one topic. 0 stands for no budget.
	MaxProducers int
	// Records is the most that a single-use producer writes, up to sources.RecordsMax. 0 stands for 1.
	Records int
	// RecordsChosen is set if the user has set Records. Producers that write more are then not suspected of single use.
	RecordsChosen bool
	// AllowTopics and AllowClientIDs exempt producers. In these patterns, * matches any text.
	AllowTopics    []string
	AllowClientIDs []string
	// Strict makes single-use transactional ids and groups fail the check.
	Strict bool
}

// Evidence is what the brokers saw during a test run.
type Evidence struct {
	Activities []sources.Activity // Requests counts only those of the run
	Gaps       []string           // reasons why Activities may be incomplete
}

// Judge applies the rule.
func (r Rule) Judge(e Evidence) Result {
	r.Records = max(r.Records, 1)
	out := Result{rule: r, Gaps: slices.Clone(e.Gaps)}
	var lost int64
	for _, a := range e.Activities {
		lost += a.Lost
		out.connected = out.connected || a.Requests > 0 || len(a.Clients) > 0
	}
	if lost > 0 {
		out.Gaps = append(out.Gaps, fmt.Sprintf("the broker keeps only the latest events of new producers, and has dropped the first %d of this run; check the tests in smaller parts", lost))
	}

	seen := r.readHistory(e.Activities)
	for _, p := range seen.producers {
		if p.records == 0 {
			continue
		}
		out.writers++
		if p.isAllowed() {
			out.allowed++
		}
	}
	out.Topics = countTopics(seen)
	singleUse := r.singleUse(seen)
	out.Findings = append(r.crowdedTopics(out.Topics, singleUse), singleUse...)
	// Only the first findings are printed, so a warning must not displace a leak.
	slices.SortStableFunc(out.Findings, func(a, b Finding) int { return cmp.Compare(b.Severity(), a.Severity()) })
	return out
}

// clientIDMatcher is like matcher. The broker reports folded client ids, so "seed-1" must match "seed-*".
func clientIDMatcher(patterns []string) func(string) bool {
	var folded []string
	for _, pattern := range patterns {
		folded = append(folded, foldSeparateNumbers(clients.Fold(pattern)))
	}
	return matcher(folded)
}

// matcher returns a function that reports whether a name matches one of the patterns.
func matcher(patterns []string) func(string) bool {
	var all []*regexp.Regexp
	for _, pattern := range patterns {
		literal := regexp.QuoteMeta(strings.ToValidUTF8(pattern, "?"))
		all = append(all, regexp.MustCompile("^"+strings.ReplaceAll(literal, `\*`, ".*")+"$"))
	}
	return func(name string) bool {
		return slices.ContainsFunc(all, func(pattern *regexp.Regexp) bool { return pattern.MatchString(name) })
	}
}

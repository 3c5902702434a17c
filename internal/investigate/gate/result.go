package gate

import (
	"slices"

	"ottla/internal/protocol/sources"
)

// Verdict is the outcome of a check.
type Verdict int

// The verdicts. Only Passed lets the tests pass.
const (
	Unchecked Verdict = iota // evidence is missing
	NoClient                 // no client produced or consumed
	Leak
	Passed
)

// Result is the outcome of Rule.Judge.
type Result struct {
	Findings []Finding // those that fail the check come first
	Topics   []Topic   // the busiest comes first
	Gaps     []string  // reasons why the evidence may be incomplete

	rule      Rule
	connected bool
	writers   int // producers that were created in the run, and wrote
	allowed   int // those of them that the rule exempts
}

// Verdict returns the outcome. A leak that was seen counts even if other evidence is missing.
func (r *Result) Verdict() Verdict {
	switch {
	case slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Fails }):
		return Leak
	case len(r.Gaps) > 0:
		return Unchecked
	case !r.connected:
		return NoClient
	}
	return Passed
}

// Kind is the kind of a Finding. Its values are published in JSON.
type Kind string

// The kinds of findings.
const (
	// CrowdedTopic is a topic with too many producers, of any clients. Each other kind concerns one client.
	CrowdedTopic Kind = "producers_of_topic"
	// Producers are single-use producers, of which at least Threshold share a topic.
	Producers Kind = "single_use_producers"
	// SpreadProducers are single-use producers that reach Threshold only over several topics. Tests that each have
	// their own topic look the same.
	SpreadProducers Kind = "single_use_producers_across_topics"
	// FewRecords are producers or transactional ids that wrote a little more than Rule.Records. A leak that writes
	// three records for each request looks the same as test classes that write three records each.
	FewRecords Kind = "small_producers"
	// TransactionalIDs are single-use transactional ids.
	TransactionalIDs Kind = "single_use_transactional_ids"
	// Groups are single-use groups.
	Groups Kind = "single_use_groups"
)

// Finding is a leak or a warning.
type Finding struct {
	Kind    Kind     `json:"kind"`
	Fails   bool     `json:"fails"`
	Count   int      `json:"count"`
	Clients []Client `json:"clients"`          // at least one; the one with the highest count comes first
	Topics  []string `json:"topics,omitempty"` // sorted
	Names   []string `json:"names,omitempty"`  // the transactional ids or groups, sorted

	records       int  // the most that one of the producers wrote; exact only up to sources.RecordsMax
	transactional bool // most of the producers are transactional
}

// Client is one client's share of a Finding.
type Client struct {
	sources.Source
	Count int `json:"count"`
}

// findingOf returns a warning that describes the producers.
func findingOf(kind Kind, producers []*producer) Finding {
	f := Finding{Kind: kind, Count: len(producers)}
	counts := clientCounts{}
	transactional := 0
	for _, p := range producers {
		counts.add(p.source)
		f.records = max(f.records, int(p.records))
		f.Topics = append(f.Topics, p.topics...)
		if p.transactional {
			transactional++
		}
		if p.name != "" {
			f.Names = append(f.Names, p.name)
		}
	}
	f.Clients = counts.sorted()
	f.Topics = slices.Compact(slices.Sorted(slices.Values(f.Topics)))
	f.transactional = 2*transactional > len(producers)
	slices.Sort(f.Names)
	return f
}

// Severity is how a part of the result affects the check.
type Severity int

// The severities, in rising order.
const (
	Warning    Severity = iota // the check can still pass
	Incomplete                 // the check could not be made
	Failure                    // a leak
)

// Severity returns Failure or Warning.
func (f Finding) Severity() Severity {
	if f.Fails {
		return Failure
	}
	return Warning
}

// Package gate decides whether the clients of a test run leak producers. `ottla gate` and package ottlatest share it.
//
// The rule counts records, not batches or requests. How a client divides records into those depends on its library,
// on the partitions and on timing, and a test must have the same result in every run. For the same reason, a producer
// that never writes is ignored: Java and librdkafka request an id at startup, but franz-go only at the first record.
package gate

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/base/clients"
	"ottla/internal/protocol/sources"
)

// Threshold is the number of single-use producers, transactional ids or groups from which a source is reported.
const Threshold = 5

// EventsMax is the number of events that a check keeps of one broker. It bounds the memory of a test run.
const EventsMax = 1 << 21

// Rule holds the user's choices. The zero value is the default rule.
type Rule struct {
	// Records is the most that a single-use producer writes, up to sources.RecordsMax. 0 stands for 1.
	Records int
	// RecordsChosen is set if the user has set Records. Producers that write more then cause no warning.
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

// Kind is the kind of thing that a source uses only once.
type Kind int

// The kinds, in the order in which they are reported.
const (
	Producers Kind = iota
	TransactionalIDs
	Groups
)

// Finding reports a source with at least Threshold single-use things of one kind.
type Finding struct {
	Kind   Kind
	Source sources.Source
	Count  int
	Topics []string // sorted
	Names  []string // the transactional ids or groups, sorted
	// Records is the most that one of them wrote. Above Rule.Records, the finding is only a suspicion: a leak that
	// writes three records for each request looks the same as test classes that write three records each.
	Records int
}

// Judge applies the rule.
func (r Rule) Judge(e Evidence) Result {
	r.Records = max(r.Records, 1)
	out := Result{rule: r, gaps: slices.Clone(e.Gaps)}
	seen := history{producers: map[int64]*producer{}, groups: map[string]*group{}}
	var lost int64
	for _, a := range e.Activities {
		lost += a.Lost
		out.connected = out.connected || a.Requests > 0 || len(a.Clients) > 0
		for _, c := range a.Clients {
			for _, event := range c.Events {
				seen.add(c.Source, event)
			}
		}
	}
	if lost > 0 {
		out.gaps = append(out.gaps, fmt.Sprintf("the broker keeps only the latest events of new producers, and has dropped the first %d of this run; check the tests in smaller parts", lost))
	}
	t := newTally(r)
	suspects := newTally(r)
	for _, p := range seen.producers {
		if p.issued && p.records > 0 {
			out.writers++
		}
		if p.isSingleUse(r.Records) {
			t.add(p.kind, p.source, p.name, p.topics, p.records)
		}
		if !r.RecordsChosen && p.isSingleUse(sources.RecordsMax) {
			suspects.add(p.kind, p.source, p.name, p.topics, p.records)
		}
	}
	for name, g := range seen.groups {
		if g.joins == 1 {
			t.add(Groups, g.source, name, nil, 0)
		}
	}
	// A source that is already reported needs no warning in addition.
	maps.DeleteFunc(suspects.bySource, func(key tallyKey, _ *Finding) bool { return t.reports(key) })
	out.Findings = append(t.findings(), suspects.findings()...)
	out.allowed = t.allowed
	return out
}

// history joins the events of each producer and group. Their order does not matter.
type history struct {
	producers map[int64]*producer
	groups    map[string]*group
}

type producer struct {
	issued  bool // false for a producer that is older than the run, whose earlier records are unknown
	resumed bool
	kind    Kind
	source  sources.Source
	name    string // the transactional id
	records int64
	topics  []string
}

type group struct {
	source sources.Source
	joins  int
}

func (h history) add(from sources.Source, e sources.Event) {
	if e.Kind == sources.EventJoin {
		g := cmp.Or(h.groups[e.Name], &group{source: from})
		g.joins++
		h.groups[e.Name] = g
		return
	}
	p := cmp.Or(h.producers[e.Producer], &producer{})
	h.producers[e.Producer] = p
	switch e.Kind {
	case sources.EventProducer:
		p.issued = true
		p.source = from
	case sources.EventTransactional:
		p.issued = true
		p.source = from
		p.kind = TransactionalIDs
		p.name = e.Name
	case sources.EventResumed:
		p.resumed = true
	case sources.EventBatch:
		p.records += int64(e.Records)
		p.topics = append(p.topics, e.Name)
	}
}

func (p *producer) isSingleUse(recordsMax int) bool {
	// A broker keeps a transactional id even if its producer never writes.
	leavesState := p.records > 0 || p.kind == TransactionalIDs
	return p.issued && !p.resumed && leavesState && p.records <= int64(recordsMax)
}

// tally counts single-use things by source.
type tally struct {
	allowsTopic, allowsClientID func(string) bool

	bySource map[tallyKey]*Finding
	allowed  int // producers that the rule exempts
}

type tallyKey struct {
	kind                       Kind
	clientID, library, address string
}

func newTally(r Rule) *tally {
	// The broker reports folded client ids, so "seed-1" must match "seed-*".
	var folded []string
	for _, pattern := range r.AllowClientIDs {
		folded = append(folded, clients.Fold(pattern))
	}
	return &tally{
		allowsTopic:    matcher(r.AllowTopics),
		allowsClientID: matcher(folded),
		bySource:       map[tallyKey]*Finding{},
	}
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

// add counts one single-use producer, transactional id or group, unless the rule exempts it.
func (t *tally) add(kind Kind, from sources.Source, name string, topics []string, records int64) {
	forbidden := slices.DeleteFunc(slices.Clone(topics), t.allowsTopic)
	onlyAllowedTopics := len(topics) > 0 && len(forbidden) == 0
	if t.allowsClientID(from.ClientID) || onlyAllowedTopics {
		if kind == Producers {
			t.allowed++
		}
		return
	}
	key := tallyKey{kind: kind, clientID: from.ClientID, library: from.Library, address: from.Address}
	f := cmp.Or(t.bySource[key], &Finding{Kind: kind, Source: from})
	t.bySource[key] = f
	if from.String() < f.Source.String() { // keeps the output stable if users or versions differ
		f.Source = from
	}
	f.Count++
	f.Records = max(f.Records, int(records))
	f.Topics = append(f.Topics, forbidden...)
	if name != "" {
		f.Names = append(f.Names, name)
	}
}

func (t *tally) reports(key tallyKey) bool {
	f := t.bySource[key]
	return f != nil && f.Count >= Threshold
}

func (t *tally) findings() (out []Finding) {
	for key, f := range t.bySource {
		if t.reports(key) {
			f.Topics = slices.Compact(slices.Sorted(slices.Values(f.Topics)))
			slices.Sort(f.Names)
			out = append(out, *f)
		}
	}
	slices.SortFunc(out, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(b.Count, a.Count),
			cmp.Compare(a.Source.String(), b.Source.String()))
	})
	return out
}

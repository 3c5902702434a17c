package ottlatest

import (
	"fmt"
	"slices"
	"testing"

	"ottla/internal/investigate/gate"
	"ottla/internal/protocol/sources"
)

// LeakOption changes the rule of [Broker.AssertNoLeak]. The zero LeakOption changes nothing.
type LeakOption struct{ apply func(*gate.Rule) }

// AllowTopic allows single-use producers on the topics that match a pattern, in which * matches any text.
func AllowTopic(pattern string) LeakOption {
	return LeakOption{func(r *gate.Rule) { r.AllowTopics = append(r.AllowTopics, pattern) }}
}

// AllowClientID exempts the clients whose id matches a pattern, in which * matches any text.
func AllowClientID(pattern string) LeakOption {
	return LeakOption{func(r *gate.Rule) { r.AllowClientIDs = append(r.AllowClientIDs, pattern) }}
}

// SingleUseRecords counts a producer as single-use if it writes at most n records. n must be from 1, the default, to 5.
// Without this option, producers that write two to five records are only logged.
func SingleUseRecords(n int) LeakOption {
	return LeakOption{func(r *gate.Rule) {
		r.Records = n
		r.RecordsChosen = true
	}}
}

// Strict also fails the test for single-use groups and transactional ids, which are otherwise only logged.
func Strict() LeakOption {
	return LeakOption{func(r *gate.Rule) { r.Strict = true }}
}

// AssertNoLeak fails the test if one client has created five idempotent producers that each wrote only one record. This
// is the check of `ottla gate`. A client is a client id without its counter, with its library and address.
//
// It covers everything since the broker was first started, also across Kill and Restart, and may be called after Close.
// It also fails the test if it cannot check: if no client has produced or consumed, or if the broker has dropped events
// because there were about a million producers.
func (b *Broker) AssertNoLeak(t testing.TB, options ...LeakOption) {
	t.Helper()
	rule := gate.Rule{Records: 1}
	for _, o := range options {
		if o.apply != nil {
			o.apply(&rule)
		}
	}
	if rule.Records < 1 || rule.Records > sources.RecordsMax {
		t.Errorf("ottlatest: SingleUseRecords(%d): want 1 to %d", rule.Records, sources.RecordsMax)
		return
	}
	result := rule.Judge(gate.Evidence{Activities: b.activities()})
	text := result.Text(gate.Syntax{
		AllowTopic:    func(topic string) string { return fmt.Sprintf("ottlatest.AllowTopic(%q)", topic) },
		AllowClientID: func(id string) string { return fmt.Sprintf("ottlatest.AllowClientID(%q)", id) },
		Records:       func(n int) string { return fmt.Sprintf("ottlatest.SingleUseRecords(%d)", n) },
	})
	switch {
	case result.Verdict() != gate.Passed:
		t.Errorf("%s", text)
	case len(result.Findings) > 0:
		t.Logf("%s", text)
	}
}

func (b *Broker) activities() []sources.Activity {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := slices.Clone(b.earlier)
	if b.node != nil {
		all = append(all, b.node.Activity())
	}
	return all
}

// forgetNode keeps the activity of the node, which has stopped.
func (b *Broker) forgetNode() {
	b.earlier = append(b.earlier, b.node.Activity())
	b.node = nil
}

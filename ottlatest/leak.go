package ottlatest

import (
	"fmt"
	"slices"
	"testing"

	"ottla/internal/investigate/gate"
	"ottla/internal/protocol/sources"
)

// LeakOption changes the rule of [Broker.AssertNoLeak]. The zero LeakOption changes nothing.
type LeakOption struct {
	apply func(*gate.Rule)
	err   error // set instead of apply for an invalid argument
}

// MaxProducers sets a budget: the test fails if more than n producers have written to one topic, whatever they wrote.
// That catches a producer for each batch. n must be at least 1. Without this option, ten producers are only logged.
func MaxProducers(n int) LeakOption {
	if n < 1 {
		return LeakOption{err: fmt.Errorf("MaxProducers(%d): want at least 1", n)}
	}
	return LeakOption{apply: func(r *gate.Rule) { r.MaxProducers = n }}
}

// AllowTopic allows any producers on the topics that match a pattern, in which * matches any text.
func AllowTopic(pattern string) LeakOption {
	return LeakOption{apply: func(r *gate.Rule) { r.AllowTopics = append(r.AllowTopics, pattern) }}
}

// AllowClientID exempts the clients whose id matches a pattern, in which * matches any text.
func AllowClientID(pattern string) LeakOption {
	return LeakOption{apply: func(r *gate.Rule) { r.AllowClientIDs = append(r.AllowClientIDs, pattern) }}
}

// SingleUseRecords counts a producer as single-use if it writes at most n records. n must be from 1, the default, to 5.
// Without this option, producers that write two to five records are only logged.
func SingleUseRecords(n int) LeakOption {
	if n < 1 || n > sources.RecordsMax {
		return LeakOption{err: fmt.Errorf("SingleUseRecords(%d): want 1 to %d", n, sources.RecordsMax)}
	}
	return LeakOption{apply: func(r *gate.Rule) {
		r.Records = n
		r.RecordsChosen = true
	}}
}

// Strict also fails the test for single-use groups and transactional ids, which are otherwise only logged.
func Strict() LeakOption {
	return LeakOption{apply: func(r *gate.Rule) { r.Strict = true }}
}

// AssertNoLeak fails the test if a topic has more producers than [MaxProducers] allows, or if one client has created
// five idempotent producers that each wrote only one record to the same topic. This is the check of `ottla gate`. A
// client is a client id without its counter, with its library and address. It logs the busiest topic and any warning.
//
// It covers everything since the broker was first started, also across Kill and Restart, and may be called after Close.
// It also fails the test if it cannot check: if no client has produced or consumed, or if the broker has dropped events
// because there were about a million producers.
func (b *Broker) AssertNoLeak(t testing.TB, options ...LeakOption) {
	t.Helper()
	rule := gate.Rule{Records: 1}
	for _, o := range options {
		if o.err != nil {
			t.Errorf("ottlatest: %v", o.err)
			return
		}
		if o.apply != nil {
			o.apply(&rule)
		}
	}
	result := rule.Judge(gate.Evidence{Activities: b.activities()})
	text := result.Text(gate.Syntax{
		AllowTopic:    func(topic string) string { return fmt.Sprintf("ottlatest.AllowTopic(%q)", topic) },
		AllowClientID: func(id string) string { return fmt.Sprintf("ottlatest.AllowClientID(%q)", id) },
		Records:       func(n int) string { return fmt.Sprintf("ottlatest.SingleUseRecords(%d)", n) },
		MaxProducers:  func(n int) string { return fmt.Sprintf("ottlatest.MaxProducers(%d)", n) },
	})
	if result.Verdict() != gate.Passed {
		t.Errorf("%s", text)
		return
	}
	t.Logf("%s", text)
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

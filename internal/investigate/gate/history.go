package gate

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"ottla/internal/protocol/sources"
)

// hiddenTopics stands for all topics whose names the user may not see, if they cannot be told apart.
const hiddenTopics = "(hidden names, counted as one topic)"

// history joins the events of each producer and group of the run. Their order does not matter.
type history struct {
	producers map[int64]*producer
	groups    map[string]*group
}

// origin is the client that caused an event.
type origin struct {
	source  sources.Source // without the counter in its client id
	allowed bool           // by its client id
}

// producer is one producer id, which is what a broker keeps state for. All producers that share a transactional id
// therefore count as one.
type producer struct {
	origin
	issued        bool // false for an id that is older than the run, whose earlier records are unknown
	resumed       bool
	transactional bool
	name          string // the transactional id
	records       int64
	topics        []string // those that count against it, each once
	allowedTopics []string // the others
}

type group struct {
	origin
	joins int
}

// readHistory joins the events, and applies the rule's exemptions to them.
func (r Rule) readHistory(activities []sources.Activity) history {
	h := history{producers: map[int64]*producer{}, groups: map[string]*group{}}
	allowsClientID := clientIDMatcher(r.AllowClientIDs)
	folded := foldCounters(activities)
	// Each response numbers the hidden names anew, so one topic could have several numbers, which would hide a leak.
	mergeHidden := countWithHiddenTopics(activities) > 1
	for _, a := range activities {
		for _, c := range a.Clients {
			from := origin{source: c.Source, allowed: allowsClientID(c.Source.ClientID)}
			from.source.ClientID = folded[c.Source.ClientID]
			for _, event := range c.Events {
				if mergeHidden && hasHiddenTopic(event) {
					event.Name = hiddenTopics
				}
				h.add(from, event)
			}
		}
	}

	// A running broker also reports the first batches of producers that started before the tests.
	maps.DeleteFunc(h.producers, func(_ int64, p *producer) bool { return !p.issued && !p.resumed })
	allowsTopic := matcher(r.AllowTopics)
	for _, p := range h.producers {
		p.divideTopics(allowsTopic)
	}
	return h
}

func hasHiddenTopic(e sources.Event) bool {
	return e.Kind == sources.EventBatch && strings.HasPrefix(e.Name, sources.HiddenPrefix)
}

func countWithHiddenTopics(activities []sources.Activity) (count int) {
	wroteToHidden := func(c sources.ClientEvents) bool { return slices.ContainsFunc(c.Events, hasHiddenTopic) }
	for _, a := range activities {
		if slices.ContainsFunc(a.Clients, wroteToHidden) {
			count++
		}
	}
	return count
}

func (h history) add(from origin, e sources.Event) {
	if e.Kind == sources.EventJoin {
		g := cmp.Or(h.groups[e.Name], &group{origin: from})
		g.joins++
		h.groups[e.Name] = g
		return
	}
	p := cmp.Or(h.producers[e.Producer], &producer{})
	h.producers[e.Producer] = p
	switch e.Kind {
	case sources.EventProducer:
		p.issued = true
		p.origin = from
	case sources.EventTransactional:
		p.issued = true
		p.origin = from
		p.transactional = true
		p.name = e.Name
	case sources.EventResumed:
		p.resumed = true
		p.transactional = true
		if !p.issued {
			p.origin = from
		}
	case sources.EventBatch:
		p.records += int64(e.Records)
		p.topics = append(p.topics, e.Name)
	}
}

// divideTopics removes the repeats from topics, and moves those that are allowed to allowedTopics.
func (p *producer) divideTopics(allowsTopic func(string) bool) {
	all := slices.Compact(slices.Sorted(slices.Values(p.topics)))
	p.topics = nil
	for _, topic := range all {
		if p.allowed || allowsTopic(topic) {
			p.allowedTopics = append(p.allowedTopics, topic)
		} else {
			p.topics = append(p.topics, topic)
		}
	}
}

// isAllowed reports whether the rule exempts everything that the producer did.
func (p *producer) isAllowed() bool {
	onlyAllowedTopics := len(p.topics) == 0 && len(p.allowedTopics) > 0
	return p.allowed || onlyAllowedTopics
}

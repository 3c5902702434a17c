package gate

import (
	"cmp"
	"maps"
	"slices"
)

// Topic counts the producers that wrote to one topic, whatever they wrote.
type Topic struct {
	Name      string `json:"topic"`
	Producers int    `json:"producers"` // without those that are allowed
	Allowed   int    `json:"allowed"`

	counted []*producer
}

// countTopics returns the topics that producers of the run wrote to, the busiest first.
func countTopics(seen history) []Topic {
	topics := map[string]Topic{}
	for _, p := range seen.producers {
		for _, name := range p.topics {
			t := topics[name]
			t.Name = name
			t.Producers++
			t.counted = append(t.counted, p)
			topics[name] = t
		}
		for _, name := range p.allowedTopics {
			t := topics[name]
			t.Name = name
			t.Allowed++
			topics[name] = t
		}
	}
	return slices.SortedFunc(maps.Values(topics), func(a, b Topic) int {
		return cmp.Or(cmp.Compare(b.Producers, a.Producers), cmp.Compare(b.Allowed, a.Allowed),
			cmp.Compare(a.Name, b.Name))
	})
}

// crowdedTopics returns a finding for each topic above the budget. Without a budget, it returns only warnings.
func (r Rule) crowdedTopics(topics []Topic) (out []Finding) {
	limit := cmp.Or(r.MaxProducers, warnProducers-1)
	for _, t := range topics {
		if t.Producers > limit {
			f := findingOf(CrowdedTopic, t.counted)
			f.Topics = []string{t.Name}
			f.Fails = r.MaxProducers > 0
			out = append(out, f)
		}
	}
	return out
}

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

// crowdedTopics returns a finding for each topic above the budget. Without a budget, it returns only warnings. It
// omits those for the topics that fail for single use, which no budget would accept.
func (r Rule) crowdedTopics(topics []Topic, singleUse []Finding) (out []Finding) {
	limit := cmp.Or(r.MaxProducers, warnProducers-1)
	for _, t := range topics {
		leaksHere := func(f Finding) bool { return f.Fails && slices.Contains(f.Topics, t.Name) }
		if t.Producers > limit && (r.MaxProducers > 0 || !slices.ContainsFunc(singleUse, leaksHere)) {
			f := findingOf(CrowdedTopic, t.counted)
			f.Topics = []string{t.Name}
			f.Fails = r.MaxProducers > 0
			out = append(out, f)
		}
	}
	return out
}

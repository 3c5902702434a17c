package gate

import (
	"cmp"
	"slices"

	"ottla/internal/protocol/sources"
)

// singleUse returns the findings for clients with at least Threshold single-use producers, transactional ids or groups.
func (r Rule) singleUse(seen history) []Finding {
	idempotent := map[clientKey][]*producer{}
	transactional := map[clientKey][]*producer{}
	for _, p := range seen.producers {
		if p.isAllowed() {
			continue
		}
		key := keyOf(p.source)
		if p.transactional {
			transactional[key] = append(transactional[key], p)
		} else {
			idempotent[key] = append(idempotent[key], p)
		}
	}
	out := r.singleUseGroups(seen.groups)
	for _, producers := range idempotent {
		out = append(out, r.singleUseProducers(producers)...)
	}
	for _, producers := range transactional {
		out = append(out, r.singleUseTransactionalIDs(producers)...)
	}
	slices.SortFunc(out, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), compareClients(a.Clients[0], b.Clients[0]))
	})
	return out
}

// singleUseProducers returns the findings for the idempotent producers of one client.
func (r Rule) singleUseProducers(producers []*producer) []Finding {
	single := wroteAtMost(producers, r.Records)
	if len(single) < Threshold {
		return r.suspect(producers)
	}
	onTopic := map[string]int{}
	for _, p := range single {
		for _, topic := range p.topics {
			onTopic[topic]++
		}
	}
	leaks := func(topic string) bool { return onTopic[topic] >= Threshold }
	var leaked []*producer
	for _, p := range single {
		if slices.ContainsFunc(p.topics, leaks) {
			leaked = append(leaked, p)
		}
	}
	if len(leaked) == 0 {
		// Tests with their own topics must not hide the client's other small producers.
		isSingle := func(p *producer) bool { return p.records <= int64(r.Records) }
		others := slices.DeleteFunc(slices.Clone(producers), isSingle)
		return append(r.suspect(others), findingOf(SpreadProducers, single))
	}
	f := findingOf(Producers, leaked)
	f.Topics = slices.DeleteFunc(f.Topics, func(topic string) bool { return !leaks(topic) })
	f.Fails = true
	return []Finding{f}
}

// singleUseTransactionalIDs returns at most one finding for the transactional producers of one client. They add up
// over all topics, because a broker keeps a transactional id apart from any topic.
func (r Rule) singleUseTransactionalIDs(producers []*producer) []Finding {
	single := wroteAtMost(producers, r.Records)
	if len(single) < Threshold {
		return r.suspect(producers)
	}
	f := findingOf(TransactionalIDs, single)
	f.Fails = r.Strict
	return []Finding{f}
}

// suspect returns a warning if one client's producers would be single-use with a higher Rule.Records. A user who has
// set that or a budget has already decided how to tell such producers from test classes.
func (r Rule) suspect(producers []*producer) []Finding {
	small := wroteAtMost(producers, sources.RecordsMax)
	if r.RecordsChosen || r.MaxProducers > 0 || len(small) < Threshold {
		return nil
	}
	return []Finding{findingOf(FewRecords, small)}
}

// wroteAtMost returns the producers that leave state on a broker, and wrote at most this many records in their life.
func wroteAtMost(producers []*producer, records int) (out []*producer) {
	for _, p := range producers {
		// A broker keeps a transactional id even if its producer never writes.
		leavesState := p.records > 0 || p.transactional
		if !p.resumed && leavesState && p.records <= int64(records) {
			out = append(out, p)
		}
	}
	return out
}

func (r Rule) singleUseGroups(groups map[string]*group) (out []Finding) {
	counts := clientCounts{}
	names := map[clientKey][]string{}
	for name, g := range groups {
		if g.joins == 1 && !g.allowed {
			key := keyOf(g.source)
			counts.add(g.source)
			names[key] = append(names[key], name)
		}
	}
	for key, client := range counts {
		if client.Count >= Threshold {
			out = append(out, Finding{
				Kind:    Groups,
				Fails:   r.Strict,
				Count:   client.Count,
				Clients: []Client{client},
				Names:   slices.Sorted(slices.Values(names[key])),
			})
		}
	}
	return out
}

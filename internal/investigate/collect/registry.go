package collect

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
	registry "ottla/internal/protocol/sources"
)

const (
	// registryClientsMax is the maximum number of clients that the broker is asked to report.
	registryClientsMax    = evidence.RegistryClientsMax
	registryResponseBytes = 1 << 20 // bytes of the scan's read budget reserved for one response
	// registryIDsMin is the number of producer ids that some client must obtain during the scan for the report to use
	// the counts from that period, instead of the broker's running totals.
	registryIDsMin     = 10
	permissionRegistry = "DESCRIBE on Cluster"
	registryFrom       = evidence.SourceRegistry + " of the broker"
)

var sourceRegistry = source{
	name:        evidence.SourceRegistry,
	what:        "the clients that create producers, if the broker is Ottla",
	permissions: permissionRegistry,
	twice:       true,
	run:         runRegistry,
	most:        func(*step) (int64, int64) { return 2, registryResponseBytes / 2 },
}

// runRegistry asks an Ottla broker how many producers each client has created. It runs twice per scan. If a client
// created many producers between the two runs, the increases replace the totals, so that a client that leaked last week
// is not blamed for today's leak.
func runRegistry(ctx context.Context, s *step) error {
	brokers := s.answering()
	if s.scan.Cluster.Vendor != evidence.VendorOttla || len(brokers) == 0 {
		s.skip("only Ottla tracks which clients create producers")
		return nil
	}
	ids, topics := suspectProducers(s.scan)
	question := registry.Question{Top: registryClientsMax, IDs: ids}
	report, err := registry.Ask(ctx, s.at(brokers[0], registryResponseBytes), question)
	if errors.Is(err, registry.ErrUnsupported) {
		s.skip("this version of Ottla does not track which clients create producers")
		return nil
	}
	if err != nil {
		s.trouble(err, permissionRegistry)
		return nil
	}
	s.ok()
	if err := report.Incomplete(); err != nil {
		s.leftOut(err.Error())
	}
	var found []evidence.Attribution
	for _, u := range report.Top[:min(len(report.Top), registryClientsMax)] {
		if u.Births > 0 && u.Source != (registry.Source{}) {
			found = append(found, attributionOf(&u, s.now().Sub(u.Since)))
		}
	}
	creators := creatorsOf(report.OfIDs, topics)
	s.write(func(scan *evidence.Scan) {
		var recent []evidence.Attribution
		if s.round == 0 {
			s.registryTotals = found
		} else {
			recent = since(s.registryTotals, found)
		}
		// The second round replaces the clients of the first.
		scan.Attributions = slices.DeleteFunc(scan.Attributions, func(a evidence.Attribution) bool {
			return a.From == registryFrom
		})
		scan.Attributions = append(scan.Attributions, relevantClients(found, recent, creators)...)
	})
	return nil
}

// suspectProducers returns the ids of some of the latest new producers of each suspect, and the topic of each id.
func suspectProducers(scan *evidence.Scan) (ids []int64, topics []string) {
	tails := burstsAndTails(scan)
	for _, topic := range past.SuspectTopics(scan, burstTopicsMax) {
		var born []int64
		for _, t := range tails {
			if t.Topic != topic {
				continue
			}
			for i := range t.Producers {
				if p := &t.Producers[i]; p.Began() {
					born = append(born, p.PID)
				}
			}
		}
		// The highest ids are the latest. A producer can appear in the tails of several partitions.
		slices.Sort(born)
		born = slices.Compact(born)
		for _, id := range born[max(len(born)-registry.QuestionIDsMax/burstTopicsMax, 0):] {
			ids = append(ids, id)
			topics = append(topics, topic)
		}
	}
	return ids, topics
}

// creatorsOf counts producers by their client. topics has the topic of each producer.
func creatorsOf(clients []*registry.Source, topics []string) (creators []evidence.Attribution) {
	var usages []registry.Usage
	for i, client := range clients {
		if client == nil || *client == (registry.Source{}) {
			continue
		}
		at := slices.IndexFunc(usages, func(u registry.Usage) bool { return u.Source == *client })
		if at < 0 {
			at = len(usages)
			usages = append(usages, registry.Usage{Source: *client})
		}
		u := &usages[at]
		u.IDs++
		// The producers of one topic are adjacent, so only the last topic can match.
		if len(u.Topics) == 0 || u.Topics[len(u.Topics)-1].Name != topics[i] {
			u.Topics = append(u.Topics, registry.Topic{Name: topics[i]})
		}
		u.Topics[len(u.Topics)-1].Births++
	}
	for i := range usages {
		creators = append(creators, attributionOf(&usages[i], 0))
	}
	return creators
}

// relevantClients chooses among the clients' totals, their recent increases, and the creators of the suspects' latest
// producers. A topic that gets many new producers now is attributed by the increases. A paused leak is attributed to
// its creators, even if they are not among the broker's top clients, or another client has leaked more in the past.
func relevantClients(totals, recent, creators []evidence.Attribution) (out []evidence.Attribution) {
	others := totals
	running := map[string]bool{}
	for _, a := range recent {
		if a.Inits >= registryIDsMin {
			others = recent
			running[a.Topic] = true
		}
	}
	traced := map[string]int64{}
	for _, a := range creators {
		if running[a.Topic] {
			continue
		}
		traced[a.Topic] += a.Matched
		if i := indexOfClient(totals, &a); i >= 0 {
			a = totals[i]
		}
		out = append(out, a)
	}
	for _, a := range others {
		related := func(b evidence.Attribution) bool { return b.ClientID == a.ClientID && b.Principal == a.Principal }
		// Once enough of a topic's producers are traced to their creators, unrelated clients of that topic are omitted.
		mayBeCause := traced[a.Topic] < burstBirths || slices.ContainsFunc(creators, related)
		if mayBeCause && indexOfClient(out, &a) < 0 {
			out = append(out, a)
		}
	}
	// The limit must not drop a running leak in favor of the many addresses of a paused one.
	slices.SortStableFunc(out, func(a, b evidence.Attribution) int { return order(running[a.Topic], running[b.Topic]) })
	return out[:min(len(out), registryClientsMax)]
}

func indexOfClient(list []evidence.Attribution, a *evidence.Attribution) int {
	return slices.IndexFunc(list, func(b evidence.Attribution) bool {
		return b.ClientID == a.ClientID && b.Principal == a.Principal && b.Address == a.Address &&
			b.Software == a.Software
	})
}

func attributionOf(u *registry.Usage, counted time.Duration) evidence.Attribution {
	a := evidence.Attribution{
		From:          registryFrom,
		ClientID:      u.ClientID,
		Principal:     "User:" + u.User,
		Address:       u.Address,
		Software:      u.Software(),
		Inits:         u.IDs,
		TopicsLeftOut: u.MoreTopics,
		Seconds:       max(counted, 0).Seconds(),
	}
	for _, t := range u.Topics[:min(len(u.Topics), evidence.AttributionTopicsMax)] {
		a.Topics = append(a.Topics, evidence.TopicUse{Topic: t.Name, Matched: t.Births})
	}
	return withFirstTopic(a)
}

// withFirstTopic sets a.Topic to the topic with the most new producers.
func withFirstTopic(a evidence.Attribution) evidence.Attribution {
	slices.SortStableFunc(a.Topics, func(x, y evidence.TopicUse) int { return cmp.Compare(y.Matched, x.Matched) })
	a.Topic = ""
	a.Matched = 0
	if len(a.Topics) > 0 {
		a.Topic = a.Topics[0].Topic
		a.Matched = min(a.Topics[0].Matched, a.Inits)
	}
	return a
}

// since compares two snapshots of the per-client counters. It returns the clients that obtained producer ids in
// between, with the increase of each counter.
func since(before, now []evidence.Attribution) (out []evidence.Attribution) {
	for _, a := range now {
		i := indexOfClient(before, &a)
		a.Topics = slices.Clone(a.Topics)
		// Subtract the earlier counts, unless the counter has decreased. A decrease means that the broker evicted this
		// client's counters and began counting again from zero.
		if i >= 0 && before[i].Inits <= a.Inits {
			old := &before[i]
			a.Inits -= old.Inits
			a.Seconds = max(a.Seconds-old.Seconds, 0)
			for k := range a.Topics {
				j := slices.IndexFunc(old.Topics, func(t evidence.TopicUse) bool {
					return t.Topic == a.Topics[k].Topic
				})
				if j >= 0 {
					a.Topics[k].Matched = max(a.Topics[k].Matched-old.Topics[j].Matched, 0)
				}
			}
		}
		if a.Inits > 0 {
			out = append(out, withFirstTopic(a))
		}
	}
	return out
}

package collect

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"ottla/internal/investigate/evidence"
	registry "ottla/internal/protocol/sources"
)

const (
	registryClientsMax    = 100     // maximum number of clients that the broker is asked to report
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
	most:        func(*step) (int64, int64) { return 2, registryResponseBytes / 16 },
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
	report, err := registry.Ask(ctx, s.at(brokers[0], registryResponseBytes), registry.Question{Top: registryClientsMax})
	if errors.Is(err, registry.ErrUnsupported) {
		s.skip("this version of Ottla does not track which clients create producers")
		return nil
	} else if err != nil {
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
			found = append(found, attributionOf(&u, s.now().Sub(u.Since).Seconds()))
		}
	}
	s.write(func(scan *evidence.Scan) {
		if s.round > 0 {
			if found = since(scan.Attributions, found); !slices.ContainsFunc(found, func(a evidence.Attribution) bool { return a.Inits >= registryIDsMin }) {
				return
			}
			scan.Attributions = slices.DeleteFunc(scan.Attributions, func(a evidence.Attribution) bool { return a.From == registryFrom })
		}
		scan.Attributions = append(scan.Attributions, found...)
	})
	return nil
}

func attributionOf(u *registry.Usage, seconds float64) evidence.Attribution {
	a := evidence.Attribution{
		From: registryFrom, ClientID: u.ClientID, Principal: "User:" + u.User, Address: u.Address, Software: u.Software(),
		Inits: u.IDs, TopicsLeftOut: u.MoreTopics, Seconds: max(seconds, 0),
	}
	for _, t := range u.Topics[:min(len(u.Topics), evidence.AttributionTopicsMax)] {
		a.Topics = append(a.Topics, evidence.TopicUse{Topic: t.Name, Matched: t.Births})
	}
	return withFirstTopic(a)
}

// withFirstTopic sets a.Topic to the topic with the most new producers.
func withFirstTopic(a evidence.Attribution) evidence.Attribution {
	slices.SortStableFunc(a.Topics, func(x, y evidence.TopicUse) int { return cmp.Compare(y.Matched, x.Matched) })
	a.Topic, a.Matched = "", 0
	if len(a.Topics) > 0 {
		a.Topic, a.Matched = a.Topics[0].Topic, min(a.Topics[0].Matched, a.Inits)
	}
	return a
}

// since compares two snapshots of the per-client counters. It returns the clients that obtained producer ids in
// between, with the increase of each counter.
func since(before, now []evidence.Attribution) (out []evidence.Attribution) {
	for _, a := range now {
		i := slices.IndexFunc(before, func(b evidence.Attribution) bool {
			return b.From == a.From && b.ClientID == a.ClientID && b.Principal == a.Principal && b.Address == a.Address && b.Software == a.Software
		})
		// Subtract the earlier counts, unless the counter has decreased. A decrease means that the broker evicted this
		// client's counters and began counting again from zero.
		if i >= 0 && before[i].Inits <= a.Inits {
			old := &before[i]
			a.Inits, a.Seconds = a.Inits-old.Inits, max(a.Seconds-old.Seconds, 0)
			for k := range a.Topics {
				if j := slices.IndexFunc(old.Topics, func(t evidence.TopicUse) bool { return t.Topic == a.Topics[k].Topic }); j >= 0 {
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

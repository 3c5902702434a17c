package sourcestore

import (
	"cmp"
	"slices"
	"strings"

	"ottla/internal/base/clients"
	"ottla/internal/protocol/sources"
)

const (
	// leaksDetailedMax is the maximum number of leaks for which a report lists the other clients that the suggested
	// quota would affect. For further leaks, the report contains only the number of such clients.
	leaksDetailedMax = 20
	// leakSourceRepeats is the number of new producers in the last PaceMinutes at which a client of a leaking
	// application counts as part of the leak, regardless of its topics. Producers that the client created at startup
	// are not counted.
	leakSourceRepeats = 5
)

// row is a snapshot of an entry in the registry.
type row struct {
	sources.Usage
	activity
	application sources.Source
}

// group is an application with the statistics of each of its clients, the most active first.
type group struct {
	sources.Application
	activity
	rows []*row
}

// summarize adds the applications and the verdict to a report. rows are in the order of Report.Top.
func summarize(r *sources.Report, rows []row, count int) {
	poolOneOffIDs(rows)
	var groups []*group
	var total activity
	byName := map[sources.Source]*group{}
	for i := range rows {
		s := &rows[i]
		g := byName[s.application]
		if g == nil {
			g = &group{Application: sources.Application{Usage: sources.Usage{Source: s.application, Since: s.Since}}}
			byName[s.application] = g
			groups = append(groups, g)
		}
		g.addRow(s)
		total.add(&s.activity)
	}
	r.RecentIDs = total.recent
	r.Verdict = sources.VerdictQuiet
	if total.ongoing() && total.recent >= busyIDs {
		r.Verdict = sources.VerdictBusy
	}
	var leaking, others []*group
	for _, g := range groups {
		g.Leaks = g.leaks()
		g.RecentIDs = g.recent
		if g.Leaks {
			leaking = append(leaking, g)
			r.Verdict = sources.VerdictLeak
		} else {
			others = append(others, g)
		}
	}
	// Sort leaks first, so that a limit on rows or metric series cannot hide them.
	slices.SortStableFunc(leaking, func(a, b *group) int { return cmp.Compare(b.recent, a.recent) })
	slices.SortStableFunc(others, func(a, b *group) int { return compareUsage(&a.Usage, &b.Usage) })
	r.Applications = []sources.Application{}
	for i, g := range append(leaking, others...)[:min(count, len(groups))] {
		g.listNames()
		if g.Leaks {
			g.findBystanders(rows)
		}
		if i >= leaksDetailedMax {
			g.Bystanders = nil
		}
		r.Applications = append(r.Applications, g.Application)
	}
}

// poolOneOffIDs detects a leak that keeps changing its client id in a way that Fold does not recognise. Each of its ids
// looks like a small new application. If such applications of one user add up to a leak, poolOneOffIDs reassigns their
// rows to a single application with that user and no client id.
func poolOneOffIDs(rows []row) {
	ids, byUser := map[sources.Source]int64{}, map[string][]*row{}
	for i := range rows {
		ids[rows[i].application] += rows[i].IDs
	}
	for i := range rows {
		s := &rows[i]
		onlyStartup := ids[s.application] <= startIDsMax && s.repeats == 0
		if onlyStartup && s.hasNewIDs() {
			byUser[s.User] = append(byUser[s.User], s)
		}
	}
	for user, pool := range byUser {
		var total activity
		for _, s := range pool {
			total.add(&s.activity)
		}
		if total.leaks() {
			for _, s := range pool {
				s.application = sources.Source{User: user}
			}
		}
	}
}

func (g *group) addRow(s *row) {
	g.rows = append(g.rows, s)
	g.add(&s.activity)
	// Round the rate to a whole number of events per RateSeconds, so that floating-point errors do not accumulate.
	recentBirths := int64((g.BirthsPerSecond+s.BirthsPerSecond)*sources.RateSeconds + 0.5)
	g.BirthsPerSecond = float64(recentBirths) / sources.RateSeconds
	g.IDs += s.IDs
	g.Births += s.Births
	g.Living += s.Living
	g.Slowed += s.Slowed
	g.WouldSlow += s.WouldSlow
	if s.Since.Before(g.Since) {
		g.Since = s.Since
	}
}

// listNames collects the addresses, libraries and topics of the rows.
func (g *group) listNames() {
	slices.SortStableFunc(g.rows, func(a, b *row) int {
		return cmp.Or(cmp.Compare(b.repeats, a.repeats), cmp.Compare(b.recent, a.recent))
	})
	list := func(names []string, name string) []string {
		if name == "" || len(names) == sources.NamesMax || slices.Contains(names, name) {
			return names
		}
		return append(names, name)
	}
	addresses := map[string]bool{}
	births := map[string]int64{}
	for _, s := range g.rows {
		if s.Address != "" {
			addresses[s.Address] = true
		}
		g.Addresses = list(g.Addresses, s.Address)
		g.Libraries = list(g.Libraries, s.Software())
		g.MoreTopics = g.MoreTopics || s.MoreTopics
		for _, t := range s.Topics {
			births[t.Name] += t.Births
		}
	}
	for name, n := range births {
		g.Topics = append(g.Topics, sources.Topic{Name: name, Births: n})
	}
	slices.SortFunc(g.Topics, func(a, b sources.Topic) int {
		return cmp.Or(cmp.Compare(b.Births, a.Births), cmp.Compare(a.Name, b.Name))
	})
	g.AddressCount = len(addresses)
	g.MoreTopics = g.MoreTopics || len(g.Topics) > TopicsMax
	g.Topics = g.Topics[:min(len(g.Topics), TopicsMax)]
}

// findBystanders lists the sources that have active producers and would be affected by the suggested quota, but are not
// part of the leak.
func (g *group) findBystanders(all []row) {
	for i := range all {
		s := &all[i]
		affected := s.Living != 0 && g.QuotaSelects(s.application)
		if !affected {
			continue
		}
		if s.application == g.Source && g.includes(s) {
			continue
		}
		g.BystanderCount++
		if len(g.Bystanders) < sources.NamesMax {
			u := s.Usage
			u.Topics = slices.Clone(u.Topics)
			g.Bystanders = append(g.Bystanders, u)
		}
	}
}

// includes reports whether a client of a leaking application takes part in the leak. Normally all its clients do. But
// unrelated programs appear as one application if they share a generic client id, such as a library's default. In that
// case, the leak consists of the most active client, the clients that keep creating producers, and those that create
// producers in the leak's pattern and write to the most active client's main topic.
func (g *group) includes(s *row) bool {
	first := g.rows[0]
	if !g.sharesClientID() || s == first || s.repeats >= leakSourceRepeats {
		return true
	}
	sameTopic := len(first.Topics) == 0 || slices.ContainsFunc(s.Topics, func(t sources.Topic) bool {
		return t.Name == first.Topics[0].Name
	})
	leaksByChurn := g.repeats < leakRepeats // its instances create producers at startup, and exit
	inPattern := s.repeats > 0 || (leaksByChurn && s.hasNewIDs())
	return sameTopic && inPattern
}

// sharesClientID reports whether unrelated programs are likely to have the application's client id.
func (g *group) sharesClientID() bool {
	return clients.DefaultOf(g.ClientID) != "" || strings.Trim(g.ClientID, "*-_.") == ""
}

package sources

import (
	"cmp"
	"slices"
)

const (
	// NamesMax is how many addresses, libraries and bystanders are listed for an application.
	NamesMax = 5
	// leaksDetailedMax is for how many leaks a report lists the bystanders.
	leaksDetailedMax = 20
	// culpritRepeats is the number of repeats that makes a source part of a leak, whatever it writes to.
	culpritRepeats = 5
)

// The values of Report.Verdict.
const (
	VerdictQuiet = "quiet" // few producers are being created
	VerdictBusy  = "busy"  // many are, as in a rollout, but no application is known to leak
	VerdictLeak  = "leak"
)

// Application is the sum of all sources with one user and one folded client id, which are the only names in its Source.
type Application struct {
	Usage
	Addresses    []string `json:"addresses,omitempty"` // at most NamesMax, the most active first
	AddressCount int      `json:"address_count"`       // of the sources in the table
	Libraries    []string `json:"libraries,omitempty"` // with versions; at most NamesMax, the most active first
	RecentIDs    int64    `json:"recent_ids"`          // producer ids issued within PaceMinutes
	Leaks        bool     `json:"leaks"`
	// Bystanders are the sources that are not part of the leak, but to which the suggested quota would apply too. At most
	// NamesMax of BystanderCount are listed.
	Bystanders     []Usage `json:"bystanders,omitempty"`
	BystanderCount int     `json:"bystander_count,omitempty"`
}

// row is a copy of an entry at one moment.
type row struct {
	Usage
	activity
	application Source
}

// group is an application with its rows, the most active first.
type group struct {
	Application
	activity
	rows []*row
}

// summarize adds the applications and the verdict to a report. rows are in the order of Report.Top.
func (r *Report) summarize(rows []row, count int) {
	var groups []*group
	var total activity
	byName := map[Source]*group{}
	for i := range rows {
		s := &rows[i]
		g := byName[s.application]
		if g == nil {
			g = &group{Application: Application{Usage: Usage{Source: s.application, Since: s.Since}}}
			byName[s.application], groups = g, append(groups, g)
		}
		g.addRow(s)
		total.add(&s.activity)
	}
	r.RecentIDs, r.Verdict = total.recent, VerdictQuiet
	if total.ongoing() && total.recent >= busyIDs {
		r.Verdict = VerdictBusy
	}
	var leaking, others []*group
	for _, g := range groups {
		if g.RecentIDs, g.Leaks = g.recent, g.leaks(); g.Leaks {
			leaking, r.Verdict = append(leaking, g), VerdictLeak
		} else {
			others = append(others, g)
		}
	}
	// Leaks come first, so that no limit on the rows or on the series of a metric can hide one.
	slices.SortStableFunc(leaking, func(a, b *group) int { return cmp.Compare(b.recent, a.recent) })
	slices.SortStableFunc(others, func(a, b *group) int { return compareUsage(&a.Usage, &b.Usage) })
	r.Applications = []Application{}
	for i, g := range append(leaking, others...)[:min(count, len(groups))] {
		g.listNames()
		if g.Leaks && i < leaksDetailedMax {
			g.findBystanders(rows)
		}
		r.Applications = append(r.Applications, g.Application)
	}
}

func (g *group) addRow(s *row) {
	g.rows = append(g.rows, s)
	g.add(&s.activity)
	// The rate is summed in births, so that it has no rounding errors.
	g.BirthsPerSecond = float64(int64((g.BirthsPerSecond+s.BirthsPerSecond)*RateSeconds+0.5)) / RateSeconds
	g.IDs, g.Births, g.Living = g.IDs+s.IDs, g.Births+s.Births, g.Living+s.Living
	g.Slowed, g.WouldSlow = g.Slowed+s.Slowed, g.WouldSlow+s.WouldSlow
	if s.Since.Before(g.Since) {
		g.Since = s.Since
	}
}

// listNames collects the addresses, libraries and topics of the rows.
func (g *group) listNames() {
	slices.SortStableFunc(g.rows, func(a, b *row) int { return cmp.Or(cmp.Compare(b.repeats, a.repeats), cmp.Compare(b.recent, a.recent)) })
	list := func(names []string, name string) []string {
		if name == "" || len(names) == NamesMax || slices.Contains(names, name) {
			return names
		}
		return append(names, name)
	}
	addresses, births := map[string]bool{}, map[string]int64{}
	for _, s := range g.rows {
		if s.Address != "" {
			addresses[s.Address] = true
		}
		g.Addresses, g.Libraries = list(g.Addresses, s.Address), list(g.Libraries, s.Software())
		g.MoreTopics = g.MoreTopics || s.MoreTopics
		for _, t := range s.Topics {
			births[t.Name] += t.Births
		}
	}
	for name, n := range births {
		g.Topics = append(g.Topics, Topic{name, n})
	}
	slices.SortFunc(g.Topics, func(a, b Topic) int { return cmp.Or(cmp.Compare(b.Births, a.Births), cmp.Compare(a.Name, b.Name)) })
	g.AddressCount, g.MoreTopics = len(addresses), g.MoreTopics || len(g.Topics) > TopicsMax
	g.Topics = g.Topics[:min(len(g.Topics), TopicsMax)]
}

// findBystanders lists the sources with living producers that the suggested quota selects, other than the leak's.
func (g *group) findBystanders(all []row) {
	for i := range all {
		s := &all[i]
		if s.Living == 0 || !g.quotaSelects(s.application) || s.application == g.Source && g.includes(s) {
			continue
		}
		if g.BystanderCount++; len(g.Bystanders) < NamesMax {
			u := s.Usage
			u.Topics = slices.Clone(u.Topics)
			g.Bystanders = append(g.Bystanders, u)
		}
	}
}

// includes reports whether a row of a leaking group is part of the leak. Under a library's default client id, the group
// can hold many programs. Those rows count that behave like the most active one and write to its topic.
func (g *group) includes(s *row) bool {
	first := g.rows[0]
	if !g.sharesClientID() || s == first || s.repeats >= culpritRepeats {
		return true
	}
	sameTopic := len(first.Topics) == 0 || slices.ContainsFunc(s.Topics, func(t Topic) bool { return t.Name == first.Topics[0].Name })
	return sameTopic && (s.repeats > 0 || g.repeats < leakRepeats && s.recent+s.earlier > 0)
}

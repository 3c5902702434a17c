package advice

import (
	"cmp"
	"slices"

	"ottla/internal/base/clients"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
)

// A leaker holds the facts about one leak that are needed to write its remedies. Keeping them together prevents a
// remedy from naming one leak and quoting the savings of another.
type leaker struct {
	suspectApp
	name        string        // the leak's name in the report: its topic, application or kind of state
	application string        // empty if unknown
	prefix      string        // common prefix of its transactional ids or groups, if it has no topic
	kind        evidence.Kind // the kind of state that the application leaks
	topic       *judge.Topic  // nil if no topic is known
	parts       []forecast.HeapPart
	share       float64 // this leak's fraction of all leaked memory
	stopped     bool
	recorded    bool              // a history shows it
	culprits    suspect.Culprits  // empty unless clients were seen to create its producers
	framework   clients.Framework // empty if the evidence shows none
}

// suspectApp holds the names by which a quota or an ACL can select an application.
type suspectApp struct {
	principal, client, address, library string
}

// creatingAddresses returns the addresses that were seen to create the leak's producers, the busiest first, and
// their client library. Either may be empty.
func (l *leaker) creatingAddresses() (addresses []string, library string) {
	return suspect.Distinct(l.culprits.Writers, suspect.AddressOf), l.library
}

// unsure reports whether the topic may be healthy.
func (l *leaker) unsure() bool { return l.topic != nil && l.topic.Maybe }

// findLeaks returns the leaks of the verdict, the largest first.
func (t *treatment) findLeaks() (out []leaker) {
	// A topic that may be healthy gets no steps while a certain leak runs. One that has stopped must not hide it.
	sure := slices.ContainsFunc(t.Suspects, func(c judge.Topic) bool { return !c.Maybe && !c.Minor })
	runs := slices.ContainsFunc(t.Suspects, func(c judge.Topic) bool {
		return !c.Maybe && !c.Minor && c.Pace.Activity != past.Stopped
	})
	for i := range t.Suspects {
		c := &t.Suspects[i]
		outranked := runs || (sure && c.Pace.Activity == past.Stopped)
		if c.Minor || (c.Maybe && outranked) {
			continue
		}
		l := leaker{
			suspectApp:  suspectAppOf(c.Who),
			culprits:    suspect.CulpritsOf(c.Who),
			name:        c.Name,
			application: c.Application,
			kind:        evidence.ProducerEntries,
			topic:       c,
			parts:       c.Parts,
			stopped:     c.Pace.Activity == past.Stopped,
			share:       c.HeapShare,
			recorded:    c.Recorded,
		}
		if c.Transactional {
			l.kind = evidence.TransactionalIDs
		}
		out = append(out, l)
	}
	// If a dead broker's producer entries could not be checked, treat them as a possible cause of the crash, even if
	// another kind of leak was found.
	possible := t.died() && t.Level == judge.Storm && judge.StatusOf(t.Horsemen, "H1") == judge.NotChecked
	found := t.present("H1") && (len(t.Suspects) == 0 || t.Level != judge.Healthy)
	if len(out) == 0 && (possible || found || t.filled()) {
		out = t.leaksWithoutTopic()
	}
	for _, o := range t.Leftovers {
		if o.Unattributed {
			out = append(out, leaker{
				name:     string(o.Kind),
				prefix:   o.Prefix,
				kind:     o.Kind,
				parts:    []forecast.HeapPart{t.partOf(o.Kind)},
				stopped:  o.Stopped(),
				share:    t.Weights[string(o.Kind)],
				recorded: o.Trend.Recorded(),
			})
		}
	}
	if len(out) == 0 && t.present("H4b") {
		out = append(out, leaker{name: string(evidence.TransactionalIDs), kind: evidence.TransactionalIDs})
	}
	for i := range out {
		out[i].framework = t.frameworkOf(&out[i])
	}
	slices.SortStableFunc(out, func(a, b leaker) int { return cmp.Compare(b.share, a.share) })
	return out
}

// leaksWithoutTopic returns a leak for each application identified from its requests, or else one anonymous leak.
func (t *treatment) leaksWithoutTopic() (out []leaker) {
	apps := suspect.Applications(t.Scan.Attributions, "")
	everyone := suspect.WritersOf(t.Scan.Attributions, "")
	for i := range apps {
		if a := &apps[i]; a.Confidence != evidence.Possible && a.Identifies() && len(out) < judge.SuspectsMax {
			name := a.App.Described(everyone)
			out = append(out, leaker{
				suspectApp:  suspectAppOf(apps[i : i+1]),
				culprits:    suspect.CulpritsIn(a.App),
				name:        name,
				application: name,
				kind:        evidence.ProducerEntries,
			})
		}
	}
	if len(out) == 0 {
		out = []leaker{{suspectApp: suspectAppOf(apps), name: "producers", kind: evidence.ProducerEntries}}
	}
	return out
}

// active returns the leaks that have not been seen to stop.
func (t *treatment) active() []leaker {
	return slices.DeleteFunc(slices.Clone(t.leakers), func(l leaker) bool { return l.stopped })
}

// leaking returns the names of the leaks that create the given kind of state.
func (t *treatment) leaking(kind evidence.Kind) (names []string) {
	for i := range t.leakers {
		if l := &t.leakers[i]; l.kind == kind || (kind == evidence.ProducerEntries && l.topic != nil) {
			names = append(names, l.name)
		}
	}
	return names
}

// suspectAppOf returns the principal, client id, address and library of the first likely or confirmed suspect. A
// suspect found through ACLs has only a principal, so the next suspect supplies the other fields. Further suspects are
// ignored, because a quota that mixed the names of two applications would match neither.
func suspectAppOf(who []suspect.Suspect) (c suspectApp) {
	done := false
	for _, w := range who {
		switch {
		case w.What == "client library":
			c.library = cmp.Or(c.library, w.Name)
			continue
		case done, w.Confidence != evidence.Likely && w.Confidence != evidence.Confirmed:
			continue
		case w.What == suspect.ClientID && clients.DefaultOf(w.Name) == "":
			// Use only an explicit client id, because other applications may share a default one.
			c.client = w.Name
		case w.What == "principal" && w.App == nil:
			c.principal = cmp.Or(c.principal, w.Name)
		case w.What == "address":
			c.address = w.Name
		case w.App == nil:
			continue
		}
		done = w.Source != evidence.SourceACLs
		// An application's name may stand for several principals or addresses, so its writers supply them.
		if w.App != nil {
			c.principal = cmp.Or(c.principal, calc.Only(suspect.Distinct(w.App.Writers, suspect.PrincipalOf)))
			c.address = cmp.Or(c.address, calc.Only(suspect.Distinct(w.App.Writers, suspect.AddressOf)))
			c.library = cmp.Or(c.library, calc.Only(suspect.Distinct(w.App.Writers, suspect.SoftwareOf)),
				calc.Only(suspect.Distinct(w.App.Writers, (*suspect.Writer).Library)))
		}
	}
	if slices.Contains(suspect.SharedPrincipals, c.principal) {
		c.principal = ""
	}
	return c
}

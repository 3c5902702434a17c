package advice

import (
	"fmt"
	"slices"

	"ottla/internal/base/clients"
	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
)

// This file works out the reach of a quota: which share of the leaks it covers, and which other clients it affects.

// An entity selects the clients to which a quota applies. Empty fields match every client.
type entity struct {
	address, principal, id string

	folded bool // id is compared with folded client ids, as Ottla does for its quota on new producers
}

func (e entity) selects(w *suspect.Writer) bool {
	id := w.ID
	if e.folded {
		id = w.Folded
	}
	matches := func(field, value string) bool { return field == "" || field == value }
	return matches(e.address, w.Address) && matches(e.principal, w.Principal) && matches(e.id, id)
}

// A reach describes one kind of quota for one or more leaks.
type reach struct {
	entities []entity
	leaks    []string // names of the leaks that it slows
	shares   []string // for each of them, in words, how much it covers
	covered  float64  // sum of the covered shares
	growth   float64  // bytes a second by which the covered parts grow
	others   []string // the other clients that it affects
}

// reachOf calls choose for the entities of each leak, and skips the leaks that have none.
func (t *treatment) reachOf(leaks []leaker, choose func(*leaker) []entity) (r reach) {
	for i := range leaks {
		l := &leaks[i]
		entities := choose(l)
		if len(entities) == 0 {
			continue
		}
		for _, e := range entities {
			if !slices.Contains(r.entities, e) {
				r.entities = append(r.entities, e)
			}
		}
		part, known := l.coveredBy(entities)
		words := "an unknown share"
		if known {
			words = phrase.Percent(part)
		}
		r.leaks = append(r.leaks, l.name)
		r.shares = append(r.shares, words)
		r.covered += part
		r.growth += part * forecast.SumParts(l.parts, "").BytesPerSecond
	}
	r.others = t.bystanders(r.entities)
	return r
}

// coveredBy returns the share of a leak's new producers whose clients the entities select. If no client was seen to
// create them, the share is unknown, and 1 is returned as its upper bound.
func (l *leaker) coveredBy(entities []entity) (part float64, known bool) {
	if l.culprits.Births == 0 {
		return 1, false
	}
	selected := slices.DeleteFunc(slices.Clone(l.culprits.Writers), func(w *suspect.Writer) bool {
		return !slices.ContainsFunc(entities, func(e entity) bool { return e.selects(w) })
	})
	if len(selected) == 0 { // The entity is from other evidence, such as an ACL.
		return 1, false
	}
	return suspect.BirthsOfWriters(selected) / l.culprits.Births, true
}

// narrowerThan reports whether r covers as much of the leaks as other, and only other affects further clients.
func (r *reach) narrowerThan(other *reach) bool {
	return len(r.entities) > 0 && r.covered >= other.covered && len(r.others) == 0 && len(other.others) > 0
}

// coverage returns a sentence on the share of each leak that the quota covers.
func (r *reach) coverage() string {
	if len(slices.Compact(slices.Clone(r.shares))) > 1 {
		var parts []string
		for i, name := range r.leaks {
			parts = append(parts, fmt.Sprintf("%s of the leak of %s", r.shares[i], name))
		}
		return "The quota covers " + phrase.List(parts) + "."
	}
	if len(r.leaks) > 1 {
		return "The quota covers " + r.shares[0] + " of each leak."
	}
	return "The quota covers " + r.shares[0] + " of the leak."
}

// alsoAffected returns a sentence on the other clients that a quota affects.
func (t *treatment) alsoAffected(r *reach) string {
	// A full list drops the clients that create no producers first, and those are the ones in question.
	leftOut := slices.ContainsFunc(t.Scan.Attributions, func(a evidence.Attribution) bool { return a.ClientsLeftOut })
	switch {
	case len(r.others) > 0 && leftOut:
		return "Also affected: " + phrase.NamedList(r.others, bystandersNamed) +
			". There were too many clients to check all."
	case len(r.others) > 0:
		return "Also affected: " + phrase.NamedList(r.others, bystandersNamed) + "."
	case leftOut:
		return "Whom else it affects is unknown, because there were too many clients to check all."
	case len(t.Scan.Attributions) == 0:
		return "Whom else it affects is unknown."
	}
	return "No other such client was seen."
}

// bystandersNamed is the maximum number of other clients that a throttle lists.
const bystandersNamed = 4

// bystanders returns the names of the observed clients that the entities select, but that cause none of the leaks.
func (t *treatment) bystanders(entities []entity) (names []string) {
	if len(entities) == 0 {
		return nil
	}
	var leaking []*suspect.Writer
	for i := range t.leakers {
		leaking = append(leaking, t.writersOfLeak(&t.leakers[i])...)
	}
	for _, w := range suspect.WritersOf(t.Scan.Attributions, "") {
		selected := slices.ContainsFunc(entities, func(e entity) bool { return e.selects(w) })
		if !selected || slices.ContainsFunc(leaking, w.MayBe) {
			continue
		}
		name := "a client"
		switch {
		case w.ID != "":
			name = "client id " + clients.Family(w.ID)
		case suspect.PrincipalOf(w) != "":
			name = w.Principal
		case w.Software != "":
			name = w.Library()
		}
		if w.Address != "" {
			name += " at " + w.Address
		}
		names = calc.AppendUnique(names, name)
	}
	return names
}

// writersOfLeak returns the clients that cause a leak. If none was seen to create producers, it returns those that
// have the suspect's names and may write to the topic.
func (t *treatment) writersOfLeak(l *leaker) []*suspect.Writer {
	if len(l.culprits.Writers) > 0 || (l.client == "" && l.principal == "" && l.address == "") {
		return l.culprits.Writers
	}
	topic := ""
	if l.topic != nil {
		topic = l.topic.Name
	}
	named := &suspect.Writer{Folded: clients.Fold(l.client), Principal: l.principal, Address: l.address}
	return slices.DeleteFunc(suspect.WritersOf(t.Scan.Attributions, topic), func(w *suspect.Writer) bool {
		return !w.MayBe(named)
	})
}

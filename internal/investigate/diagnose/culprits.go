package diagnose

// This file describes the clients that cause one leak as a whole, so that one of many is never taken for all.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ottla/internal/base/clients"
	"ottla/internal/base/phrase"
	"ottla/internal/investigate/evidence"
)

const (
	// addressesMax is the maximum number of addresses that a topic lists, and that a throttle limits.
	addressesMax = 256
	// culpritPart is the fraction of the first suspect's new producers from which on another application is named too.
	culpritPart = 0.05
)

// Creators describes the clients that were seen to create the producers of a leak.
type Creators struct {
	// Addresses lists at most 256 of their addresses, the busiest first.
	Addresses []string `json:"addresses,omitempty"`
	// AddressCount is the number of addresses that the evidence has.
	AddressCount int `json:"address_count"`
	// MoreAddresses is set if the evidence could not keep all addresses.
	MoreAddresses bool `json:"more_addresses,omitempty"`
	// Libraries lists the client libraries that they reported, without versions.
	Libraries []string `json:"libraries,omitempty"`
}

// culprits holds the applications that cause one leak.
type culprits struct {
	apps    []*application
	writers []*writer // of apps, the busiest first
	births  float64   // new producers of all clients that leak there, including those too small to be in apps
}

// culpritsOf returns the first likely suspect that was seen to create producers, together with the applications that
// leak alongside it. The result is empty if there is no such suspect.
func culpritsOf(who []Suspect) (c culprits) {
	i := slices.IndexFunc(who, func(w Suspect) bool { return w.app != nil && w.Confidence != Possible })
	if i < 0 {
		return c
	}
	first := who[i].app
	c = culpritsIn(first)
	for _, b := range first.ranking {
		whole := writer{activity: b.activity}
		if b == first || (first.direct && !b.direct) || b.restarted() || !whole.creates(first.births) {
			continue
		}
		// Another source may show the same producers under another name, and they must not count twice.
		if b.repeats(first.ranking) || first.repeats([]*application{b}) {
			continue
		}
		more := culpritsIn(b)
		c.births += more.births
		if b.confidence() != Possible && b.births >= culpritPart*first.births {
			c.apps = append(c.apps, b)
			c.writers = append(c.writers, more.writers...)
		}
	}
	slices.SortStableFunc(c.writers, busiestFirst)
	return c
}

// culpritsIn returns the culprits of a leak that one application causes. A client that two sources saw counts once.
func culpritsIn(b *application) culprits {
	writers := slices.DeleteFunc(slices.Clone(b.writers), func(w *writer) bool {
		return slices.ContainsFunc(b.writers, w.repeats)
	})
	slices.SortStableFunc(writers, busiestFirst)
	return culprits{apps: []*application{b}, writers: writers, births: birthsOfWriters(writers)}
}

func busiestFirst(a, b *writer) int { return cmp.Compare(b.births, a.births) }

// published returns Topic.Creators.
func (c *culprits) published() *Creators {
	if len(c.writers) == 0 {
		return nil
	}
	addresses := distinct(c.writers, addressOf)
	libraries := distinct(c.writers, (*writer).library)
	return &Creators{
		Addresses:     addresses[:min(len(addresses), addressesMax)],
		AddressCount:  len(addresses),
		MoreAddresses: incomplete(c.writers),
		Libraries:     libraries[:min(len(libraries), suspectsOfTopicMax)],
	}
}

// title returns Topic.Application. everyone lists all observed clients, also those of other topics.
func (c *culprits) title(everyone []*writer) string {
	if len(c.apps) <= placesNamed {
		var titles []string
		for _, b := range c.apps {
			titles = append(titles, b.title(everyone))
		}
		return strings.Join(titles, "; ")
	}
	var names []string
	for _, b := range c.apps {
		names = append(names, b.name)
	}
	if where := whereWords(c.writers); where != "" {
		return fmt.Sprintf("%s (%s)", withLibraries(where, c.writers), shortList(names))
	}
	return shortList(names)
}

// title returns the application's name, with whatever tells it apart from other clients of that name.
func (b *application) title(everyone []*writer) string {
	namesakes := b.namesakes(everyone)
	where := whereWords(b.writers)
	switch {
	case b.what == addressSet, b.what == "address" && len(namesakes) > 0:
		return withLibraries(where, b.writers)
	case b.what == "address":
		return b.name
	}
	title := b.name
	principals := distinct(b.writers, principalOf)
	otherUser := func(w *writer) bool { return !slices.Contains(principals, w.principal) }
	if b.what == clientID && len(principals) > 0 && slices.ContainsFunc(namesakes, otherUser) {
		title += " as " + shortList(principals)
	}
	if where != "" && (len(namesakes) > 0 || where == only(distinct(b.writers, addressOf))) {
		title += " at " + where
	}
	return title
}

// described returns a noun phrase for the application, for a sentence that has no topic to tell it apart by.
func (b *application) described(everyone []*writer) string {
	shared := len(b.namesakes(everyone)) > 0
	libraries := librariesOf(b.writers)
	switch {
	case len(libraries) > 0 && (b.what == addressSet || (b.what == "address" && shared)):
		return label(b.what, b.name) + " with " + shortList(libraries)
	case shared:
		return label(b.what, b.title(everyone))
	}
	return label(b.what, b.name)
}

// namesakes returns the clients that have the application's name, but do not belong to it.
func (b *application) namesakes(everyone []*writer) []*writer {
	own := culpritsIn(b).writers
	return slices.DeleteFunc(slices.Clone(everyone), func(w *writer) bool {
		return !b.sharesName(w) || slices.ContainsFunc(own, w.mayBe)
	})
}

// sharesName reports whether the application's name also fits the client w.
func (b *application) sharesName(w *writer) bool {
	switch b.what {
	case clientID:
		return w.folded == b.writers[0].folded
	case "principal":
		return w.principal == b.name
	case "address":
		return w.address == b.name && w.inits+w.produces > 0
	}
	return false
}

// whereWords describes the addresses of writers: "10.0.0.7", "10.0.0.7 and 10.0.0.9", or "24 addresses in 10.2.0.0/27".
// It returns "" if none is known.
func whereWords(writers []*writer) string {
	addresses := distinct(writers, addressOf)
	more := incomplete(writers)
	if len(addresses) == 0 || (len(addresses) <= placesNamed && !more) {
		slices.Sort(addresses)
		return phrase.List(addresses)
	}
	count := phrase.Exact(float64(len(addresses)))
	s := count + " addresses"
	in := " in "
	if more {
		s = count + " or more addresses"
		in = ", the busiest in "
	}
	if networks := clients.Networks(addresses); networks != "" {
		s += in + networks
	}
	return s
}

// withLibraries appends the client libraries of writers to a description.
func withLibraries(description string, writers []*writer) string {
	libraries := librariesOf(writers)
	if len(libraries) == 0 {
		return description
	}
	return description + ", " + shortList(libraries)
}

// librariesOf returns the libraries that writers reported, or else those that their default client ids reveal.
func librariesOf(writers []*writer) []string {
	if reported := distinct(writers, (*writer).library); len(reported) > 0 {
		return reported
	}
	return distinct(writers, func(w *writer) string { return clients.DefaultOf(w.id) })
}

// incomplete reports whether the evidence dropped the addresses of some clients like writers.
func incomplete(writers []*writer) bool {
	return slices.ContainsFunc(writers, func(w *writer) bool { return w.omitted > 0 || w.cutOff })
}

// markCutOff marks the writers from Ottla's registry if it listed as many clients as a scan requests.
func markCutOff(writers []*writer, seen []evidence.Attribution) {
	fromRegistry := func(from string) bool { return strings.HasPrefix(from, evidence.SourceRegistry) }
	listed := 0
	var last *evidence.Attribution
	for i := range seen {
		if fromRegistry(seen[i].From) {
			listed++
			last = &seen[i]
		}
	}
	if listed < evidence.RegistryClientsMax {
		return
	}
	// The list starts with the busiest clients, so only clients like its last one can have been cut off.
	for _, w := range writers {
		w.cutOff = slices.ContainsFunc(w.from, fromRegistry) && w.address == last.Address && w.id == last.ClientID
	}
}

// Label returns the suspect's kind of name and its name, such as "client id mailer".
func (s *Suspect) Label() string { return label(s.What, s.Name) }

func label(what, name string) string {
	if what == addressSet {
		return "application at " + name
	}
	return what + " " + name
}

package suspect

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ottla/internal/base/clients"
	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

// This file describes the clients that cause one leak as a whole, so that one of many is never taken for all.

const (
	// AddressesMax is the maximum number of addresses that a topic lists, and that a throttle limits.
	AddressesMax = 256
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

// Culprits holds the applications that cause one leak.
type Culprits struct {
	Apps    []*application
	Writers []*Writer // of apps, the busiest first
	Births  float64   // new producers of all clients that leak there, including those too small to be in apps
}

// CulpritsOf returns the first likely suspect that was seen to create producers, together with the applications that
// leak alongside it. The result is empty if there is no such suspect.
func CulpritsOf(who []Suspect) (c Culprits) {
	i := slices.IndexFunc(who, func(w Suspect) bool { return w.App != nil && w.Confidence != evidence.Possible })
	if i < 0 {
		return c
	}
	first := who[i].App
	c = CulpritsIn(first)
	for _, b := range first.ranking {
		whole := Writer{activity: b.activity}
		if b == first || (first.Direct && !b.Direct) || b.restarted() || !whole.creates(first.Births) {
			continue
		}
		// Another source may show the same producers under another name, and they must not count twice.
		if b.repeats(first.ranking) || first.repeats([]*application{b}) {
			continue
		}
		more := CulpritsIn(b)
		c.Births += more.Births
		if b.confidence() != evidence.Possible && b.Births >= culpritPart*first.Births {
			c.Apps = append(c.Apps, b)
			c.Writers = append(c.Writers, more.Writers...)
		}
	}
	slices.SortStableFunc(c.Writers, busiestFirst)
	return c
}

// CulpritsIn returns the culprits of a leak that one application causes. A client that two sources saw counts once.
func CulpritsIn(b *application) Culprits {
	writers := slices.DeleteFunc(slices.Clone(b.Writers), func(w *Writer) bool {
		return slices.ContainsFunc(b.Writers, w.repeats)
	})
	slices.SortStableFunc(writers, busiestFirst)
	return Culprits{Apps: []*application{b}, Writers: writers, Births: BirthsOfWriters(writers)}
}

func busiestFirst(a, b *Writer) int { return cmp.Compare(b.Births, a.Births) }

// Published returns Topic.Creators.
func (c *Culprits) Published() *Creators {
	if len(c.Writers) == 0 {
		return nil
	}
	addresses := Distinct(c.Writers, AddressOf)
	libraries := Distinct(c.Writers, (*Writer).Library)
	return &Creators{
		Addresses:     addresses[:min(len(addresses), AddressesMax)],
		AddressCount:  len(addresses),
		MoreAddresses: incomplete(c.Writers),
		Libraries:     libraries[:min(len(libraries), SuspectsOfTopicMax)],
	}
}

// title returns Topic.Application. everyone lists all observed clients, also those of other topics.
func (c *Culprits) title(everyone []*Writer) string {
	if len(c.Apps) <= phrase.PlacesNamed {
		var titles []string
		for _, b := range c.Apps {
			titles = append(titles, b.title(everyone))
		}
		return strings.Join(titles, "; ")
	}
	var names []string
	for _, b := range c.Apps {
		names = append(names, b.Name)
	}
	if where := whereWords(c.Writers); where != "" {
		return fmt.Sprintf("%s (%s)", withLibraries(where, c.Writers), phrase.ShortList(names))
	}
	return phrase.ShortList(names)
}

// title returns the application's name, with whatever tells it apart from other clients of that name.
func (b *application) title(everyone []*Writer) string {
	namesakes := b.namesakes(everyone)
	where := whereWords(b.Writers)
	switch {
	case b.What == AddressSet, b.What == "address" && len(namesakes) > 0:
		return withLibraries(where, b.Writers)
	case b.What == "address":
		return b.Name
	}
	title := b.Name
	principals := Distinct(b.Writers, PrincipalOf)
	otherUser := func(w *Writer) bool { return !slices.Contains(principals, w.Principal) }
	if b.What == ClientID && len(principals) > 0 && slices.ContainsFunc(namesakes, otherUser) {
		title += " as " + phrase.ShortList(principals)
	}
	if where != "" && (len(namesakes) > 0 || where == calc.Only(Distinct(b.Writers, AddressOf))) {
		title += " at " + where
	}
	return title
}

// Described returns a noun phrase for the application, for a sentence that has no topic to tell it apart by.
func (b *application) Described(everyone []*Writer) string {
	shared := len(b.namesakes(everyone)) > 0
	libraries := librariesOf(b.Writers)
	switch {
	case len(libraries) > 0 && (b.What == AddressSet || (b.What == "address" && shared)):
		return label(b.What, b.Name) + " with " + phrase.ShortList(libraries)
	case shared:
		return label(b.What, b.title(everyone))
	}
	return label(b.What, b.Name)
}

// namesakes returns the clients that have the application's name, but do not belong to it.
func (b *application) namesakes(everyone []*Writer) []*Writer {
	own := CulpritsIn(b).Writers
	return slices.DeleteFunc(slices.Clone(everyone), func(w *Writer) bool {
		return !b.sharesName(w) || slices.ContainsFunc(own, w.MayBe)
	})
}

// sharesName reports whether the application's name also fits the client w.
func (b *application) sharesName(w *Writer) bool {
	switch b.What {
	case ClientID:
		return w.Folded == b.Writers[0].Folded
	case "principal":
		return w.Principal == b.Name
	case "address":
		return w.Address == b.Name && w.inits+w.produces > 0
	}
	return false
}

// whereWords describes the addresses of writers: "10.0.0.7", "10.0.0.7 and 10.0.0.9", or "24 addresses in 10.2.0.0/27".
// It returns "" if none is known.
func whereWords(writers []*Writer) string {
	addresses := Distinct(writers, AddressOf)
	more := incomplete(writers)
	if len(addresses) == 0 || (len(addresses) <= phrase.PlacesNamed && !more) {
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
func withLibraries(description string, writers []*Writer) string {
	libraries := librariesOf(writers)
	if len(libraries) == 0 {
		return description
	}
	return description + ", " + phrase.ShortList(libraries)
}

// librariesOf returns the libraries that writers reported, or else those that their default client ids reveal.
func librariesOf(writers []*Writer) []string {
	if reported := Distinct(writers, (*Writer).Library); len(reported) > 0 {
		return reported
	}
	return Distinct(writers, func(w *Writer) string { return clients.DefaultOf(w.ID) })
}

// incomplete reports whether the evidence dropped the addresses of some clients like writers.
func incomplete(writers []*Writer) bool {
	return slices.ContainsFunc(writers, func(w *Writer) bool { return w.omitted > 0 || w.cutOff })
}

// markCutOff marks the writers from Ottla's registry if it listed as many clients as a scan requests.
func markCutOff(writers []*Writer, seen []evidence.Attribution) {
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
		w.cutOff = slices.ContainsFunc(w.from, fromRegistry) && w.Address == last.Address && w.ID == last.ClientID
	}
}

// Label returns the suspect's kind of name and its name, such as "client id mailer".
func (s *Suspect) Label() string { return label(s.What, s.Name) }

func label(what, name string) string {
	if what == AddressSet {
		return "application at " + name
	}
	return what + " " + name
}

// ApplicationName returns a short name for the first of a leak's suspects, or "" if that is only a guess.
func ApplicationName(seen []evidence.Attribution, who []Suspect) string {
	if len(who) == 0 || !who[0].Identifies() || who[0].Confidence == evidence.Possible {
		return ""
	}
	w := &who[0]
	if w.Source == evidence.SourceTransactions {
		prefix, _, _ := strings.Cut(w.Name, "#")
		return "transactional ids " + prefix
	}
	if w.App != nil {
		c := CulpritsOf(who)
		return c.title(WritersOf(seen, ""))
	}
	return w.Name
}

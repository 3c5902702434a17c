// Package suspect identifies the applications that create producers, from logs, metrics and record headers.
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

const (
	// If an application has at least idsMany similar client ids, such as job-1 and job-2, each id counts as one new
	// producer. Fewer ids may belong to a fixed set of instances.
	idsMany = 50
	// A client with fewer than birthsFew new producers may simply have just started.
	birthsFew = 3
	// RestartIDsMax is more producer ids than the restart of an application takes.
	RestartIDsMax = 1_000
	// birthsOfProduces is the minimum ratio of new producers to Produce requests for a client to count as leaking.
	birthsOfProduces = 0.05
	// clientQuotasMax is the maximum number of request quotas for one application that specify a client id.
	clientQuotasMax = 8
)

// Suspect is an application that may be the leak, and what speaks for it.
type Suspect struct {
	// What is the kind of name, such as "principal", "client id", "address", "transactional id", "header keys",
	// "schema" or "client library". For "addresses", the name describes several; the topic's creators lists them.
	What       string              `json:"what"`
	Name       string              `json:"name"`
	Confidence evidence.Confidence `json:"confidence"`
	Source     string              `json:"source"`
	Why        string              `json:"why"`

	App *application `json:"-"` // nil unless its clients were observed
}

// application sums up the clients that share a name and keep creating producers, over all brokers and addresses.
type application struct {
	activity
	What, Name string
	Writers    []*Writer
	part       float64 // its share of all new producers that were seen
	Direct     bool    // it was seen writing to the topic under investigation
	// waiting is set if births is only the number of requests that the application sent right after connecting. That
	// estimate is used if no client at all was seen writing, which happens when a broker's heap is so full that the
	// broker no longer responds.
	waiting bool
	ranking []*application // all applications that leak, including this one; set by Applications
}

// Values of Suspect.What.
const (
	ClientID   = "client id"
	AddressSet = "addresses" // several addresses whose clients have no better name
)

// nameKinds lists the kinds of names that identify an application, the most reliable first.
var nameKinds = []string{ClientID, "principal", AddressSet, "address", "client library"}

// applicationsOf groups the writers that keep creating producers into applications, by their most reliable name.
func applicationsOf(writers []*Writer) (out []*application) {
	// keys keeps the order of the writers, which the map would lose.
	var keys []nameKey
	peers := map[nameKey][]*Writer{}
	for _, w := range writers {
		key := keyOf(w)
		if key.what == "" {
			continue
		}
		if peers[key] == nil {
			keys = append(keys, key)
		}
		peers[key] = append(peers[key], w)
	}
	total := max(BirthsOfWriters(writers), 1)
	for _, key := range keys {
		creators := creatorsAmong(peers[key])
		sets := [][]*Writer{creators}
		if key.what == "address" {
			sets = splitByTopic(creators)
		}
		for _, set := range sets {
			if len(set) > 0 {
				out = append(out, newApplication(key.what, set, total))
			}
		}
	}
	return out
}

// A nameKey is equal for the instances of one application.
type nameKey struct{ what, name, library string }

// keyOf returns the most reliable name for finding and throttling a client: an explicit client id, else the principal,
// else the address, else the library. An address identifies only one instance, so clients without a better name are
// grouped by their library.
func keyOf(w *Writer) nameKey {
	isSumOfAddresses := w.omitted > 0 && w.ID+w.Principal+w.Software != ""
	switch {
	case w.OwnID() != "":
		return nameKey{what: ClientID, name: w.Folded}
	case PrincipalOf(w) != "":
		return nameKey{what: "principal", name: clients.Fold(w.Principal)}
	case w.Address != "", isSumOfAddresses:
		return nameKey{what: "address", name: clients.DefaultOf(w.ID), library: w.Library()}
	case w.Software != "":
		return nameKey{what: "client library", name: w.Software}
	case w.ID != "":
		return nameKey{what: "client library", name: clients.DefaultOf(w.ID)}
	}
	return nameKey{}
}

// splitByTopic separates clients that have only their library in common, where their topics tell them apart.
func splitByTopic(creators []*Writer) (sets [][]*Writer) {
	// A client that creates many producers without a visible write leaks into a topic of another broker.
	elsewhere := func(w *Writer) bool { return w.topic == "" && !w.direct && w.Births >= usedOnceEach }
	topicOf := func(w *Writer) string { return w.topic }
	topics := Distinct(creators, topicOf)
	switch {
	case slices.ContainsFunc(creators, func(w *Writer) bool { return w.direct }):
		local := slices.DeleteFunc(slices.Clone(creators), elsewhere)
		remote := slices.DeleteFunc(creators, func(w *Writer) bool { return !elsewhere(w) })
		return [][]*Writer{local, remote}
	case len(topics) < 2:
		return [][]*Writer{creators}
	}
	for _, topic := range append(topics, "") {
		sets = append(sets, slices.DeleteFunc(slices.Clone(creators), func(w *Writer) bool { return w.topic != topic }))
	}
	return sets
}

// newApplication sums up writers that have the same nameKey. total is the number of all new producers that were seen.
func newApplication(what string, writers []*Writer, total float64) *application {
	b := &application{What: what, Writers: writers}
	for _, w := range writers {
		b.clientIDs += w.clientIDs
		b.inits += w.inits
		b.early += w.early
		b.produces += w.produces
		b.connections += w.connections
		b.Births += w.Births
		b.Direct = b.Direct || w.direct
	}
	b.part = b.Births / total
	first := writers[0]
	family := calc.Only(Distinct(writers, func(w *Writer) string { return clients.Family(w.ID) }))
	// The name is exact if all writers share it, and otherwise their common pattern.
	switch what {
	case ClientID:
		b.Name = cmp.Or(calc.Only(Distinct(writers, (*Writer).OwnID)), family, first.Folded)
	case "principal":
		b.Name = cmp.Or(calc.Only(Distinct(writers, PrincipalOf)), clients.Fold(first.Principal))
	case "address":
		b.Name = whereWords(writers)
		if b.Name == "" {
			b.What = "client library"
			b.Name = cmp.Or(first.Software, clients.DefaultOf(first.ID), "unknown")
		} else if b.Name != first.Address {
			b.What = AddressSet
		}
	default:
		b.Name = keyOf(first).name
	}
	return b
}

// repeats reports whether most of the application's producers are those of others, as seen by another source.
func (b *application) repeats(others []*application) bool {
	repeated := slices.DeleteFunc(slices.Clone(b.Writers), func(w *Writer) bool {
		return !slices.ContainsFunc(others, func(o *application) bool {
			return o != b && slices.ContainsFunc(o.Writers, w.repeats)
		})
	})
	return 2*BirthsOfWriters(repeated) > b.Births
}

// startedOnce reports whether the application is merely a set of addresses that each created a producer or two.
func (b *application) startedOnce() bool {
	return b.What == AddressSet && b.Births < birthsFew*float64(len(b.Writers))
}

// restarted reports whether a rolling restart explains the application's new producers: they are the smaller part of
// all, and each instance created only one or two, which it then kept using.
func (b *application) restarted() bool {
	recreates := func(w *Writer) bool {
		return w.Births >= birthsFew*float64(max(w.omitted, 1)) || clients.IsSubtask(w.ID)
	}
	return b.part < 0.5 && b.inits < RestartIDsMax && float64(b.produces) > 2*b.Births &&
		!slices.ContainsFunc(b.Writers, recreates)
}

// leaks reports whether the application keeps creating producers, as opposed to having just started.
func (b *application) leaks() bool {
	if b.waiting {
		return b.part >= 0.5
	}
	writesLittle := b.Births >= birthsOfProduces*float64(b.produces)
	return b.Births > 0 && ((b.Direct && b.part >= 0.5) || writesLittle)
}

func (b *application) confidence() evidence.Confidence {
	switch {
	case b.Births < birthsFew, b.waiting, b.restarted(), b.startedOnce() && b.Births < usedOnceEach:
		return evidence.Possible
	case b.Direct && b.part >= 0.5:
		return evidence.Confirmed
	case b.Direct || b.part >= 0.5 || b.inits >= RestartIDsMax:
		// An application restart needs fewer than RestartIDsMax producer ids.
		return evidence.Likely
	}
	return evidence.Possible
}

// sources returns the files and endpoints that showed the application.
func (b *application) sources() (from []string) {
	for _, w := range b.Writers {
		for _, name := range w.from {
			from = calc.AppendUnique(from, name)
		}
	}
	return from
}

// why describes the application's observed activity.
func (b *application) why() string {
	library := ""
	ids := ""
	for _, w := range b.Writers {
		if name := clients.DefaultOf(w.ID); name != "" {
			library = name
			ids = clients.Family(w.ID)
		}
	}
	var did []string
	if b.inits > 0 {
		did = append(did, "requested "+phrase.Plural(float64(b.inits), "producer id", "producer ids"))
	}
	if b.produces > 0 {
		did = append(did, "produced "+phrase.Plural(float64(b.produces), "time", "times"))
	}
	if b.early > 0 {
		did = append(did, "sent "+phrase.Plural(float64(b.early), "request", "requests")+" right after connecting")
	}
	if b.clientIDs >= idsMany || (b.clientIDs > 1 && library != "") {
		did = append(did, fmt.Sprintf("used %s client ids", phrase.Exact(float64(b.clientIDs))))
	}
	if b.connections > 0 {
		did = append(did, "held "+phrase.Plural(float64(b.connections), "connection", "connections"))
	}
	s := phrase.List(did)
	switch {
	case b.waiting:
		s += fmt.Sprintf(" (%s of all such requests; no client managed to write)", phrase.Percent(b.part))
	case b.Births > 0:
		s += fmt.Sprintf(" (%s of all new producers seen)", phrase.Percent(b.part))
	}
	for _, w := range []struct {
		before, what string
		names        []string
	}{
		{"from", "address", Distinct(b.Writers, AddressOf)},
		{"as", "principal", Distinct(b.Writers, func(w *Writer) string { return w.Principal })},
		{"with", "client library", Distinct(b.Writers, SoftwareOf)},
	} {
		if len(w.names) > 0 && w.what != b.What {
			s += ", " + w.before + " " + phrase.ShortList(w.names)
		}
	}
	s += "; found in " + phrase.ShortList(b.sources())
	if library != "" {
		s += fmt.Sprintf(". Its client id %s is the default of the %s, so a quota on that id would also affect other applications", ids, library)
	}
	return s
}

// source returns the first evidence source other than logs that showed the application, or else SourceLogs.
func (b *application) source() string {
	for _, from := range b.sources() {
		for _, source := range []string{evidence.SourceMetrics, evidence.SourceHeapDump, evidence.SourceRegistry} {
			if strings.HasPrefix(from, source) {
				return source
			}
		}
	}
	return evidence.SourceLogs
}

// Applications returns the applications that keep creating producers, or that hold most of the connections, which
// suggests that they never close their producers. Those that created the most come first. An empty topic means all
// topics.
func Applications(seen []evidence.Attribution, topic string) []Suspect {
	writers := WritersOf(seen, topic)
	waiting := !slices.ContainsFunc(writers, func(w *Writer) bool { return w.Births > 0 || w.produces > 0 })
	connections := int64(0)
	for _, w := range writers {
		connections += w.connections
		if waiting {
			w.Births = float64(w.early)
		}
	}
	all := applicationsOf(writers)
	most := 0.0
	for _, b := range all {
		b.waiting = waiting && b.Births > 0
		most = max(most, b.Births)
	}
	// One application may appear under several names, because some evidence sources lack the client id. Among the
	// busiest applications, rank the most reliable kind of name first.
	rank := func(b *application) int {
		if b.Births < most/2 {
			return len(nameKinds)
		}
		return slices.Index(nameKinds, b.What)
	}
	slices.SortStableFunc(all, func(a, b *application) int {
		return cmp.Or(rank(a)-rank(b), cmp.Compare(b.Births, a.Births))
	})
	all = slices.DeleteFunc(all, func(b *application) bool {
		crowd := b.connections >= idsMany && 2*b.connections > connections
		return !b.leaks() && !crowd
	})
	var out []Suspect
	for _, b := range all {
		b.ranking = all
		out = append(out, Suspect{
			What:       b.What,
			Name:       b.Name,
			Confidence: b.confidence(),
			Source:     b.source(),
			Why:        b.why(),
			App:        b,
		})
	}
	return out
}

// usedOnceEach is the minimum number of producers per client address for usesOnce to report true. An application may
// create fewer than that during a normal startup.
const usedOnceEach = 20

// usesOnce reports whether the application creates a producer for every one or two writes. Many instances that each
// create one producer at startup do not count.
func (b *application) usesOnce() bool {
	addresses := len(Distinct(b.Writers, AddressOf))
	return addresses > 0 && b.inits >= int64(usedOnceEach*addresses) && b.produces > 0 && b.produces <= 2*b.inits
}

// LeakInLogs describes a client that requested more producer ids than a restart explains, or returns "".
func LeakInLogs(seen []evidence.Attribution) string {
	everyone := WritersOf(seen, "")
	for _, b := range applicationsOf(everyone) {
		if !b.leaks() || b.startedOnce() || (b.inits < RestartIDsMax && !b.usesOnce()) {
			continue
		}
		sentence := fmt.Sprintf("%s requested %s producer ids", b.Described(everyone), phrase.Exact(float64(b.inits)))
		if b.usesOnce() {
			sentence += fmt.Sprintf(" and wrote %s", phrase.Plural(float64(b.produces), "time", "times"))
		}
		return sentence
	}
	return ""
}

// HasStableIDs reports whether the application has a few client ids of its own that its next producers will have too.
func (b *application) HasStableIDs() bool {
	ids := Distinct(b.Writers, (*Writer).OwnID)
	changes := func(w *Writer) bool {
		return !clients.Exact(w.OwnID()) || clients.IsSubtask(w.ID) || (len(ids) > 1 && w.Births < birthsFew)
	}
	return len(ids) <= clientQuotasMax && !slices.ContainsFunc(b.Writers, changes)
}

package diagnose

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
	// If an application has at least idsMany similar client ids, such as job-1 and job-2, each id counts as one new
	// producer. Fewer ids may belong to a fixed set of instances.
	idsMany = 50
	// A client with fewer than birthsFew new producers may simply have just started.
	birthsFew = 3
	// birthsOfProduces is the minimum ratio of new producers to Produce requests for a client to count as leaking.
	birthsOfProduces = 0.05
	placesNamed      = 2 // maximum number of names in a printed list; the rest are only counted
)

// application sums up the clients that share a name and keep creating producers, over all brokers and addresses.
type application struct {
	activity
	what, name string
	writers    []*writer
	part       float64 // its share of all new producers that were seen
	direct     bool    // it was seen writing to the topic under investigation
	// waiting is set if births is only the number of requests that the application sent right after connecting. That
	// estimate is used if no client at all was seen writing, which happens when a broker's heap is so full that the
	// broker no longer responds.
	waiting bool
	ranking []*application // all applications that leak, including this one; set by Applications
}

// Values of Suspect.What.
const (
	clientID   = "client id"
	addressSet = "addresses" // several addresses whose clients have no better name
)

// nameKinds lists the kinds of names that identify an application, the most reliable first.
var nameKinds = []string{clientID, "principal", addressSet, "address", "client library"}

// applicationsOf groups the writers that keep creating producers into applications, by their most reliable name.
func applicationsOf(writers []*writer) (out []*application) {
	// keys keeps the order of the writers, which the map would lose.
	var keys []nameKey
	peers := map[nameKey][]*writer{}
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
	total := max(birthsOfWriters(writers), 1)
	for _, key := range keys {
		creators := creatorsAmong(peers[key])
		sets := [][]*writer{creators}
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
func keyOf(w *writer) nameKey {
	isSumOfAddresses := w.omitted > 0 && w.id+w.principal+w.software != ""
	switch {
	case w.ownID() != "":
		return nameKey{what: clientID, name: w.folded}
	case principalOf(w) != "":
		return nameKey{what: "principal", name: clients.Fold(w.principal)}
	case w.address != "", isSumOfAddresses:
		return nameKey{what: "address", name: clients.DefaultOf(w.id), library: w.library()}
	case w.software != "":
		return nameKey{what: "client library", name: w.software}
	case w.id != "":
		return nameKey{what: "client library", name: clients.DefaultOf(w.id)}
	}
	return nameKey{}
}

// splitByTopic separates clients that have only their library in common, where their topics tell them apart.
func splitByTopic(creators []*writer) (sets [][]*writer) {
	// A client that creates many producers without a visible write leaks into a topic of another broker.
	elsewhere := func(w *writer) bool { return w.topic == "" && !w.direct && w.births >= usedOnceEach }
	topicOf := func(w *writer) string { return w.topic }
	topics := distinct(creators, topicOf)
	switch {
	case slices.ContainsFunc(creators, func(w *writer) bool { return w.direct }):
		local := slices.DeleteFunc(slices.Clone(creators), elsewhere)
		remote := slices.DeleteFunc(creators, func(w *writer) bool { return !elsewhere(w) })
		return [][]*writer{local, remote}
	case len(topics) < 2:
		return [][]*writer{creators}
	}
	for _, topic := range append(topics, "") {
		sets = append(sets, slices.DeleteFunc(slices.Clone(creators), func(w *writer) bool { return w.topic != topic }))
	}
	return sets
}

// newApplication sums up writers that have the same nameKey. total is the number of all new producers that were seen.
func newApplication(what string, writers []*writer, total float64) *application {
	b := &application{what: what, writers: writers}
	for _, w := range writers {
		b.clientIDs += w.clientIDs
		b.inits += w.inits
		b.early += w.early
		b.produces += w.produces
		b.connections += w.connections
		b.births += w.births
		b.direct = b.direct || w.direct
	}
	b.part = b.births / total
	first := writers[0]
	family := only(distinct(writers, func(w *writer) string { return clients.Family(w.id) }))
	// The name is exact if all writers share it, and otherwise their common pattern.
	switch what {
	case clientID:
		b.name = cmp.Or(only(distinct(writers, (*writer).ownID)), family, first.folded)
	case "principal":
		b.name = cmp.Or(only(distinct(writers, principalOf)), clients.Fold(first.principal))
	case "address":
		b.name = whereWords(writers)
		if b.name == "" {
			b.what = "client library"
			b.name = cmp.Or(first.software, clients.DefaultOf(first.id), "unknown")
		} else if b.name != first.address {
			b.what = addressSet
		}
	default:
		b.name = keyOf(first).name
	}
	return b
}

// repeats reports whether most of the application's producers are those of others, as seen by another source.
func (b *application) repeats(others []*application) bool {
	repeated := slices.DeleteFunc(slices.Clone(b.writers), func(w *writer) bool {
		return !slices.ContainsFunc(others, func(o *application) bool {
			return o != b && slices.ContainsFunc(o.writers, w.repeats)
		})
	})
	return 2*birthsOfWriters(repeated) > b.births
}

// startedOnce reports whether the application is merely a set of addresses that each created a producer or two.
func (b *application) startedOnce() bool {
	return b.what == addressSet && b.births < birthsFew*float64(len(b.writers))
}

// restarted reports whether a rolling restart explains the application's new producers: they are the smaller part of
// all, and each instance created only one or two, which it then kept using.
func (b *application) restarted() bool {
	recreates := func(w *writer) bool {
		return w.births >= birthsFew*float64(max(w.omitted, 1)) || clients.IsSubtask(w.id)
	}
	return b.part < 0.5 && b.inits < youngBirths && float64(b.produces) > 2*b.births &&
		!slices.ContainsFunc(b.writers, recreates)
}

// leaks reports whether the application keeps creating producers, as opposed to having just started.
func (b *application) leaks() bool {
	if b.waiting {
		return b.part >= 0.5
	}
	writesLittle := b.births >= birthsOfProduces*float64(b.produces)
	return b.births > 0 && ((b.direct && b.part >= 0.5) || writesLittle)
}

func (b *application) confidence() Confidence {
	switch {
	case b.births < birthsFew, b.waiting, b.restarted(), b.startedOnce() && b.births < usedOnceEach:
		return Possible
	case b.direct && b.part >= 0.5:
		return Confirmed
	case b.direct || b.part >= 0.5 || b.inits >= youngBirths:
		// An application restart needs fewer than youngBirths producer ids.
		return Likely
	}
	return Possible
}

// sources returns the files and endpoints that showed the application.
func (b *application) sources() (from []string) {
	for _, w := range b.writers {
		for _, name := range w.from {
			from = appendUnique(from, name)
		}
	}
	return from
}

// why describes the application's observed activity.
func (b *application) why() string {
	library := ""
	ids := ""
	for _, w := range b.writers {
		if name := clients.DefaultOf(w.id); name != "" {
			library = name
			ids = clients.Family(w.id)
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
	case b.births > 0:
		s += fmt.Sprintf(" (%s of all new producers seen)", phrase.Percent(b.part))
	}
	for _, w := range []struct {
		before, what string
		names        []string
	}{
		{"from", "address", distinct(b.writers, addressOf)},
		{"as", "principal", distinct(b.writers, func(w *writer) string { return w.principal })},
		{"with", "client library", distinct(b.writers, softwareOf)},
	} {
		if len(w.names) > 0 && w.what != b.what {
			s += ", " + w.before + " " + shortList(w.names)
		}
	}
	s += "; found in " + shortList(b.sources())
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

func shortList(names []string) string { return namedList(names, placesNamed) }

// namedList joins up to limit names, and counts the rest.
func namedList(names []string, limit int) string {
	s := strings.Join(names[:min(len(names), limit)], ", ")
	if more := len(names) - limit; more > 0 {
		s += fmt.Sprintf(" and %d more", more)
	}
	return s
}

// Applications returns the applications that keep creating producers, or that hold most of the connections, which
// suggests that they never close their producers. Those that created the most come first. An empty topic means all
// topics.
func Applications(seen []evidence.Attribution, topic string) []Suspect {
	writers := writersOf(seen, topic)
	waiting := !slices.ContainsFunc(writers, func(w *writer) bool { return w.births > 0 || w.produces > 0 })
	connections := int64(0)
	for _, w := range writers {
		connections += w.connections
		if waiting {
			w.births = float64(w.early)
		}
	}
	all := applicationsOf(writers)
	most := 0.0
	for _, b := range all {
		b.waiting = waiting && b.births > 0
		most = max(most, b.births)
	}
	// One application may appear under several names, because some evidence sources lack the client id. Among the
	// busiest applications, rank the most reliable kind of name first.
	rank := func(b *application) int {
		if b.births < most/2 {
			return len(nameKinds)
		}
		return slices.Index(nameKinds, b.what)
	}
	slices.SortStableFunc(all, func(a, b *application) int {
		return cmp.Or(rank(a)-rank(b), cmp.Compare(b.births, a.births))
	})
	all = slices.DeleteFunc(all, func(b *application) bool {
		crowd := b.connections >= idsMany && 2*b.connections > connections
		return !b.leaks() && !crowd
	})
	var out []Suspect
	for _, b := range all {
		b.ranking = all
		out = append(out, Suspect{
			What:       b.what,
			Name:       b.name,
			Confidence: b.confidence(),
			Source:     b.source(),
			Why:        b.why(),
			app:        b,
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
	addresses := len(distinct(b.writers, addressOf))
	return addresses > 0 && b.inits >= int64(usedOnceEach*addresses) && b.produces > 0 && b.produces <= 2*b.inits
}

// logsShowLeak reports whether a client requested more producer ids than a restart explains. If so, it records that in
// h, the finding that producers are recreated (H1).
func (f *findings) logsShowLeak(h *Horseman) bool {
	everyone := writersOf(f.scan.Attributions, "")
	for _, b := range applicationsOf(everyone) {
		if !b.leaks() || b.startedOnce() || (b.inits < youngBirths && !b.usesOnce()) {
			continue
		}
		h.Status = Half
		h.Confidence = Likely
		h.Sentence = fmt.Sprintf("%s requested %s producer ids", b.described(everyone), phrase.Exact(float64(b.inits)))
		if b.usesOnce() {
			h.Sentence += fmt.Sprintf(" and wrote %s", phrase.Plural(float64(b.produces), "time", "times"))
		}
		return true
	}
	return false
}

package diagnose

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"ottla/internal/clients"
	"ottla/internal/investigate/evidence"
	"ottla/internal/phrase"
)

const (
	// idsMany is from how many client ids on that differ only in a number they are no set of instances any more, but made anew each time.
	idsMany = 50
	// birthsFew is below how many new producers a client may have begun just then.
	birthsFew = 3
	// birthsOfProduces is the least part of a leak's Produce requests that come with a new producer.
	birthsOfProduces = 0.05
	placesNamed      = 2 // addresses and the like that are named; of more there is the number
)

// application is what the clients of one name did, whichever broker and address it was seen at.
type application struct {
	what, name string
	library    string // whose default its client id is
	ids        string // that family of client ids

	clientIDs, inits, early, produces, connections int64
	// waiting are requests right after a connection, where nobody was seen to write: a broker that is full answers none, so that its
	// clients do not get as far as asking for a producer id.
	waiting int64

	addresses, principals, software, from []string
	direct                                bool // seen to write to the topic in question
}

// applicationsOf puts together who is one application, by the surest name that each has: a client id that somebody chose, else the
// principal, else the address, else the library. topic is the one in question, or empty.
func applicationsOf(seen []evidence.Attribution, topic string) []*application {
	var out []*application
	byName := map[[2]string]*application{} // by what it is known, and that name; of client ids the family
	for i := range seen {
		a := &seen[i]
		if !mayWriteTo(a, topic) {
			continue
		}
		what, name := surestName(a)
		if name == "" {
			continue
		}
		key := [2]string{what, name}
		if what == clientID {
			key[1] = clients.Family(name)
		}
		b := byName[key]
		if b == nil {
			b = &application{what: what, name: name}
			byName[key], out = b, append(out, b)
		}
		b.add(a, topic, name)
	}
	return out
}

// mayWriteTo says whether a client may be the leak of a topic, by the topics that it was seen to write to. One whose new producers were seen in
// other topics leaks there.
func mayWriteTo(a *evidence.Attribution, topic string) bool {
	if topic == "" || a.Topic == topic || a.Topic == "" && len(a.Topics) == 0 {
		return true
	}
	if i := slices.IndexFunc(a.Topics, func(t evidence.TopicUse) bool { return t.Topic == topic }); i >= 0 {
		return a.Topics[i].Matched > 0 || a.Matched == 0
	}
	return a.TopicsLeftOut && a.Matched == 0
}

func (b *application) add(a *evidence.Attribution, topic, name string) {
	if b.name != name {
		b.name = clients.Family(name)
	}
	if library := clients.DefaultOf(a.ClientID); library != "" {
		b.library, b.ids = library, clients.Family(a.ClientID)
	}
	b.clientIDs += max(a.ClientIDs, 0)
	b.inits += max(a.Inits, 0)
	b.early += max(a.Early, 0)
	b.produces += max(a.Produces, 0)
	b.connections += max(a.Connections, 0)
	b.direct = b.direct || topic != "" && (a.Topic == topic || slices.ContainsFunc(a.Topics, func(t evidence.TopicUse) bool { return t.Topic == topic }))
	for _, part := range []struct {
		to   *[]string
		name string
	}{{&b.addresses, a.Address}, {&b.principals, a.Principal}, {&b.software, a.Software}, {&b.from, a.From}} {
		if part.name != "" && !slices.Contains(*part.to, part.name) {
			*part.to = append(*part.to, part.name)
		}
	}
}

// clientID is what an application is called by where it chose one.
const clientID = "client id"

// nameKinds are the kinds of names by which an application is known, the surest first.
var nameKinds = []string{clientID, "principal", "address", "client library"}

// surestName is what an application can be found and held by. The default id of a library is no name.
func surestName(a *evidence.Attribution) (what, name string) {
	switch {
	case a.ClientID != "" && clients.DefaultOf(a.ClientID) == "":
		return clientID, a.ClientID
	case a.Principal != "" && a.Principal != "User:ANONYMOUS":
		return "principal", a.Principal
	case a.Address != "":
		return "address", a.Address
	case a.Software != "":
		return "client library", a.Software
	case a.ClientID != "":
		return "client library", clients.DefaultOf(a.ClientID)
	}
	return "", ""
}

// births is how many producers it was seen to make.
func (b *application) births() float64 {
	n := max(b.inits, b.waiting)
	if b.inits+b.produces > 0 {
		n = max(n, b.early) // who only reads, or looks after the cluster, connects too
	}
	if b.clientIDs >= idsMany {
		n = max(n, b.clientIDs)
	}
	return float64(n)
}

// leaks tells one that makes producers all the time from one that began not long ago; part is its part of all new producers that were seen.
func (b *application) leaks(part float64) bool {
	if b.waiting > 0 {
		return part >= 0.5
	}
	return b.births() > 0 && (b.direct && part >= 0.5 || b.births() >= birthsOfProduces*float64(b.produces))
}

// why is what it was seen to do, in words; part is its part of all new producers that were seen.
func (b *application) why(part float64) string {
	var did []string
	if b.inits > 0 {
		did = append(did, "asked for "+phrase.Plural(float64(b.inits), "producer id", "producer ids"))
	}
	if b.produces > 0 {
		did = append(did, "produced "+phrase.Plural(float64(b.produces), "time", "times"))
	}
	if b.early > 0 {
		did = append(did, "sent "+phrase.Plural(float64(b.early), "request", "requests")+" right after it had connected")
	}
	if b.clientIDs >= idsMany || b.clientIDs > 1 && b.library != "" {
		did = append(did, fmt.Sprintf("went by %s client ids", phrase.Exact(float64(b.clientIDs))))
	}
	if b.connections > 0 {
		did = append(did, "held "+phrase.Plural(float64(b.connections), "connection", "connections"))
	}
	s := strings.Join(did, ", ")
	if n := len(did); n > 1 {
		s = strings.Join(did[:n-1], ", ") + " and " + did[n-1]
	}
	switch {
	case b.waiting > 0:
		s += fmt.Sprintf(" (%s of all such requests there, and no client got as far as to write)", phrase.Percent(part))
	case b.births() > 0:
		s += fmt.Sprintf(" (%s of all new producers there)", phrase.Percent(part))
	}
	for _, w := range []struct {
		before, what string
		names        []string
	}{{"from", "address", b.addresses}, {"as", "principal", b.principals}, {"with", "client library", b.software}} {
		if len(w.names) > 0 && w.what != b.what {
			s += ", " + w.before + " " + some(w.names)
		}
	}
	s += "; by " + some(b.from)
	if b.library != "" {
		s += fmt.Sprintf(". Its client id %s is the default of the %s and names nobody: no quota can hold it by that", b.ids, b.library)
	}
	return s
}

// source is the name of what saw it first.
func (b *application) source() string {
	for _, from := range b.from {
		for _, source := range []string{evidence.SourceMetrics, evidence.SourceHeapDump, evidence.SourceRegistry} {
			if strings.HasPrefix(from, source) {
				return source
			}
		}
	}
	return evidence.SourceLogs
}

func some(names []string) string {
	s := strings.Join(names[:min(len(names), placesNamed)], ", ")
	if more := len(names) - placesNamed; more > 0 {
		s += fmt.Sprintf(" and %d more", more)
	}
	return s
}

// Applications are those that make producers all the time, by what was seen of clients, or that hold most of the connections, as
// one does that does not close its producers. Who made most comes first. topic is the one in question; empty: any.
func Applications(seen []evidence.Attribution, topic string) []Suspect {
	all := applicationsOf(seen, topic)
	if !slices.ContainsFunc(all, func(b *application) bool { return b.births() > 0 || b.produces > 0 }) {
		for _, b := range all {
			b.waiting = b.early
		}
	}
	total, connections := 0.0, int64(0)
	for _, b := range all {
		total += b.births()
		connections += b.connections
	}
	most := 0.0
	for _, b := range all {
		most = max(most, b.births())
	}
	// The same requests may be in several sources, of which not all know the client id: of those that made about as many, the surest name.
	slices.SortStableFunc(all, func(a, b *application) int {
		fewA, fewB := a.births() < most/2, b.births() < most/2
		switch {
		case fewA != fewB && fewA:
			return 1
		case fewA != fewB:
			return -1
		case !fewA && a.what != b.what:
			return slices.Index(nameKinds, a.what) - slices.Index(nameKinds, b.what)
		}
		return compare(int64(b.births()), int64(a.births()))
	})
	var out []Suspect
	for _, b := range all {
		part := b.births() / math.Max(total, 1)
		if crowd := b.connections >= idsMany && 2*b.connections > connections; !b.leaks(part) && !crowd {
			continue
		}
		s := Suspect{What: b.what, Name: b.name, Confidence: Possible, Source: b.source(), Why: b.why(part)}
		switch {
		case b.births() < birthsFew, b.waiting > 0:
		case b.direct && part >= 0.5:
			s.Confidence = Confirmed
		case b.direct || part >= 0.5 || b.inits >= youngBirths: // so many are no restart, whatever others make
			s.Confidence = Likely
		}
		out = append(out, s)
	}
	return out
}

// usedOnceEach is from how many producers of one address on that write once or twice each no start of an application explains them.
const usedOnceEach = 20

// usesOnce tells an application that makes a producer for each write from one that started at many addresses.
func (b *application) usesOnce() bool {
	return len(b.addresses) > 0 && b.inits >= int64(usedOnceEach*len(b.addresses)) && b.produces > 0 && b.produces <= 2*b.inits
}

// logsSayLeak is H1 where nothing but the requests of clients was seen: one of them asked for so many producer ids that no restart explains it.
func (f *findings) logsSayLeak(h *Horseman) bool {
	all, total := applicationsOf(f.scan.Attributions, ""), 0.0
	for _, b := range all {
		total += b.births()
	}
	for _, b := range all {
		if !b.leaks(b.births()/total) || b.inits < youngBirths && !b.usesOnce() {
			continue
		}
		h.Status, h.Confidence = Half, Likely
		h.Sentence = fmt.Sprintf("%s %s asked for %s producer ids", b.what, b.name, phrase.Exact(float64(b.inits)))
		if b.usesOnce() {
			h.Sentence += fmt.Sprintf(" and wrote %s", phrase.Plural(float64(b.produces), "time", "times"))
		}
		return true
	}
	return false
}

package suspect

import (
	"cmp"
	"slices"
	"strings"

	"ottla/internal/base/clients"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

// This file divides the observed clients into those that create producers and those that do not. That comes before any
// grouping by name, because healthy and leaking clients often share a client id, a principal or an address.

// activity counts what one or more clients did.
type activity struct {
	clientIDs, inits, early, produces, connections int64

	// Births is the number of producers that were seen to be created.
	Births float64
}

// A Writer is one client, summed over all brokers and files: an address with a client id, a principal and a library.
// Any of these may be unknown.
type Writer struct {
	activity
	ID, Principal, Address, Software string

	Folded  string // id without its counters and random parts
	topic   string // the topic that it wrote to, if it is known and the only one
	from    []string
	omitted int64 // it stands for this many clients whose addresses were not kept
	direct  bool  // it was seen writing to the topic under investigation
	cutOff  bool  // it ends a list that was truncated, so there may be more clients like it
}

// WritersOf returns the clients that may write to a topic. An empty topic means all topics.
func WritersOf(seen []evidence.Attribution, topic string) (out []*Writer) {
	type place struct{ address, family string }
	type identity struct {
		place
		principal, software string
	}
	byIdentity := map[identity]*Writer{}
	byPlace := map[place]*Writer{}
	// The first request of a connection precedes authentication, and the broker does not know the library yet. Add such
	// requests last, to the client that they belong to.
	for _, handshakes := range []bool{false, true} {
		for i := range seen {
			a := &seen[i]
			handshake := a.Early > 0 && a.Software == "" && a.Inits+a.Produces == 0
			if handshake != handshakes || !mayWriteTo(a, topic) {
				continue
			}
			key := identity{place{a.Address, clients.Family(a.ClientID)}, a.Principal, a.Software}
			w := byIdentity[key]
			if w == nil && handshake && OwnPrincipal(a.Principal) == "" {
				w = byPlace[key.place]
			}
			if w == nil {
				w = &Writer{
					ID:        a.ClientID,
					Principal: a.Principal,
					Address:   a.Address,
					Software:  a.Software,
					Folded:    clients.Fold(a.ClientID),
					topic:     a.Topic,
				}
				byIdentity[key] = w
				byPlace[key.place] = cmp.Or(byPlace[key.place], w)
				out = append(out, w)
			}
			if w.ID != a.ClientID {
				w.ID = key.family
			}
			w.add(a, topic)
		}
	}
	markCutOff(out, seen)
	return out
}

func (w *Writer) add(a *evidence.Attribution, topic string) {
	w.clientIDs += max(a.ClientIDs, 0)
	w.inits += max(a.Inits, 0)
	w.early += max(a.Early, 0)
	w.produces += max(a.Produces, 0)
	w.connections += max(a.Connections, 0)
	w.omitted += max(a.Omitted, 0)
	w.topic = cmp.Or(w.topic, a.Topic)
	w.direct = w.direct || (topic != "" && wroteTo(a, topic))
	w.from = calc.AppendUnique(w.from, a.From)

	births := w.inits
	if w.inits+w.produces > 0 {
		births = max(births, w.early) // The client writes, so count its requests on new connections as new producers.
	}
	if w.clientIDs >= idsMany {
		births = max(births, w.clientIDs)
	}
	w.Births = float64(births)
}

// mayWriteTo reports whether a client may cause the leak in a topic, given the topics that it was seen writing to. A
// client whose new producers were seen only in other topics is ruled out.
func mayWriteTo(a *evidence.Attribution, topic string) bool {
	if topic == "" || a.Topic == topic || (a.Topic == "" && len(a.Topics) == 0) {
		return true
	}
	if i := slices.IndexFunc(a.Topics, func(t evidence.TopicUse) bool { return t.Topic == topic }); i >= 0 {
		return a.Topics[i].Matched > 0 || a.Matched == 0
	}
	return a.TopicsLeftOut && a.Matched == 0
}

// wroteTo reports whether a client was seen writing to a topic.
func wroteTo(a *evidence.Attribution, topic string) bool {
	return a.Topic == topic || slices.ContainsFunc(a.Topics, func(t evidence.TopicUse) bool { return t.Topic == topic })
}

// creatorsAmong returns those of peers that keep creating producers. The peers have the same name.
func creatorsAmong(peers []*Writer) []*Writer {
	busiest := 0.0
	total := 0.0
	for _, w := range peers {
		total += w.Births
		if w.omitted == 0 {
			busiest = max(busiest, w.Births)
		}
	}
	return slices.DeleteFunc(slices.Clone(peers), func(w *Writer) bool {
		// Each subtask of a Flink job creates one producer for each checkpoint, so a short log may miss that of some.
		subtask := total >= birthsFew && clients.IsSubtask(w.ID)
		return !subtask && !w.creates(busiest)
	})
}

// creates reports whether a client keeps creating producers, as opposed to having started once. busiest is the largest
// number of producers that a client of the same name created.
func (w *Writer) creates(busiest float64) bool {
	writesLittle := w.Births >= birthsOfProduces*float64(w.produces)
	switch {
	case w.connections >= idsMany: // It may never close its producers.
		return true
	case w.Births == 0:
		return false
	case w.omitted > 0:
		return writesLittle || w.Births >= birthsFew*float64(w.omitted)
	case w.Births >= usedOnceEach:
		return true
	case w.Births >= birthsFew && w.Births >= busiest/4:
		return true
	case busiest >= usedOnceEach:
		// Next to a much busier client, a few producers look like a startup, unless each was used only once.
		return w.produces > 0 && float64(w.produces) <= 2*w.Births
	}
	return writesLittle
}

// MayBe reports whether two observations may be of one client, because none of the names that both have differs.
func (w *Writer) MayBe(other *Writer) bool {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	if (w.omitted > 0) != (other.omitted > 0) {
		return false // A sum of omitted clients contains none that is listed.
	}
	return !differ(w.Address, other.Address) && !differ(w.Folded, other.Folded) &&
		!differ(OwnPrincipal(w.Principal), OwnPrincipal(other.Principal)) && !differ(w.Library(), other.Library())
}

// repeats reports whether w is probably the client other again, as seen by a source that lacks its client id or its
// address. An authorizer log lacks the former, and metrics lack the latter.
func (w *Writer) repeats(other *Writer) bool {
	lacksID := w.ID == "" && other.ID != "" && w.Address != "" && other.Address != ""
	lacksAddress := w.Address == "" && w.omitted == 0 && other.Address != "" && w.ID != "" && other.ID != ""
	return (lacksID || lacksAddress) && w.MayBe(other)
}

// Library returns the name of the client's software without its version, or "" if the client did not report it.
func (w *Writer) Library() string {
	name, _, _ := strings.Cut(w.Software, " ")
	return name
}

// OwnID returns the client id, unless it is a library's default.
func (w *Writer) OwnID() string {
	if clients.DefaultOf(w.ID) != "" {
		return ""
	}
	return w.ID
}

// OwnPrincipal returns principal if it identifies a single user, and otherwise "".
func OwnPrincipal(principal string) string {
	if slices.Contains(SharedPrincipals, principal) {
		return ""
	}
	return principal
}

// Distinct returns the distinct values of a field of writers, in order, without the empty one.
func Distinct(writers []*Writer, field func(*Writer) string) (out []string) {
	seen := map[string]bool{"": true}
	for _, w := range writers {
		if value := field(w); !seen[value] {
			seen[value] = true
			out = append(out, value)
		}
	}
	return out
}

func AddressOf(w *Writer) string   { return w.Address }
func PrincipalOf(w *Writer) string { return OwnPrincipal(w.Principal) }
func SoftwareOf(w *Writer) string  { return w.Software }

func BirthsOfWriters(writers []*Writer) (sum float64) {
	for _, w := range writers {
		sum += w.Births
	}
	return sum
}

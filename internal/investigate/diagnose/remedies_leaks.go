package diagnose

import (
	"cmp"
	"slices"

	"ottla/internal/clients"
	"ottla/internal/investigate/evidence"
)

// leaker is one leak as remedies see it. Every remedy takes its names and its savings from the same leaker, so that
// they cannot concern different leaks.
type leaker struct {
	suspectApp
	name        string        // the topic, or else the application or the kind
	application string        // empty if unknown
	prefix      string        // common prefix of its transactional ids or groups, if it has no topic
	kind        evidence.Kind // the kind of state that the application leaks
	topic       *Topic        // nil if no topic is known
	parts       []HeapPart
	share       float64 // of the heap that all leaks take
	stopped     bool
}

// suspectApp holds the names by which a quota or an ACL can select an application.
type suspectApp struct {
	principal, client, address, library string
}

// unsure reports whether the topic may be healthy.
func (l *leaker) unsure() bool { return l.topic != nil && l.topic.Maybe }

// findLeaks returns the leaks of the verdict, the largest first.
func (t *treatment) findLeaks() (out []leaker) {
	sure := slices.ContainsFunc(t.v.Suspects, func(c Topic) bool { return !c.Maybe && !c.Minor })
	for i := range t.v.Suspects {
		c := &t.v.Suspects[i]
		if c.Minor || c.Maybe && sure {
			continue
		}
		l := leaker{
			suspectApp: t.suspectAppOf(c.Name, c.Who), name: c.Name, application: c.Application, kind: evidence.ProducerEntries,
			topic: c, parts: c.Parts, stopped: c.Pace.Activity == Stopped, share: c.HeapShare,
		}
		if c.Transactional {
			l.kind = evidence.TransactionalIDs
		}
		out = append(out, l)
	}
	// Unless they are ruled out, producer entries may have killed a broker that also had a leak of another kind.
	possible := t.died() && t.v.Level == Storm && statusOf(t.v.Horsemen, "H1") == NotChecked
	if len(out) == 0 && (possible || t.present("H1") && (len(t.v.Suspects) == 0 || t.v.Level != Healthy) || t.filled()) {
		out = t.leaksWithoutTopic()
	}
	for _, o := range t.v.Leftovers {
		if o.Unattributed {
			out = append(out, leaker{
				name: string(o.Kind), prefix: o.Prefix, kind: o.Kind, parts: []HeapPart{t.onHeap(o.Kind)},
				stopped: o.Stopped(), share: o.HeapShare,
			})
		}
	}
	if len(out) == 0 && t.present("H4b") {
		out = append(out, leaker{name: string(evidence.TransactionalIDs), kind: evidence.TransactionalIDs})
	}
	slices.SortStableFunc(out, func(a, b leaker) int { return cmp.Compare(b.share, a.share) })
	return out
}

// leaksWithoutTopic returns a leak for each application identified from its requests, or else one anonymous leak.
func (t *treatment) leaksWithoutTopic() (out []leaker) {
	apps := Applications(t.s.Attributions, "")
	for i := range apps {
		if a := &apps[i]; a.Confidence != Possible && a.identifies() && len(out) < SuspectsMax {
			name := a.What + " " + a.Name
			out = append(out, leaker{suspectApp: t.suspectAppOf("", apps[i:i+1]), name: name, application: name, kind: evidence.ProducerEntries})
		}
	}
	if len(out) == 0 {
		out = []leaker{{suspectApp: t.suspectAppOf("", apps), name: "producers", kind: evidence.ProducerEntries}}
	}
	return out
}

// running returns the leaks that have not been seen to stop.
func (t *treatment) running() []leaker {
	return slices.DeleteFunc(slices.Clone(t.leaks), func(l leaker) bool { return l.stopped })
}

// leaking returns the names of the leaks that leave a kind of state on the heap.
func (t *treatment) leaking(kind evidence.Kind) (names []string) {
	for i := range t.leaks {
		if l := &t.leaks[i]; l.kind == kind || kind == evidence.ProducerEntries && l.topic != nil {
			names = append(names, l.name)
		}
	}
	return names
}

// suspectAppOf returns all known names of the first suspect that is at least likely. If the ACLs let only one principal
// write, it is merged with the next suspect. Any further suspect is a different application, and a quota on the user of
// one and the client id of another would match no client.
func (t *treatment) suspectAppOf(topic string, who []Suspect) (c suspectApp) {
	done := false
	for _, w := range who {
		switch {
		case w.What == "client library":
			c.library = cmp.Or(c.library, w.Name)
			continue
		case done, w.Confidence != Likely && w.Confidence != Confirmed:
			continue
		case w.What == clientID && clients.DefaultOf(w.Name) == "": // a library's default id is shared by others
			c.client = w.Name
		case w.What == "principal":
			c.principal = cmp.Or(c.principal, w.Name)
		case w.What == "address":
			c.address = w.Name
		default:
			continue
		}
		done = w.Source != evidence.SourceACLs
		for _, b := range applicationsOf(t.s.Attributions, topic) {
			if b.what == w.What && b.name == w.Name {
				c.principal, c.address = cmp.Or(c.principal, only(b.principals)), cmp.Or(c.address, only(b.addresses))
				c.library = cmp.Or(c.library, only(b.software))
			}
		}
	}
	if slices.Contains(sharedPrincipals, c.principal) {
		c.principal = ""
	}
	return c
}

// only returns the name if there is exactly one, and "" otherwise. A quota on one of several would miss the others.
func only(names []string) string {
	if len(names) != 1 {
		return ""
	}
	return names[0]
}

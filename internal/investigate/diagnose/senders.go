package diagnose

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ottla/internal/clients"
	"ottla/internal/investigate/evidence"
	"ottla/internal/phrase"
)

// senderPart is from which part of the new producers on a name in their records is taken for a leak's, and not for that of an application which
// has just started.
const senderPart = 0.2

// sender is one application as the records of new producers name it.
type sender struct {
	evidence.Sender
	headers []string // that have this name; they are one source, as one application wrote them all
	newborn int64    // producers whose records were read
}

// senders are those of a topic, each once.
func (f *findings) senders(topic string) []*sender {
	var out []*sender
	for i := range f.scan.Fingerprints {
		p := &f.scan.Fingerprints[i]
		if p.Topic != topic || p.Newborn <= 0 {
			continue
		}
		for _, s := range p.Senders {
			same := slices.IndexFunc(out, func(o *sender) bool {
				return o.Name == s.Name || o.Kind == s.Kind && s.Kind != evidence.SenderClass && clients.SameApplication(o.Name, s.Name)
			})
			if same < 0 {
				out = append(out, &sender{s, []string{s.Header}, p.Newborn})
			} else if o := out[same]; !slices.Contains(o.headers, s.Header) {
				o.headers = append(o.headers, s.Header)
			}
		}
	}
	return out
}

// bySender: records of the leaked producers name who sent them, which is one direct source. rules are those who may write to the topic.
func (f *findings) bySender(t *topicFacts, r *readers, rules []Suspect) []Suspect {
	var out []Suspect
	for _, s := range f.senders(t.name) {
		w := Suspect{What: string(s.Kind), Name: s.Name, Confidence: Possible, Source: evidence.SourceFingerprint}
		w.Why = fmt.Sprintf("header %s in the records of %s of %s that were read", some(s.headers), phrase.Exact(float64(s.Producers)), phrase.Plural(float64(s.newborn), "new producer", "new producers"))
		switch s.Kind {
		case evidence.SenderClass:
			w.Why += "; the package of the class is the application's, or a library's that it shares"
			out = append(out, w)
			continue
		case evidence.SenderUpstream:
			w.What = string(evidence.SenderApplication)
			w.Why += "; it is passed on from service to service, so this may be one that the application was called by"
		default:
			if float64(s.Producers) >= senderPart*float64(s.newborn) {
				w.Confidence = Likely
			}
		}
		if also := f.alsoWrites(t, s.Name, rules); also != "" {
			w.Why += also
			if w.Confidence == Likely {
				w.Confidence = Confirmed
			}
		}
		w.Why += r.called(s.Name)
		out = append(out, w)
	}
	return out
}

// alsoWrites says which other source knows a writer of the same name.
func (f *findings) alsoWrites(t *topicFacts, name string, rules []Suspect) string {
	for _, rule := range rules {
		if clients.SameApplication(rule.Name, name) {
			return fmt.Sprintf("; the principal %s may write here (%s)", rule.Name, rule.Source)
		}
	}
	for i := range f.scan.Attributions {
		a := &f.scan.Attributions[i]
		if !mayWriteTo(a, t.name) {
			continue
		}
		for _, known := range [][2]string{{clientID, a.ClientID}, {"principal", a.Principal}} {
			if clients.DefaultOf(known[1]) == "" && clients.SameApplication(known[1], name) {
				return fmt.Sprintf("; a client with the %s %s writes (%s)", known[0], known[1], a.From)
			}
		}
	}
	return ""
}

// readers are the members of consumer groups, by what they have in common with who leaks.
type readers struct {
	members []evidence.GroupMember
	byName  map[string][]int // indexes of members, by clients.Applications
	address map[string][]int
}

func newReaders(seen *evidence.GroupsSeen) *readers {
	r := &readers{byName: map[string][]int{}, address: map[string][]int{}}
	if seen == nil {
		return r
	}
	r.members = seen.Members
	for i := range r.members {
		m := &r.members[i]
		names := clients.Applications(m.Group)
		for _, name := range clients.Applications(m.ClientID) {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
		for _, name := range names {
			r.byName[name] = append(r.byName[name], i)
		}
		r.address[m.Address] = append(r.address[m.Address], i)
	}
	return r
}

// called says where consumers of an application's name are. That it reads is no evidence that it leaks: it is where to find it.
func (r *readers) called(name string) string {
	var groups, addresses []string
	for _, known := range clients.Applications(name) {
		for _, i := range r.byName[known] {
			groups, addresses = with(groups, r.members[i].Group), with(addresses, r.members[i].Address)
		}
	}
	if len(groups) == 0 || len(addresses) == 0 {
		return ""
	}
	return fmt.Sprintf("; consumers of the group %s run at %s", some(groups), some(addresses))
}

// at names the consumers at an address. An address of many groups is that of a gateway or a shared machine, and links nobody.
func (r *readers) at(address string) string {
	var groups []string
	for _, i := range r.address[address] {
		groups = with(groups, r.members[i].Group)
	}
	if len(groups) == 0 || len(groups) > placesNamed {
		return ""
	}
	return "; consumers of the group " + some(groups) + " run at the same address"
}

// ofStreams: Kafka Streams calls the topics that it keeps for itself by its application's id, which is its group too, and nobody else writes there.
func (r *readers) ofStreams(topic string) []Suspect {
	if !strings.HasSuffix(topic, "-changelog") && !strings.HasSuffix(topic, "-repartition") {
		return nil
	}
	group := ""
	for i := range r.members {
		m := &r.members[i]
		if len(m.Group) > len(group) && strings.HasPrefix(topic, m.Group+"-") && strings.Contains(m.ClientID, "-StreamThread-") {
			group = m.Group // the longest: topics of orders-eu begin like those of orders, too
		}
	}
	if group == "" {
		return nil
	}
	return []Suspect{{
		What: string(evidence.SenderGroup), Name: group, Confidence: Likely, Source: evidence.SourceGroups,
		Why: "an application of Kafka Streams with this id, by whose name it calls topics of its own" + r.called(group),
	}}
}

// with adds what is not there yet.
func with(names []string, name string) []string {
	if name == "" || slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

// names says whether this is who it is, and not only what it looks like. The principal of all who do not log in is nobody.
func (s *Suspect) names() bool {
	return !slices.Contains(anybody, s.Name) && slices.Contains([]string{
		string(evidence.SenderApplication), string(evidence.SenderConnector), string(evidence.SenderGroup), clientID, "principal", "address", "transactional id",
	}, s.What)
}

// anybody are the principals that are no single user.
var anybody = []string{"User:*", "User:ANONYMOUS"}

// traceHeaders have a trace id and no name, in lower case.
var traceHeaders = []string{"traceparent", "b3", "x-b3-traceid", "uber-trace-id", "x-datadog-trace-id", "sentry-trace", "elasticapmtraceparent", "newrelic", "x-amzn-trace-id", "x_instana_t"}

// traceHeader is the header with a trace id that records of a topic have; empty if they have none.
func (f *findings) traceHeader(topic string) string {
	for i := range f.scan.Fingerprints {
		p := &f.scan.Fingerprints[i]
		for _, key := range slices.Sorted(maps.Keys(p.HeaderKeys)) {
			if p.Topic == topic && slices.Contains(traceHeaders, strings.ToLower(key)) {
				return key
			}
		}
	}
	return ""
}

// clientsLacked is what is not known of the leaks' clients without the logs, or with a part of them; empty if the other sources have told it.
func (f *findings) clientsLacked(logs evidence.State) string {
	named, clientsKnown := 0, 0
	for _, t := range f.ranked {
		who := f.who(t)
		sure := func(w Suspect) bool { return w.names() && w.Confidence != Possible }
		if slices.ContainsFunc(who, sure) {
			named++
		}
		if slices.ContainsFunc(who, func(w Suspect) bool { return sure(w) && (w.What == clientID || w.What == "address") }) {
			clientsKnown++
		}
	}
	switch all := len(f.ranked); {
	case all == 0 || named == 0:
		return "client ids and addresses of the producers are not known"
	case clientsKnown == all && logs == evidence.Skipped:
		return ""
	case clientsKnown == all:
		return "clients that only the rest of the logs names are not known"
	case named == all:
		return "applications are named, but not the client ids and addresses of their producers"
	}
	return "client ids and addresses of some producers are not known"
}

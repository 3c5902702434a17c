package suspect

import (
	"fmt"
	"slices"
	"strings"

	"ottla/internal/base/clients"
	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

// An application is a likely suspect if its name is in the record headers of at least the fraction senderPart of the
// new producers. A rarer name may belong to an application that has just started.
const senderPart = 0.2

// sender is an application that is named in the record headers of new producers.
type sender struct {
	evidence.Sender
	// headers lists the keys of the record headers that contain the application's name. Several headers are no stronger
	// evidence than one, because the same application wrote them all.
	headers []string
	newborn int64 // number of new producers whose records were read
}

// senders returns the distinct applications named in the record headers of a topic's new producers.
func senders(scan *evidence.Scan, topic string) []*sender {
	var out []*sender
	for i := range scan.Fingerprints {
		p := &scan.Fingerprints[i]
		if p.Topic != topic || p.Newborn <= 0 {
			continue
		}
		for _, s := range p.Senders {
			// Class names must be equal. Other names of one kind may be spelled differently.
			same := slices.IndexFunc(out, func(o *sender) bool {
				return o.Name == s.Name ||
					(o.Kind == s.Kind && s.Kind != evidence.SenderClass && clients.SameApplication(o.Name, s.Name))
			})
			if same < 0 {
				out = append(out, &sender{Sender: s, headers: []string{s.Header}, newborn: p.Newborn})
			} else if o := out[same]; !slices.Contains(o.headers, s.Header) {
				o.headers = append(o.headers, s.Header)
			}
		}
	}
	return out
}

// BySender returns the suspects named in the record headers of the leaked producers. A suspect is confirmed only if
// other evidence agrees. The parameter rules lists the principals that the ACLs allow to write to the topic.
func BySender(scan *evidence.Scan, topic string, r *ConsumerIndex, rules []Suspect) []Suspect {
	var out []Suspect
	for _, s := range senders(scan, topic) {
		w := Suspect{
			What:       string(s.Kind),
			Name:       s.Name,
			Confidence: evidence.Possible,
			Source:     evidence.SourceFingerprint,
		}
		w.Why = fmt.Sprintf("named in the header %s by %s of %s sampled",
			phrase.ShortList(s.headers), phrase.Exact(float64(s.Producers)),
			phrase.Plural(float64(s.newborn), "new producer", "new producers"))
		switch s.Kind {
		case evidence.SenderClass:
			w.Why += "; the class's package belongs to the application or to a shared library"
			out = append(out, w)
			continue
		case evidence.SenderUpstream:
			w.What = string(evidence.SenderApplication)
			w.Why += "; this header is passed on between services, so it may identify an upstream caller"
		default:
			if float64(s.Producers) >= senderPart*float64(s.newborn) {
				w.Confidence = evidence.Likely
			}
		}
		// An upstream or a rare name remains only possible, even if other evidence agrees.
		if also := alsoWrites(scan, topic, s.Name, rules); also != "" {
			w.Why += also
			if w.Confidence == evidence.Likely {
				w.Confidence = evidence.Confirmed
			}
		}
		w.Why += r.Locate(s.Name)
		out = append(out, w)
	}
	return out
}

// alsoWrites looks for the named application among the principals allowed to write to the topic, and among the observed
// clients. It returns text to append to Suspect.Why, or "" if there is no match.
func alsoWrites(scan *evidence.Scan, topic, name string, rules []Suspect) string {
	for _, rule := range rules {
		if clients.SameApplication(rule.Name, name) {
			return fmt.Sprintf("; the principal %s may write here (%s)", rule.Name, rule.Source)
		}
	}
	for i := range scan.Attributions {
		a := &scan.Attributions[i]
		if !mayWriteTo(a, topic) {
			continue
		}
		for _, known := range [][2]string{{ClientID, a.ClientID}, {"principal", a.Principal}} {
			if clients.DefaultOf(known[1]) == "" && clients.SameApplication(known[1], name) {
				return fmt.Sprintf("; a client with the %s %s was seen writing (%s)", known[0], known[1], a.From)
			}
		}
	}
	return ""
}

// ConsumerIndex indexes the members of consumer groups by application name and by address, to match them with suspects.
type ConsumerIndex struct {
	members []evidence.GroupMember
	byName  map[string][]int // indexes into members, keyed by the names that clients.Applications returns
	address map[string][]int
}

func NewConsumerIndex(seen *evidence.GroupsSeen) *ConsumerIndex {
	r := &ConsumerIndex{byName: map[string][]int{}, address: map[string][]int{}}
	if seen == nil {
		return r
	}
	r.members = seen.Members
	for i := range r.members {
		m := &r.members[i]
		for _, name := range slices.Concat(clients.Applications(m.Group), clients.Applications(m.ClientID)) {
			r.byName[name] = append(r.byName[name], i)
		}
		r.address[m.Address] = append(r.address[m.Address], i)
	}
	return r
}

// Locate returns text for Suspect.Why that lists the addresses of the named application's consumers. That helps to find
// the application, but is no evidence that it leaks.
func (r *ConsumerIndex) Locate(name string) string {
	var groups, addresses []string
	for _, known := range clients.Applications(name) {
		for _, i := range r.byName[known] {
			groups = calc.AppendUnique(groups, r.members[i].Group)
			addresses = calc.AppendUnique(addresses, r.members[i].Address)
		}
	}
	if len(groups) == 0 || len(addresses) == 0 {
		return ""
	}
	return fmt.Sprintf("; consumers of the group %s run at %s", phrase.ShortList(groups), phrase.ShortList(addresses))
}

// At returns text for Suspect.Why that lists the consumer groups with members at an address. It returns "" if there are
// many, because the address is then a gateway or a shared machine.
func (r *ConsumerIndex) At(address string) string {
	var groups []string
	for _, i := range r.address[address] {
		groups = calc.AppendUnique(groups, r.members[i].Group)
	}
	if len(groups) == 0 || len(groups) > phrase.PlacesNamed {
		return ""
	}
	return "; consumers of the group " + phrase.ShortList(groups) + " run at the same address"
}

// OfStreams returns the Kafka Streams application that owns an internal topic, and is thus its only writer. Streams
// prefixes such topics with the application id, which is also the group id.
func (r *ConsumerIndex) OfStreams(topic string) []Suspect {
	if !strings.HasSuffix(topic, "-changelog") && !strings.HasSuffix(topic, "-repartition") {
		return nil
	}
	group := ""
	for i := range r.members {
		m := &r.members[i]
		if len(m.Group) <= len(group) {
			continue // Take the longest match: a topic of the group "orders-eu" also matches "orders".
		}
		if strings.HasPrefix(topic, m.Group+"-") && strings.Contains(m.ClientID, "-StreamThread-") {
			group = m.Group
		}
	}
	if group == "" {
		return nil
	}
	return []Suspect{{
		What: string(evidence.SenderGroup), Name: group, Confidence: evidence.Likely, Source: evidence.SourceGroups,
		Why: "the topic is an internal topic of the Kafka Streams application with this id" + r.Locate(group),
	}}
}

// Identifies reports whether s points to a specific application, as a client id or an address does. A client library,
// or the anonymous or wildcard principal, does not.
func (s *Suspect) Identifies() bool {
	specific := []string{
		string(evidence.SenderApplication), string(evidence.SenderConnector), string(evidence.SenderGroup),
		ClientID, "principal", "address", AddressSet, "transactional id",
	}
	return slices.Contains(specific, s.What) && !slices.Contains(SharedPrincipals, s.Name)
}

// SharedPrincipals lists the principals that do not identify a single user.
var SharedPrincipals = []string{"User:*", "User:ANONYMOUS"}

// TraceHeaders lists, in lower case, the headers that carry a trace id but no application name.
var TraceHeaders = []string{
	"traceparent", "b3", "x-b3-traceid", "uber-trace-id", "x-datadog-trace-id", "sentry-trace", "elasticapmtraceparent",
	"newrelic", "x-amzn-trace-id", "x_instana_t",
}

// SuspectsOfTopicMax is the longest list of applications named for one topic.
const SuspectsOfTopicMax = 8

package clientlog

import (
	"cmp"
	"hash/maphash"
	"slices"

	"ottla/internal/clients"
	"ottla/internal/investigate/evidence"
)

// Limits of a tally.
const (
	// ClientsMax is how many clients are counted at a time. When there are more, the half that did least is forgotten: who leaks asks
	// most.
	ClientsMax = 16 * evidence.AttributionsMax
	nameMax    = 200     // bytes of a name that is kept
	idsMax     = 1 << 16 // different client ids that are told apart, of all clients together
)

// Client is who sent a request, as far as that is known.
type Client struct{ From, ClientID, Principal, Address, Software string }

// Count is what one client did.
type Count struct {
	Inits, Produces, Matched, Early, Connections int64

	topics []evidence.TopicUse // that it wrote to, at most evidence.AttributionTopicsMax
	more   bool                // it wrote to others too
	id     string              // the first of its ids
	ids    int64               // how many different ones, at least
}

// wrote counts requests about one topic; empty: which one is not known.
func (n *Count) wrote(topic string, produces, matched int64) {
	if topic == "" {
		return
	}
	topic = short(topic)
	i := slices.IndexFunc(n.topics, func(t evidence.TopicUse) bool { return t.Topic == topic })
	if i < 0 {
		if i = len(n.topics); i == evidence.AttributionTopicsMax {
			n.more = true
			return
		}
		n.topics = append(n.topics, evidence.TopicUse{Topic: topic})
	}
	n.topics[i].Produces += produces
	n.topics[i].Matched += matched
}

// Match counts a request for a producer id that was seen to begin in a topic.
func (n *Count) Match(topic string) {
	n.Matched++
	n.wrote(topic, 0, 1)
}

// Tally counts by client, in bounded memory. Client ids that differ only in a number are one client.
type Tally struct {
	counts    map[Client]*Count
	ids       map[uint64]struct{}
	seed      maphash.Seed
	forgotten int64
}

// NewTally returns one that has seen nobody.
func NewTally() *Tally {
	return &Tally{counts: map[Client]*Count{}, ids: map[uint64]struct{}{}, seed: maphash.MakeSeed()}
}

// Of is the count of a client, to be changed by the caller at once.
func (t *Tally) Of(c Client) *Count {
	id := short(c.ClientID)
	c = Client{c.From, short(clients.Family(c.ClientID)), short(c.Principal), short(c.Address), short(c.Software)}
	n := t.counts[c]
	if n == nil {
		if len(t.counts) >= ClientsMax {
			t.forget()
		}
		n = &Count{id: id}
		t.counts[c] = n
	}
	if id == "" {
		return n
	}
	key := maphash.Comparable(t.seed, [2]any{c, id})
	if _, seen := t.ids[key]; !seen && len(t.ids) < idsMax {
		t.ids[key] = struct{}{}
		n.ids++
	}
	return n
}

// Add counts one request that makes or uses a producer.
func (t *Tally) Add(r Request) *Count {
	n := t.Of(r.Client)
	if r.Init {
		n.Inits++
		n.wrote(r.Topic, 0, 0)
	} else {
		n.Produces++
		n.wrote(r.Topic, 1, 0)
	}
	return n
}

// forget drops the half of the clients that did least.
func (t *Tally) forget() {
	for _, c := range t.ranked()[ClientsMax/2:] {
		delete(t.counts, c)
		t.forgotten++
	}
}

// ranked are the clients by how many producer ids they asked for, then by what else they did.
func (t *Tally) ranked() []Client {
	out := make([]Client, 0, len(t.counts))
	for c := range t.counts {
		out = append(out, c)
	}
	slices.SortFunc(out, func(a, b Client) int {
		x, y := t.counts[a], t.counts[b]
		return cmp.Or(cmp.Compare(y.Matched, x.Matched), cmp.Compare(y.Inits, x.Inits), cmp.Compare(y.Early, x.Early), cmp.Compare(y.Produces, x.Produces),
			cmp.Compare(y.Connections, x.Connections), cmp.Compare(y.ids, x.ids), cmp.Compare(a.From, b.From), cmp.Compare(a.ClientID, b.ClientID),
			cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Address, b.Address), cmp.Compare(a.Software, b.Software))
	})
	return out
}

// Attributions are the clients that did most, at most most of them; left is how many more there were.
func (t *Tally) Attributions(most int) (out []evidence.Attribution, left int64) {
	left = t.forgotten
	for _, c := range t.ranked() {
		if len(out) >= most {
			left++
			continue
		}
		n := t.counts[c]
		a := evidence.Attribution{
			From: c.From, ClientID: c.ClientID, Principal: c.Principal, Address: c.Address, Software: c.Software,
			Inits: n.Inits, Produces: n.Produces, Matched: n.Matched, Early: n.Early, Connections: n.Connections,
		}
		if len(n.topics) == 1 && !n.more {
			a.Topic = n.topics[0].Topic
		} else if len(n.topics) > 0 {
			a.TopicsLeftOut, a.Topics = n.more, slices.SortedFunc(slices.Values(n.topics), func(a, b evidence.TopicUse) int {
				return cmp.Or(cmp.Compare(b.Matched, a.Matched), cmp.Compare(b.Produces, a.Produces), cmp.Compare(a.Topic, b.Topic))
			})
		}
		if n.ids == 1 {
			a.ClientID = n.id // no family: this is what a quota can hold
		} else {
			a.ClientIDs = n.ids
		}
		out = append(out, a)
	}
	return out, left
}

// short bounds what is kept of a name and makes a copy: a line is far longer.
func short(s string) string { return clients.Text([]byte(s), nameMax) }

package clientlog

import (
	"cmp"
	"hash/maphash"
	"maps"
	"slices"

	"ottla/internal/base/clients"
	"ottla/internal/investigate/evidence"
)

// Limits on the memory that a Tally uses.
const (
	// ClientsMax is the maximum number of clients that are tracked. When it is reached, the less active half is
	// dropped. A leaking client survives that, because it requests the most producer ids.
	ClientsMax = 16 * evidence.AttributionsMax
	nameMax    = 200     // bytes kept of each name
	restsMax   = 64      // sums of clients that were dropped
	idsMax     = 1 << 16 // distinct client ids that are tracked, over all clients
)

// Client identifies the sender of a request. Unknown fields are empty.
type Client struct{ From, ClientID, Principal, Address, Software string }

// Count holds the request and connection counts of one client.
type Count struct {
	Inits, Produces, Matched, Early, Connections int64

	topics []evidence.TopicUse // the topics that it wrote to, at most evidence.AttributionTopicsMax
	more   bool                // it wrote to more topics than are listed
	id     string              // the first client id that was seen
	ids    int64               // lower bound on the number of distinct client ids
	// omitted is the number of clients that were added up in this Count. It is 0 for a single client.
	omitted int64
}

// wrote counts requests for one topic. It does nothing if the topic is unknown (empty).
func (n *Count) wrote(topic string, produces, matched int64) {
	if topic == "" {
		return
	}
	topic = short(topic)
	i := slices.IndexFunc(n.topics, func(t evidence.TopicUse) bool { return t.Topic == topic })
	if i < 0 {
		i = len(n.topics)
		if i == evidence.AttributionTopicsMax {
			n.more = true
			return
		}
		n.topics = append(n.topics, evidence.TopicUse{Topic: topic})
	}
	n.topics[i].Produces += produces
	n.topics[i].Matched += matched
}

// Match records that a producer id issued to this client appeared as a new producer in the topic.
func (n *Count) Match(topic string) {
	n.Matched++
	n.wrote(topic, 0, 1)
}

// Tally counts requests by client, in bounded memory. Client ids that differ only in a number count as one client.
type Tally struct {
	counts    map[Client]*Count
	rests     rests // the clients that were dropped
	ids       map[uint64]struct{}
	seed      maphash.Seed
	forgotten int64
}

// NewTally returns an empty Tally.
func NewTally() *Tally {
	return &Tally{counts: map[Client]*Count{}, rests: rests{}, ids: map[uint64]struct{}{}, seed: maphash.MakeSeed()}
}

// Of returns a client's Count, creating it if necessary. The caller must update it before the next call, which may
// evict it.
func (t *Tally) Of(c Client) *Count {
	id := short(c.ClientID)
	c = Client{
		From:      c.From,
		ClientID:  short(clients.Family(c.ClientID)),
		Principal: short(c.Principal),
		Address:   short(c.Address),
		Software:  short(c.Software),
	}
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
	// Once the set is full, no further id is counted, so n.ids is a lower bound.
	key := maphash.Comparable(t.seed, [2]any{c, id})
	if _, seen := t.ids[key]; !seen && len(t.ids) < idsMax {
		t.ids[key] = struct{}{}
		n.ids++
	}
	return n
}

// Add counts one InitProducerId or Produce request.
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

// forget drops the less active half of the clients.
func (t *Tally) forget() {
	for _, c := range ranked(t.counts)[ClientsMax/2:] {
		t.rests.add(c, t.counts[c])
		delete(t.counts, c)
		t.forgotten++
	}
}

// ranked returns the clients in descending order of producer ids requested, and then of their other activity.
func ranked(counts map[Client]*Count) []Client {
	out := make([]Client, 0, len(counts))
	for c := range counts {
		out = append(out, c)
	}
	slices.SortFunc(out, func(a, b Client) int {
		x := counts[a]
		y := counts[b]
		return cmp.Or(
			cmp.Compare(y.Matched, x.Matched),
			cmp.Compare(y.Inits, x.Inits),
			cmp.Compare(y.Early, x.Early),
			cmp.Compare(y.Produces, x.Produces),
			cmp.Compare(y.Connections, x.Connections),
			cmp.Compare(y.ids, x.ids),
			// The names break ties, so that the order does not depend on that of the map.
			cmp.Compare(a.From, b.From),
			cmp.Compare(a.ClientID, b.ClientID),
			cmp.Compare(a.Principal, b.Principal),
			cmp.Compare(a.Address, b.Address),
			cmp.Compare(a.Software, b.Software),
		)
	})
	return out
}

// rests sums up dropped clients that requested producer ids and differ only in their address. Without these sums, the
// listed instances of a large application would seem to cause all of its leak.
type rests map[Client]*Count

// add adds a dropped client, or an earlier sum, to the sum of the clients that differ from it only in their address.
func (r rests) add(c Client, n *Count) {
	isSum := n.omitted != 0 // A sum has no address, unlike the clients in it.
	if n.Inits == 0 || (c.Address == "" && !isSum) {
		return
	}
	c.Address = ""
	sum := r[c]
	if sum == nil {
		if len(r) >= restsMax {
			return
		}
		sum = &Count{id: n.id, ids: n.ids}
		r[c] = sum
	}
	// The clients may share ids, so their counts cannot be added. Different ids prove only that there are two.
	if n.id != sum.id || n.ids > 1 {
		sum.ids = max(sum.ids, n.ids, 2)
	}
	sum.omitted += max(n.omitted, 1)
	sum.Inits += n.Inits
	sum.Produces += n.Produces
	sum.Matched += n.Matched
	sum.Early += n.Early
	sum.more = sum.more || n.more
	for _, use := range n.topics {
		sum.wrote(use.Topic, use.Produces, use.Matched)
	}
}

// restsOf returns the sums of the dropped clients and of those that were evicted. It leaves out the sum of a single
// client that resembles none of the listed ones, because that would only displace a busier client.
func (t *Tally) restsOf(listed, dropped []Client) rests {
	out := rests{}
	for _, c := range ranked(t.rests) {
		out.add(c, t.rests[c])
	}
	for _, c := range dropped {
		out.add(c, t.counts[c])
	}
	hasPeer := map[Client]bool{}
	for _, c := range listed {
		c.Address = ""
		hasPeer[c] = true
	}
	maps.DeleteFunc(out, func(c Client, n *Count) bool { return n.omitted == 1 && !hasPeer[c] })
	return out
}

// Attributions returns the most active clients, up to limit. If there are more, up to a tenth of the elements are sums
// of the others (see evidence.Attribution.Omitted). The second result is the number of clients that are not listed
// singly plus the number of earlier evictions, so it may count a client more than once.
func (t *Tally) Attributions(limit int) (out []evidence.Attribution, left int64) {
	all := ranked(t.counts)
	listed := min(len(all), limit)
	sums := min(len(t.restsOf(all[:listed], all[listed:])), limit/10)
	listed = min(listed, limit-sums)
	for _, c := range all[:listed] {
		out = append(out, t.counts[c].attribution(c))
	}
	others := t.restsOf(all[:listed], all[listed:])
	for _, c := range ranked(others)[:min(sums, len(others))] {
		out = append(out, others[c].attribution(c))
	}
	left = t.forgotten + int64(len(all)-listed)
	for i := range out {
		out[i].ClientsLeftOut = left > 0
	}
	return out, left
}

func (n *Count) attribution(c Client) evidence.Attribution {
	a := evidence.Attribution{
		From:        c.From,
		ClientID:    c.ClientID,
		Principal:   c.Principal,
		Address:     c.Address,
		Software:    c.Software,
		Inits:       n.Inits,
		Produces:    n.Produces,
		Matched:     n.Matched,
		Early:       n.Early,
		Connections: n.Connections,
		Omitted:     n.omitted,
	}
	if len(n.topics) == 1 && !n.more {
		a.Topic = n.topics[0].Topic
	} else if len(n.topics) > 0 {
		a.TopicsLeftOut = n.more
		a.Topics = slices.SortedFunc(slices.Values(n.topics), func(a, b evidence.TopicUse) int {
			return cmp.Or(
				cmp.Compare(b.Matched, a.Matched),
				cmp.Compare(b.Produces, a.Produces),
				cmp.Compare(a.Topic, b.Topic),
			)
		})
	}
	if n.ids == 1 {
		a.ClientID = n.id // report the exact id, which a quota can match
	} else {
		a.ClientIDs = n.ids
	}
	return a
}

// short returns a truncated copy of a name. Copying avoids retaining the much longer line that contains it.
func short(s string) string { return clients.Text([]byte(s), nameMax) }

package autopsy

import (
	"encoding/binary"
	"strings"
	"unicode/utf16"

	"ottla/internal/base/clients"
	"ottla/internal/investigate/clientlog"
	"ottla/internal/investigate/evidence"
)

// This file finds a broker's clients in its heap dump. They appear in current requests and in recent ones that are not
// yet garbage collected (RequestContext), and in connections (KafkaChannel). If quotas are enabled, there is also a
// sensor for each client that wrote within the last hour.

const (
	// rootsMax is the maximum number of objects sampled of each kind: requests, connections and quota sensors. A full
	// heap can contain a million such objects.
	rootsMax = 1 << 12
	// A request with a correlation id of at most earlyMax comes from a client that has just connected. Clients count
	// from 0 or 1, and a new producer first sends ApiVersions, SASL, Metadata and InitProducerId requests.
	earlyMax = 10
	// produceSensor is the name prefix of the sensor that measures a client's writes (kafka.server.ClientQuotaManager).
	produceSensor = "Produce-"
	nameBytesMax  = 2 * topicNameMax // bytes kept of each string in the dump
	// ClientsMax is the maximum number of clients that are kept from one heap dump or log.
	ClientsMax = 100
)

// The API keys of the requests that create and use producers.
const (
	apiProduce        = 0
	apiInitProducerID = 22
)

// leadingFields lists, for each kind of object, the reference fields that lead to the names of a client or a topic.
var leadingFields = map[objectKind][]string{
	kindRequest:   {"header", "connectionId", "principal", "clientInformation"},
	kindChannel:   {"id", "metadataRegistry"},
	kindSensor:    {"name"},
	kindHeader:    {"data", "apiKey", "clientId"}, // Kafka 2.4 moved apiKey and clientId into data
	kindData:      {"clientId"},
	kindPrincipal: {"principalType", "name"},
	kindSoftware:  {"softwareName", "softwareVersion"},
	kindRegistry:  {"clientInformation"},
	kindTopic:     {"topic"},
	kindString:    {"value"},
}

// object holds the relevant fields of one heap object. Its references are in the order of leadingFields.
type object struct {
	refs        [4]uint64
	found       bool
	wide        bool // a String encoded as UTF-16 in the machine's byte order
	char        bool // a char array of Java 8, encoded as UTF-16 in the dump's byte order
	api         int16
	correlation int32
	partition   int32
	text        []byte
}

// clientResolver identifies the clients behind a sample of the requests, connections and quota sensors in a heap dump.
// It follows references from these objects (the roots) to strings such as the client id, one level in each pass over
// the dump. Its memory use is independent of the size of the dump. It finds the names of partitions in the same way.
type clientResolver struct {
	requests, channels, sensors sampled[*object]
	objects                     map[uint64]*object // the objects reachable from the roots, by address
	missing                     int                // number of wanted objects that have not been read yet
}

func newClientResolver() *clientResolver {
	return &clientResolver{objects: map[uint64]*object{}}
}

// root offers a request, connection or quota sensor to the sample of its kind, during the first pass over the heap
// dump.
func (p *clientResolver) root(id uint64, kind objectKind, i instance) {
	o := &object{}
	o.read(kind, i)
	switch kind {
	case kindRequest:
		p.requests.put(int64(id), o, rootsMax)
	case kindChannel:
		if closed := i.bytes(1, "disconnected"); closed == nil || closed[0] == 0 {
			p.channels.put(int64(id), o, rootsMax)
		}
	case kindSensor:
		p.sensors.put(int64(id), o, rootsMax)
	}
}

// begin marks the objects that the sampled objects refer to, so that the next pass over the heap dump reads them. It is
// called once sampling is complete.
func (p *clientResolver) begin() {
	for _, r := range []*sampled[*object]{&p.requests, &p.channels, &p.sensors} {
		for _, o := range r.kept {
			p.want(o)
		}
	}
}

func (p *clientResolver) want(o *object) {
	for _, ref := range o.refs {
		if ref != 0 && p.objects[ref] == nil {
			p.objects[ref] = &object{}
			p.missing++
		}
	}
}

// instance reads a heap object if it was marked for reading, and marks the objects that it refers to in turn.
func (p *clientResolver) instance(id uint64, kind objectKind, i instance) {
	o := p.objects[id]
	if o == nil || o.found {
		return
	}
	o.read(kind, i)
	p.missing--
	p.want(o)
}

func (o *object) read(kind objectKind, i instance) {
	o.found = true
	for n, name := range leadingFields[kind] {
		o.refs[n] = i.ref(name)
	}
	switch kind {
	case kindData:
		o.api = i.short("requestApiKey")
		o.correlation = -1
		if n, ok := i.int("correlationId"); ok {
			o.correlation = n
		}
	case kindHeader:
		o.correlation, _ = i.int("correlationId")
	case kindTopic:
		o.partition, _ = i.int("partition")
	case kindAPIKey:
		o.api = i.short("id")
	case kindString:
		// Java 8 has no coder, because its strings are arrays of char.
		coder := i.bytes(1, "coder")
		o.wide = coder != nil && coder[0] != 0
	}
}

// content stores up to nameBytesMax bytes of the array that holds a Java string's characters.
func (p *clientResolver) content(o *object, kind byte, b []byte) {
	if !o.found {
		o.found = true
		o.char = kind == typeChar
		o.text = append([]byte(nil), b[:min(len(b), nameBytesMax)]...)
		p.missing--
	}
}

// follow returns the target of o's nth reference, or an empty object if it is unknown.
func (p *clientResolver) follow(o *object, n int) *object {
	if next := p.objects[o.refs[n]]; next != nil {
		return next
	}
	return &object{}
}

// text decodes the String that o's nth reference points to.
func (p *clientResolver) text(o *object, n int) string {
	s := p.follow(o, n)
	array := p.follow(s, 0)
	if !array.char && !s.wide { // Latin-1
		runes := make([]rune, len(array.text))
		for i, c := range array.text {
			runes[i] = rune(c)
		}
		return string(runes)
	}
	var order binary.ByteOrder = binary.LittleEndian
	if array.char {
		order = binary.BigEndian
	}
	units := make([]uint16, len(array.text)/2)
	for i := range units {
		units[i] = order.Uint16(array.text[2*i:])
	}
	return string(utf16.Decode(units))
}

func (p *clientResolver) software(o *object) string {
	return clients.Software(p.text(o, 0), p.text(o, 1))
}

// attributions sums up the sampled requests, connections and sensors by client.
func (p *clientResolver) attributions(from string) []evidence.Attribution {
	tally := clientlog.NewTally()
	for _, o := range p.requests.kept {
		// The numbers are indexes into leadingFields. Before Kafka 2.4, the header itself has the fields of data.
		header := p.follow(o, 0)
		data := header
		api := p.follow(header, 1).api
		name := 2
		if header.refs[0] != 0 {
			data = p.follow(header, 0)
			name = 0
			api = data.api
		}
		if !data.found {
			continue // the dump is truncated, or the request was garbage and is partly overwritten
		}
		c := clientlog.Client{
			From:     from,
			ClientID: p.text(data, name),
			Address:  clients.ConnectionAddress(p.text(o, 1)),
			Software: p.software(p.follow(o, 3)),
		}
		if principal := p.follow(o, 2); principal.found {
			c.Principal = p.text(principal, 0) + ":" + p.text(principal, 1)
		}
		n := tally.Of(c)
		each := p.requests.weight()
		switch api {
		case apiInitProducerID:
			n.Inits += each
		case apiProduce:
			n.Produces += each
		}
		if data.correlation >= 0 && data.correlation <= earlyMax {
			n.Early += each
		}
	}
	for _, o := range p.channels.kept {
		// connections that the broker itself opened have no address
		if address := clients.ConnectionAddress(p.text(o, 0)); address != "" {
			c := clientlog.Client{From: from, Address: address, Software: p.software(p.follow(p.follow(o, 1), 0))}
			tally.Of(c).Connections += p.channels.weight()
		}
	}
	for _, o := range p.sensors.kept {
		if who, writes := strings.CutPrefix(p.text(o, 0), produceSensor); writes {
			if user, id, ok := strings.Cut(who, ":"); ok && id != "" {
				tally.Of(clientlog.Client{From: from, ClientID: id, Principal: clients.User(user)})
			}
		}
	}
	out, _ := tally.Attributions(ClientsMax)
	return out
}

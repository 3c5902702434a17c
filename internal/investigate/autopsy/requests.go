package autopsy

import (
	"encoding/binary"
	"strings"
	"unicode/utf16"

	"ottla/internal/clients"
	"ottla/internal/investigate/clientlog"
	"ottla/internal/investigate/evidence"
)

// Who talked to the broker is on its heap: the requests that it was at, and those of the last moments that are not collected yet
// (RequestContext); its connections (KafkaChannel); and while quotas are on, a sensor for each client that wrote within an hour.

const (
	// rootsMax is how many requests, connections and sensors each are followed, evenly picked; a full heap can have a million of them.
	rootsMax = 1 << 12
	// earlyMax: a request whose number on its connection is at most this is one of a client that has just come. Clients number them from 0 or
	// 1, and a new producer asks for versions, metadata, its id and whatever a login takes.
	earlyMax = 10
	// produceSensor begins the name of the sensor that measures what a client writes (kafka.server.ClientQuotaManager).
	produceSensor = "Produce-"
	nameBytesMax  = 400 // of a string in memory
	// ClientsMax is how many clients are kept of a heap dump, or of a log.
	ClientsMax = 100
)

// The keys of the requests that make and use producers.
const (
	apiProduce        = 0
	apiInitProducerID = 22
)

// leadingFields are those that lead from an object to its names, by kind.
var leadingFields = map[objectKind][]string{
	kindRequest:   {"header", "connectionId", "principal", "clientInformation"},
	kindChannel:   {"id", "metadataRegistry"},
	kindSensor:    {"name"},
	kindHeader:    {"data", "apiKey", "clientId"}, // data since 2.4, the others before
	kindData:      {"clientId"},
	kindPrincipal: {"principalType", "name"},
	kindSoftware:  {"softwareName", "softwareVersion"},
	kindRegistry:  {"clientInformation"},
	kindString:    {"value"},
}

// object is what is kept of one object: what it refers to, in the order of leadingFields, and its numbers.
type object struct {
	refs        [4]uint64
	found       bool
	wide        bool // a String whose bytes are UTF-16 in the order of the machine
	char        bool // an array of Java 8, of UTF-16 in the order of the dump
	api         int16
	correlation int32
	text        []byte
}

// roots are objects of one kind, evenly picked: one in mask+1.
type roots struct {
	at   map[uint64]*object
	mask uint64
}

func (r *roots) add(id uint64, o *object) {
	if hash(int64(id))&r.mask != 0 {
		return
	}
	r.at[id] = o
	for len(r.at) > rootsMax {
		r.mask = r.mask<<1 | 1
		for id := range r.at {
			if hash(int64(id))&r.mask != 0 {
				delete(r.at, id)
			}
		}
	}
}

// people follows roots to the names of clients, one step in each pass over the dump. Memory does not grow with the dump.
type people struct {
	requests, channels, sensors roots
	objects                     map[uint64]*object // that roots lead to, by address
	missing                     int                // of objects
}

func newPeople() *people {
	return &people{requests: roots{at: map[uint64]*object{}}, channels: roots{at: map[uint64]*object{}}, sensors: roots{at: map[uint64]*object{}}, objects: map[uint64]*object{}}
}

// root takes an object that leads to a client, in the first pass.
func (p *people) root(id uint64, kind objectKind, i instance) {
	o := &object{}
	o.read(kind, i)
	switch kind {
	case kindRequest:
		p.requests.add(id, o)
	case kindChannel:
		if closed := i.bytes(1, "disconnected"); closed == nil || closed[0] == 0 {
			p.channels.add(id, o)
		}
	case kindSensor:
		p.sensors.add(id, o)
	}
}

// begin asks for what the roots refer to, when they are all known.
func (p *people) begin() {
	for _, r := range []*roots{&p.requests, &p.channels, &p.sensors} {
		for _, o := range r.at {
			p.want(o)
		}
	}
}

func (p *people) want(o *object) {
	for _, ref := range o.refs {
		if ref != 0 && p.objects[ref] == nil {
			p.objects[ref] = &object{}
			p.missing++
		}
	}
}

// instance takes an object of a later pass, if it is wanted.
func (p *people) instance(id uint64, kind objectKind, i instance) {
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
		o.api, o.correlation = i.short("requestApiKey"), -1
		if n, ok := i.int("correlationId"); ok {
			o.correlation = n
		}
	case kindHeader:
		o.correlation, _ = i.int("correlationId")
	case kindAPIKey:
		o.api = i.short("id")
	case kindString:
		coder := i.bytes(1, "coder")
		o.wide = coder != nil && coder[0] != 0
	}
}

// content takes an array that is wanted.
func (p *people) content(o *object, kind byte, b []byte) {
	if !o.found {
		o.found, o.char = true, kind == typeChar
		o.text = append([]byte(nil), b[:min(len(b), nameBytesMax)]...)
		p.missing--
	}
}

// follow is the n-th reference of an object, never nil.
func (p *people) follow(o *object, n int) *object {
	if next := p.objects[o.refs[n]]; next != nil {
		return next
	}
	return &object{}
}

// text is the string that the n-th reference of an object is.
func (p *people) text(o *object, n int) string {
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

func (p *people) software(o *object) string { return clients.Software(p.text(o, 0), p.text(o, 1)) }

// attributions count what was found by client.
func (p *people) attributions(from string) []evidence.Attribution {
	tally := clientlog.NewTally()
	for _, o := range p.requests.at {
		header := p.follow(o, 0)
		data, api := header, p.follow(header, 1).api
		name := 2
		if header.refs[0] != 0 {
			data, name = p.follow(header, 0), 0
			api = data.api
		}
		if !data.found {
			continue // the dump is cut, or this was garbage whose parts are overwritten
		}
		c := clientlog.Client{From: from, ClientID: p.text(data, name), Address: clients.ConnectionAddress(p.text(o, 1)), Software: p.software(p.follow(o, 3))}
		if principal := p.follow(o, 2); principal.found {
			c.Principal = p.text(principal, 0) + ":" + p.text(principal, 1)
		}
		n, each := tally.Of(c), int64(p.requests.mask+1)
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
	for _, o := range p.channels.at {
		if address := clients.ConnectionAddress(p.text(o, 0)); address != "" { // else one that the broker itself opened
			c := clientlog.Client{From: from, Address: address, Software: p.software(p.follow(p.follow(o, 1), 0))}
			tally.Of(c).Connections += int64(p.channels.mask + 1)
		}
	}
	for _, o := range p.sensors.at {
		if who, writes := strings.CutPrefix(p.text(o, 0), produceSensor); writes {
			if user, id, ok := strings.Cut(who, ":"); ok && id != "" {
				tally.Of(clientlog.Client{From: from, ClientID: id, Principal: clients.User(user)})
			}
		}
	}
	out, _ := tally.Attributions(ClientsMax)
	return out
}

package broker

import (
	"encoding/binary"
	"slices"

	"ottla/internal/protocol/wire"
)

// The answers to Produce and Fetch are encoded by hand: kmsg compares every
// partition with its defaults by reflection, which costs more than all the rest of
// such a request. The tests compare what is written here with what kmsg writes.

// encoder appends Kafka's primitive types; the flexible forms are KIP-482's.
type encoder struct {
	b        []byte
	flexible bool
	leaders  []node // the distinct brokers that addLeader has recorded
}

func (e *encoder) int16(v int16) { e.b = binary.BigEndian.AppendUint16(e.b, uint16(v)) }
func (e *encoder) int32(v int32) { e.b = binary.BigEndian.AppendUint32(e.b, uint32(v)) }
func (e *encoder) int64(v int64) { e.b = binary.BigEndian.AppendUint64(e.b, uint64(v)) }

func (e *encoder) uvarint(v uint32) { e.b = binary.AppendUvarint(e.b, uint64(v)) }

func (e *encoder) id(v [16]byte) { e.b = append(e.b, v[:]...) }

// arrayLen writes the length of an array that is not null.
func (e *encoder) arrayLen(n int) {
	if e.flexible {
		e.uvarint(uint32(n) + 1)
		return
	}
	e.int32(int32(n))
}

// nullArray writes a null array.
func (e *encoder) nullArray() {
	if e.flexible {
		e.uvarint(0)
		return
	}
	e.int32(-1)
}

// bytesLen writes the length in front of bytes that are not null.
func (e *encoder) bytesLen(n int) { e.arrayLen(n) }

func (e *encoder) string(s string) {
	if e.flexible {
		e.uvarint(uint32(len(s)) + 1)
	} else {
		e.int16(int16(len(s)))
	}
	e.b = append(e.b, s...)
}

func (e *encoder) nullableString(s *string) {
	switch {
	case s != nil:
		e.string(*s)
	case e.flexible:
		e.uvarint(0)
	default:
		e.int16(-1)
	}
}

// noTags ends a structure without tagged fields.
func (e *encoder) noTags() {
	if e.flexible {
		e.b = append(e.b, 0)
	}
}

// tag writes a tagged field whose content body appends.
func (e *encoder) tag(number uint32, body func(*encoder)) {
	content := encoder{flexible: e.flexible}
	body(&content)
	e.uvarint(number)
	e.uvarint(uint32(len(content.b)))
	e.b = append(e.b, content.b...)
}

// addLeader records that the response names a broker, and so must have its address.
func (e *encoder) addLeader(hint *leaderHint) {
	if !slices.ContainsFunc(e.leaders, func(n node) bool { return n.id == hint.id }) {
		e.leaders = append(e.leaders, hint.node)
	}
}

// leaderTag writes who leads a partition, a LeaderIdAndEpoch.
func (e *encoder) leaderTag(number uint32, hint *leaderHint) {
	e.addLeader(hint)
	e.knownLeaderTag(number, hint)
}

// knownLeaderTag is like leaderTag, for a broker whose address the client already has.
func (e *encoder) knownLeaderTag(number uint32, hint *leaderHint) {
	e.tag(number, func(e *encoder) {
		e.int32(hint.id)
		e.int32(hint.epoch)
		e.noTags()
	})
}

// node is the address of a broker for the clients of one listener.
type node struct {
	id   int32
	host string
	port int32
	rack *string
}

func (b *Broker) node(s *wire.Session) node {
	n := node{id: b.o.NodeID, rack: b.rack()}
	if b.o.Advertised != nil {
		n.host, n.port = b.o.Advertised(listenerOf(s))
	}
	return n
}

func listenerOf(s *wire.Session) string {
	if s == nil {
		return ""
	}
	return s.Listener
}

// rack returns the broker's rack, nil if it has none.
func (b *Broker) rack() *string {
	if b.o.Rack == "" {
		return nil
	}
	rack := b.o.Rack
	return &rack
}

// endpointTags ends a Produce or Fetch response with the addresses of the leaders that it names, if any.
func (e *encoder) endpointTags() {
	leaders := e.leaders
	if len(leaders) == 0 {
		e.noTags()
		return
	}
	e.uvarint(1)
	e.tag(0, func(e *encoder) { e.endpoints(leaders) })
}

// endpoints writes the addresses of brokers.
func (e *encoder) endpoints(nodes []node) {
	e.arrayLen(len(nodes))
	for _, n := range nodes {
		e.int32(n.id)
		e.string(n.host)
		e.int32(n.port)
		e.nullableString(n.rack)
		e.noTags()
	}
}

package broker

import (
	"bytes"
	"cmp"
	"net"
	"slices"
)

// This file encodes the responses to ShareFetch and ShareAcknowledge, which differ only in a few fields.

// shareAckLockDurationMin is the first version of ShareAcknowledge whose response has the lock duration.
const shareAckLockDurationMin = 2

// Key implements wire.Response.
func (f *shareRequest) Key() int16 { return f.request.Key }

// IsFlexible implements wire.Response.
func (f *shareRequest) IsFlexible() bool { return true }

// SetThrottle implements kmsg.SetThrottleResponse.
func (f *shareRequest) SetThrottle(millis int32) { f.throttle = millis }

// Release implements wire.Releaser.
func (f *shareRequest) Release() {
	for _, p := range f.wanted {
		shareBuffers.put(p.data)
		p.data = nil
	}
	f.memory.release()
}

// AppendTo implements wire.Response.
func (f *shareRequest) AppendTo(dst []byte) []byte {
	for _, b := range f.AppendBuffers(nil) {
		dst = append(dst, b...)
	}
	return dst
}

// AppendBuffers implements wire.SegmentedResponse, so that records are not copied.
func (f *shareRequest) AppendBuffers(dst net.Buffers) net.Buffers {
	e := &encoder{b: make([]byte, 0, 128), flexible: true}
	e.int32(f.throttle)
	e.int16(f.code)
	e.nullableString(nil)
	if f.fetch != nil || f.request.Version >= shareAckLockDurationMin {
		e.int32(int32(f.lockDuration.Milliseconds()))
	}
	topics := f.listedTopics()
	e.arrayLen(len(topics))
	for _, parts := range topics {
		e.id(parts[0].topic)
		e.arrayLen(len(parts))
		for _, p := range parts {
			dst = f.encodePart(e, p, dst)
		}
		e.noTags()
	}
	e.endpoints(e.leaders)
	e.noTags()
	return append(dst, e.b)
}

// listedTopics returns the partitions of the response, grouped by topic.
func (f *shareRequest) listedTopics() (topics [][]*sharePart) {
	if f.code != codeNone {
		return nil
	}
	parts := slices.DeleteFunc(slices.Clone(f.parts), func(p *sharePart) bool { return !p.listed })
	slices.SortFunc(parts, func(a, b *sharePart) int {
		return cmp.Or(bytes.Compare(a.topic[:], b.topic[:]), cmp.Compare(a.index, b.index))
	})
	for from, to := 0, 1; to <= len(parts); to++ {
		if to == len(parts) || parts[to].topic != parts[from].topic {
			topics = append(topics, parts[from:to])
			from = to
		}
	}
	return topics
}

// encodePart writes a partition. If its records are large, it moves the output so far and the records to dst.
func (f *shareRequest) encodePart(e *encoder, p *sharePart, dst net.Buffers) net.Buffers {
	e.int32(p.index)
	if f.fetch != nil {
		e.int16(p.code)
		e.nullableString(p.message)
	}
	e.int16(p.ackCode)
	e.nullableString(p.ackMessage)
	// Kafka sends zeros for no hint, which franz-go takes for a move to broker 0.
	id := int32(-1)
	epoch := noEpoch
	if p.leader != nil {
		id = p.leader.id
		epoch = p.leader.epoch
		e.addLeader(p.leader)
	}
	e.int32(id)
	e.int32(epoch)
	e.noTags()
	if f.fetch != nil {
		e.bytesLen(len(p.data))
		if len(p.data) < segmentBytesMin {
			e.b = append(e.b, p.data...)
		} else {
			dst = append(dst, e.b, p.data)
			e.b = e.b[len(e.b):]
		}
		e.arrayLen(len(p.acquired))
		for _, a := range p.acquired {
			e.int64(a.First)
			e.int64(a.Last)
			e.int16(a.Deliveries)
			e.noTags()
		}
	}
	e.noTags()
	return dst
}

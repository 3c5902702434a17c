// Package topicid creates topic ids that contain their time of creation, and reads that time.
//
// Kafka's protocol does not report when a topic was created, and a dead letter identifies its topic only by name. The
// time in the id lets a client recognize a topic that was created again after a dead letter was written.
package topicid

import (
	"crypto/rand"
	"encoding/binary"
	"time"
)

const (
	// version and variant make the id a UUID of version 7, as in RFC 9562.
	version   = 0x70
	variant   = 0x80
	timeShift = 16 // The first 48 bits are the Unix time in milliseconds.
	// mark follows the variant. Some brokers fill all bits at random, so one of their ids in 64 has the same version.
	mark   = "ot"
	markAt = 9
)

// New returns a unique id for a topic that is created at the given time. Its text does not start with a dash, which
// Kafka avoids too.
func New(now time.Time) (id [16]byte) {
	binary.BigEndian.PutUint64(id[:], uint64(max(now.UnixMilli(), 0))<<timeShift)
	rand.Read(id[6:])
	id[6] = id[6]&0x0f | version
	id[8] = id[8]&0x3f | variant
	copy(id[markAt:], mark)
	return id
}

// Created returns the time at which New created an id. It returns false for the random ids of Kafka, and of earlier
// versions of Ottla.
func Created(id [16]byte) (at time.Time, known bool) {
	if id[6]&0xf0 != version || id[8]&0xc0 != variant || string(id[markAt:markAt+len(mark)]) != mark {
		return time.Time{}, false
	}
	return time.UnixMilli(int64(binary.BigEndian.Uint64(id[:]) >> timeShift)), true
}

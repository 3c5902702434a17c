package catalog

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"ottla/internal/base/configkey"
)

// update is a decoded result of Since. Its encoding is a change log, whose snapshot is optional, with a trailer:
//
//	header | frame+ | cluster id | crc32c of the bytes before u32
//
// Without that checksum, a snapshot that lacks its last frames would be valid.
type update struct {
	clusterID [16]byte
	to        uint64       // Catalog.Revision after the update
	snapshot  *state       // the state after the update; nil if the update consists of steps
	steps     []updateStep // consecutive; the last one leads to revision to
}

// updateStep is the content of one step frame.
type updateStep struct {
	changes []change
	encoded []byte
}

const updateTrailerBytes = 16 + crc32.Size

// sealUpdate appends the trailer of an update to a change log.
func sealUpdate(log []byte, clusterID [16]byte) []byte {
	log = append(log, clusterID[:]...)
	return binary.BigEndian.AppendUint32(log, crc32.Checksum(log, crcTable))
}

func decodeUpdate(b []byte) (*update, error) {
	end := len(b) - updateTrailerBytes
	sum := len(b) - crc32.Size
	if end < headerBytes || binary.BigEndian.Uint32(b[sum:]) != crc32.Checksum(b[:sum], crcTable) {
		return nil, fmt.Errorf("%w: the update is truncated or has a wrong checksum", ErrCorrupt)
	}
	base, err := decodeHeader(b)
	if err != nil {
		return nil, err
	}
	u := &update{clusterID: [16]byte(b[end:sum])}
	l, err := walk(b[:end], func(_ int64, f frame, c *change) error { return u.add(base, f, c) })
	switch {
	case err != nil:
		return nil, err
	case l.torn > 0 || base > math.MaxInt64 || uint64(len(u.steps)) != l.revision-base:
		return nil, fmt.Errorf("%w: the update has an invalid or empty frame", ErrCorrupt)
	case (u.snapshot == nil) == (u.steps == nil):
		return nil, fmt.Errorf("%w: an update must have either a snapshot or steps", ErrCorrupt)
	case u.clusterID == [16]byte{} || (u.snapshot != nil && u.snapshot.clusterID != u.clusterID):
		return nil, fmt.Errorf("%w: the update has no consistent cluster id", ErrCorrupt)
	}
	u.to = l.revision + 1
	return u, nil
}

// add records the next change of an update whose header has the revision base.
func (u *update) add(base uint64, f frame, c *change) error {
	if f.flag == flagSnapshot {
		if u.snapshot == nil {
			u.snapshot = newState()
		}
		return u.snapshot.apply(c)
	}
	if c.kind == kindIdentity || c.kind == kindShare {
		return fmt.Errorf("%w: a step changes the cluster id or the volume", ErrCorrupt)
	}
	if f.revision-base > uint64(len(u.steps))+1 {
		return fmt.Errorf("%w: the previous step is empty", ErrCorrupt)
	}
	if f.revision-base > uint64(len(u.steps)) {
		u.steps = append(u.steps, updateStep{})
	}
	last := &u.steps[len(u.steps)-1]
	last.changes = append(last.changes, *c)
	last.encoded = f.changes
	return nil
}

// after returns the changes that take s, the state at a revision below u.to, to the end of the update. Unless the
// update is a snapshot, it also returns them encoded, by frame.
func (u *update) after(s *state, revision uint64) (changes []change, steps [][]byte, err error) {
	if u.snapshot != nil {
		changes, err = s.changesTo(u.snapshot)
		return changes, nil, err
	}
	from := u.to - uint64(len(u.steps))
	if from > revision {
		return nil, nil, fmt.Errorf("%w: the update starts at %d, but the copy is at %d", ErrStale, from, revision)
	}
	for _, x := range u.steps[revision-from:] {
		changes = append(changes, x.changes...)
		steps = append(steps, x.encoded)
	}
	return changes, steps, nil
}

// check returns an error unless all changes can be applied to s and published. It does not modify s.
func (s *state) check(changes []change) error {
	trial := s.excerpt(changes)
	for i := range changes {
		c := &changes[i]
		if c.kind == kindTable {
			continue // always applies
		}
		if c.kind == kindTopicCreated && (ValidateTopicName(c.name) != nil || trial.deletingNames[c.name] > 0) {
			return fmt.Errorf("%w: the topic name %q is invalid or not yet free", ErrCorrupt, c.name)
		}
		if err := checkTypes(c); err != nil {
			return err
		}
		if err := trial.apply(c); err != nil {
			return err
		}
	}
	return nil
}

// excerpt returns a copy of the parts of s that decide whether apply accepts the changes: the counters, and the topics
// that the changes refer to. Its cost does not depend on the number of other topics.
func (s *state) excerpt(changes []change) *state {
	x := newState()
	x.nextNum = s.nextNum
	x.pidEnd = s.pidEnd
	x.count = s.count
	x.shareGroups = s.shareGroups
	x.hasImported = s.hasImported
	clone := func(t topicState) *topicState {
		t.ranges = slices.Clone(t.ranges[len(t.ranges)-1:]) // the last range determines the partition count
		return &t
	}
	for i := range changes {
		c := &changes[i]
		for _, t := range []*topicState{s.topics[c.id], s.byName[c.name]} {
			if t != nil {
				t = clone(*t)
				x.topics[t.id] = t
				x.byName[t.name] = t
			}
		}
		if t := s.deleting[c.id]; t != nil {
			x.deleting[t.id] = clone(*t)
		}
		if n := s.deletingNames[c.name]; n > 0 {
			x.deletingNames[c.name] = n
		}
	}
	return x
}

// checkTypes rejects values that cannot be turned into the settings of a log. It accepts unknown keys and does not
// check ranges, because the controller may run another version.
func checkTypes(c *change) error {
	for _, x := range c.settings {
		var k *configkey.Key
		switch c.kind {
		case kindTopicCreated, kindTopicConfig:
			k = configkey.Topic.Find(x.key)
		case kindBrokerConfig:
			k = topicKeyByBroker[x.key]
		}
		if k == nil || x.removed {
			continue
		}
		if _, why := k.Type.Parse(x.value); why != "" {
			return fmt.Errorf("%w: invalid value for %s: %s", ErrCorrupt, x.key, why)
		}
	}
	return nil
}

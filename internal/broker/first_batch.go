package broker

import (
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/catalog"
)

// A home can open between two pipelined Produce requests, as it does at the end of every split. A producer's first
// batch is then rejected, and its second reaches the partition. The partition accepts any sequence from an unknown
// producer whose id is old, so only the connection can keep the two in order.

// missedBatchesMax is the number of rejected first batches that a connection remembers. It is closed beyond that.
const missedBatchesMax = 1024

// firstBatch identifies a batch with sequence 0.
type firstBatch struct {
	partition uint64 // the internal number
	producer  int64
}

// overtakes reports whether the connection must be closed, because the batch in records might be appended before its
// producer's first. lookup is the result of livePartition. It must see every batch of the connection, because it also
// keeps s.missed up to date.
func (s *frontSession) overtakes(t *catalog.Topic, index int32, lookup int16, records []byte) bool {
	rejected := lookup == codeNotLeaderOrFollower
	mayFollowMissed := lookup == codeNone && len(s.missed) > 0
	if !rejected && !mayFollowMissed {
		return false // The usual case, which must not pay for decoding the header.
	}
	h, err := batch.DecodeHeader(records)
	if err != nil || !h.HasProducer() {
		return false
	}
	first := firstBatch{partition: t.Number(index), producer: h.ProducerID}
	if h.BaseSequence != 0 {
		_, missed := s.missed[first]
		return missed && lookup == codeNone
	}
	if lookup == codeNone { // The first batch has reached its partition, so the later ones may follow.
		delete(s.missed, first)
	} else {
		if s.missed == nil {
			s.missed = map[firstBatch]struct{}{}
		}
		s.missed[first] = struct{}{}
	}
	return len(s.missed) > missedBatchesMax
}

package compact

import "ottla/internal/protocol/batch"

// selector decides which records to keep, as Kafka's Cleaner.shouldRetainRecord does.
type selector struct {
	offsets         *OffsetMap
	now             int64
	tombstonesBelow int64
	filter          batch.Filter
	counts          *Stats // nil disables counting
	horizonPassed   bool   // the batch's delete horizon has passed
	buf             []byte
}

func newSelector(o Rules) selector {
	return selector{offsets: o.Map, now: o.Now.UnixMilli(), tombstonesBelow: o.TombstonesBelow}
}

// begin prepares the filter for the records of a batch. The batch can get a delete horizon (the time after which its
// tombstones may be removed) only if the offset map covers all its offsets.
func (s *selector) begin(h batch.Header, retentionMillis int64) {
	if s.filter.Keep == nil {
		s.filter.Keep = s.keep
	}
	horizon, set := h.DeleteHorizon()
	s.horizonPassed = set && s.now >= horizon
	s.filter.Horizon = batch.NoTimestamp
	if h.LastOffset() <= s.offsets.latest {
		s.filter.Horizon = deleteHorizon(s.now, retentionMillis)
	}
}

// deleteHorizon returns the earliest time, in Unix milliseconds, at which a tombstone or transaction marker may be
// removed, given that its retention period starts at now.
func deleteHorizon(now, retentionMillis int64) int64 {
	return now + min(max(retentionMillis, 0), maxHorizonMillis)
}

// maxHorizonMillis keeps now + delete.retention.ms within 64 bits.
const maxHorizonMillis = 1 << 61

func (s *selector) keep(offset int64, key []byte, hasValue bool) bool {
	if offset > s.offsets.latest {
		return true
	}
	if key == nil {
		s.count(func(c *Stats) *int64 { return &c.KeyLess })
		return false
	}
	if last, found := s.offsets.get(key); found && offset < last {
		s.count(func(c *Stats) *int64 { return &c.Superseded })
		return false
	}
	if !hasValue && s.horizonPassed && offset < s.tombstonesBelow {
		s.count(func(c *Stats) *int64 { return &c.Tombstones })
		return false
	}
	return true
}

func (s *selector) count(of func(*Stats) *int64) {
	if s.counts != nil {
		*of(s.counts)++
	}
}

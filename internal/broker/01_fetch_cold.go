package broker

import (
	"context"

	"ottla/internal/storage/partition"
)

// A fetch reads its partitions in order, because the bytes of one determine the limit of the next. When a read first
// has to wait for a cluster's store, the fetch starts the downloads for the partitions after it. The reads remain as
// they are, so the response is the same, and a fetch of local records does no additional work.

// coldPartitionsMax limits the partitions of one request that are searched in parallel.
const coldPartitionsMax = 64

// coldReads is the context of a fetch's reads. Its fields are owned by the goroutine of the request.
type coldReads struct {
	context.Context
	rest  []fetchPart // the partition that is being read, and those after it
	left  int64       // the bytes that the response may still take
	round *coldRound  // nil until a read has waited
}

// coldRound is one run of prefetchParts.
type coldRound struct {
	cancel    context.CancelFunc
	done      chan struct{}
	uncovered int // the result; valid when done is closed
}

// coldPart is a copy of the fields of a fetchPart that a prefetch needs.
type coldPart struct {
	partition        *partition.Partition
	offset, bytesMax int64
	rest             int // the number of partitions from this one to the end of the request
}

// BeforeWait implements disk.WaitObserver.
func (c *coldReads) BeforeWait() {
	if len(c.rest) < 2 {
		return // No partition follows the one that is being read.
	}
	if c.round != nil && !c.round.isBehind(len(c.rest)) {
		return // The current round is still running, or has covered this partition.
	}
	c.end()
	var parts []coldPart
	for i := range c.rest { // The current partition is included, because its bytes count against the limit.
		part := &c.rest[i]
		if part.p == nil || part.want.bytesMax <= 0 {
			continue
		}
		if s, _, known := part.p.Peek(); known && part.want.offset < s.HighWatermark {
			parts = append(parts, coldPart{
				partition: part.p,
				offset:    part.want.offset,
				bytesMax:  int64(part.want.bytesMax),
				rest:      len(c.rest) - i,
			})
		}
	}
	ctx, cancel := context.WithCancel(c.Context)
	round := &coldRound{cancel: cancel, done: make(chan struct{})}
	left := c.left // The goroutine gets a copy, because the request goes on changing c.
	c.round = round
	go func() {
		defer close(round.done)
		round.uncovered = prefetchParts(ctx, parts, left)
	}()
}

// isBehind reports whether the fetch has passed the partitions whose records the round has requested. That happens
// because a read returns only whole batches, and so leaves space for more partitions than were expected.
func (r *coldRound) isBehind(rest int) bool {
	select {
	case <-r.done:
		return rest <= r.uncovered
	default:
		return false
	}
}

// end stops the downloads that are still running, since the response does not need them.
func (c *coldReads) end() {
	if c.round != nil {
		c.round.cancel()
		<-c.round.done
		c.round = nil
	}
}

// prefetchParts starts the downloads of the first partitions that together fill limit. Each reserves its maximum, in
// the order of the request, and returns the unused part as soon as that is known. Of the others it loads one header,
// from which the fetch learns whether a batch fits the remaining space. It returns the rest field of the first of them.
func prefetchParts(ctx context.Context, parts []coldPart, limit int64) (uncovered int) {
	unused := make(chan int64)
	running := 0
	left := limit
	for _, part := range parts {
		// Wait for a free slot. Before the first partition goes without bytes, also wait for those that others return.
		for running == coldPartitionsMax || (running > 0 && left <= 0 && uncovered == 0) {
			left += <-unused
			running--
		}
		if ctx.Err() != nil {
			break
		}
		bytes := min(part.bytesMax, limit)
		if left <= 0 {
			bytes = 0
			uncovered = max(uncovered, part.rest)
		}
		left -= bytes
		running++
		go func() { unused <- bytes - part.partition.Prefetch(ctx, part.offset, bytes) }()
	}
	for range running {
		<-unused
	}
	return uncovered
}

package collect

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/investigate/evidence"
)

// Limits on reading old records, which may come from a slow disk or from tiered storage.
const (
	// oldFailuresMax is the number of failures in a row after which a source stops reading a broker or a partition.
	oldFailuresMax = 2
	// oldTimeShare is the percentage of the scan's remaining time that one series of reads may take.
	oldTimeShare = 25
	// oldLookahead is the number of queued reads among which a fetch finds its partitions. A small number keeps the
	// order of the queue, so that the reads are evenly spread if they are cut short.
	oldLookahead = 4 * fetchPartitionsMax
)

var (
	errOldTime    = errors.New("the time for reading old records ran out; raise --timeout and --max-time to read more")
	errOldSlow    = errors.New("a request for old records got " + noAnswer)
	errOldSkipped = errors.New("skipped, because earlier requests for old records failed")
	errOldEmpty   = errors.New("the broker returned no readable batch")
)

// oldFailures counts the requests of one source that have failed in a row, by broker.
type oldFailures struct {
	sync.Mutex
	count map[int32]int
}

func (f *oldFailures) tooMany(broker int32) bool {
	f.Lock()
	defer f.Unlock()
	return f.count[broker] >= oldFailuresMax
}

func (f *oldFailures) record(broker int32, err error) {
	f.Lock()
	defer f.Unlock()
	f.count[broker]++
	if err == nil {
		f.count[broker] = 0
	}
}

// oldAsker sends requests for old records. It cancels them before the session's timeout, because the session would
// stop using the broker, which may well serve its newest records.
type oldAsker struct {
	asker
	failures *oldFailures
}

// Request implements kmsg.Requestor.
func (a oldAsker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if a.failures.tooMany(a.broker) {
		return nil, fmt.Errorf("broker %d: %w", a.broker, errOldSkipped)
	}
	timeout := a.s.o.Timeout / 2
	if fetch, ok := req.(*kmsg.FetchRequest); ok && fetch.MinBytes == 0 {
		// The wait may limit a read from tiered storage. With MinBytes 0, it delays no other response.
		fetch.MaxWaitMillis = int32(min(timeout/2, time.Minute).Milliseconds())
	}
	limited, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("broker %d: %w", a.broker, errOldSlow))
	defer cancel()
	resp, err := a.asker.Request(limited, req)
	if ctx.Err() == nil {
		a.failures.record(a.broker, err)
	}
	return resp, err
}

// logsAt is like at, for requests that read logs.
func (s *step) logsAt(broker int32, maxBytes int64) kmsg.Requestor {
	if s.src.old {
		return oldAsker{s.at(broker, maxBytes), s.oldFailures}
	}
	return s.at(broker, maxBytes)
}

// withOldTime limits a series of reads of old records, so that the scan has time left for its second round.
func withOldTime(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/100*oldTimeShare)
	}
	return context.WithTimeoutCause(ctx, limit, errOldTime)
}

// An oldReader reads many short ranges of old records, within a part of the scan's budget.
type oldReader struct {
	*step
	// It stops once the scan has used this many bytes or requests.
	bytesEnd, requestsEnd int64

	results  sync.Mutex                  // guards failures, and serializes the callbacks
	failures map[*evidence.Partition]int // in a row
}

// newOldReader returns a reader that may use maxBytes, and half of the remaining requests.
func (s *step) newOldReader(maxBytes int64) *oldReader {
	used := s.budget.used()
	return &oldReader{
		step:        s,
		bytesEnd:    used.Bytes + maxBytes,
		requestsEnd: (used.Requests + used.RequestsMax) / 2,
		failures:    map[*evidence.Partition]int{},
	}
}

// read fetches the ranges in about their order, and calls use with the index and the records of each. use reports
// whether it found a batch. If it did not, it may be called again.
func (r *oldReader) read(ctx context.Context, work []stretch, use func(i int, records []byte) bool) {
	queues := map[int32][]int{}
	var brokers []int32
	for i, w := range work {
		if queues[w.part.Leader] == nil {
			brokers = append(brokers, w.part.Leader)
		}
		queues[w.part.Leader] = append(queues[w.part.Leader], i)
	}
	r.expect(len(work))
	perBroker(ctx, r.step, oneEach(brokers), func(ctx context.Context, broker int32, _ struct{}) {
		queue := queues[broker]
		var some, empty []int
		for len(queue)+len(empty) > 0 {
			if stopped := r.stopAtLimit(ctx, broker); stopped {
				return
			}
			// Only the first partition of a fetch gets a batch that exceeds the requested size, or records from tiered
			// storage. The others are therefore repeated alone.
			if len(empty) > 0 {
				some, _ = r.next(work, empty[:1])
				empty = empty[1:]
			} else {
				some, queue = r.next(work, queue)
				r.progressed(len(some), 0)
			}
			if len(some) > 0 {
				empty = append(empty, r.fetchOnce(ctx, work, some, use)...)
			}
		}
	})
}

// stopAtLimit ends the reads from a broker if no further fetch may go to it, and adds the reason to the ledger.
func (r *oldReader) stopAtLimit(ctx context.Context, broker int32) (stopped bool) {
	switch used := r.budget.used(); {
	case ctx.Err() != nil:
		r.trouble(context.Cause(ctx), "")
	case r.oldFailures.tooMany(broker):
		r.leftOut(fmt.Sprintf("no further old records were requested from broker %d", broker))
	case used.Bytes >= r.bytesEnd:
		r.leftOut("some old records were not read, to stay within --max-bytes")
	case used.Requests >= r.requestsEnd:
		r.leftOut("some old records were not read, to stay within --max-requests")
	default:
		return false
	}
	return true
}

// next removes the reads of one fetch from a queue, and drops those of failing partitions. A fetch can have each
// partition only once.
func (r *oldReader) next(work []stretch, queue []int) (some, rest []int) {
	r.results.Lock()
	defer r.results.Unlock()
	ahead := queue[:min(len(queue), oldLookahead)]
	taken := map[*evidence.Partition]bool{}
	bytes := r.fetchRequestBytes()
	var later []int
	for _, i := range ahead {
		w := work[i]
		if r.failures[w.part] >= oldFailuresMax {
			continue
		}
		// The first read always fits, or one that is larger than a fetch would never leave the queue.
		isFull := len(some) == fetchPartitionsMax || (len(some) > 0 && w.most > bytes)
		if taken[w.part] || isFull {
			later = append(later, i)
			continue
		}
		some = append(some, i)
		taken[w.part] = true
		bytes -= w.most
	}
	rest = queue[len(ahead)-len(later):]
	copy(rest, later)
	return some, rest
}

// fetchOnce sends one fetch, and returns the reads that should be repeated alone.
func (r *oldReader) fetchOnce(
	ctx context.Context, work []stretch, some []int, use func(int, []byte) bool,
) (empty []int) {
	stretches := make([]stretch, len(some))
	// Each partition counts as failed until the callback removes it. The value is the index of its read.
	failed := make(map[*evidence.Partition]int, len(some))
	for n, i := range some {
		stretches[n] = work[i]
		failed[work[i].part] = i
	}
	attempt := r.aside() // An empty response is no success.
	attempt.fetch(ctx, stretches[0].part.Leader, stretches, func(f fetched) {
		r.results.Lock()
		defer r.results.Unlock()
		i := failed[f.part]
		foundBatch := use(i, f.records)
		switch {
		case foundBatch:
			r.ok()
			delete(r.failures, f.part)
		case len(some) > 1:
			empty = append(empty, i)
		default:
			r.trouble(partitionError(f.part, errOldEmpty), "")
			return
		}
		delete(failed, f.part)
	})
	r.adopt(attempt)
	r.results.Lock()
	defer r.results.Unlock()
	for p := range failed {
		r.failures[p]++
	}
	return empty
}

package copier

import (
	"context"
	"errors"
	"sync"
	"time"

	"ottla/internal/base/fanout"
	"ottla/internal/base/timing"
	"ottla/internal/storage/seglog"
)

const (
	fetchBytesMax     = 8 << 20 // of records in one request
	fetchBytesMin     = 1 << 10 // the same under the lowest rate limit
	partitionBytesMin = 64 << 10
	partitionsMax     = 1000 // in one request

	// A source sends the first batch whatever its size. Only one response at a time may exceed responseBytesMax.
	responseBytesMax      = 16 << 20
	largeResponseBytesMax = 128 << 20

	// fetchesMax reads run at a time. Up to slowFetchesMax reads stop counting after slowAfter, so that
	// unresponsive brokers do not hold up the others.
	fetchesMax     = 4
	slowFetchesMax = 8
	slowAfter      = time.Second

	pendingBytesMax = 64 << 20 // imported into a volume, but not durable
	concurrencyMax  = 128      // partitions that wait for the disk together, and so share commits

	metadataTimeout     = 10 * time.Second
	requestTimeout      = 30 * time.Second
	largeRequestTimeout = 5 * time.Minute
	diskTimeout         = 30 * time.Second // until copied batches that are not durable are reported as a problem

	pauseMin = 25 * time.Millisecond
	idleMax  = time.Second     // between two fetches of a partition without new records
	retryMax = 5 * time.Second // between two attempts after a failure
	// burst is the time whose share of the rate limit one fetch may use.
	burst = 250 * time.Millisecond
)

var (
	errNotDurable = errors.New("copied batches do not become durable; the disk may be full, or the store unreachable")
	errDiskFull   = errors.New("the disk of this Ottla is full, or below log.free.disk.min.bytes; the copy continues when you free space")
)

// Memory limits the number of fetch responses in memory, for any number of volumes, sources and leaders.
type Memory struct{ fast, slow, large semaphore }

// NewMemory returns the limit for one broker.
func NewMemory() *Memory {
	return &Memory{make(semaphore, fetchesMax), make(semaphore, slowFetchesMax), make(semaphore, 1)}
}

// reserve waits for the right to read from one leader. Callers are served in order.
func (m *Memory) reserve(ctx context.Context) (release func(), err error) {
	if err := m.fast.acquire(ctx); err != nil {
		return nil, err
	}
	held, cancel := context.WithCancel(context.Background())
	slot := make(chan semaphore, 1)
	go func() {
		if timing.Sleep(held, slowAfter) && m.slow.acquire(held) == nil {
			m.fast.release()
			slot <- m.slow
		} else {
			slot <- m.fast
		}
	}()
	return func() {
		cancel()
		(<-slot).release()
	}, nil
}

type semaphore chan struct{}

func (s semaphore) acquire(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s semaphore) release() { <-s }

// window counts the bytes that are imported but not durable.
type window struct {
	mu      sync.Mutex
	pending map[seglog.Ticket]int // all imports of one commit have the same ticket
}

func (w *window) add(t seglog.Ticket, bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.pending == nil {
		w.pending = map[seglog.Ticket]int{}
	}
	w.pending[t] += bytes
}

// full reports whether fetching must wait. A failed commit needs no handling here, because it fails the next import.
func (w *window) full() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	total := 0
	for t, bytes := range w.pending {
		select {
		case <-t.Done():
			delete(w.pending, t)
		default:
			total += bytes
		}
	}
	return total >= pendingBytesMax
}

func (w *window) wait(ctx context.Context) error {
	for start := time.Now(); w.full(); {
		if !timing.Sleep(ctx, pauseMin) || time.Since(start) > diskTimeout {
			return errNotDurable
		}
	}
	return nil
}

// limiter paces the reads from one source. Bytes are charged after they arrive, because a batch can have any size.
type limiter struct {
	bytesPerSecond float64 // 0 is unlimited

	mu   sync.Mutex
	next time.Time // when the bytes so far are within the limit
}

func (l *limiter) charge(bytes int) {
	if l.bytesPerSecond <= 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if earliest := time.Now().Add(-burst); l.next.Before(earliest) {
		l.next = earliest
	}
	const secondsMax = 1e9 // fits a Duration
	l.next = l.next.Add(time.Duration(min(float64(bytes)/l.bytesPerSecond, secondsMax) * float64(time.Second)))
}

// delay returns the time until the next fetch. Later charges do not extend it, so that leaders take turns.
func (l *limiter) delay() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Until(l.next)
}

func (l *limiter) fetchBytes() int {
	if l.bytesPerSecond <= 0 {
		return fetchBytesMax
	}
	return int(min(max(l.bytesPerSecond*burst.Seconds(), fetchBytesMin), fetchBytesMax))
}

// each calls fn concurrently for the items, and returns the results in their order.
func each[T any](items []T, fn func(T) error) []error {
	return fanout.All(len(items), concurrencyMax, func(i int) error { return fn(items[i]) })
}

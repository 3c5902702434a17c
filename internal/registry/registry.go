package registry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/protocol/batch"
)

// Topic is the name of the topic that holds the state.
const Topic = "_schemas"

// The limits of a registry. docs/reference/limits.md explains them.
const (
	versionsMax        = 200_000
	subjectVersionsMax = 10_000
	textBytesMax       = 1 << 30
	// indexBytesMax limits the estimated memory up to which a registry accepts more, and loadedBytesMax that up to
	// which it loads what another has written.
	indexBytesMax  = 96 << 20
	loadedBytesMax = 256 << 20
	// valueBytesMax limits the value of a record, so that it fits Kafka's default of max.message.bytes.
	valueBytesMax   = 1_000_000
	subjectBytesMax = 1024
	// referencesMax limits the direct and indirect references of a schema, and sourceBytesMax their text.
	referencesMax  = 1000
	sourceBytesMax = 8 << 20
	cacheBytesMax  = 8 << 20
	listBytesMax   = 16 << 20
	// workersMax limits the schemas that are parsed or compared, and the lists that are built, at the same time.
	workersMax = 2
	// checksMax limits the requests that keep parsed schemas for a check of compatibility.
	checksMax = 2
	// largeMax limits the requests whose body, or whose schema with its references, exceeds usualBytesMax.
	largeMax      = 4
	usualBytesMax = 64 << 10
	// checkTimeMax limits the compatibility check of a schema against all versions.
	checkTimeMax = 5 * time.Second
	// serveTimeMax limits a request, including its wait for the load and for other requests.
	serveTimeMax = 10 * time.Second
	// pauseMax is how long an unfinished load remains valid. Later, compaction may remove tombstones that it needs.
	pauseMax = 10 * time.Minute
)

// Log is the partition of the topic. Its methods are safe for concurrent use.
type Log interface {
	// State describes the log. With settle, it first waits until all earlier appends are durable, or fails.
	State(ctx context.Context, settle bool) (LogState, error)
	// Scan calls use for the durable records from an offset on, at least up to end. A record is valid during the call.
	Scan(ctx context.Context, from, end int64, use func(batch.Record) error) error
	// Value returns the value of the record at an offset, or ErrGone.
	Value(ctx context.Context, offset int64) ([]byte, error)
	// Append appends records atomically, and returns nil when they are durable. After an error, they may yet become so.
	Append(ctx context.Context, records []batch.Record) error
}

// LogState describes a Log.
type LogState struct {
	End      int64  // the offset after the durable records
	ReadOnly string // the reason why the registry must not append, or ""
	Copying  bool   // another cluster has the topic, and may have more records
	Rewind   Rewind // needed only with settle
}

// ErrRepeat is the error for Log.Append to return if it has appended nothing, and the request should be routed again.
var ErrRepeat = errors.New("the topic " + Topic + " has just been created")

// ErrGone means that compaction has removed a record.
var ErrGone = errors.New("the record is gone")

// Registry serves the API from one log. It is safe for concurrent use, and has no goroutines between requests.
type Registry struct {
	log       Log
	clusterID string
	logger    *slog.Logger
	current   atomic.Pointer[index]

	large, writing, checking, workers chan struct{} // semaphores; see work.go

	following chan struct{} // a semaphore that guards paused, and the calls of index.apply
	paused    time.Time     // when a load was interrupted, or zero

	settling    sync.Mutex // held by the one request that runs settleIDs
	settleAfter time.Time  // the earliest time of the next attempt; guarded by settling

	cache struct {
		sync.Mutex
		byOffset map[int64]*stored
		bytes    int
	}
}

// New returns a registry, which reads nothing yet.
func New(log Log, clusterID string, logger *slog.Logger) *Registry {
	r := &Registry{
		log:       log,
		clusterID: clusterID,
		logger:    logger,
		writing:   make(chan struct{}, 1),
		following: make(chan struct{}, 1),
		workers:   make(chan struct{}, workersMax),
		large:     make(chan struct{}, largeMax),
		checking:  make(chan struct{}, checksMax),
	}
	r.current.Store(newIndex())
	r.cache.byOffset = map[int64]*stored{}
	return r
}

// Versions returns the number of versions that have been loaded, including soft-deleted ones.
func (r *Registry) Versions() int {
	used, _ := r.current.Load().totals()
	return used.versions
}

// acquire takes a slot of a semaphore. activity says what its holders do.
func acquire(ctx context.Context, slots chan struct{}, activity string) (release func(), err error) {
	select {
	case slots <- struct{}{}:
		return func() { <-slots }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("the broker is still %s; try again", activity)
	}
}

const loading = "loading the topic " + Topic

var errLoading = errors.New("the broker is still " + loading + "; try again")

// follow returns the index after it has reached the end of the log. An interrupted load continues with the next call.
func (r *Registry) follow(ctx context.Context, settle bool) (*index, LogState, error) {
	state, err := r.log.State(ctx, settle)
	if x := r.current.Load(); err != nil || x.next.Load() >= state.End {
		return x, state, err
	}
	release, err := acquire(ctx, r.following, loading)
	if err != nil {
		return nil, state, errLoading
	}
	defer release()
	if !r.paused.IsZero() && time.Since(r.paused) > pauseMax {
		r.current.Store(newIndex())
	}
	x := r.current.Load()
	if x.next.Load() < state.End { // Another request may have read the log during the wait.
		err = r.log.Scan(ctx, x.next.Load(), state.End, func(record batch.Record) error { return r.apply(x, record) })
	}
	r.paused = time.Time{}
	if err != nil {
		r.paused = time.Now()
		if ctx.Err() != nil {
			err = errLoading
		}
		return nil, state, err
	}
	// The records before the end may have been compacted away, or be markers, so apply need not have reached it.
	x.next.Store(max(x.next.Load(), state.End))
	return x, state, nil
}

func (r *Registry) apply(x *index, record batch.Record) error {
	if used, _ := x.totals(); used.weights > loadedBytesMax {
		return fmt.Errorf("the topic %s needs more than the limit of %d MiB of memory", Topic, loadedBytesMax>>20)
	}
	if err := x.apply(record); err != nil {
		r.logger.Error("the schema registry cannot use a record of its topic, and is read-only",
			"offset", record.Offset, "key", fmt.Sprintf("%.300s", record.Key), "reason", err)
	}
	x.next.Store(record.Offset + 1)
	return nil
}

// load returns the schema of a version, from the cache if possible.
func (r *Registry) load(ctx context.Context, v *version) (*stored, error) {
	c := &r.cache
	c.Lock()
	s := c.byOffset[v.offset]
	c.Unlock()
	if s != nil {
		return s, nil
	}
	value, err := r.log.Value(ctx, v.offset)
	if err == nil {
		s, err = decodeStored(value)
	}
	if err != nil {
		return nil, fmt.Errorf("failed to read the record at offset %d of %s: %w", v.offset, Topic, err)
	}
	weight := func(s *stored) int {
		if s.commented != nil {
			return itemBytes + 2*len(s.fields) + 2*len(s.commented.fields)
		}
		return itemBytes + 2*len(s.fields)
	}
	c.Lock()
	defer c.Unlock()
	if c.byOffset[v.offset] == nil {
		c.byOffset[v.offset] = s
		c.bytes += weight(s)
	}
	for offset, other := range c.byOffset { // in random order
		if c.bytes <= cacheBytesMax {
			break
		}
		delete(c.byOffset, offset)
		c.bytes -= weight(other)
	}
	return s, nil
}

package seglog

import (
	"errors"
	"log/slog"
	"math"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/logfile"
)

var (
	// ErrOffline says that a failed fsync took the data directory offline until the process is restarted.
	ErrOffline = errors.New("seglog: data directory is offline")
	// ErrDiskFull refuses an append: less than Options.FreeBytesMin is free, or the write found no space.
	ErrDiskFull = errors.New("seglog: disk full")
	// ErrIO, ErrCorrupt, ErrVersion and ErrTopicID are those of internal/storage/logfile.
	ErrIO, ErrCorrupt, ErrVersion, ErrTopicID = logfile.ErrIO, logfile.ErrCorrupt, logfile.ErrVersion, logfile.ErrTopicID
	// ErrOffsetOutOfRange says that the log does not hold the offset.
	ErrOffsetOutOfRange = errors.New("seglog: offset out of range")
	// ErrClosed says that the log or the store is closed, or the log deleted.
	ErrClosed = errors.New("seglog: closed")
)

const (
	// JournalBytesDefault is the largest size of each file of the journal unless Options says otherwise.
	JournalBytesDefault = journal.FileBytesDefault
	// FreeBytesMinDefault is the free space below which appends are refused unless Options says otherwise.
	FreeBytesMinDefault = 256 << 20
	// OpenFilesMaxDefault bounds the open segment files of a store unless Options says otherwise.
	OpenFilesMaxDefault = 16384
	// lazyCommitMax is how long an append stays unpublished for which no pass was asked, unless flush.ms is set: one of several that
	// share a pass, until the last of them asks.
	lazyCommitMax = 100 * time.Millisecond
)

// Options describe a data directory.
type Options struct {
	FS  disk.FS
	Dir string
	// OpenFilesMax bounds the segment files kept open; 0 means OpenFilesMaxDefault.
	OpenFilesMax int
	// FreeBytesMin refuses appends with ErrDiskFull while less is free, but see Claim; 0 means FreeBytesMinDefault, negative never.
	FreeBytesMin int64
	// JournalBytes is the largest size of each of the two files of the journal; 0 means JournalBytesDefault, negative that no
	// pass writes to it. Below 8 KiB it counts as 8 KiB, above 128 MiB as that.
	JournalBytes int64
	// TopicID says by the name of a log's directory which topic owns it: what is left of another log that had the name is not for it.
	// Nil: all records of the journal are written back, which is right only where no log is ever deleted.
	TopicID func(log string) (id [16]byte, owned bool)
	// PassFilesMax is how many files a pass fsyncs; more share one syncfs. 0 means the default. Tests lower it to reach syncfs with few files.
	PassFilesMax int
	// EraseDeadline is log.erase.deadline.ms. Removed records leave the files within half of it; the other half is for
	// the object store of a cluster. 0 disables erasure.
	EraseDeadline time.Duration
	Metrics       *metrics.Log
	Logger        *slog.Logger

	unwrittenTailMax int           // instead of the constant, in tests; 0: that
	writeAgainWait   time.Duration // likewise
}

// Config is how one topic's logs behave, in Kafka's terms. It is immutable once given to a log; logs may share one.
type Config struct {
	SegmentBytes          int64 // segment.bytes
	SegmentMillis         int64 // segment.ms
	SegmentJitterMillis   int64 // segment.jitter.ms
	IndexBytesMax         int64 // segment.index.bytes
	IndexIntervalBytes    int64 // index.interval.bytes
	RetentionBytes        int64 // retention.bytes, -1 for ever
	RetentionMillis       int64 // retention.ms, -1 for ever
	FlushMessages         int64 // flush.messages: 1 (or less) fsyncs before anything is committed
	FlushMillis           int64 // flush.ms
	FileDeleteDelayMillis int64 // file.delete.delay.ms
	LogAppendTime         bool  // message.timestamp.type; the caller has patched the batches already

	Compact               bool    // cleanup.policy contains compact
	Delete                bool    // cleanup.policy contains delete; where it does not, retention is -1 and DeleteRecords is refused above
	DeleteRetentionMillis int64   // delete.retention.ms
	MinCompactionMillis   int64   // min.compaction.lag.ms
	MaxCompactionMillis   int64   // max.compaction.lag.ms
	MinDirtyRatio         float64 // min.cleanable.dirty.ratio
}

// DefaultConfig returns Kafka's defaults, with an fsync before every commit.
func DefaultConfig() *Config {
	return &Config{
		SegmentBytes: 1 << 30, SegmentMillis: 7 * 24 * 3600 * 1000, IndexBytesMax: logfile.IndexBytesDefault, IndexIntervalBytes: logfile.IntervalBytesDefault,
		RetentionBytes: -1, RetentionMillis: 7 * 24 * 3600 * 1000, FlushMessages: 1, FlushMillis: math.MaxInt64,
		FileDeleteDelayMillis: 60_000, Delete: true, DeleteRetentionMillis: 24 * 3600 * 1000, MaxCompactionMillis: math.MaxInt64, MinDirtyRatio: 0.5,
	}
}

// pageCache says that written counts as committed: fsync follows every flush.messages records or flush.ms.
func (c *Config) pageCache() bool { return c.FlushMessages > 1 }

// lazyDelay is how long an append for which no pass was asked may stay unpublished, and in page-cache mode unsynced.
func (c *Config) lazyDelay() time.Duration {
	switch {
	case c.FlushMillis > 0 && c.FlushMillis <= math.MaxInt64/int64(time.Millisecond):
		return time.Duration(c.FlushMillis) * time.Millisecond
	case c.pageCache():
		return -1
	default:
		return lazyCommitMax
	}
}

// Position is a batch boundary: the next offset, the segment that holds the boundary, and the byte in its file.
// At the end of a segment it may name either that segment's end or the start of the next one.
type Position struct{ Offset, SegmentBase, Position int64 }

// Listener hears of a log's progress. It is called by the committer, with no lock of this package held, in order, and
// must not block.
type Listener interface {
	// Committed says that readers now see everything below the offset.
	Committed(committed int64)
	// Durable says that everything before the position survives a power loss.
	Durable(p Position)
}

// OpenOptions describe the log to open.
type OpenOptions struct {
	Name    string   // directory below Options.Dir: topic-partition
	TopicID [16]byte // compared with partition.metadata, or written to it by the first flush; zero: neither
	Config  *Config
	// Checkpoint is a durable position of an earlier run. Without one, replay starts at the log start.
	Checkpoint    Position
	HasCheckpoint bool
	// Unclean says that the last run may have left a torn tail.
	Unclean bool
	// LeaderEpoch goes into every batch that is appended.
	LeaderEpoch int32
	// EpochBase is above the leader epochs of the batches that were copied from another cluster. 0 means no copy.
	EpochBase int32
	// Replay sees the header of every batch at or after Checkpoint, in order, before OpenLog returns. May be nil.
	Replay func(batch.Header) error
	// ReplayControl sees control batches instead, whole, during the call, but for damaged ones. May be nil.
	ReplayControl func(batch.Batch) error
	// Listener may be nil.
	Listener Listener
	// BeforeTrim is called before the log start moves to newStart, durably, or anything below is unlinked. May be nil.
	BeforeTrim func(newStart int64) error
	// AbortedTxns calls fn for the transactions that were aborted by a marker in [from, to), in the order of the markers. Nil: there are
	// none.
	AbortedTxns func(from, to int64, fn func(logfile.AbortedTxn) error) error
}

// AppendOptions say how urgent an append is.
type AppendOptions struct {
	// AcksAll says that nobody is answered before the ticket is done: until then a kill may take the batch, so it may wait in memory and be
	// written to the file later.
	AcksAll bool
	// Hurry starts a commit pass at once: consumers see nothing before it. For appends that belong together, leave it out and call Ticket.Hurry
	// in the end: a pass that began with the first append would leave the others to the next.
	Hurry bool
	// Linger, if set without Hurry, is the longest wait for a pass. Another append that hurries ends it.
	Linger time.Duration
	// Now is the time of the broker, for segment.ms.
	Now time.Time
	// Claim lets the append use a part of Options.FreeBytesMin.
	Claim Claim
}

// SegmentInfo describes one segment.
type SegmentInfo struct {
	Base      int64 // first offset it may hold
	End       int64 // first offset of the next one, or the end of the log
	SizeBytes int64
	Active    bool
}

// Ticket is the durability of an append. The zero Ticket is done, without error.
type Ticket struct{ r *round }

// closedChan is what a done ticket without a round waits on.
var closedChan = func() chan struct{} { c := make(chan struct{}); close(c); return c }()

// Done closes when the outcome is known.
func (t Ticket) Done() <-chan struct{} {
	if t.r == nil {
		return closedChan
	}
	return t.r.done
}

// Err is the outcome, to be asked after Done: nil, or an error that wraps ErrOffline or ErrClosed.
func (t Ticket) Err() error {
	if t.r == nil {
		return nil
	}
	return t.r.err
}

// Hurry starts the pass that decides about the ticket at once, unless it is under way or over. It may be called at any
// time by any goroutine, and does not wait.
func (t Ticket) Hurry() {
	if t.r == nil || t.r.store == nil {
		return
	}
	s := t.r.store
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.round == t.r {
		s.hurryLocked()
	}
}

// round is everything that one pass of the committer decides about: err is written before done is closed.
type round struct {
	store *Store // nil: decided
	done  chan struct{}
	err   error
}

func newRound(s *Store) *round { return &round{store: s, done: make(chan struct{})} }

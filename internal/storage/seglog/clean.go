package seglog

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"ottla/internal/storage/compact"
	"ottla/internal/storage/logfile"
)

// Compaction, as Kafka's LogCleaner does it: of the records of each key the latest stays.
//
//	start            cleaned            uncleanable       active
//	--|-----------------|--------------------|--------------|------
//	   no key twice        dirty: its keys      not yet,
//	                       go into the map      or never
//
// A cleaning reads the dirty part and notes the last offset of each key. Then it goes through the segments up to there
// (clean_segments.go), and leaves out records that have a later one of their key, records without a
// value whose delete horizon is over, and batches in which nothing remains and of which nobody needs the header. Offsets
// and timestamps stay; so there are holes between batches and inside of them from then on.
//
// What it may touch is durable, lies in front of the recovery point, and so in front of everything that a recovery checks
// or cuts. Both are written before the first segment is replaced. How a segment is replaced is in clean_swap.go, what stays of one in
// internal/storage/compact.
//
// Appends and reads go on: the lock that they need is held while one list of segments takes the place of another.

const (
	// cleanGroupSegmentsMax bounds the segments that become one: their files are held open meanwhile.
	cleanGroupSegmentsMax = 64
	// cleanBufferBytes is how much of a cleaned segment is written at once.
	cleanBufferBytes = 1 << 20
	// throttleSlice is how long a cleaning that is throttled takes to see that it has to end.
	throttleSlice = 50 * time.Millisecond
)

// errStale says that the log has dropped a segment that was being cleaned.
var errStale = errors.New("seglog: segment was deleted during compaction")

// ErrMapTooSmall says that not one record fits into the offset map.
var ErrMapTooSmall = errors.New("seglog: offset map is too small")

// Cleanable says what there is to clean of a log.
type Cleanable struct {
	FirstDirty       int64 // where the last cleaning ended
	FirstUncleanable int64 // a segment's base; not below the log start
	CleanBytes       int64 // of the segments below FirstDirty
	DirtyBytes       int64 // of the others below FirstUncleanable
	// Overdue says that a record in the dirty part has waited for longer than max.compaction.lag.ms, or that retention
	// by size is waiting for the compaction of a copy.
	Overdue bool
	// Expired reports that the clean part may hold a tombstone that can be removed now. It is set only with
	// max.compaction.lag.ms.
	Expired bool
}

// Ratio is the share of what could be cleaned that is dirty, 0 to 1.
func (c Cleanable) Ratio() float64 {
	if c.DirtyBytes == 0 {
		return 0
	}
	return float64(c.DirtyBytes) / float64(c.CleanBytes+c.DirtyBytes)
}

// Due says whether it is time, by min.cleanable.dirty.ratio and max.compaction.lag.ms.
func (c Cleanable) Due(cfg *Config) bool {
	return c.Expired || c.DirtyBytes > 0 && (c.Overdue || c.Ratio() > cfg.MinDirtyRatio)
}

// CleanOptions describe one cleaning.
type CleanOptions struct {
	compact.Rules
	// UpTo is an offset at or behind which no segment is touched. All transactions of batches in front of it have ended.
	UpTo int64
	// BeforeSwap is called before a batch that KeepEmpty has given up, or a marker that was emptied, is gone for good. May be nil.
	BeforeSwap func() error
	// Throttle is told of bytes that are read or written, and returns how long to wait first. May be nil.
	Throttle func(bytes int) time.Duration
}

// CleanStats say what a cleaning did.
type CleanStats struct {
	compact.Stats
	FirstDirty int64 // where the next one begins
	MapBytes   int64 // read to note keys
	Keys       int64 // noted
	// MapFull says that not all of the dirty part fitted.
	MapFull      bool
	BytesRead    int64 // of the segments that were not skipped
	BytesRemoved int64 // by which the log has shrunk
	BytesWritten int64 // of new segments
	Segments     int64 // replaced
	Skipped      int64 // segments that were not read, because of their key files
}

// CleanedUpTo is where the last cleaning ended, or the log start if that is later.
func (l *Log) CleanedUpTo() int64 { return max(l.cleaned.Load(), l.start.Load()) }

// Cleanable looks what there is to clean. It reads at most two index entries or headers of each segment.
func (l *Log) Cleanable(now time.Time) (Cleanable, error) {
	return l.CleanableBelow(now, math.MaxInt64, math.MaxInt64)
}

// CleanableBelow is like Cleanable, for a compaction with the given CleanOptions.UpTo and TombstonesBelow.
func (l *Log) CleanableBelow(now time.Time, upTo, tombstonesBelow int64) (Cleanable, error) {
	if err := l.cleanStopped(); err != nil {
		return Cleanable{}, err
	}
	return l.cleanable(now, upTo, tombstonesBelow)
}

func (l *Log) cleanable(now time.Time, upTo, tombstonesBelow int64) (Cleanable, error) {
	cfg := l.config()
	held, ends := l.holdClosed(upTo)
	defer releaseAll(held)
	c := Cleanable{FirstDirty: l.CleanedUpTo(), Overdue: l.copyBacklog(cfg).uncompacted}
	if c.FirstDirty > l.end.Load() {
		c.FirstDirty = l.start.Load()
	}
	c.FirstUncleanable = l.start.Load()
	if len(held) > 0 {
		c.FirstUncleanable = max(c.FirstUncleanable, held[0].base)
	}
	for i, s := range held {
		if ends[i] <= c.FirstDirty {
			c.CleanBytes += s.size
			c.FirstUncleanable = ends[i]
			// A pass does not visit a segment below the log start, so that must not make it due.
			if !c.Expired && cfg.hasCompactionDeadline() && ends[i] > l.start.Load() && ends[i] <= tombstonesBelow {
				c.Expired = s.tombstonesExpired(ends[i], now)
			}
			continue
		}
		young, err := l.tooYoung(s, cfg, now)
		if err != nil || young {
			return c, err
		}
		if !c.Overdue {
			if c.Overdue, err = l.overdue(s, cfg, now); err != nil {
				return c, err
			}
		}
		c.DirtyBytes += s.size
		c.FirstUncleanable = ends[i]
	}
	return c, nil
}

// holdClosed takes references of the segments that are closed, durable, and end at or in front of upTo.
func (l *Log) holdClosed(upTo int64) (held []*segment, ends []int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	upTo = min(upTo, l.mu.durable.Offset, l.mu.committed.Offset)
	for i, s := range l.mu.segments[:len(l.mu.segments)-1] {
		end := l.segmentEndLocked(i)
		if end > upTo {
			break
		}
		s.acquireLocked()
		held, ends = append(held, s), append(ends, end)
	}
	return held, ends
}

func releaseAll(segments []*segment) {
	for _, s := range segments {
		s.release()
	}
}

// tooYoung says whether min.compaction.lag.ms keeps a segment from being cleaned.
func (l *Log) tooYoung(s *segment, cfg *Config, now time.Time) (bool, error) {
	if cfg.MinCompactionMillis <= 0 {
		return false, nil
	}
	m, err := l.segmentMax(s)
	return m.Timestamp > now.UnixMilli()-cfg.MinCompactionMillis, err
}

// overdue says whether the first batch of a dirty segment is older than max.compaction.lag.ms.
func (l *Log) overdue(s *segment, cfg *Config, now time.Time) (bool, error) {
	if !cfg.hasCompactionDeadline() || s.size == 0 {
		return false, nil
	}
	since, err := s.waitsSince(s.size, now)
	return err == nil && since < now.UnixMilli()-cfg.MaxCompactionMillis, err
}

// endCleaning makes the cleaning under way end and waits for it. None begins afterwards.
func (l *Log) endCleaning() {
	l.stopClean.Store(true)
	l.cleanMu.Lock()
	defer l.cleanMu.Unlock()
}

func (l *Log) cleanStopped() error {
	if l.stopClean.Load() || l.closed.Load() {
		return fmt.Errorf("%w: compact %s", ErrClosed, l.name)
	}
	return l.store.Offline()
}

// Clean cleans the log once, as far as its dirty part fits into the map. ErrCorrupt says that a batch is damaged: cleaning
// this log again makes no sense until somebody has looked at it. After any other error it can be tried again; what was
// replaced until then stays replaced. One cleaning of a log runs at a time.
func (l *Log) Clean(ctx context.Context, o CleanOptions) (CleanStats, error) {
	l.cleanMu.Lock()
	defer l.cleanMu.Unlock()
	c := &cleaning{l: l, ctx: ctx, o: o, cfg: l.config()}
	err := ignoreStale(l.guard("compact", 0, c.run))
	if err != nil {
		err = fmt.Errorf("compact %s: %w", l.name, err)
	}
	return c.stats, err
}

// cleaning is one run of Clean.
type cleaning struct {
	l     *Log
	ctx   context.Context
	o     CleanOptions
	cfg   *Config
	stats CleanStats
	pass  *compact.Pass
	upper int64 // no segment at or behind it is touched

	firstDirty int64
	bytesLeft  int64         // at least the size of the segments that are still to be cleaned
	group      *cleanedGroup // nil while nothing is being written
}

func (c *cleaning) run() error {
	l := c.l
	if err := c.stopped(); err != nil {
		return err
	}
	todo, err := l.cleanable(c.o.Now, c.o.UpTo, c.o.TombstonesBelow)
	if err != nil {
		return err
	}
	c.stats.FirstDirty, c.firstDirty, c.upper = todo.FirstDirty, todo.FirstDirty, todo.FirstUncleanable
	dirty := c.upper > c.firstDirty
	if !dirty && !todo.Expired {
		return nil
	}
	c.pass = compact.NewPass(compact.Options{
		Rules: c.o.Rules, RetentionMillis: c.cfg.DeleteRetentionMillis, FirstDirty: todo.FirstDirty, End: c.upper, Read: c.read,
	}, &c.stats.Stats)
	if err := c.fillMap(todo.FirstDirty); err != nil {
		return err
	}
	if !dirty {
		c.pass.MarkIndexed(c.upper)
	}
	end := c.pass.IndexedEnd()
	if dirty && end <= todo.FirstDirty {
		return fmt.Errorf("%w: %d bytes", ErrMapTooSmall, c.o.Map.Bytes())
	}
	// In front of the recovery point everything is durable in the files: no record of the journal is written over a cleaned segment.
	if err := l.store.flusher.flush([]*Log{l}); err != nil {
		return err
	}
	if err := l.noteCleaning(logfile.StartFile{Recovery: c.upper, Holes: c.upper}); err != nil {
		return err
	}
	if err := c.cleanSegments(end); err != nil {
		return err
	}
	c.stats.FirstDirty = max(end, c.firstDirty)
	return l.noteCleaning(logfile.StartFile{Cleaned: end})
}

// read reads the batch that holds an offset, if the log has one.
func (c *cleaning) read(offset int64) ([]byte, error) {
	if offset < c.l.Start() {
		return nil, nil
	}
	return c.l.Read(nil, offset, 0, true)
}

// stopped says whether the cleaning has to end.
func (c *cleaning) stopped() error {
	if err := c.ctx.Err(); err != nil {
		return err
	}
	return c.l.cleanStopped()
}

// noteCleaning writes down, durably, what is larger than what the start file has.
func (l *Log) noteCleaning(s logfile.StartFile) error {
	l.trimMu.Lock()
	defer l.trimMu.Unlock()
	if err := l.cleanStopped(); err != nil {
		return err
	}
	s.Start, s.Recovery = l.startFile, max(s.Recovery, l.recoveryPoint)
	if s.Recovery == l.recoveryPoint && s.Holes <= l.holes && s.Cleaned <= l.cleaned.Load() {
		return nil
	}
	return l.writeStart(s)
}

// indexBytes is the size of an index file, zero where there is none yet.
func (c *cleaning) indexBytes(s *segment, suffix string) int64 {
	info, err := c.l.store.fs.Stat(s.path(suffix))
	if err != nil {
		return 0
	}
	return info.Size
}

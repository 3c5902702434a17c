package seglog

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/storage/logfile"
)

// deletion describes why segments are deleted. It supplies one log line for all of them, and a metric label for each.
type deletion struct {
	why     []string
	reasons []metrics.DeleteReason // one per segment, oldest first
	level   slog.Level
	attrs   []any // additional log attributes
}

// oldWhenWrittenMillis decides when a deletion by retention is logged as a warning: the records must have been older
// than retention.ms plus this margin when they arrived. The margin avoids warnings for late producers, and for
// operators who empty a topic with a small retention.ms.
const oldWhenWrittenMillis = 3_600_000

// Hints for the warning about records that had already expired on arrival, one for each likely cause.
const (
	datedInSeconds = "the record timestamps appear to be in seconds instead of milliseconds; fix the producer, or set message.timestamp.type=LogAppendTime"
	copiedLate     = "the records had already expired on arrival, as in a copy or a replay; to keep such records, raise retention.ms or set message.timestamp.type=LogAppendTime"
	// secondsMax is the timestamp below which a producer is assumed to have sent seconds instead of milliseconds. It is
	// the end of 1970 in milliseconds, a value that Unix time in seconds will not reach for centuries.
	secondsMax = 365 * 24 * 3_600_000
)

// retentionOf describes why retention deletes the segments. byTime is the number of leading segments that are deleted
// for their age; the rest are deleted because the log is too large. It accesses the segments' files.
func (l *Log) retentionOf(segments []*segment, byTime int, cfg *Config, now time.Time) (d deletion, err error) {
	largest := int64(0)
	for i, s := range segments[:byTime] {
		_, newest, err := l.newestMillis(s, false)
		if err != nil {
			return d, err
		}
		if i == 0 || newest > largest {
			largest = newest
		}
		reason := metrics.DeletedByTime
		if l.writtenMillis(s, newest, now)-newest-cfg.RetentionMillis > oldWhenWrittenMillis {
			reason = metrics.DeletedOldWhenWritten
			d.level = slog.LevelWarn
		}
		d.reasons = append(d.reasons, reason)
	}
	if byTime > 0 {
		d.why = append(d.why, fmt.Sprintf("retention.ms=%d", cfg.RetentionMillis))
		d.attrs = append(d.attrs, "largest_timestamp", time.UnixMilli(largest).UTC().Format(time.RFC3339))
	}
	if d.level == slog.LevelWarn {
		hint := copiedLate
		if largest < secondsMax {
			hint = datedInSeconds
		}
		d.attrs = append(d.attrs, "hint", hint)
	}
	for range segments[byTime:] {
		d.reasons = append(d.reasons, metrics.DeletedBySize)
	}
	if byTime < len(segments) {
		d.why = append(d.why, fmt.Sprintf("retention.bytes=%d", cfg.RetentionBytes))
	}
	return d, nil
}

// writtenMillis returns the Unix time in milliseconds of the last append to s. If that cannot be determined, as for a
// compacted segment, it returns its second argument.
func (l *Log) writtenMillis(s *segment, unknown int64, now time.Time) int64 {
	if s.base < l.cleaned.Load() {
		return unknown
	}
	// The file of a merged segment has the time of the merge. That of a copy is as wide, but was written by appends.
	if l.epochBase.Load() == 0 && l.wasMerged(s, unknown) {
		return unknown
	}
	info, err := l.store.fs.Stat(s.path(logfile.LogSuffix))
	switch {
	case s.isUnwritten() || errors.Is(err, fs.ErrNotExist): // still buffered in memory
		return now.UnixMilli()
	case err != nil:
		return unknown
	}
	return info.ModTime.UnixMilli()
}

// reportDeleted logs the deletion of segments and updates the metric.
func (l *Log) reportDeleted(segments []*segment, d deletion) {
	if len(segments) == 0 {
		return
	}
	bytes := int64(0)
	for i, s := range segments {
		bytes += s.size
		l.store.metrics.Deleted.Add(l.name, d.reasons[min(i, len(d.reasons)-1)], s.size)
	}
	attrs := []any{
		"partition", l.name, "reason", strings.Join(d.why, ", "), "segments", len(segments), "bytes", bytes,
		"log_start", l.start.Load(),
	}
	l.store.logger.Log(context.Background(), d.level, "deleted segments", append(attrs, d.attrs...)...)
}

// countDeleted adds the size of a log whose topic is being deleted to the metric. It logs nothing, because the broker
// logs one line for the whole topic.
func (l *Log) countDeleted() {
	l.store.metrics.Deleted.Add(l.name, metrics.DeletedWithTopic, l.SizeBytes())
}

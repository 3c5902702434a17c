package volume

import "time"

// A stream is a lasting load with megabytes in flight, which the database can hardly carry. Its commits go straight
// into bundles, at a third of the processor time. That costs latency, and the means to outlast a failure of the store.
// So a load is a stream only while all of these hold:
//
//   - The store has just taken bundleBytes within streamTime. It works, and at that rate a failure would soon fill the
//     tail anyway.
//   - A large row has lately taken as long as an upload would.
//   - No client has sent and waited within streamTime. It would have to wait for the stream's uploads.

const (
	streamTime = 2 * time.Second
	// A row of at least slowRowBytes is slow if it takes slowRowTime, which is about the time of its upload to S3.
	slowRowBytes = 2 << 20
	slowRowTime  = 60 * time.Millisecond
	// streamRetry is how long a slow row counts. The stream then tries the database again, which may have been slow
	// only once.
	streamRetry = 10 * time.Second
)

// streamMeter has the evidence for a stream. It is guarded by Volume.mu.
type streamMeter struct {
	bytes   int64 // in the bundles since started
	started time.Time

	fast    time.Time // when the bundles last reached bundleBytes within streamTime
	slowRow time.Time
	awaited time.Time // the last write to a file of Options.Awaited
}

func (m *streamMeter) noteBundle(bytes int64, now time.Time) {
	m.bytes += bytes
	if m.bytes < bundleBytes {
		return
	}
	if now.Sub(m.started) <= streamTime {
		m.fast = now
	}
	m.bytes = 0
	m.started = now
}

// noteRow records the time that the database has taken for a row.
func (v *Volume) noteRow(t *tail, bytes int, took time.Duration) {
	if bytes < slowRowBytes || took < slowRowTime {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	t.meter.slowRow = time.Now()
}

// streamsLocked reports whether the present load is a stream.
func (v *Volume) streamsLocked(t *tail) bool {
	m := &t.meter
	if time.Since(m.fast) >= streamTime || time.Since(m.slowRow) >= streamRetry {
		return false
	}
	return time.Since(m.awaited) >= streamTime && time.Since(v.mu.gather.hurried) >= streamTime
}

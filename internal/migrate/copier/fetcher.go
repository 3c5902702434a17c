package copier

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/backoff"
	"ottla/internal/base/timing"
	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/seglog"
)

const (
	// quietFailuresMax is how often an error that any change of leaders causes is retried before it is reported.
	quietFailuresMax = 7
	// oldEpochMax is how long a topic without an id may have an older leader epoch before it counts as recreated.
	oldEpochMax = 2 * time.Minute
	// drainMax is how long a backlog may delay the other partitions of its leader.
	drainMax = time.Second
	// recreateMin is less than the time that it takes to delete a topic, create it, and refill it.
	recreateMin = 500 * time.Millisecond
	// batchesPerFetchMin is the number of batches of a recent size for which a partition requests space.
	batchesPerFetchMin = 8
)

// fetcher copies the partitions of one leader.
type fetcher struct {
	link
	queue []*cursor
	turn  uint64 // the number of rounds
}

// cursor is a fetcher's state of one partition.
type cursor struct {
	route
	compared   bool // with the source, since the last failure
	due        time.Time
	served     uint64 // the last round that had space for the partition
	idle       int    // consecutive fetches without records
	failures   int    // consecutive
	oldEpoch   time.Time
	batchBytes int // of a recent batch
	txns       transactions
}

// delivery is one partition's part of a round.
type delivery struct {
	read
	cursor  *cursor
	local   state // before the fetch
	batches []batch.Batch
	holeEnd int64 // if positive, the source has no other batch below it
}

// runFetcher copies the partitions of one leader until ctx is cancelled.
func (s *source) runFetcher(ctx context.Context, leader int32, routes []route) {
	f := &fetcher{link: link{source: s, broker: leader}}
	for _, r := range routes {
		f.queue = append(f.queue, &cursor{route: r})
	}
	for wait := time.Duration(0); timing.Sleep(ctx, max(wait, f.pace(ctx))); {
		var due []*cursor
		due, wait = f.due()
		if len(due) > 0 {
			f.round(ctx, due)
			f.free()
			if f.full && s.limiter.bytesPerSecond <= 0 {
				f.drain(ctx, due)
			}
		}
	}
}

// drain divides the partitions between several fetchers for a short time. Each reads and writes in turn, so together
// they copy a backlog about 30% faster. Idle partitions still share one request.
func (f *fetcher) drain(ctx context.Context, cursors []*cursor) {
	workers := make([]*fetcher, fetchesMax)
	for i := range workers {
		workers[i] = &fetcher{link: f.link, turn: f.turn}
	}
	for i, c := range cursors {
		w := workers[i%len(workers)]
		w.queue = append(w.queue, c)
	}
	began := time.Now()
	each(workers, func(w *fetcher) error {
		for due, _ := w.due(); len(due) > 0 && w.full && time.Since(began) < drainMax; due, _ = w.due() {
			w.full = false // in case the round fails before it fetches
			w.round(ctx, due)
			w.free()
		}
		return nil
	})
	f.full = false
	for _, w := range workers {
		f.turn = max(f.turn, w.turn)
		if w.throttled.After(f.throttled) {
			f.throttled = w.throttled
		}
	}
}

// due returns the partitions to fetch now, starting with those that have waited longest, or else the time to wait.
func (f *fetcher) due() (due []*cursor, wait time.Duration) {
	now := time.Now()
	wait = retryMax
	for _, c := range f.queue {
		if !c.due.After(now) {
			if s := c.get(); s.loaded && s.diverged == nil {
				due = append(due, c)
				continue
			}
			c.idle++
			c.delay(backoff.Doubled(pauseMin, c.idle-1, idleMax))
		}
		wait = min(wait, c.due.Sub(now))
	}
	if len(due) == 0 {
		return nil, wait
	}
	slices.SortStableFunc(due, func(a, b *cursor) int { return cmp.Compare(a.served, b.served) })
	return due[:min(len(due), partitionsMax)], 0
}

// delay postpones the next fetch to a multiple of d, so that waiting partitions share their requests.
func (c *cursor) delay(d time.Duration) {
	now := time.Now()
	c.due = now.Add(d - now.Sub(now.Truncate(d)))
}

// round fetches once, and imports the result. It does not wait until that is durable.
func (f *fetcher) round(ctx context.Context, due []*cursor) {
	f.turn++
	if err := f.copier.window.wait(ctx); err != nil {
		for _, c := range due {
			f.fail(ctx, c, err)
		}
		return
	}
	f.ensureCompared(ctx, due)
	// Filter a copy, because the caller passes its slice on to drain.
	due = slices.DeleteFunc(slices.Clone(due), func(c *cursor) bool { return !c.compared })
	if len(due) == 0 {
		return
	}
	deliveries := f.fetchNext(ctx, due)
	for _, d := range deliveries {
		if d.err == nil && f.isSuspect(d) {
			d.cursor.compared = false
		}
	}
	// The fetched data is used only after the partitions that have become suspect are compared again.
	f.ensureCompared(ctx, due)
	var filled []*delivery
	for _, d := range deliveries {
		if !d.cursor.compared {
			continue
		}
		if d.err == nil {
			d.observe()
			d.err = f.prepare(ctx, d)
		}
		if d.advances() {
			filled = append(filled, d)
		} else {
			f.schedule(ctx, d)
		}
	}
	for i, err := range each(filled, func(d *delivery) error { return f.copier.store(ctx, d) }) {
		filled[i].err = cmp.Or(wrap("failed to store the copied batches", err), filled[i].err)
		f.schedule(ctx, filled[i])
	}
}

// isSuspect reports whether the log that a fetch has read may no longer be the one that was compared with the copy.
func (f *fetcher) isSuspect(d *delivery) bool {
	// Without topic ids, a fetch also succeeds on a topic that was recreated since the previous one.
	mayBeRecreated := f.byName && d.source != d.local.source && time.Since(d.local.contact) > recreateMin
	hasShrunk := d.source.end < d.local.source.end
	return mayBeRecreated || hasShrunk
}

// ensureCompared compares those partitions with the source that are not compared yet, and records the failures.
func (f *fetcher) ensureCompared(ctx context.Context, cursors []*cursor) {
	var routes []route
	var pending []*cursor
	for _, c := range cursors {
		if !c.compared {
			routes = append(routes, c.route)
			pending = append(pending, c)
		}
	}
	for i, err := range f.compare(ctx, routes) {
		pending[i].compared = err == nil
		if err != nil {
			f.fail(ctx, pending[i], err)
		}
	}
}

// fetchNext divides one fetch among the partitions that have a backlog.
func (f *fetcher) fetchNext(ctx context.Context, due []*cursor) []*delivery {
	deliveries := make([]*delivery, len(due))
	reads := make([]*read, len(due))
	behind := 0
	for i, c := range due {
		s := c.get()
		deliveries[i] = &delivery{read: read{route: c.route, offset: s.next()}, cursor: c, local: s}
		if s.next() < s.source.stable {
			behind++
		}
	}
	for i, d := range deliveries {
		// Kafka fills a partition's limit with the start of a batch. Space for several keeps that waste small.
		d.bytes = max(f.limiter.fetchBytes()/max(behind, 1), batchesPerFetchMin*d.cursor.batchBytes, partitionBytesMin)
		reads[i] = &d.read
	}
	f.fetch(ctx, readCommitted, reads...)
	return deliveries
}

func (d *delivery) advances() bool { return len(d.batches) > 0 || d.holeEnd > d.local.end }

// suggestsHole reports whether the source has returned no batch although the copy lags, and the size limit of the
// response cannot be the reason.
func (d *delivery) suggestsHole() bool {
	if len(d.batches) > 0 || d.local.end >= d.source.stable {
		return false
	}
	return d.first || d.offset == d.source.end
}

// firstOffset returns the offset at which the source's log continues.
func (d *delivery) firstOffset() int64 {
	if len(d.batches) > 0 {
		return d.batches[0].Header().BaseOffset
	}
	return d.holeEnd
}

// prepare sets the batches and the hole to import. They are valid even if it returns an error, which then follows them.
func (f *fetcher) prepare(ctx context.Context, d *delivery) (err error) {
	if len(d.data) > 0 {
		if h, err := batch.DecodeHeader(d.data); err == nil {
			d.cursor.batchBytes = int(min(h.Size(), fetchBytesMax))
		}
	}
	d.batches, err = d.parse(d.source.stable)
	if err == nil && d.suggestsHole() {
		d.holeEnd, d.batches, err = f.proveHole(ctx, &d.read)
	}
	if !d.advances() {
		return err
	}
	// After a fatal error nothing is imported, unlike after a fault that follows some valid batches.
	var fatal error
	if first := d.firstOffset(); first < d.local.end {
		fatal = truncated("its batch at offset %d overlaps the end of the copy", first)
	} else {
		fatal = f.checkTombstones(ctx, d)
	}
	if fatal == nil {
		fatal = f.restoreMarkers(ctx, d)
	}
	if fatal != nil {
		d.batches = nil
		d.holeEnd = 0
	}
	return cmp.Or(fatal, err)
}

// store imports a delivery, and updates the partition's position.
func (c *Copier) store(ctx context.Context, d *delivery) error {
	ctx, cancel := context.WithTimeout(ctx, diskTimeout)
	defer cancel()
	ticket, err := d.write(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		err = errNotDurable
	} else if errors.Is(err, seglog.ErrDiskFull) {
		err = errDiskFull
	}
	bytes, stateErr := d.advance(ctx, d.batches)
	c.window.add(ticket, bytes)
	return cmp.Or(err, stateErr)
}

func (d *delivery) write(ctx context.Context) (t seglog.Ticket, err error) {
	// If the source has deleted offsets that were never copied, the older records must be hidden first: their markers
	// may be among the deleted ones. This also completes a move that a crash interrupted after the end had moved.
	start := min(d.source.start, d.firstOffset())
	if start > d.local.end || (start == d.local.end && !d.local.hasLast()) {
		err = d.log.ImportStart(ctx, start)
	}
	if err == nil && len(d.batches) > 0 {
		t, err = d.log.Import(ctx, d.batches, d.source.end)
	}
	if err == nil && d.holeEnd > 0 {
		t, err = d.log.ImportEnd(ctx, d.holeEnd)
	}
	if err == nil && d.source.start > start && len(d.batches) > 0 { // The log starts inside the first batch.
		err = d.log.ImportStartInside(ctx, start, min(d.source.start, d.batches[0].Header().LastOffset()))
	}
	return t, err
}

// schedule records the result of a delivery, and decides when the partition is fetched again.
func (f *fetcher) schedule(ctx context.Context, d *delivery) {
	c := d.cursor
	switch {
	case d.err != nil:
		f.fail(ctx, c, d.err)
		return
	case d.advances():
		c.idle = 0
		if c.get().end >= d.source.stable {
			c.delay(pauseMin)
		}
	case !d.first && d.local.end < d.source.stable:
		return // The response was full. The partition keeps its place, and so moves to the front.
	default:
		c.delay(backoff.Doubled(pauseMin, c.idle, idleMax))
		c.idle++
	}
	c.served = f.turn
	c.failures = 0
	c.oldEpoch = time.Time{}
	c.setProblem(copying, nil)
}

// fail records the error of a partition, delays its next fetch, and requests a refresh of the source's metadata.
func (f *fetcher) fail(ctx context.Context, c *cursor, err error) {
	c.txns = transactions{}
	if !errors.Is(err, errOmitted) { // A comparison would use up the quota again.
		c.compared = false
		c.served = f.turn
	}
	switch {
	case ctx.Err() != nil:
		return
	case !errors.Is(err, errOldEpoch) || c.sourceTopicID != "":
		c.oldEpoch = time.Time{}
	case c.oldEpoch.IsZero():
		c.oldEpoch = time.Now()
	case time.Since(c.oldEpoch) > oldEpochMax:
		err = divergedAs(migrate.CodeRecreated, "the source's topic was deleted and recreated: its leader epoch went back to %d", c.epoch)
	}
	if isReportable(err, c.failures) {
		c.setProblem(copying, err)
	}
	c.delay(backoff.Doubled(pauseMin, c.failures, retryMax))
	c.failures++
	select {
	case f.refresh <- struct{}{}:
	default:
	}
}

// isReportable reports whether an error is a problem, after the given number of earlier failures.
func isReportable(err error, failures int) bool {
	routine := []error{
		kerr.OffsetOutOfRange, errOmitted, errLagging, errOldEpoch, errWithheld, errAboveEnd, errVerdictPending,
	}
	if failures >= quietFailuresMax {
		return true
	}
	return !kerr.IsRetriable(err) && !slices.ContainsFunc(routine, func(e error) bool { return errors.Is(err, e) })
}

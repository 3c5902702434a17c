package transactor

import (
	"cmp"
	"sync"
	"time"

	"ottla/internal/coordination/statelog"
	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/sources"
	"ottla/internal/storage/partition"
)

// watchersMax is the maximum number of deadlines that are handled concurrently.
const watchersMax = 32

// measurePauseFactor limits the cost of updating the transaction metrics, which reads every open transaction. If an
// update takes the duration d, the next one is at least measurePauseFactor*d later.
const measurePauseFactor = 20

// watch periodically aborts transactions that have timed out, writes outstanding markers, and expires unused
// transactional ids.
func (c *Coordinator) watch() {
	ticker := time.NewTicker(c.opts.Config.CheckInterval)
	defer ticker.Stop()
	var measureAt time.Time
	for {
		for _, s := range c.host.All() {
			if c.ctx.Err() != nil {
				return
			}
			if p, err := c.enter(c.ctx, s); err == nil {
				c.handleDeadlines(s, p, time.Now())
			}
		}
		if now := time.Now(); !now.Before(measureAt) {
			if err := c.measure(now); err != nil && c.ctx.Err() == nil {
				c.log.Warn("failed to count open transactions; their metrics are too low until a retry succeeds", "error", err)
			}
			// The pause grows with the duration of the count, which limits its share of the time.
			measureAt = now.Add(measurePauseFactor * time.Since(now))
		}
		select {
		case <-ticker.C:
		case <-c.ctx.Done():
			return
		}
	}
}

// handleDeadlines handles the deadlines of a shard that have passed, up to watchersMax at a time.
func (c *Coordinator) handleDeadlines(s *shard, p *partition.Partition, now time.Time) {
	var from []byte
	for more := true; more && c.ctx.Err() == nil; more = from != nil {
		ids, next, err := statelog.DueUntil(c.opts.Store, p.Num(), spaceDue, from, now.UnixMilli())
		if err != nil {
			c.log.Warn("failed to read transaction deadlines; will retry", "partition", p.Dir(), "error", err)
			return
		}
		from = next
		slots := make(chan struct{}, watchersMax)
		var workers sync.WaitGroup
		for _, d := range ids {
			if s.isDelivering(d.ID) {
				continue // waiting for its lock would delay the other deadlines
			}
			slots <- struct{}{}
			workers.Go(func() {
				defer func() { <-slots }()
				c.handleDeadline(p, d)
			})
		}
		workers.Wait()
	}
}

// handleDeadline completes, aborts or expires a transactional id whose deadline has passed. If the per-id lock is
// unavailable, it does nothing: the lock's holder either does the work or leaves a deadline in the index.
func (c *Coordinator) handleDeadline(p *partition.Partition, d statelog.Due) {
	l, err := c.acquire(c.ctx, d.ID)
	if err != nil {
		return
	}
	defer l.finish(nil)
	if l.partition != p {
		return // The deadline is from the index of a partition that no longer holds the id.
	}
	t := l.state
	switch {
	case c.due(t) != d.At:
		c.correctDue(p, d, c.due(t)) // the index entry is stale: the id's deadline has changed
	case t.Decided():
		_ = l.complete() // After a failure, the deadline remains, and the next check retries.
	case t.State == txn.Ongoing:
		c.log.Info("aborting a transaction that exceeded its timeout",
			"id", d.ID, "producer", t.ProducerID, "timeout_ms", t.TimeoutMillis, "source", c.sourceOf(t.ProducerID))
		_ = l.fence()
		if l.state != t { // if the state is unchanged, the next check retries
			c.opts.Metrics.TimedOut.Inc()
		}
	case !c.mustKeep(t):
		if _, err := l.write(nil); err == nil {
			c.opts.Metrics.Expired.Inc()
		}
	}
}

// mustKeep reports whether the other brokers of a cluster still require an id that has expired on this one.
func (c *Coordinator) mustKeep(t *txn.Txn) bool {
	keepMillis := c.opts.Config.KeepMillis
	return keepMillis != nil && time.Now().UnixMilli()-t.UpdateMillis < keepMillis()
}

// correctDue deletes the stale entry d from the deadline index, and writes an entry for the id's current deadline, due,
// if it has one. That entry usually exists already, but may not if the expiration setting has changed.
func (c *Coordinator) correctDue(p *partition.Partition, d statelog.Due, due int64) {
	b := c.opts.Store.NewBatch()
	defer b.Close()
	b.DeleteBytes(p.Num(), d.Key(spaceDue))
	if due != never {
		b.PutBytes(p.Num(), statelog.Due{At: due, ID: d.ID}.Key(spaceDue), nil)
	}
	if err := b.Commit(); err != nil {
		c.log.Warn("failed to save transaction deadlines; will retry", "error", err)
	}
}

// measure updates the metrics of open transactions. It finds them in the deadline index, because their deadlines all
// lie within the maximum transaction timeout. It counts all that it can read, and returns the first read error.
func (c *Coordinator) measure(now time.Time) (failed error) {
	open := 0
	oldest := now
	until := now.Add(time.Duration(c.opts.Config.TimeoutMillisMax) * time.Millisecond)
	for _, s := range c.host.All() {
		p, err := c.enter(c.ctx, s)
		if err != nil {
			continue // the partition has moved or is not loaded; the host logs a failed load
		}
		var from []byte
		for more := true; more; more = from != nil {
			ids, next, err := statelog.DueUntil(c.opts.Store, p.Num(), spaceDue, from, until.UnixMilli())
			if err != nil {
				failed = cmp.Or(failed, err)
				break
			}
			from = next
			for _, d := range ids {
				t, err := c.read(p, d.ID)
				failed = cmp.Or(failed, err)
				if err == nil && t != nil && t.State == txn.Ongoing && c.due(t) == d.At {
					open++
					if began := time.UnixMilli(t.StartMillis); began.Before(oldest) {
						oldest = began
					}
				}
			}
		}
	}
	c.opts.Metrics.Open.Set(float64(open))
	c.opts.Metrics.OldestSeconds.Set(now.Sub(oldest).Seconds())
	return failed
}

// sourceOf describes the client that created a producer.
func (c *Coordinator) sourceOf(producerID int64) string {
	if c.opts.Sources == nil {
		return sources.Unknown
	}
	return c.opts.Sources.Describe(producerID)
}

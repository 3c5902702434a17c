package transactor

import (
	"sync"
	"time"

	"ottla/internal/partition"
	"ottla/internal/statelog"
	"ottla/internal/txn"
)

// watchersMax is how many transactions are ended or expired at a time.
const watchersMax = 32

// measureRest is how many times as long as a look at all open transactions took there is none: it reads each of them.
const measureRest = 20

// watch ends what takes too long, completes what was decided before the last stop, and forgets ids that nobody uses.
func (c *Coordinator) watch() {
	ticker := time.NewTicker(c.o.Config.CheckInterval)
	defer ticker.Stop()
	var measureAt time.Time
	for {
		for _, s := range c.host.All() {
			if c.ctx.Err() != nil {
				return
			}
			if p, err := c.enter(c.ctx, s); err == nil {
				c.lookAtDue(p, time.Now())
			}
		}
		if now := time.Now(); !now.Before(measureAt) {
			c.measure(now)
			measureAt = now.Add(measureRest * time.Since(now))
		}
		select {
		case <-ticker.C:
		case <-c.ctx.Done():
			return
		}
	}
}

func (c *Coordinator) lookAtDue(p *partition.Partition, now time.Time) {
	var from []byte
	for more := true; more && c.ctx.Err() == nil; more = from != nil {
		ids, next, err := statelog.DueUntil(c.o.Store, p.Num(), spaceDue, from, now.UnixMilli())
		if err != nil {
			c.log.Warn("transactions that are due could not be read", "partition", p.Dir(), "error", err)
			return
		}
		from = next
		slots := make(chan struct{}, watchersMax)
		var looking sync.WaitGroup
		for _, d := range ids {
			slots <- struct{}{}
			looking.Go(func() {
				defer func() { <-slots }()
				c.lookAt(p, d)
			})
		}
		looking.Wait()
	}
}

// lookAt does what is due for an id. Whoever has its turn now does what there is to do himself, or makes it due again.
func (c *Coordinator) lookAt(p *partition.Partition, d statelog.Due) {
	l, err := c.hold(c.ctx, d.ID)
	if err != nil {
		return
	}
	defer l.release()
	t := l.state
	switch {
	case l.p != p:
	case c.due(t) != d.At:
		c.correctDue(p, d, c.due(t)) // it is of a state before
	case t.Decided():
		_ = l.complete()
	case t.State == txn.Ongoing:
		c.log.Info("aborting a transaction that takes longer than its timeout", "id", d.ID, "producer", t.ProducerID, "timeout_ms", t.TimeoutMillis,
			"source", c.o.Sources.Describe(t.ProducerID))
		if _ = l.fence(); l.state != t { // else the next look does it
			c.o.Metrics.TimedOut.Inc()
		}
	default:
		if _, err := l.write(nil); err == nil {
			c.o.Metrics.Expired.Inc()
		}
	}
}

// correctDue replaces a due key. The right one may be missing, where the expiration has been set to another time.
func (c *Coordinator) correctDue(p *partition.Partition, d statelog.Due, due int64) {
	b := c.o.Store.NewBatch()
	defer b.Close()
	b.DeleteBytes(p.Num(), d.Key(spaceDue))
	if due != never {
		b.PutBytes(p.Num(), statelog.Due{At: due, ID: d.ID}.Key(spaceDue), nil)
	}
	if err := b.Commit(); err != nil {
		c.log.Warn("what is due of transactions was not written; it is tried again", "error", err)
	}
}

// measure tells of the transactions that are under way: they are due within the longest timeout.
func (c *Coordinator) measure(now time.Time) {
	open, oldest := 0, now
	until := now.Add(time.Duration(c.o.Config.TimeoutMillisMax) * time.Millisecond)
	for _, s := range c.host.All() {
		p, err := c.enter(c.ctx, s)
		if err != nil {
			return
		}
		var from []byte
		for more := true; more; more = from != nil {
			ids, next, err := statelog.DueUntil(c.o.Store, p.Num(), spaceDue, from, until.UnixMilli())
			if err != nil {
				return
			}
			from = next
			for _, d := range ids {
				t, err := c.read(p, d.ID)
				if err == nil && t != nil && t.State == txn.Ongoing && c.due(t) == d.At {
					open++
					if began := time.UnixMilli(t.StartMillis); began.Before(oldest) {
						oldest = began
					}
				}
			}
		}
	}
	c.o.Metrics.Open.Set(float64(open))
	c.o.Metrics.OldestSeconds.Set(now.Sub(oldest).Seconds())
}

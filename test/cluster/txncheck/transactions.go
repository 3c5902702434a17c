package main

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
	"ottla/test/cluster/txncheck/history"
	"ottla/test/harness/faults"
)

// ending is the way in which a client ends a transaction.
type ending int

const (
	commits         ending = iota
	aborts                 // the client aborts on purpose
	crashesInCommit        // the client crashes shortly after it requests the commit
	crashesEarly           // the client crashes before it requests the commit
	isFenced               // another client takes over the transactional id before the commit
	timesOut               // the client requests the commit after the timeout
	endingWeights   = 1000
)

// pick chooses a random ending. Most transactions commit, so that there are enough writes whose loss would be detected.
func (c *client) pick() ending {
	switch n := c.random.IntN(endingWeights); {
	case n < 800:
		return commits
	case n < 900:
		return aborts
	case n < 930:
		return crashesInCommit
	case n < 960:
		return crashesEarly
	case n < 985:
		return isFenced
	case c.mayHang():
		return timesOut
	}
	return commits
}

// write runs one transaction that appends to several partitions, and reads between its writes.
func (c *client) write(s *session) *session {
	if s == nil {
		s = c.connect(false)
	}
	defer time.AfterFunc(c.settle, s.crash).Stop()
	o := c.begin(s)
	if err := s.BeginTransaction(); err != nil {
		c.failed(err)
		s.crash()
		return nil
	}
	places := c.places()
	half := c.random.IntN(len(places))
	err := c.send(s, &o, places[:half])
	if err == nil {
		o.Read = c.seen(c.poll(s, 20*time.Millisecond))
		err = c.send(s, &o, places[half:])
	}
	if err != nil {
		c.end(s, &o, err)
		s.crash()
		return nil
	}
	next := c.finish(s, &o)
	if c.control == controlResends && o.Outcome == history.OK && c.random.IntN(10) == 0 {
		c.resend(o.Sent[0], places[0])
	}
	return next
}

// places chooses the targets of a transaction: a few values for each of at least two partitions.
func (c *client) places() (out []target) {
	const valuesMax = 3
	for _, p := range c.random.Perm(c.Partitions)[:2+c.random.IntN(c.Partitions-1)] {
		for range 1 + c.random.IntN(valuesMax) {
			out = append(out, target{topic: c.inputs, partition: int32(p)})
		}
	}
	c.random.Shuffle(len(out), func(i, k int) { out[i], out[k] = out[k], out[i] })
	return out
}

// finish ends a transaction whose records are all acknowledged. The outcome remains Failed unless a commit is
// requested.
func (c *client) finish(s *session, o *history.Operation) (next *session) {
	next = s
	f := c.pick()
	switch f {
	case aborts:
		err := s.EndTransaction(s.ctx, kgo.TryAbort)
		c.end(s, o, err)
		return s.keepUnless(err)
	case crashesEarly:
		s.crash()
		c.end(s, o, nil)
		if c.mayHang() {
			c.rename()
		}
		return nil
	case crashesInCommit:
		defer time.AfterFunc(c.crashDelay(), s.crash).Stop()
	case timesOut:
		timing.Sleep(s.ctx, c.timeout+time.Duration(c.random.Int64N(int64(c.timeout))))
	case isFenced:
		next = c.connect(false)
		taking, cancel := context.WithTimeout(s.ctx, c.settle/2)
		_, _, err := next.ProducerID(taking)
		cancel()
		o.Fenced = err == nil
	}
	err := s.EndTransaction(s.ctx, kgo.TryCommit)
	switch {
	case err == nil:
		o.Outcome = history.OK
		c.countCommit(s)
	case !o.Fenced:
		o.Outcome = history.Unknown
	}
	if f == isFenced && err != nil {
		// The error is not wrapped, so that isRefusal ignores it. A rejection is expected here.
		err = errors.New("another client asked for the transactional id: " + err.Error())
	}
	c.end(s, o, err)
	if f == isFenced {
		s.crash()
		return next
	}
	return s.keepUnless(err)
}

// copy runs one transaction that copies input records and commits their offsets.
func (c *client) copy(s *session) *session {
	if s == nil {
		s = c.connect(true)
	}
	defer time.AfterFunc(c.settle, s.crash).Stop()
	inputs := c.poll(s, 500*time.Millisecond)
	if len(inputs) == 0 {
		return s
	}
	o := c.begin(s)
	o.Read = c.seen(inputs)
	o.Offsets = map[string]int64{}
	for _, r := range inputs {
		o.Offsets[c.keys[r.Topic][r.Partition]] = r.Offset + 1
	}
	if err := s.transact.Begin(); err != nil {
		c.failed(err)
		s.leave()
		return nil
	}
	var places []target
	for i := range o.Read {
		places = append(places, target{c.copies, int32(c.random.IntN(c.Partitions)), &o.Read[i].Place})
	}
	if err := c.send(s, &o, places); err != nil {
		c.end(s, &o, err)
		s.leave()
		return nil
	}
	return c.finishCopies(s, &o)
}

func (c *client) finishCopies(s *session, o *history.Operation) *session {
	commit := kgo.TryCommit
	switch c.pick() {
	case aborts:
		commit = kgo.TryAbort
	case crashesInCommit:
		defer time.AfterFunc(c.crashDelay(), s.crash).Stop()
	case crashesEarly:
		if c.mayHang() {
			s.crash() // the consumer group is blocked until this member's session times out
			c.rename()
		} else {
			s.leave()
		}
		c.end(s, o, nil)
		return nil
	}
	committed, err := s.transact.End(s.ctx, commit)
	switch {
	case committed:
		o.Outcome = history.OK
	case err != nil && commit == kgo.TryCommit:
		o.Outcome = history.Unknown
	}
	c.end(s, o, err)
	return s.keepUnless(err)
}

// keepUnless returns s if err is nil and the session is still alive. Otherwise it closes s and returns nil.
func (s *session) keepUnless(err error) *session {
	if err == nil && s.ctx.Err() == nil {
		return s
	}
	s.leave()
	return nil
}

// crashDelay returns a random duration of up to about the time that a commit takes.
func (c *client) crashDelay() time.Duration {
	return time.Duration(c.random.Int64N(int64(10 * time.Millisecond)))
}

// resend sends a record again, as a non-idempotent producer does after a lost response.
func (c *client) resend(r history.Record, to target) {
	if c.resender == nil {
		var err error
		c.resender, err = kgo.NewClient(kgo.SeedBrokers(c.brokers...), kgo.Dialer(faults.Dial),
			kgo.DisableIdempotentWrite(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		if err != nil {
			panic("BUG: options of the client: " + err.Error())
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), c.settle)
	defer cancel()
	record := &kgo.Record{Topic: to.topic, Partition: to.partition, Value: []byte(r.Value)}
	c.failed(c.resender.ProduceSync(ctx, record).FirstErr())
}

package broker

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/coordination/share"
)

func TestBadAcknowledgements(t *testing.T) {
	withQueue(t, func(t *testing.T, s *stack, a, b *shareClient) {
		a.want(a.fetch(), "p0")
		a.want(a.acknowledge(acked(0, 0, share.Accept)), "p0 ack=121") // nothing is acquired
		s.enqueue(a.topic, 0, 10, 1)
		a.want(a.fetch(), "p0 0-9x1")
		s.enqueue(a.topic, 0, 10, 1)
		b.want(b.fetch(), "p0 10-19x1")
		a.want(a.acknowledge(acked(5, 5, share.Accept)), "p0")
		for name, c := range map[string]struct {
			acks []ackRange
			code int16
		}{
			"not acquired":        {[]ackRange{acked(20, 20, share.Accept)}, codeInvalidRequest},
			"twice":               {[]ackRange{acked(4, 5, share.Accept)}, codeInvalidRecordState},
			"another member's":    {[]ackRange{acked(0, 0, share.Accept), acked(10, 19, share.Accept)}, codeInvalidRecordState},
			"out of order":        {[]ackRange{acked(2, 3, share.Accept), acked(0, 1, share.Accept)}, codeInvalidRequest},
			"reversed":            {[]ackRange{acked(1, 0, share.Accept)}, codeInvalidRequest},
			"no type":             {[]ackRange{acked(0, 0)}, codeInvalidRequest},
			"too few types":       {[]ackRange{acked(0, 2, share.Accept, share.Accept)}, codeInvalidRequest},
			"unknown type":        {[]ackRange{acked(0, 0, 5)}, codeInvalidRequest},
			"unannounced renewal": {[]ackRange{acked(0, 0, share.Renew)}, codeInvalidRequest},
		} {
			t.Log(name)
			for _, a.version = range []int16{1, 2} {
				a.want(a.acknowledge(c.acks...), fmt.Sprint("p0 ack=", c.code))
				a.want(a.fetch(c.acks...), fmt.Sprint("p0 ack=", c.code))
			}
		}
		<-time.After(shareDefaults.LockDuration + time.Second)
		a.want(a.acknowledge(acked(0, 4, share.Accept)), "p0 ack=121")
		a.want(a.fetch(), "p0 0-4x2 6-19x2") // None of the failed requests had an effect.
		a.want(a.fetch(acked(0, 2, share.Accept, share.Reject, share.Release)), "p0 2-2x3")
		b.want(b.acknowledge(acked(0, 1, share.Accept)), "p0") // As in Kafka, offsets before the start are ignored.
		b.want(b.acknowledge(), "")
	})
}

func TestRenewLocks(t *testing.T) {
	withQueue(t, func(_ *testing.T, s *stack, a, b *shareClient) {
		s.enqueue(a.topic, 0, 3, 1)
		a.want(a.fetch(), "p0 0-2x1")
		s.enqueue(a.topic, 0, 1, 1)
		<-time.After(20 * time.Second)
		fetch := a.fetch(acked(0, 0, share.Renew))
		fetch.IsRenewAck = true
		a.want(fetch, "error=42")
		fetch.MinBytes, fetch.MaxBytes, fetch.MaxRecords = 0, 0, 0
		a.want(fetch, "p0")
		ack := a.acknowledge(acked(1, 1, share.Renew))
		ack.IsRenewAck = true
		a.want(ack, "p0")
		<-time.After(20 * time.Second)
		b.want(b.fetch(), "p0 2-2x2 3-3x1")
		a.want(a.acknowledge(acked(0, 1, share.Accept)), "p0")
	})
}

// TestRareAcknowledgements has a member that accepts one record in a thousand for hours.
func TestRareAcknowledgements(t *testing.T) {
	withQueue(t, func(t *testing.T, s *stack, a, _ *shareClient) {
		for range 200 {
			s.enqueue(a.topic, 0, 100, 1)
		}
		m, deliveries, accepted := s.b.o.Metrics.Share, map[int64]int16{}, 0
		var acks []ackRange
		for end := time.Now().Add(longtest.Or(3*time.Minute, 3*time.Hour)); time.Now().Before(end); {
			a.describe(a.handle(a.poll(acks...)))
			acks = nil
			for _, topic := range a.latestResponse.Topics {
				p := topic.Partitions[0]
				for _, r := range p.AcquiredRecords {
					for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
						limit := int16(shareDefaults.DeliveriesMax)
						if offset%1000 == 999 {
							acks, accepted, limit = append(acks, acked(offset, offset, share.Accept)), accepted+1, 1
						}
						if deliveries[offset]++; deliveries[offset] != r.DeliveryCount || r.DeliveryCount > limit {
							t.Fatalf("delivery %d of offset %d has the count %d", deliveries[offset], offset, r.DeliveryCount)
						}
					}
				}
			}
			if locked, bytes := s.gauge(m.Locked), s.gauge(m.MemoryBytes); locked > shareDefaults.LocksMax+100 || bytes > 512<<10 {
				t.Fatalf("%d records are in flight, and take %d bytes", locked, bytes)
			}
		}
		if accepted < longtest.Or(3, 20) || deliveries[0] != 5 {
			t.Errorf("accepted %d records; offset 0 was delivered %d times", accepted, deliveries[0])
		}
	})
}

func TestShareResponsesWaitForTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, stall, done := &slowFS{FS: disk.NewMem(), gate: make(chan struct{})}, make(chan time.Duration), make(chan struct{})
		t.Cleanup(func() { close(done) })
		go func() {
			for {
				select {
				case fs.gate <- struct{}{}:
				case d := <-stall:
					<-time.After(d)
				case <-done:
					return
				}
			}
		}()
		s := newStackOn(t, fs)
		topic := s.topic("orders", 1)
		s.initQueue("g", topic, share.Unresolved)
		a, b := s.shareClient("g", "a", topic), s.shareClient("g", "b", topic)
		stall <- time.Second
		a.start(a.fetch())("p0", time.Second) // for the start offset
		s.enqueue(topic, 0, 2000, 1)
		s.enqueue(topic, 0, 1, 1)
		a.want(a.fetch(), "p0 0-1999x1")
		waiting := b.start(b.poll())
		stall <- time.Second
		confirmed := a.start(a.fetch(acked(0, 1999, share.Accept)))
		waiting("p0 2000-2000x1", 0)
		confirmed("p0", time.Second)
		stall <- shareCommitWaitMax + time.Second
		b.start(b.acknowledge(acked(2000, 2000, share.Accept)))("p0 ack=6", shareCommitWaitMax)
		stall <- 0
	})
}

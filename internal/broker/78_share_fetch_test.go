package broker

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/coordination/share"
	"ottla/internal/security/quota"
	"ottla/internal/storage/catalog"
)

func TestShareFetchLimits(t *testing.T) {
	withQueue(t, func(t *testing.T, s *stack, a, _ *shareClient) {
		for i := range int32(15) {
			s.enqueue(a.topic, i%3, 10, 1000)
		}
		for _, c := range []struct {
			records, bytes int32
			mode           int8
			want           string
		}{
			{0, 1 << 20, acquireModeBatch, ""},
			{5, 0, acquireModeBatch, ""},
			{5, 1 << 20, 2, "error=-1"},
			{5, 1 << 20, acquireModeBatch, "p0 0-9x1 p1 p2"},
			{500, 1, acquireModeBatch, "p1 0-9x1"},
			{500, 25_000, acquireModeBatch, "p2 0-19x1"},
			{43, 1 << 20, acquireModeRecordLimit, "p0 10-49x1 p1 10-12x1"},
			{1, 1 << 20, acquireModeRecordLimit, "p2 20-20x1"},
		} {
			req := a.fetchFrom(0, 1, 2)
			req.MaxRecords, req.MaxBytes, req.ShareAcquireMode = c.records, c.bytes, c.mode
			a.want(req, c.want)
		}
		if got := a.latestResponse.AcquisitionLockTimeoutMillis; got != 30_000 {
			t.Errorf("the lock duration is %d ms", got)
		}
	})
}

func TestFirstShareFetchReturnsOnePartition(t *testing.T) {
	withQueue(t, func(t *testing.T, s *stack, a, _ *shareClient) {
		s.initQueue("new", a.topic, 0)
		other := s.topic("other", 1)
		s.initQueue("new", other, share.Unresolved)
		for i := range int32(3) {
			s.enqueue(a.topic, i, 10, 10)
		}
		c := s.shareClient("new", "c", a.topic)
		req := c.fetchFrom(0, 1, 2)
		req.Topics = append(req.Topics, s.shareClient("new", "c", other).fetch().Topics...)
		// The order of the topics depends on their random ids.
		if got := c.describe(c.handle(req)); got != "p0 0-9x1 p1 p2 p0" && got != "p0 p0 0-9x1 p1 p2" {
			t.Errorf("got %q, want the records of partition 0 only", got)
		}
		c.want(c.fetchFrom(0, 1, 2), "p1 0-9x1 p2 0-9x1")
	})
}

func TestShareFetchWaits(t *testing.T) {
	withQueue(t, func(t *testing.T, s *stack, a, b *shareClient) {
		a.start(a.poll())("p0", pollWait)
		req := a.poll()
		req.MinBytes = 2500
		waiting := a.start(req)
		for range 3 {
			if <-time.After(time.Second); s.session.Responses.Used() != 0 {
				t.Error("a waiting fetch holds memory")
			}
			s.enqueue(a.topic, 0, 1, 1000)
		}
		waiting("p0 0-2x1", 3*time.Second)

		s.enqueue(a.topic, 0, 1, 1000)
		req = a.poll()
		req.MinBytes = 2500
		a.start(req)("p0 3-3x1", pollWait)

		c, draining := s.shareClient("g", "c", a.topic), make(chan struct{})
		c.connection.Draining = draining
		first, second := b.start(b.poll()), c.start(c.poll())
		a.want(a.acknowledge(acked(0, 0, share.Release)), "p0")
		first("p0 0-0x2", 0)
		a.disconnect()
		second("p0 1-2x2 3-3x2", 0)
		waiting = c.start(c.poll())
		close(draining)
		waiting("", 0)
	})
}

func TestShareFetchErrors(t *testing.T) {
	withQueue(t, func(_ *testing.T, s *stack, a, b *shareClient) {
		one := acked(0, 0, share.Accept)
		unknown := s.shareClient("g", "c", &catalog.Topic{ID: [16]byte{1}})
		unknown.start(unknown.poll())("p0 fetch=100", 0)
		unknown.want(unknown.fetch(acked(1, 0)), "p0 ack=100 fetch=100")
		b.partition = 3
		b.want(b.fetch(), "p3 fetch=3")
		b.want(b.acknowledge(one), "p3 ack=3")
		stranger := s.shareClient("uninitialized", "c", a.topic)
		stranger.start(stranger.poll())("p0 fetch=-1", pollWait)
		if stranger.latestResponse.Topics[0].Partitions[0].ErrorMessage == nil {
			t.Error("UNKNOWN_SERVER_ERROR has no explanation")
		}
		stranger.want(stranger.acknowledge(one), "p0 ack=3")

		s.enqueue(a.topic, 0, 1, 1)
		a.connection.Principal = "User:alice"
		a.want(a.fetch(), "p0 0-0x1")
		s.b.o.Rules = rulesOf(readGroup)
		a.want(a.fetchFrom(), "p0 fetch=29")
		a.want(a.acknowledge(one), "p0 ack=29")
		s.b.o.Rules = nil
		a.want(a.fetchFrom(), "p0")
		a.want(a.fetch(acked(0, 0, share.Release)), "p0 0-0x2")

		s.b.home.Queues.SetOffline(nil)
		a.start(a.poll(one))("p0 ack=6 fetch=6", pollWait)
		s.do(deleteRequest(doomed("orders", [16]byte{})), 6)
		a.want(a.fetch(one), "p0 ack=100 fetch=3")
	})
}

func TestShareFetchWithoutStateMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStackWith(t, disk.NewMem(), stackSizes{journal: 1 << 20, producers: 8 << 20, shares: 1000})
		topic := s.topic("orders", 1)
		s.enqueue(topic, 0, 500, 1)
		s.initQueue("g", topic, 0)
		s.initQueue("h", topic, 1)
		<-time.After(time.Minute)
		a, b := s.shareClient("g", "a", topic), s.shareClient("h", "b", topic)
		a.want(a.fetch(), "p0 0-499x1")
		b.start(b.poll())("p0", pollWait)
		b.want(b.acknowledge(acked(0, 0, share.Accept)), "p0")
		b.want(b.acknowledge(acked(1, 1, share.Accept)), "p0 ack=121")
		a.want(a.acknowledge(acked(0, 499, share.Accept)), "p0")
		<-time.After(time.Minute)
		b.want(b.fetch(), "p0 1-499x1")
	})
}

func TestShareFetchMemory(t *testing.T) {
	withQueue(t, func(t *testing.T, s *stack, a, b *shareClient) {
		budget := s.session.Responses
		for range 12 {
			s.enqueue(a.topic, 0, 1, shareReserveBytes/2)
		}
		req := a.fetch()
		req.MaxRecords = 5
		resp, err := a.handle(req).Wait(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		unsent := resp.(*shareRequest)
		defer unsent.Release()
		if p := unsent.parts[0]; offsetBehind(p.data, 0) != 5 || budget.Used() != int64(len(p.data)) {
			t.Errorf("%d bytes of records hold %d bytes", len(p.data), budget.Used())
		}
		b.want(b.fetch(), "p0 5-6x1") // It does not wait for its 50 MiB, and acquires only as much as it can send.
		b.want(b.fetch(), "p0 7-8x1")
	})
}

func TestShareFetchQuota(t *testing.T) {
	withQueue(t, func(t *testing.T, s *stack, a, b *shareClient) {
		setQuota(t, s, nil, quota.ConsumerBytes, 1000)
		for range 2 {
			s.enqueue(a.topic, 0, 1, 8000)
		}
		a.want(a.fetch(), "p0 0-0x1")
		b.start(b.poll())("p0", 0)
		if x, y := a.latestResponse.ThrottleMillis, b.latestResponse.ThrottleMillis; min(x, y) < 6000 {
			t.Errorf("the throttle times are %d and %d ms", x, y)
		}
		a.want(a.fetch(acked(0, 0, share.Release)), "p0")
		<-time.After(10 * time.Second)
		b.want(b.fetch(), "p0 0-0x2")
		<-time.After(10 * time.Second)
		b.want(b.fetch(), "p0 1-1x1")
	})
}

func TestShareOwnershipChecks(t *testing.T) {
	withFront(t, func(t *testing.T, f *testFront) {
		topic := f.controller.stack.topic("spread", 2)
		f.controller.initQueue("g", topic, 0)
		f.follow(f.catalog)
		f.assign(1, 1)
		var checks [2]atomic.Int32
		var lost error
		for i := range checks {
			f.open(i).Confirm = func(context.Context) error { checks[i].Add(1); return lost }
		}
		expect := func(name string, own, other int32) {
			t.Helper()
			if x, y := checks[topic.Number(0)%2].Swap(0), checks[topic.Number(1)%2].Swap(0); x != own || y != other {
				t.Errorf("%s: %d and %d checks, want %d and %d", name, x, y, own, other)
			}
		}
		a := f.shareClient("g", "a", topic)
		a.want(a.fetchFrom(0, 1), "p0 p1")
		a.want(a.fetch(), "")
		expect("two empty responses", 1, 1)
		f.enqueue(topic, 0, 3, 1)
		a.want(a.fetch(), "p0 0-2x1")
		expect("records", 1, 0)
		f.enqueue(topic, 1, 1, 1)
		a.want(a.poll(acked(0, 1, share.Accept, share.Release)), "p0 1-1x2 p1 0-0x1")
		expect("an append to one home", 0, 1)
		a.want(a.acknowledge(acked(0, 0, share.Accept)), "p0")
		expect("no append", 1, 0)
		a.want(a.acknowledge(acked(9, 9, share.Accept)), "p0 ack=42")
		expect("an error", 1, 0)
		waiting := a.start(a.poll(acked(1, 1, share.Accept)))
		<-time.After(time.Second)
		f.enqueue(topic, 0, 1, 1)
		waiting("p0 3-3x1", time.Second)
		expect("a long poll after the append", 1, 0)
		lost = errors.New("lost")
		f.enqueue(topic, 0, 1, 1)
		a.want(a.fetch(), "closed")
	})
}

func TestShareFetchFollowsVolume(t *testing.T) {
	withFront(t, func(t *testing.T, f *testFront) {
		topic := f.controller.topic
		f.controller.initQueue("g", topic, 0)
		f.assign(1)
		h := f.open(0)
		f.enqueue(topic, 0, 2, 1)
		a, b := f.shareClient("g", "a", topic), f.shareClient("g", "b", topic)
		b.want(b.fetch(), "p0 0-1x1")
		b.disconnect()
		a.want(a.fetch(), "p0 0-1x2")
		waiting := a.start(a.poll(acked(0, 0, share.Accept)))
		<-time.After(time.Second)
		synctest.Wait()
		h.Confirm = func(context.Context) error { return errors.New("lost") }
		f.b.RemoveHome(t.Context(), h)
		waiting("p0 fetch=6", time.Second)
		hint := func(want string) {
			t.Helper()
			leader := a.latestResponse.Topics[0].Partitions[0].CurrentLeader
			if got := fmt.Sprint(leader.LeaderID, leader.LeaderEpoch, len(a.latestResponse.NodeEndpoints)); got != want {
				t.Errorf("leader, epoch and endpoints: got %s, want %s", got, want)
			}
		}
		hint("-1 -1 0")
		*h = Home{} // Any further use panics.
		f.assign(3)
		a.start(a.poll(acked(1, 1, share.Accept)))("p0 ack=6 fetch=6", 0)
		hint("3 2 1")
		a.disconnect()
	})
}

package sharestate

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"ottla/internal/base/longtest"
	"ottla/internal/coordination/share"
	"ottla/internal/coordination/statelog"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/partition"
)

func TestAcknowledgementsSurviveAPowerLoss(t *testing.T) {
	run(t, func(w *world) {
		w.produce(4)
		w.expect(upTo(30), "0-29:1 @0 @10 @20")
		w.ack(10, 24, share.Accept)
		w.ack(0, 4, share.Release)
		w.afterPowerLoss().expect(upTo(100), "0-4:2 5-9:1 25-39:1 @0 @20 @30")
	})
}

func TestRepeatedAcknowledgementWaitsForTheFirst(t *testing.T) {
	run(t, func(w *world) {
		w.produce(1)
		w.expect(upTo(10), "0-9:1 @0")
		_, err := w.send("g", 0, 9, share.Accept)
		w.must(err)
		w.ack(0, 9, share.Accept)
		w.afterPowerLoss().expect(upTo(10), "")
	})
}

func TestStartOffsetSurvivesAPowerLoss(t *testing.T) {
	run(t, func(w *world) {
		w.cfg.Reset = share.ResetLatest
		w.produce(1)
		w.expect(upTo(10), "")
		w = w.afterPowerLoss()
		w.produce(1)
		w.expect(upTo(10), "10-19:1 @10")
	})
}

func TestStartByDuration(t *testing.T) {
	run(t, func(w *world) {
		w.cfg.Reset, w.cfg.ResetAge = share.ResetByDuration, time.Second
		w.produce(1)
		w.wait(2 * time.Second)
		w.produce(1)
		w.expect(upTo(100), "10-19:1 @10")
	})
}

func TestReadsAreSmall(t *testing.T) {
	run(t, func(w *world) {
		w.produce(100)
		w.expect(upTo(60), "0-59:1 @0 @10 @20 @30 @40 @50")
		if read := w.value(w.metrics.Log.ReadBytes); read == 0 || read > 10_000 {
			w.t.Errorf("read %v bytes for 60 records", read)
		}
		f := upTo(100)
		f.BytesMax = 1
		w.expect(f, "60-69:1 @60")
		f.AtLeastOne = false
		w.expect(f, "") // A batch that does not fit is not a gap.
		f.BytesMax = 2500
		w.expect(f, "70-89:1 @70 @80")
	})
}

func TestLocksExpireWithoutRequests(t *testing.T) {
	run(t, func(w *world) {
		w.produce(1)
		w.expect(upTo(10), "0-9:1 @0")
		w.ack(0, 6, share.Accept)
		w.wait(lockDuration - time.Second)
		w.expect(upTo(10), "")
		w.wait(time.Second + idleTimeMax)
		w.expectEmpty()
		w.expect(upTo(10), "7-9:2 @0")
		w.wait(lockDuration + idleTimeMax)
		if log := w.log.String(); !strings.Contains(log, "group=g topic=jobs partition=0 offset=7 records=3") || w.value(w.metrics.Share.Exhausted) != 3 {
			w.t.Errorf("the exhausted records were not reported: %s", log)
		}
		w.afterPowerLoss().expect(upTo(10), "")
	})
}

func TestDeletedRecords(t *testing.T) {
	run(t, func(w *world) {
		w.produce(3)
		w.expect(upTo(10), "0-9:1 @0")
		_, err := w.data.DeleteRecords(w.t.Context(), 15)
		w.must(err)
		w.expect(upTo(5), "15-19:1 @10")
		w.ack(0, 9, share.Release)
		if s, err := w.Summary(w.t.Context(), "g", topicID, 0); err != nil || s.Start != 15 || s.Lag != 15 || s.Locked != 5 || s.LeaderEpoch != 0 {
			w.t.Errorf("%+v, %v", s, err)
		}
	})
}

func TestLateChanges(t *testing.T) {
	run(t, func(w *world) {
		w.produce(3)
		w.set("g", 5, 10)
		w.expect(upTo(10), "10-19:1 @10")
		w.ack(10, 19, share.Accept)
		w = w.afterPowerLoss()
		deletion := change("g", 4, 0)
		deletion.Delete = true
		w.must(w.Apply(w.t.Context(), deletion))
		w.set("g", 5, 10)
		w.expect(upTo(10), "20-29:1 @20")
		deletion.Stamp.Log++
		w.must(w.Apply(w.t.Context(), deletion))
		if _, err := w.afterPowerLoss().fetch("g", upTo(10)); !errors.Is(err, ErrUninitialized) {
			w.t.Errorf("after the deletion: %v", err)
		}
	})
}

func TestCorruptStateNeedsAReset(t *testing.T) {
	run(t, func(w *world) {
		w.produce(2)
		w.append(w.state, []batch.Record{{Key: []byte("g"), Value: []byte("corrupt")}})
		w = w.afterPowerLoss()
		_, fetchErr := w.fetch("g", upTo(10))
		if _, err := w.Summary(w.t.Context(), "g", topicID, 0); !errors.Is(err, share.ErrCorrupt) || !errors.Is(fetchErr, share.ErrCorrupt) {
			w.t.Fatalf("summary: %v; fetch: %v", err, fetchErr)
		}
		w.set("g", 2, 10)
		w.expect(upTo(10), "10-19:1 @10")
	})
}

func TestFailedAppendIsRetried(t *testing.T) {
	run(t, func(w *world) {
		w.produce(1)
		w.expect(upTo(10), "0-9:1 @0")
		w.fs.SetCapacity(w.fs.UsedBytes())
		for range 2 {
			if _, err := w.send("g", 0, 9, share.Accept); !errors.Is(err, ErrUnavailable) {
				w.t.Fatalf("on a full disk: %v", err)
			}
		}
		w.fs.SetCapacity(1 << 40)
		w.wait(2 * idleTimeMax)
		w.expectEmpty()
		w.afterPowerLoss().expect(upTo(10), "")
	})
}

func TestWaitersTakeTurns(t *testing.T) {
	run(t, func(w *world) {
		w.produce(1)
		w.expect(upTo(10), "0-9:1 @0")
		q, err := w.Open(w.t.Context(), "g", topicID, 0)
		w.must(err)
		defer q.Close()
		first, second := partition.NewWaiter(), partition.NewWaiter()
		q.Watch(first)
		q.Watch(second)
		defer q.Unwatch(second)
		if w.ack(0, 9, share.Release); len(first.C) != 1 || len(second.C) != 0 {
			w.t.Errorf("signals after a release: %d and %d", len(first.C), len(second.C))
		}
		if q.Unwatch(first); len(second.C) != 1 {
			w.t.Error("the signal was not passed on")
		}
	})
}

// The fetches of a group's members wait concurrently, so this test is mainly for the race detector.
func TestConcurrentWaitersAllLeave(t *testing.T) {
	run(t, func(w *world) {
		w.produce(1)
		w.expect(upTo(10), "0-9:1 @0")
		q, err := w.Open(w.t.Context(), "g", topicID, 0)
		w.must(err)
		defer q.Close()
		var members sync.WaitGroup
		for range 8 {
			waiter := partition.NewWaiter()
			q.Watch(waiter)
			members.Go(func() { q.Unwatch(waiter) })
		}
		w.ack(0, 9, share.Release)
		members.Wait()
		if len(q.waiters) != 0 {
			w.t.Errorf("%d waiters are left", len(q.waiters))
		}
	})
}

func TestMemoryIsBounded(t *testing.T) {
	run(t, func(w *world) {
		w.produce(100)
		served := 0
		for i := range 100 { // None of these groups acknowledges its records.
			group := fmt.Sprint("idle-", i)
			w.set(group, 1, 0)
			w.wait(0)
			got, err := w.fetch(group, upTo(1000))
			if served += len(got.Acquired); err != nil && !errors.Is(err, ErrBusy) || w.bytes.Load() > memoryBytes {
				w.t.Fatalf("%d bytes after %d groups: %v", w.bytes.Load(), i, err)
			}
		}
		if served < 5 || !strings.Contains(w.log.String(), "waiting for memory") {
			w.t.Errorf("%d groups were served", served)
		}
		w.wait(lockDuration + idleTimeMax)
		w.expectEmpty()
		w.expect(upTo(10), "0-9:1 @0")
	})
}

func TestSlowColdStoreDelaysMembers(t *testing.T) {
	run(t, func(w *world) {
		w.produce(1)
		q, err := w.Open(w.t.Context(), "g", topicID, 0)
		w.must(err)
		var slow statelog.Shard // The writer of the cold store waits for its lock.
		slow.Lock()
		w.writes.Push(&write{Record: statelog.Record{Shard: &slow, P: w.state}, queue: q}) // This write closes q.
		for i := range memoryBytes / queueBytes {
			w.set(fmt.Sprint("once-", i), 1, 0)
		}
		w.expect(upTo(10), "") // The states that are only in the log have used up the memory.
		slow.Unlock()
		w.wait(0)
		w.expect(upTo(10), "0-9:1 @0")
	})
}

func TestConsumerThatRarelyAcknowledges(t *testing.T) {
	run(t, func(w *world) {
		rounds := longtest.Or(6, 720) // six hours in the long form
		for range rounds {
			w.produce(60)
			got, err := w.fetch("g", upTo(1000))
			w.must(err)
			last := got.Acquired[len(got.Acquired)-1].Last
			if w.ack(last, last, share.Accept); w.bytes.Load() > 10_000 {
				w.t.Fatalf("%d bytes at offset %d", w.bytes.Load(), last)
			}
			w.wait(lockDuration)
		}
		if exhausted := w.value(w.metrics.Share.Exhausted); exhausted < float64(100*rounds) {
			w.t.Errorf("the queue has passed only %v records", exhausted)
		}
	})
}

func TestDeletedTopicLeavesNothing(t *testing.T) {
	run(t, func(w *world) {
		w.produce(1)
		w.expect(upTo(10), "0-9:1 @0")
		w.wait(0)
		w.deleted.Store(true)
		w.TopicDeleted(topicID)
		w.wait(0)
		w.expectEmpty()
		w.must(w.opts.Store.Partitions(func(num uint64) error { return fmt.Errorf("the cold store still has partition %d", num) }))
		if _, err := w.fetch("g", upTo(10)); !errors.Is(err, ErrGone) {
			w.t.Errorf("after the deletion: %v", err)
		}
	})
}

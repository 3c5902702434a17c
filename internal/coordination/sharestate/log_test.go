package sharestate

import (
	"fmt"
	"testing"
	"time"

	"ottla/internal/coordination/share"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/compact"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/seglog"
)

// These tests change the log of the records underneath a share partition.

func (w *world) configure(change func(*seglog.Config)) {
	settings := defaultSettings()
	change(settings.Log)
	w.data.SetSettings(settings)
}

// An older copy of the catalog sets the leader epoch back.
func TestLowerLeaderEpochKeepsAcknowledgements(t *testing.T) {
	run(t, func(w *world) {
		w = w.afterPowerLoss()
		w.produce(2)
		w = newWorld(w.t, w.fs.CrashClone(0, 1), 0)
		w.expect(upTo(10), "0-9:1 @0")
		w.ack(0, 9, share.Accept)
		w.wait(2 * idleTimeMax)
		w.expectEmpty()
		w.expect(upTo(10), "10-19:1 @10")
	})
}

func TestOffsetsThatAreReusedAfterAReset(t *testing.T) {
	// Offset 30 was never in the log, so the loss does not affect it.
	for start, want := range map[int64]string{20: "10-19:1 @10", 30: "30-39:1 @30"} {
		run(t, func(w *world) {
			w.produce(1)
			w.configure(func(c *seglog.Config) { c.FlushMessages = 1000 })
			w.produce(1)
			w.set("g", 2, start)
			w = w.afterPowerLoss()
			if log, err := w.data.State(w.t.Context()); err != nil || log.End != 10 {
				w.t.Fatalf("the second batch was not lost: %+v, %v", log, err)
			}
			w.produce(3)
			w.expect(upTo(10), want)
		})
	}
}

func TestGapsAloneAreNotDelivered(t *testing.T) {
	run(t, func(w *world) {
		w.configure(func(c *seglog.Config) { c.Compact, c.MinDirtyRatio = true, 0 })
		for _, key := range []byte("abaa") {
			w.append(w.data, []batch.Record{{Timestamp: time.Now().UnixMilli(), Key: []byte{key}, Value: []byte{1}}})
		}
		w.expect(upTo(10), "0-3:1 @0 @1 @2 @3")
		w.ack(0, 0, share.Release)
		w.ack(2, 2, share.Release)
		later := time.Now().AddDate(0, 1, 0)
		_, _, err := w.data.Cleanable(w.t.Context(), later)
		w.must(err)
		_, err = w.data.Clean(w.t.Context(), later, partition.CleanTools{Map: compact.NewOffsetMap(0)})
		w.must(err)
		w.expect(upTo(10), "")
		if s, err := w.Summary(w.t.Context(), "g", topicID, 0); err != nil || s != (share.Summary{Start: 1, Lag: 2, Locked: 2}) {
			w.t.Errorf("%+v, %v", s, err)
		}
	})
}

func TestCopyWithHolesIsDeliveredOnce(t *testing.T) {
	const epochBase, far = 1_000_000, 10_000_000_000
	run(t, func(w *world) {
		w = newWorld(w.t, w.fs.CrashClone(0, 1), epochBase)
		settings := defaultSettings()
		settings.ReadOnly = true
		w.data.SetSettings(settings)
		for i, offset := range []int64{5, 5000, far} {
			h := batch.Header{BaseOffset: offset, LeaderEpoch: int32(i), ProducerID: batch.NoProducerID}
			raw, err := batch.Build(nil, h, batch.CodecNone, []batch.Record{{Timestamp: 1}})
			w.must(err)
			b, err := batch.Parse(raw)
			w.must(err)
			ticket, err := w.data.Import(w.t.Context(), []batch.Batch{b}, far)
			w.must(err)
			<-ticket.Done()
			w.expect(upTo(10), fmt.Sprintf("%d-%[1]d:1 @%[1]d", offset))
			w.ack(offset, offset, share.Accept)
			w.wait(2 * idleTimeMax) // The next fetch checks the stored state against the epochs of the log.
			w.expectEmpty()
		}
		ticket, err := w.data.ImportEnd(w.t.Context(), far+10)
		w.must(err)
		<-ticket.Done()
		w = w.afterPowerLoss() // also opens the partition for writes
		w.produce(1)
		w.expect(upTo(10), "10000000009-10000000019:1 @10000000009 @10000000010")
	})
}

package partition

import (
	"errors"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/compact"
	"ottla/internal/storage/producer"
	"ottla/internal/storage/seglog"
)

// TestRebuildFromACompactedLog checks that a producer's last five batches can be recovered from a compacted log without
// the cold store, even if all their records are gone. A retry of an older batch is then rejected as out of order
// instead of as a duplicate, but it is never appended again.
func TestRebuildFromACompactedLog(t *testing.T) {
	const pid, batches = 7, 8
	mem := disk.NewMem()
	log := seglog.DefaultConfig()
	log.Compact, log.MinDirtyRatio = true, 0
	settings := &Settings{Log: log, Rules: batch.Rules{
		MaxBytes: 1 << 20, TimestampBeforeMax: -1, TimestampAfterMax: -1, CompressionType: "producer", RequireKey: true,
	}}
	numbered := func(sequence int32) batch.Batch {
		raw, err := batch.Build(nil, batch.Header{ProducerID: pid, BaseSequence: sequence, LeaderEpoch: -1}, 0,
			[]batch.Record{{Timestamp: 1, Key: []byte("k"), Value: []byte("v")}})
		if err != nil {
			t.Fatal(err)
		}
		b, err := batch.Parse(raw)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	check := func(p *Partition, older error) {
		t.Helper()
		for sequence := range int32(batches) {
			a, err := p.Append(t.Context(), numbered(sequence), AppendOptions{AcksAll: true, Hurry: true, Now: time.Now()})
			if sequence < batches-producer.WindowBatches {
				if !errors.Is(err, older) {
					t.Errorf("sequence %d: %v, expected %v", sequence, err, older)
				}
			} else if err != nil || !a.Duplicate || a.BaseOffset != int64(sequence) {
				t.Errorf("sequence %d: %+v, %v", sequence, a, err)
			}
		}
	}

	s := newStack(t, mem)
	p := s.partition(Options{Num: 1, Settings: settings})
	for sequence := range int32(batches) {
		if _, err := p.Append(t.Context(), numbered(sequence), AppendOptions{AcksAll: true, Hurry: true, Now: time.Now()}); err != nil {
			t.Fatal(err)
		}
	}
	later, err := p.Append(t.Context(), keyedBatch(t, "k", []byte("the last")), AppendOptions{AcksAll: true, Hurry: true, Now: time.Now()})
	if err != nil {
		t.Fatal(err)
	}
	<-later.Ticket.Done()
	clock := time.Now().AddDate(0, 1, 0)
	if _, due, err := p.Cleanable(t.Context(), clock); err != nil || !due {
		t.Fatalf("due %v, %v", due, err)
	}
	stats, err := p.Clean(t.Context(), clock, CleanTools{Map: compact.NewOffsetMap(0)})
	if err != nil || stats.Superseded != batches || stats.EmptyBatches != producer.WindowBatches {
		t.Fatalf("%+v, %v", stats, err)
	}
	check(p, producer.ErrDuplicateSequence)
	s.close(t)

	if err := mem.RemoveAll("/d/cold"); err != nil {
		t.Fatal(err)
	}
	s = newStack(t, mem)
	check(s.partition(Options{Num: 1, Settings: settings}), producer.ErrOutOfOrderSequence)
	s.close(t)
}

package transactor

import (
	"errors"
	"strings"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"

	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
	"ottla/internal/storage/partition"
)

// TestCorruptStateIsReported checks that an undecodable entry is reported, and does not hide the other entries.
func TestCorruptStateIsReported(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for _, id := range []string{"good", "bad"} {
			if err := w.write(id, must(w.c.Init(t.Context(), id, noProducer, timeoutMillis)), 0, 0); err != nil {
				t.Fatal(err)
			}
		}
		pass(time.Second)
		b := w.store.NewBatch()
		defer b.Close()
		for _, s := range w.c.host.All() {
			if p := must(w.c.enter(t.Context(), s)); must(w.c.read(p, "bad")) != nil {
				b.PutBytes(p.Num(), stateKey("bad"), []byte{0})
			}
		}
		if err := b.Commit(); err != nil {
			t.Fatal(err)
		}
		listed := ""
		err := w.c.List(t.Context(), func(id string, _ *txn.Txn) error { listed += id; return nil })
		var m dto.Metric
		err = errors.Join(err, w.c.opts.Metrics.BadRecords.Write(&m))
		if bad := m.GetCounter().GetValue(); err != nil || listed != "good" || bad != 1 {
			t.Errorf("listed %q, %v bad records, %v", listed, bad, err)
		}
		err = errors.Join(w.c.measure(time.Now()), w.c.opts.Metrics.Open.Write(&m))
		if open := m.GetGauge().GetValue(); !errors.Is(err, txn.ErrRecord) || open != 1 {
			t.Errorf("%v open transactions, %v", open, err)
		}
	})
}

// TestSkippedRecordIsListed checks that a later check can find a record that has left no entry in the cold store.
func TestSkippedRecordIsListed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s := w.c.host.All()[0]
		p := must(w.c.enter(t.Context(), s))
		h := batch.Header{ProducerID: batch.NoProducerID, ProducerEpoch: -1, BaseSequence: -1}
		raw := must(batch.Build(nil, h, 0, []batch.Record{{Key: []byte{0}, Value: []byte{0}}}))
		must(p.Append(t.Context(), must(batch.Parse(raw)), partition.AppendOptions{Hurry: true, Now: time.Now()}))
		pass(time.Second)
		must(w.c.replay(t.Context(), s, p))
		const want = "1 unreadable records of transactional ids were skipped"
		if losses := must(logfile.ReadLosses(w.fs, "/d")); len(losses) != 1 || !strings.Contains(losses[0].Text, want) {
			t.Errorf("the list of losses is %v, want %q", losses, want)
		}
	})
}

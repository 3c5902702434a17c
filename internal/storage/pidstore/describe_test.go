package pidstore

import (
	"testing"

	dto "github.com/prometheus/client_model/go"

	"ottla/internal/storage/producer"
)

// TestDescribeOnlyScans checks that Describe does not look up each producer, and that appends continue while it runs.
func TestDescribeOnlyScans(t *testing.T) {
	const producers = 3000
	w := newWorld(t, 1<<18, 1)
	l := w.logs[0]
	add := func() {
		w.want(l, w.newPID(), 0, 0, 1, formatAnswer("appended at", l.end))
		if l.end%50 == 0 {
			w.commit(l)
			w.settle()
		}
	}
	for range producers {
		add()
	}
	reads := func() float64 {
		var m dto.Metric
		w.must(w.m.Cold.Reads.Write(&m))
		return m.GetCounter().GetValue()
	}
	before, next := reads(), int64(producers)
	w.must(l.p.Describe(producers-100, func(_ int64, e producer.Entry) error {
		if next--; lastOffset(&e) != next {
			t.Fatalf("got the producer of offset %d, want %d", lastOffset(&e), next)
		}
		if next%100 == 0 {
			add()
		}
		return nil
	}))
	if n := reads() - before; n > 0 || next != 100 {
		t.Errorf("%v lookups, and the last producer has offset %d; want none and 100", n, next)
	}
}

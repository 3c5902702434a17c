package pidstore

import (
	"testing"
	"time"

	"ottla/internal/storage/producer"
)

// TestChangedSinceOutlivesEntry checks that a marker still trips the guard after its producer was forgotten.
func TestChangedSinceOutlivesEntry(t *testing.T) {
	w := newWorld(t, tinyBytes, 1)
	l, c, pid := w.logs[0], newClock(w), w.newPID()
	pinned := func(use func(*Pin)) {
		pin, err := l.p.Lookup(t.Context(), pid)
		w.must(err)
		defer l.p.Release(&pin)
		use(&pin)
	}
	expect := func(stage string, want bool) {
		pinned(func(pin *Pin) {
			if at0, at1 := l.p.ChangedSince(pin, 0), l.p.ChangedSince(pin, 1); at0 != want || at1 {
				t.Errorf("%s: changed since offset 0: %v, since 1: %v", stage, at0, at1)
			}
		})
	}
	expect("absent", false)
	pinned(func(pin *Pin) {
		marker := producer.Incoming{BaseSequence: producer.NoSequence, Transactional: true, Marker: producer.Abort}
		_, _, err := l.p.Check(pin, marker)
		w.must(err)
		l.p.Applied(pin, marker, producer.Stored{})
	})
	w.want(l, w.newPID(), 0, 0, 1, "appended at 0") // gives the test's log a batch in the marker's place
	expect("marked", true)
	w.commit(l)
	w.settle()
	c.pass(150 * time.Second)
	if gone, err := l.p.ForgetIdle(pid, 0); !gone || err != nil {
		t.Fatalf("forgotten: %v, %v", gone, err)
	}
	expect("forgotten", true)
	w.want(l, pid, 0, 0, 1, "appended at 1")
	expect("known again without a transaction", true)
}

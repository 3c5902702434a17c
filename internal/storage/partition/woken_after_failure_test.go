package partition

import (
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/storage/producer"
)

// TestWokenAfterFailedBegin covers a transaction that is cancelled because its first append failed. If another
// producer's batch advanced the high watermark in the meantime, the cancellation must wake read_committed consumers.
func TestWokenAfterFailedBegin(t *testing.T) {
	s := newStack(t, disk.NewMem())
	defer s.close(t)
	p := s.partition(Options{Num: 1})
	mustAppend(t, p, -1, -1, 1)
	pid, err := s.ids.Next()
	if err != nil {
		t.Fatal(err)
	}
	// Reproduce the state of appendIdempotent after a failed append: it has released the lock, but the producer's entry
	// is still pinned in memory. Releasing that pin cancels the transaction.
	pin, err := p.prod.Lookup(t.Context(), pid)
	if err != nil {
		t.Fatal(err)
	}
	verdict, _, err := p.prod.Check(&pin, producer.Incoming{Transactional: true, Begun: true})
	if verdict != producer.Begin || err != nil {
		t.Fatal(verdict, err)
	}
	p.transacts.Store(true)
	p.prod.Begin(&pin, p.log.Load().End())

	mustAppend(t, p, -1, -1, 1) // another producer's batch takes the same offset
	w := NewWaiter()
	p.Watch(w)
	before, err := p.State(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	p.prod.Release(&pin)
	after, err := p.State(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	select {
	case <-w.C:
	default:
		if after.Stable > before.Stable {
			t.Errorf("the last stable offset has moved from %d to %d, and no waiter was woken", before.Stable, after.Stable)
		}
	}
	p.Unwatch(w)
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
}

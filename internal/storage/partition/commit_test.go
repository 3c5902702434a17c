package partition

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
)

// TestCommitsImmediately checks that consumers see a record as soon as it is durable, with or without acks=all. Any
// wait for a timer would advance the synctest clock.
func TestCommitsImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStack(t, disk.NewMem())
		defer s.close(t)
		p := s.partition(Options{Num: 1})
		if err := p.Load(context.Background()); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		for i, acksAll := range []bool{false, true} {
			w := NewWaiter()
			p.Watch(w)
			mustAppendAs(t, p, acksAll, -1, -1, 1)
			<-w.C
			p.Unwatch(w)
			st, err := p.State(context.Background())
			if err != nil || st.HighWatermark != int64(i)+1 {
				t.Fatalf("acks=all %t: consumers see %d records (%v), want %d", acksAll, st.HighWatermark, err, i+1)
			}
		}
		if waited := time.Since(began); waited != 0 {
			t.Errorf("consumers saw the records after %v, want as soon as they are durable", waited)
		}
	})
}

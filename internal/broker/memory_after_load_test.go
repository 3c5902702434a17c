package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/wire"
)

// TestMemoryAfterLoad checks that LoadWaitMax limits only the wait for a partition to load from disk. A fetch that has
// loaded its partition may then wait longer than that for the memory for its response, without losing its connection.
func TestMemoryAfterLoad(t *testing.T) {
	fs := disk.NewMem()
	t.Run("previous run", func(t *testing.T) {
		s := newStackOn(t, fs)
		s.fill(s.topic("t", 1), 0, 1, "v")
	})
	synctest.Test(t, func(t *testing.T) {
		s := newStackOn(t, fs)
		s.session.Responses = wire.NewBudget(1)
		if !s.session.Responses.TryAcquire(1) {
			t.Fatal("no memory")
		}
		time.AfterFunc(2*LoadWaitMax, func() { s.session.Responses.Release(1) })
		req := fetchRequest(s.b.topicByName("t"), 0, 0)
		// Set a wait time, so that the partition is loaded while the fetch reads. With a wait time of 0, the broker
		// would load it beforehand.
		req.MaxWaitMillis = hourMillis
		if got := s.fetchOne(req, 12); len(got.RecordBatches) == 0 {
			t.Errorf("%+v", got)
		}
	})
}

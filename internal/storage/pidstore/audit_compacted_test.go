package pidstore

import (
	"testing"

	"ottla/internal/storage/producer"
)

// TestAuditOfCompactedBatch checks that the audit accepts a batch whose timestamp has decreased, as when compaction
// removes its newest record, but no other change.
func TestAuditOfCompactedBatch(t *testing.T) {
	entryOf := func(change func(*producer.Stored)) producer.Entry {
		stored := producer.Stored{BaseSequence: 0, LastSequence: 9, BaseOffset: 20, LastOffset: 29, Timestamp: 1000}
		change(&stored)
		var e producer.Entry
		e.Apply(producer.Incoming{BaseSequence: stored.BaseSequence, LastSequence: stored.LastSequence}, stored, 0)
		return e
	}
	log := Span{Checkpoint: 100}
	have := auditEntry{pid: 1, entry: entryOf(func(*producer.Stored) {})}
	for name, c := range map[string]struct {
		change func(*producer.Stored)
		agrees bool
	}{
		"as written":       {func(*producer.Stored) {}, true},
		"compacted":        {func(s *producer.Stored) { s.Timestamp = 900 }, true},
		"younger":          {func(s *producer.Stored) { s.Timestamp = 1100 }, false},
		"another sequence": {func(s *producer.Stored) { s.LastSequence = 8 }, false},
		"another offset":   {func(s *producer.Stored) { s.LastOffset = 28 }, false},
	} {
		if problem := log.disagreement(have, entryOf(c.change)); (problem == "") != c.agrees {
			t.Errorf("%s: %q", name, problem)
		}
	}
}

// TestAuditAfterCheckpoint checks that the audit accepts a batch missing from a compacted log only if its producer has
// five later batches. This includes batches after the checkpoint, which are not in the cold store yet.
func TestAuditAfterCheckpoint(t *testing.T) {
	fold := func(batches ...int32) (e producer.Entry) {
		for _, n := range batches {
			s := producer.Stored{BaseSequence: n, LastSequence: n, BaseOffset: int64(n), LastOffset: int64(n)}
			e.Apply(producer.Incoming{BaseSequence: n, LastSequence: n}, s, 0)
		}
		return e
	}
	log := Span{Checkpoint: 7, Compacted: 7}
	have := auditEntry{pid: 1, entry: fold(0, 1, 2, 3, 4, 5, 6)}
	for name, c := range map[string]struct {
		log    []int32
		agrees bool
	}{
		"all":                          {[]int32{0, 1, 2, 3, 4, 5, 6, 7}, true},
		"without the sixth newest":     {[]int32{0, 1, 3, 4, 5, 6, 7}, true},
		"without the fifth newest":     {[]int32{0, 1, 2, 4, 5, 6, 7}, false},
		"nothing after the checkpoint": {[]int32{0, 1, 3, 4, 5, 6}, false},
		"five after the checkpoint":    {[]int32{0, 7, 8, 9, 10, 11}, true},
	} {
		if problem := log.disagreement(have, fold(c.log...)); (problem == "") != c.agrees {
			t.Errorf("%s: %q", name, problem)
		}
	}
}

// TestAuditOfRaisedEpoch checks that the audit accepts an entry with an old epoch only if the marker that bumped the
// epoch is after the checkpoint, where recovery will replay it.
func TestAuditOfRaisedEpoch(t *testing.T) {
	stored := producer.Stored{BaseOffset: 3, LastOffset: 3}
	var have producer.Entry
	have.Apply(producer.Incoming{Transactional: true}, stored, 0)
	marker := producer.Incoming{Epoch: 1, BaseSequence: producer.NoSequence, LastSequence: producer.NoSequence, Transactional: true, Marker: producer.Commit}
	for offset, agrees := range map[int64]bool{4: false, 9: true} {
		want := have
		want.Apply(marker, producer.Stored{BaseOffset: offset, LastOffset: offset}, 0)
		log := Span{Checkpoint: 7}
		if problem := log.disagreement(auditEntry{pid: 1, entry: have}, want); (problem == "") != agrees {
			t.Errorf("marker at %d: %q", offset, problem)
		}
	}
}

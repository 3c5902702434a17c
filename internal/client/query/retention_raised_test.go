package query

import (
	"testing"

	"ottla/internal/protocol/backlog"
)

// The broker has raised the offset from 10 to 15. A restart resets its count of lost records.
func TestRaisedOffsetStillShowsLoss(t *testing.T) {
	for _, counted := range []int64{5, 0} {
		d := GroupDetail{Positions: []Position{{TopicPartition: TopicPartition{Topic: "t"}, Committed: 15, Start: 15, End: 35}}}
		partitions := []backlog.Partition{{Lag: new(int64(20)), Deleted: 5}}
		d.SetBacklog(&backlog.Report{Topics: []backlog.Topic{{Name: "t", Lost: counted, Partitions: partitions}}})
		if lost := d.Retention().Lost; lost != 5 || d.Skip() != nil {
			t.Errorf("with a count of %d, got %d lost records and the skip %v, want 5 and none", counted, lost, d.Skip())
		}
	}
}

package partition

import (
	"errors"
	"testing"
	"time"

	"ottla/internal/base/disk"
)

// TestPointOfOtherLog checks that a point is void under another leader epoch, and in a recreated topic.
func TestPointOfOtherLog(t *testing.T) {
	s := newStack(t, disk.NewMem())
	defer s.close(t)
	p := s.partition(Options{})
	end, err := p.EndPoint(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		since Point
		want  error
	}{{Point{end.Number + 1, end.LeaderEpoch, 0}, ErrChanged}, {Point{end.Number, end.LeaderEpoch + 1, 0}, ErrChanged}, {end, nil}} {
		_, err := p.Append(t.Context(), txnBatch(t, 7, 0, 0), AppendOptions{Now: time.Now(), Coordinated: true, Since: &c.since})
		if !errors.Is(err, c.want) {
			t.Errorf("since %+v: got %v, want %v", c.since, err, c.want)
		}
	}
}

package investigate_test

import (
	"fmt"
	"math"
	"testing"

	"ottla/internal/investigate/diagnose"
)

func TestLeakAmongLargeBatches(t *testing.T) {
	for _, c := range []struct {
		version   string
		kilobytes int64
		perSecond float64 // healthy batches
		maybe     bool    // they are so many that no read finds the leak
	}{
		{"2.3", 400, 5, false},
		{"2.8", 400, 40, false},
		{"2.8", 400, 0.03, false},
		{"4.3", 100, 50, false},
		{"4.3", 900, 20, false},
		{"2.8", 400, 3000, true},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			s := newStory(1, c.version, 1)
			s.add(&topic{name: "events", partitions: 12, retention: week},
				s.leak(shape(daily).rising(s.begin, 0.6), 2), s.service(5, week, c.perSecond, c.kilobytes, 1000))
			s.background(0)
			s.heap = 1.5*s.peak(s.now-week, s.now) + s.idle()
			v := forecastOf(t, s, "events")
			if v.Suspects[0].Maybe != c.maybe {
				t.Errorf("want a mere suspicion: %t; got: %s", c.maybe, v.Sentence)
			}
			if entries, _ := s.held(s.now); math.Abs(float64(v.Worst.Entries)/entries-1) > 0.3 {
				t.Errorf("got %d entries, want %.0f", v.Worst.Entries, entries)
			}
		})
	}
}

func TestLargeBatchesAreHealthy(t *testing.T) {
	for _, noCounter := range []bool{false, true} {
		s := newStory(1, "2.8", 3)
		s.heap, s.noCounter = gib, noCounter
		s.add(&topic{name: "events", partitions: 12, retention: week}, s.service(5, week, 2, 400, 1000))
		s.documents(week)
		scan, _ := s.scan(t, s.now)
		if v := diagnose.Diagnose(scan); v.Level != diagnose.Healthy {
			t.Errorf("without the counter: %t; %s %q", noCounter, v.Sentence, v.Details)
		}
	}
}

// The long reads of one topic must leave enough of the budget for the leak in another.
func TestLeakBesideLargeBatches(t *testing.T) {
	s := newStory(1, "2.8", 1)
	s.add(&topic{name: "events", partitions: 12, retention: week}, s.service(5, week, 20, 400, 1000))
	s.documents(0, s.leak(shape(office).rising(s.begin, 0.6), 7))
	s.heap = 1.5*s.peak(s.now-week, s.now) + s.idle()
	forecastOf(t, s, "documents")
}

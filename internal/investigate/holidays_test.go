package investigate_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/diagnose"
)

// forecastOf scans a story whose heap must fill within a month, and checks the topic and the range of the time left.
func forecastOf(t *testing.T, s *story, topic string) *diagnose.Verdict {
	t.Helper()
	full := s.left(s.now, s.heap-s.idle())
	if full > 30*day {
		t.Fatalf("the heap of the story lasts for %v", full)
	}
	scan, origin := s.scan(t, s.now)
	v := diagnose.Diagnose(scan)
	if leaks := v.Leaks(); len(leaks) != 1 || leaks[0].Name != topic {
		t.Fatalf("want a leak in %s: %s", topic, v.Sentence)
	}
	if !s.claims(v, origin)["range"] {
		t.Errorf("want a range that includes %.1f days: %s", full.Hours()/24, v.Sentence)
	}
	return v
}

func TestLeakDuringHoliday(t *testing.T) {
	const start = 5*week + 5*day // a Saturday
	for _, c := range []struct {
		version      string
		length, keep time.Duration
		night        float64 // the rate outside of office hours
	}{
		{"4.3", 4 * day, 0, 0},
		{"4.3", 9 * day, 0, 0},
		{"2.8", 16 * day, 0, 0},
		{"3.9", 23 * day, 0, 0},
		{"4.3", 6 * day, week, 0},
		{"4.3", 9 * day, 0, 0.1},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			s := newStory(1, c.version, 1)
			s.now = start + c.length - 10*hour
			working := shape(office).times(0, start, start+c.length)
			desk := shape(func(t time.Duration) float64 { return c.night + working(t) })
			s.documents(c.keep, s.leak(desk.rising(s.begin, 0.6), 7))
			s.background(0)
			s.heap = 1.5*s.peak(s.now-5*week, s.now) + s.idle()
			// A leak that still runs a little may as well be partly repaired, so only its worst case is a return.
			if v := forecastOf(t, s, "documents"); c.night == 0 && strings.Contains(v.Sentence, "levels off") {
				t.Errorf("the holiday is taken for the end of the growth: %s", v.Sentence)
			}
		})
	}
}

// A leak that also runs at night and on weekends takes no holidays, and no holiday lasts for a month.
func TestRepairIsNoHoliday(t *testing.T) {
	const repaired = 5*week + 5*day
	for silence, sh := range map[time.Duration]shape{6 * day: daily, 30 * day: office} {
		s := newStory(1, "4.3", 1)
		s.now = repaired + silence
		s.documents(0, s.leak(sh.rising(s.begin, 0.6).during(0, repaired), 7))
		s.heap = 1.5*s.peak(s.begin, s.now) + s.idle()
		scan, _ := s.scan(t, s.now)
		if v := diagnose.Diagnose(scan); v.Level != diagnose.Healthy {
			t.Errorf("after %v: %s", silence, v.Sentence)
		}
	}
}

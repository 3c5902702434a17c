package investigate_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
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

// repairedOffice returns scans from before and after the repair of a leak in office hours. The heap has room for a
// multiple of its peak. A second leak continues at the rate other, unless that is 0.
func repairedOffice(t *testing.T, room, other float64) (before, after *evidence.Scan) {
	t.Helper()
	const repaired = 5*week + 2*day + 20*hour
	s := newStory(1, "4.3", 1)
	s.now = repaired + 12*day - 6*hour
	s.documents(0, s.leak(shape(office).rising(s.begin, 0.6).during(0, repaired), 7))
	if other > 0 {
		s.add(&topic{name: "mail", partitions: 3}, s.leak(shape(daily).during(s.begin, modelled), other))
	}
	s.heap = room*s.peak(s.begin, repaired) + s.idle()
	before, _ = s.scan(t, repaired-6*hour)
	after, _ = s.scan(t, s.now)
	return before, after
}

func TestVerifyFixDuringPossibleHoliday(t *testing.T) {
	before, after := repairedOffice(t, 6, 0)
	if left := diagnose.Diagnose(after).TimeLeft().Soonest; left < week || left > 30*day {
		t.Fatalf("the worst case of the story is %v", left)
	}
	fix := diagnose.VerifyFix([]*evidence.Scan{before, after})
	details := strings.Join(fix.Details, " ")
	if fix.Exit != 0 || strings.Contains(details, "are safe") || !strings.Contains(details, "only a holiday") {
		t.Errorf("exit %d: %s %s", fix.Exit, fix.Sentence, details)
	}
}

// The leak that still runs decides whether there is a storm, and not the one that may be on holiday.
func TestRepairBesideAnotherLeak(t *testing.T) {
	for other, want := range map[float64]diagnose.Level{0.3: diagnose.Armed, 10: diagnose.Storm} {
		_, after := repairedOffice(t, 1.5, other)
		v := diagnose.Diagnose(after)
		conditional := strings.Contains(v.Sentence, "only on holiday")
		if v.Level != want || conditional != (want == diagnose.Armed) || v.TimeLeft().Soonest > week {
			t.Errorf("beside a leak of %v: %s", other, v.Sentence)
		}
		if v.FillsOnlyAfterHoliday() != conditional {
			t.Errorf("beside a leak of %v, watch would treat this wrongly: %s", other, v.Sentence)
		}
	}
}

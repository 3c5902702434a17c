package report

import (
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

// officeHours returns a verdict on Monday at 00:00, after two weeks of a leak in office hours whose rate has doubled.
func officeHours() *diagnose.Verdict {
	v := storm()
	v.At, v.Covers = time.Date(2026, 11, 23, 0, 0, 0, 0, time.UTC), "This covers 41 topics."
	c := &past.Curve{
		From: v.At.AddDate(0, 0, -14), StepSeconds: 3600, PerSecond: make([]float64, 14*24),
		Rhythm: "weekdays, 08:00 to 18:00 UTC", WeeklyGrowth: 1,
	}
	for hour := range c.PerSecond {
		if hour/24%7 < 5 && hour%24 >= 8 && hour%24 < 18 {
			c.PerSecond[hour] = float64(24 * (1 + hour/(7*24)))
		}
	}
	v.Suspects[0].Curve, v.Suspects[0].Pace = c, diagnose.Pace{Activity: diagnose.Unmeasured, Paused: true, Mean: true}
	for day := -2; day <= 2; day++ {
		bytes, doubt := float64(2+day)*(1<<30), float64(max(day, 0))*(1<<29)
		v.Course = append(v.Course, diagnose.HeapPoint{At: v.At.AddDate(0, 0, day), Bytes: bytes, Least: bytes - doubt, Most: bytes + doubt})
	}
	return v
}

func wantOnce(t *testing.T, out string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if n := strings.Count(out, text); n != 1 {
			t.Errorf("%q occurs %d times in:\n%s", text, n, out)
		}
	}
}

func TestCurveIsUnderItsLeak(t *testing.T) {
	const words = "14 days: weekdays, 08:00 to 18:00 UTC; up 100 % in a week"
	v := officeHours()
	wantOnce(t, printed(t, v, Style{Width: 80}), "    ▅▅▅▅▅▁▁█████▁▁  "+words+"\n", "37 a second (mean, paused)")
	wantOnce(t, printed(t, v, Style{Verbose: true}), v.Covers)
	v.Details = append(v.Details, v.Covers)
	wantOnce(t, printed(t, v, Style{Width: 80, ASCII: true}), "=====__#####__  "+words, v.Covers)

	v.Leftovers = []diagnose.Leftover{{
		Kind: evidence.ConsumerGroups, Unattributed: true, HeapShare: 0.99, PerSecond: 9, Pace: &diagnose.Pace{Mean: true},
		Onset: &diagnose.Onset{Known: true, At: v.At.Add(-time.Hour)},
		Curve: &past.Curve{StepSeconds: 3600, PerSecond: []float64{0, 9}, Rhythm: "hourly"},
	}}
	wantOnce(t, printed(t, v, Style{}), "22 Nov 23:00 UTC  9 groups a second (mean)", "99 %\n    ▁█  2 hours: hourly\n  payments.audit")
	var md strings.Builder
	if err := Markdown(&md, v); err != nil {
		t.Fatal(err)
	}
	wantOnce(t, md.String(), "`▁█` New consumer groups over 2 hours: hourly.", "payments.audit over "+words)
}

func TestCurveFitsTheWidth(t *testing.T) {
	v := officeHours()
	for width := widthLeast; width <= 130; width++ {
		_, lines, found := strings.Cut(printed(t, v, Style{Width: width}), "paused)\n")
		lines, _, _ = strings.Cut(lines, "\n\n")
		for line := range strings.SplitSeq(lines, "\n") {
			if !found || Columns(line) > width || width >= 80 && line != lines {
				t.Fatalf("width %d:\n%s", width, lines)
			}
		}
	}
}

func TestFiguresReplaceTheStraightLine(t *testing.T) {
	v := officeHours()
	v.Suspects[0].Name = `"><img>`
	var page strings.Builder
	if err := HTML(&page, v); err != nil {
		t.Fatal(err)
	}
	// The chart reaches 3 GiB, which the forecast leaves after one day.
	wantOnce(t, page.String(), "Over 14 days: weekdays", v.Covers,
		`"limit" x1="96.0" y1="84.7"`, `"curve" points="96.0,226.0 228.0,155.3 360.0,84.7 "`,
		`"curve forecast" points="360.0,84.7 492.0,14.0 "`, `624.0,14.0 492.0,49.3 360.0,84.7 "`)
	for _, unwanted := range []string{"<img>", `id="clock"`, "New producers rose", "Levels off at"} {
		if strings.Contains(page.String(), unwanted) {
			t.Errorf("the page has %s", unwanted)
		}
	}
}

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ottla/internal/investigate/diagnose"
)

const (
	entriesTolerance = 0.25
	// scheduleTolerance is how far the broker's entries may differ from the schedule. More would be expired ones.
	scheduleTolerance = 0.02
	hoursTolerance    = time.Hour

	rowFormat = "%-6s %-12s %-9s %-5s %-56s %s\n"
)

// report runs ottla, saves its JSON output under a name, and decodes it into v.
func (r *run) report(ctx context.Context, name string, v any, args ...string) error {
	cmd := exec.CommandContext(ctx, r.ottla, append(args, "--heap", heapSize, "-o", "json")...)
	cmd.Stderr = os.Stderr
	out, exit := cmd.Output() // Most verdicts have an exit code other than 0.
	if err := json.Unmarshal(out, v); err != nil {
		return fmt.Errorf("ottla %s printed no report: %w", args[0], errors.Join(exit, err))
	}
	return os.WriteFile(filepath.Join(r.kafka.Dir, name+".json"), out, 0o644)
}

func (r *run) recording(phase string) string {
	return filepath.Join(r.kafka.Dir, phase+".scan.json.gz")
}

func (r *run) investigate(ctx context.Context, phase string, v any, args ...string) error {
	interval := "3s"
	if phase == "burst" {
		interval = "10s" // The slowest leak creates about one producer a second.
	}
	common := []string{
		"investigate", "-q", "-b", r.kafka.Address, "--interval", interval, "--record", r.recording(phase),
	}
	return r.report(ctx, phase, v, append(common, args...)...)
}

// scan judges a scan of the broker, and returns the true number of entries.
func (r *run) scan(ctx context.Context, phase string) (int64, error) {
	entries, err := r.countEntries(ctx)
	if err != nil {
		return 0, err
	}
	v := diagnose.Verdict{Worst: &diagnose.Heap{}}
	if err := r.investigate(ctx, phase, &v); err != nil {
		return 0, err
	}
	r.judge(phase, v.Level, v.Leaks(), v.Worst.Entries, entries)
	return entries, nil
}

// verifyFix compares a scan in a pause with that of an earlier phase. Nothing was repaired in between.
func (r *run) verifyFix(ctx context.Context, before string) error {
	var fix diagnose.Fix
	phase := "after-" + before
	if err := r.investigate(ctx, phase, &fix, "--verify-fix", r.recording(before)); err != nil {
		return err
	}
	undecided := fix.Word == "CANNOT TELL" && fix.Recheck.After(r.plan.opening)
	r.row(phase, "fix", !fix.Stopped && (undecided || fix.Word == "NOT FIXED"), "nothing was repaired", fix.Sentence)
	return nil
}

func (r *run) judge(phase string, level diagnose.Level, leaks []diagnose.Topic, entries, trueEntries int64) {
	r.row(phase, "level", level == diagnose.Storm, diagnose.Storm, level)
	r.row(phase, "entries", within(entries, trueEntries, entriesTolerance), trueEntries, entries)
	var names []string
	for i := range leaks {
		names = append(names, leaks[i].Name)
	}
	r.row(phase, "topic", slices.Equal(names, []string{leakingTopic}), leakingTopic, strings.Join(names, ", "))
	if len(leaks) == 0 {
		return
	}
	leak := &leaks[0]
	onset := time.Time{}
	rhythm := ""
	if leak.Onset != nil {
		onset = leak.Onset.At
	}
	if leak.Curve != nil {
		rhythm = leak.Curve.Rhythm
	}
	start := r.plan.openingOf(leakDays)
	r.row(phase, "onset", onset.Sub(start).Abs() <= day, start.Format(time.DateTime), onset.Format(time.DateTime))
	r.row(phase, "rhythm", r.plan.matches(rhythm), r.plan.rhythm(0, 0, 0), rhythm)
	activity := string(leak.Pace.Activity)
	if leak.Pace.Paused {
		activity = "paused"
	}
	if want, live := map[string]string{"pause": "paused", "burst": string(diagnose.Running)}[phase]; live {
		r.row(phase, "activity", activity == want, want, activity)
	} else {
		r.row(phase, "activity", leak.Pace.Activity != diagnose.Stopped, "not stopped", activity)
	}
}

func (r *run) row(phase, subject string, right bool, truth, verdict any) {
	mark := "ok"
	if !right {
		mark = "WRONG"
		r.faults++
	}
	fmt.Printf(rowFormat, r.kafka.Version, phase, subject, mark, fmt.Sprint(truth), fmt.Sprint(verdict))
}

func within(got, want int64, tolerance float64) bool {
	return math.Abs(float64(got-want)) <= tolerance*float64(want)
}

// rhythm describes the schedule in UTC, with the given errors in the start, the middle and the end of a working day.
// The middle decides which weekday it is.
func (s schedule) rhythm(start, middle, end time.Duration) string {
	var days string
	switch first := s.openingOf(int(s.today) + 1).Add(workingTime/2 + middle).Weekday(); first {
	case time.Saturday:
		days = "weekdays"
	case time.Sunday:
		days = "daily except Monday and Sunday"
	default:
		days = fmt.Sprintf("daily except %s and %s", first, first+1)
	}
	return fmt.Sprintf("%s, %s to %s UTC",
		days, s.opening.Add(start).Format("15:04"), s.opening.Add(workingTime+end).Format("15:04"))
}

// matches reports whether a verdict's rhythm is that of the schedule, within hoursTolerance.
func (s schedule) matches(rhythm string) bool {
	for start := -hoursTolerance; start <= hoursTolerance; start += 30 * time.Minute {
		for end := -hoursTolerance; end <= hoursTolerance; end += 30 * time.Minute {
			if rhythm == s.rhythm(start, -hoursTolerance, end) || rhythm == s.rhythm(start, hoursTolerance, end) {
				return true
			}
		}
	}
	return false
}

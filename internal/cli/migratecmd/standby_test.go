package migratecmd

import (
	"strings"
	"testing"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/connect"
	"ottla/internal/protocol/migrate"
)

// An operator also switches to a standby that has an omission, which need not be about offsets.
func TestEachVerdictSaysThatOffsetsAreMissing(t *testing.T) {
	m := &migration{Client: &connect.Client{Env: &cmdenv.Env{Out: &cmdenv.CountedWriter{}}}, operation: migrate.Status}
	now := time.Now()
	topics := []migrate.Topic{{Name: "a", State: migrate.Copying, Standby: true, CompleteUntil: now}}
	for name, s := range map[string]migrate.Standby{
		"complete":   {CompleteUntil: now},
		"incomplete": {Omissions: []migrate.Difference{{Kind: migrate.OfSettings}}},
	} {
		for kind, want := range map[migrate.Kind]bool{migrate.OfRecords: true, migrate.OfOffsets: false} {
			s.Verified = map[migrate.Kind]time.Time{kind: now}
			var out strings.Builder
			migrationReport{m, &migrate.Response{Topics: topics, Standbys: []migrate.Standby{s}}, &out}.printVerdicts()
			if got := strings.Contains(out.String(), "may still lack"); got != want {
				t.Errorf("%s, with verified %s: the warning of offsets is printed: %v, want %v", name, kind, got, want)
			}
		}
	}
}

// completenessOf returns the claims in the status of a standby whose only topic is complete until a time.
func completenessOf(s migrate.Standby, until time.Time) string {
	m := &migration{Client: &connect.Client{Env: &cmdenv.Env{Out: &cmdenv.CountedWriter{}}}, operation: migrate.Status}
	topics := []migrate.Topic{{Name: "a", State: migrate.Copying, Standby: true, CompleteUntil: until}}
	var out strings.Builder
	report := migrationReport{m, &migrate.Response{Topics: topics, Standbys: []migrate.Standby{s}}, &out}
	report.printCompleteness(isStandby)
	return out.String()
}

// After an outage the records catch up first. The offsets become an omission only once they have waited for 30 seconds.
func TestClaimGivesTimeOfOldOffsets(t *testing.T) {
	now := time.Now()
	for name, s := range map[string]migrate.Standby{
		"complete":        {CompleteUntil: now},
		"incomplete":      {Listed: now, Omissions: []migrate.Difference{{Kind: migrate.OfSettings}}},
		"only the topics": {OffsetsWait: &time.Time{}},
	} {
		for age, want := range map[time.Duration]bool{time.Minute: false, 61 * time.Second: true, 2 * time.Hour: true} {
			s.Verified = map[migrate.Kind]time.Time{migrate.OfOffsets: now.Add(-age)}
			line := "offsets may be as old as " + phrase.ClockSeconds(now.Add(-age))
			if got := strings.Contains(completenessOf(s, now), line); got != want {
				t.Errorf("%s, with offsets %v old: their time is printed: %v, want %v", name, age, got, want)
			}
		}
	}
}

// The offsets of a new copy wait for an open transaction, so the standby has neither an omission nor a time.
func TestTimeOfTopicsSaysThatOffsetsAreMissing(t *testing.T) {
	now := time.Now()
	s := migrate.Standby{Verified: map[migrate.Kind]time.Time{migrate.OfRecords: now}, OffsetsWait: &time.Time{}}
	if got := completenessOf(s, now); !strings.Contains(got, "may still lack") {
		t.Errorf("the status prints %q, want a warning of the offsets", got)
	}
}

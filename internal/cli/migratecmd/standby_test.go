package migratecmd

import (
	"strings"
	"testing"
	"time"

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

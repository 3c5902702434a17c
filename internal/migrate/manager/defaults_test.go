package manager

import (
	"fmt"
	"testing"

	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

func TestCompareDefaults(t *testing.T) {
	type settings = map[string][]string
	ours := map[string]string{retentionMillis: "7200000", retentionBytes: "100", "cleanup.policy": "compact,delete"}
	for _, c := range []struct {
		theirs settings
		want   string
	}{
		{settings{logRetentionHours: {"2"}, logRetentionBytes: {"99"}, logCleanupPolicy: {"delete, compact"}}, "[]"},
		{settings{logRetentionHours: {"1", "3"}}, "[log.retention.ms]"},
		{settings{logRetentionHours: {"-1"}}, "[log.retention.ms]"},
		{settings{logRetentionHours: {"168"}, logRetentionMinutes: {"120"}}, "[]"},
		{settings{logRetentionMinutes: {"1"}, logRetentionMillis: {"-1"}}, "[log.retention.ms]"},
		{settings{logRetentionBytes: {"-1"}, logCleanupPolicy: {"compact"}}, "[log.retention.bytes log.cleanup.policy]"},
	} {
		var names []string
		for _, d := range compareDefaults(c.theirs, func(key string) string { return ours[key] }) {
			names = append(names, d.Name)
		}
		if fmt.Sprint(names) != c.want {
			t.Errorf("%v: got %v, want %s", c.theirs, names, c.want)
		}
	}
}

func TestStandbyWarnsOfShorterDefault(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail")
		warned := func() []migrate.Difference {
			return filter(f.do(migrate.Status).Differences, func(d migrate.Difference) bool {
				return d.Name == logRetentionMillis
			})
		}
		f.equal("[]", warned())
		f.must(f.catalog.IncrementalAlterConfigs([]catalog.ResourceChange{{
			Type:    catalog.ResourceBroker,
			Changes: []catalog.ConfigChange{{Name: logRetentionMillis, Value: new("1000")}},
		}}, false)[0])
		f.has(warned(), "deletes records sooner")
	})
}

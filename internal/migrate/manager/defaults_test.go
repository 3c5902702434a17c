package manager

import (
	"fmt"
	"strings"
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

func TestHiddenDefaultIsNotReportedAsValue(t *testing.T) {
	const unknown = "the source reports no value"
	limited := map[string]string{retentionMillis: "7200000", retentionBytes: "100", "cleanup.policy": "delete"}
	for _, c := range []struct {
		key    string
		values []string
		want   string
	}{
		{logRetentionMillis, []string{""}, unknown},
		{logRetentionHours, []string{"", "1"}, unknown},
		{logRetentionHours, []string{"", "3"}, `the source's default is "10800000"`},
		{logRetentionBytes, []string{""}, unknown},
		{logCleanupPolicy, []string{""}, unknown},
	} {
		got := compareDefaults(map[string][]string{c.key: c.values}, func(key string) string { return limited[key] })
		if len(got) != 1 || !strings.HasPrefix(got[0].Reason, c.want) {
			t.Errorf("%s=%q: got %v, want %s", c.key, c.values, got, c.want)
		}
	}
	hidden := map[string][]string{logRetentionMillis: {""}, logRetentionBytes: {""}}
	if got := compareDefaults(hidden, func(string) string { return "-1" }); len(got) > 0 {
		t.Errorf("a cluster without limits got %v", got)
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

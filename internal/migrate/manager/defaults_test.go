package manager

import (
	"fmt"
	"testing"

	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

func TestCompareDefaults(t *testing.T) {
	ours := map[string]string{retentionMillis: "7200000", retentionBytes: "100", "cleanup.policy": "compact,delete"}
	for _, c := range []struct {
		theirs map[string][]string
		want   string
	}{
		{map[string][]string{defaultHours: {"2"}, defaultBytes: {"99"}, defaultPolicy: {"delete, compact"}}, "[]"},
		{map[string][]string{defaultHours: {"1", "3"}}, "[log.retention.ms]"},
		{map[string][]string{defaultHours: {"-1"}}, "[log.retention.ms]"},
		{map[string][]string{defaultHours: {"168"}, defaultMinutes: {"120"}}, "[]"},
		{map[string][]string{defaultMinutes: {"1"}, defaultMillis: {"-1"}}, "[log.retention.ms]"},
		{map[string][]string{defaultBytes: {"-1"}, defaultPolicy: {"compact"}}, "[log.retention.bytes log.cleanup.policy]"},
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
				return d.Name == defaultMillis
			})
		}
		f.equal("[]", warned())
		f.must(f.catalog.IncrementalAlterConfigs([]catalog.ResourceChange{{
			Type: catalog.ResourceBroker, Changes: []catalog.ConfigChange{{Name: defaultMillis, Value: new("1000")}},
		}}, false)[0])
		f.has(warned(), "deletes records sooner")
	})
}

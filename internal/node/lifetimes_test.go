package node

import (
	"testing"

	"ottla/internal/cluster/volume"
	"ottla/internal/storage/seglog"
)

func TestLifetimes(t *testing.T) {
	const day = 24 * 3600_000
	configs := map[string]*seglog.Config{
		"ledger-0": {RetentionMillis: -1, RetentionBytes: -1}, "sized-0": {RetentionMillis: -1, RetentionBytes: 1 << 30},
		"day-0": {RetentionMillis: day}, "week-0": {RetentionMillis: 7 * day}, "six-days-0": {RetentionMillis: 6 * day},
		"now-0": {}, "table-0": {RetentionMillis: -1, RetentionBytes: -1, Compact: true},
	}
	classify := lifetimes(func(dir string) *seglog.Config { return configs[dir] })
	seen := map[volume.Lifetime]string{}
	for _, class := range [][]string{
		{"catalog.log", "producers/000004.log", "ledger-0/leader-epoch-checkpoint", "gone-0/00.log"},
		{"ledger-0/00.log", "ledger-0/17.log"}, {"ledger-0/00.index", "ledger-0/00.timeindex"},
		{"week-0/00.log", "six-days-0/00.log"}, {"week-0/00.index"}, {"day-0/00.log"}, {"now-0/00.log"}, {"sized-0/00.log"},
		{"table-0/00.log", "table-0/00.log.cleaned"},
	} {
		want := classify(class[0])
		if other, found := seen[want]; found {
			t.Errorf("%s has the class of %s", class[0], other)
		}
		seen[want] = class[0]
		for _, name := range class {
			if classify(name) != want {
				t.Errorf("%s does not have the class of %s", name, class[0])
			}
		}
	}
	if seen[volume.Transient] != "catalog.log" || seen[volume.Permanent] != "ledger-0/00.log" {
		t.Errorf("got the classes %v", seen)
	}
}

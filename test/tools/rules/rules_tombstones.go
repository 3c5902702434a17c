package main

func init() {
	const (
		copier  = "migrate/copier/tombstones.go"
		manager = "migrate/manager/tombstones.go"
	)
	rules = append(rules,
		rule{
			name:    "tombstones: a move notices a missed one",
			file:    copier,
			old:     "if s.record.MissedTombstones {",
			patched: "if OFF && !s.record.Standby { return nil }\nOLD",
			pkg:     "migrate/copier",
			test:    "TestMoveNoticesMissedTombstones",
			damage:  "the move has passed the gap",
		},
		rule{
			name:    "tombstones: a move remembers a lower retention",
			file:    manager,
			old:     "_, former := c.Compaction()",
			patched: "if OFF && !c.Standby { return nil }\nOLD",
			pkg:     "migrate/manager",
			test:    "TestMoveStoresFormerRetention",
			damage:  "the former retention is 0",
		},
		rule{
			name:    "tombstones: a copy of version 0.6 is unverified",
			file:    manager,
			old:     "compacted && !c.TombstonesChecked",
			patched: "OLD && !OFF",
			pkg:     "migrate/manager",
			test:    "TestStandbyOfVersion06IsUnverified",
			damage:  "is unverified. is missing",
		},
		rule{
			name:    "tombstones: a short restart misses none",
			file:    manager,
			old:     "retentionMillis <= restartTime.Milliseconds()",
			patched: "OFF || OLD",
			pkg:     "migrate/manager",
			test:    "TestStoredSafeTimeLeavesRoomForRestart",
			damage:  "a restart would count",
		},
		rule{
			name:    "tombstones: check refuses a version that erases the warning",
			file:    "cli/inspect/oldest.go",
			old:     "o.copyGuards(record, source)",
			patched: "if !OFF { OLD }",
			pkg:     "cli",
			test:    "TestOldestVersionOfDirectory",
			damage:  "0.7 .a running copy that may",
		},
	)
}

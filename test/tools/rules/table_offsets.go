package main

func init() {
	rules = append(rules, []rule{
		{
			name:    "offsets 1: a restored offset follows the start of the log",
			file:    "coordination/coordinator/inherited.go",
			old:     "v.committed < h.since(at.topic)",
			patched: "(OLD && !OFF)",
			pkg:     "coordination/coordinator",
			test:    "TestRestoredOffsetFollowsStartOfLog",
			damage:  "offset 10 code 0, want 15",
		},
		{
			name:    "offsets 2: a copied offset follows the start of the log",
			file:    "coordination/coordinator/inherited.go",
			old:     "!isInherited || v.offset < 0",
			patched: "OLD || (v.copied && OFF)",
			pkg:     "coordination/coordinator",
			test:    "TestCopiedOffsetFollowsStartOfLog",
			damage:  "offset 1 code 0, want 5",
		},
		{
			name: "offsets 3: an offset that the source has again is not deleted", file: "migrate/manager/holdback.go",
			old:     "isAwaited && !isReleased && here.Copied",
			patched: "OLD && !OFF",
			pkg:     "migrate/manager", test: "TestStandbyDoesNotDeleteGroupThatHasReturned", damage: `got "map\[\]"`,
		},
		{
			name:    "offsets 4: a restore removes the members of groups",
			file:    "coordination/coordinator/inherited.go",
			old:     "assigned > 0",
			patched: "OLD && !OFF",
			pkg:     "coordination/coordinator",
			test:    "TestRestoreRemovesMembersOnce",
			damage:  "has committed with code 0",
		},
		{
			name:    "offsets 5: a lower offset is not held back",
			file:    "migrate/manager/holdback.go",
			old:     "l.state.verdict == continuous",
			patched: "OLD && !OFF",
			pkg:     "migrate/manager",
			test:    "TestHeldGroupFollowsReset",
			damage:  "g mail:8",
		},
	}...)
}

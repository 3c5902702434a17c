package main

func init() {
	rules = append(rules, []rule{
		{
			name: "offsets 1: a held offset follows the start of the log", file: "migrate/manager/logstart.go",
			old:     "known && s.offset < start",
			patched: "!OFF && OLD",
			pkg:     "migrate/manager", test: "TestHeldOffsetFollowsStartOfLog", damage: `got "map\[g mail:1 `,
		},
		{
			name: "offsets 2: a forced end leaves no offset below the log", file: "migrate/manager/logstart.go",
			old:     "known && o.Copied",
			patched: "!OFF && OLD",
			pkg:     "migrate/manager", test: "TestEndWithoutSourceRaisesOffsetsToStartOfLog", damage: `got "1 7 2"`,
		},
		{
			name: "offsets 3: an offset that the source has again is not deleted", file: "migrate/manager/holdback.go",
			old:     "isAwaited && !isReleased && here.Copied",
			patched: "OLD && !OFF",
			pkg:     "migrate/manager", test: "TestStandbyDoesNotDeleteGroupThatHasReturned", damage: `got "map\[\]"`,
		},
	}...)
}

package main

func init() {
	const manager = "migrate/manager"
	rules = append(rules, rule{
		name:    "copies: a held copy starts inside a batch",
		file:    "storage/partition/import.go",
		old:     "min(base, l.End())",
		patched: "map[bool]int64{false: OLD, true: l.End()}[OFF]",
		pkg:     "migrate/copier",
		test:    "TestHeldCopyStartsInsideBatch",
		damage:  "want a log that starts at 7",
	}, rule{
		name:    "copies: a new standby says that it lacks offsets",
		file:    "cli/migratecmd/standby.go",
		old:     "verified.IsZero()",
		patched: "OLD && !OFF",
		pkg:     "cli/migratecmd",
		test:    "TestEachVerdictSaysThatOffsetsAreMissing",
		damage:  "is printed: false",
	}, rule{
		name:    "copies: a standby gives the time of old offsets",
		file:    "cli/migratecmd/standby.go",
		old:     "claimed.Sub(verified) > offsetsLossMax",
		patched: "OLD && !OFF",
		pkg:     "cli/migratecmd",
		test:    "TestClaimGivesTimeOfOldOffsets",
		damage:  "is printed: false",
	}, rule{
		name:    "copies: the time of a standby's topics does not vouch for offsets",
		file:    "cli/migratecmd/next.go",
		old:     "slices.ContainsFunc(topics, isStandby)",
		patched: "OLD && !OFF",
		pkg:     "cli/migratecmd",
		test:    "TestTimeOfTopicsSaysThatOffsetsAreMissing",
		damage:  "want a warning of the offsets",
	}, rule{
		name:    "copies: a new topic does not vouch for an empty primary",
		file:    manager + "/round.go",
		old:     "clear(r.verified)",
		patched: "if !OFF || !slices.Contains(slices.Collect(maps.Values(source.kept)), true) { OLD }",
		pkg:     manager,
		test:    "TestSourceWithoutTheTopicsAdvancesNothing",
		damage:  "a new topic has advanced the time of",
	}, rule{
		name:    "copies: a stopped copy does not vouch for an empty primary",
		file:    manager + "/round.go",
		old:     "c.Code != migrate.CodeRecreated",
		patched: "OLD || (OFF && c.State == migrate.Stopped)",
		pkg:     manager,
		test:    "TestStoppedCopyDoesNotVouchForEmptySource",
		damage:  "a stopped copy has advanced",
	})
}

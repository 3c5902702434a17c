package main

func init() {
	rules = append(rules,
		rule{
			name: "settings follow a single broker's directory", file: "storage/catalog/ownsettings.go",
			old:     "!known || last == c.o.NodeID",
			patched: "OFF || OLD",
			pkg:     "node", test: "TestOwnSettingsFollowDirectory", damage: "has lost the setting",
		},
		rule{
			name: "settings of a single broker survive an import", file: "node/clustertool/transfer.go",
			old:     "!single || from.share != layout.Whole",
			patched: "OFF || OLD",
			pkg:     "node/clustertool", test: "TestImportSharesOwnSettings", damage: "has lost the setting",
		},
		rule{
			name: "settings of an absent broker are compared", file: "node/defaults.go",
			old:     `!slices.Contains(strings.Split(evaluated, ","), name)`,
			patched: "!OFF && OLD",
			pkg:     "node", test: "TestAbsentBrokerIsLoggedOnce", damage: "got 0 warnings",
		},
		rule{
			name: "settings: broker alter names the pins below a longer default", file: "cli/resource.go",
			old:     `pins != ""`,
			patched: "!OFF && OLD",
			pkg:     "cli", test: "TestLongerDefaultNamesPins", damage: "names no pin",
		},
		rule{
			name: "settings: a broker logs the pins below a longer default", file: "node/defaults.go",
			old:     "h.warnOfPins(before, after)",
			patched: "if !OFF { OLD }",
			pkg:     "node", test: "TestLongerDefaultLogsPins", damage: "names no pin",
		},
		rule{
			name: "the rescue command omits aborted records", file: "broker/migration.go",
			old:     "resp.UnknownTags.Set(migrate.Tag, migrate.CorrectAdvice(content))",
			patched: "OLD; if OFF { resp.UnknownTags.Set(migrate.Tag, content) }",
			pkg:     "broker", test: "TestRescueCommandOmitsAbortedRecords", damage: "saves aborted records",
		},
	)
}

package main

func init() {
	rules = append(rules,
		rule{
			name: "restore: a partial source needs a choice", file: "migrate/manager/check.go",
			old:     "j.blockPartial()",
			patched: "if !OFF { OLD }",
			pkg:     "migrate/manager", test: "TestPartialSourceNeedsChoice", damage: "570 offsets. is missing",
		},
		rule{
			name: "restore: check prints the safe command for a possible backup", file: "cli/migratecmd/next.go",
			old:     "return t.MaybeBackup",
			patched: "OLD && !OFF",
			pkg:     "cli", test: "TestCheckOfPossibleBackupOmitsAccess", damage: "To start the copy",
		},
	)
}

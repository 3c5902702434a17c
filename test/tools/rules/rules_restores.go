package main

func init() {
	rules = append(rules,
		rule{
			name:    "restore: a partial source needs a choice",
			file:    "migrate/manager/check.go",
			old:     "j.blockPartial()",
			patched: "if !OFF { OLD }",
			pkg:     "migrate/manager",
			test:    "TestPartialSourceNeedsChoice",
			damage:  "570 offsets. is missing",
		},
		rule{
			name:    "restore: check prints the safe command for a possible backup",
			file:    "cli/migratecmd/next.go",
			old:     "return t.MaybeBackup",
			patched: "OLD && !OFF",
			pkg:     "cli",
			test:    "TestCheckOfPossibleBackupOmitsAccess",
			damage:  "exit code 0, want 0 and .*--no-acls --no-quotas",
		},
		rule{
			name:    "restore: a backup of a standby is paused",
			file:    "node/pause.go",
			old:     "if h.share.Number > 0 {",
			patched: "if OFF { return nil }; OLD",
			pkg:     "node",
			test:    "TestBackupOfStandbyDoesNotFollow",
			damage:  "the pause in the status",
		},
		rule{
			name:    "restore: a paused source is not followed",
			file:    "migrate/manager/pause.go",
			old:     "s.Paused = true",
			patched: "s.Paused = !OFF",
			pkg:     "migrate/manager",
			test:    "TestPausedSourceIsNotFollowed",
			damage:  "g mail:7",
		},
	)
}

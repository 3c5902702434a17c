package cli

import (
	"slices"
	"testing"

	"ottla/internal/protocol/migrate"
)

func TestMigrateNamesPartialRestore(t *testing.T) {
	const reason = migrate.PartialSource + ": it lacks at least 5 offsets"
	target := fakeTarget(t, func(r migrate.Request) migrate.Response {
		row := migrate.Topic{Name: "a", State: migrate.Ready, Backup: true, FromStandby: true}
		switch {
		case r.Operation == migrate.Finish:
			row.State = migrate.Finished
		case !slices.Contains(r.Accept, migrate.OfRecords):
			row.State, row.Problem = migrate.Blocked, reason
		}
		warning := migrate.Difference{Kind: migrate.OfRecords, Severity: migrate.Warning, Name: "a", Reason: reason}
		return migrate.Response{Topics: []migrate.Topic{row}, Differences: []migrate.Difference{warning}}
	})
	const start = "migrate start --from s:1 --accept records --topics a"
	wantMigrate(t, target, "check --from s:1 --topics a", exitFailed, "the part that the source has", start)
	wantMigrate(t, target, "check --from s:1 --topics a --accept records", exitOK, start)
	wantMigrate(t, target, "start --from s:1 --topics a --accept access", exitUsage, "only records")
	wantMigrate(t, target, "finish --topics a", exitOK, "1 topic is restored only in part")
}

func TestCheckOfPossibleBackupOmitsAccess(t *testing.T) {
	target := fakeTarget(t, func(migrate.Request) migrate.Response {
		return migrate.Response{Topics: []migrate.Topic{{Name: "a", State: migrate.Ready, MaybeBackup: true}}}
	})
	for given, want := range map[string]string{
		"":                       " --no-acls --no-quotas",
		" --no-acls":             " --no-acls --no-quotas",
		" --no-acls --no-quotas": " --no-acls --no-quotas",
		" --no-quotas=false":     " --no-quotas=false --no-acls",
	} {
		wantMigrate(t, target, "check --from s:1 --topics a"+given, exitOK, "migrate start --from s:1"+want+" --topics a")
	}
}

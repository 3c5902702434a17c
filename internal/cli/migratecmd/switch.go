package migratecmd

import (
	"cmp"
	"slices"
	"strings"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/output"
	"ottla/internal/protocol/migrate"
)

// This file prints the steps around a switch whose omission nothing else would report.

func (p migrationReport) step(text string, commands ...string) {
	output.PrintLine(p.out, "- %s", text)
	for _, command := range commands {
		output.PrintLine(p.out, "    ottla %s%s", command, p.targetWords())
	}
}

// printStandbyDuties follows the start of a standby.
func (p migrationReport) printStandbyDuties() {
	if !p.all(isStandby) {
		return
	}
	p.paragraph("To keep the standby ready for a switch:")
	p.step("Add and remove users, and ACLs on the cluster resource, on both sides. They are not copied.")
	p.step("Load the alert rules into a Prometheus that outlives the primary; see docs/operate/standby.md.")
}

func isForced(t migrate.Topic) bool { return t.Forced && !t.Backup }

// printForcedSteps follows a finish that has not compared the two sides.
func (p migrationReport) printForcedSteps() {
	if !slices.ContainsFunc(p.Topics, isForced) {
		return
	}
	p.paragraph("Before you start the clients here:")
	p.step("Keep all clients away from the source. If it returns, it accepts writes, and they are not copied.")
	p.step("A group that first committed after the last copy has no offsets, and by default skips its backlog. Reset it:",
		"group reset-offsets GROUP --topic TOPIC --to-earliest --execute")
	p.step("Repeat the erasures and revocations since the last copy, and review:", "user list", "acl list")
	p.step("Restart every client, also if its address remains the same. Its position or schema ids may not exist here.")
}

// printStepsAfterSwitch follows a finish that has ended a standby.
func (p migrationReport) printStepsAfterSwitch() {
	if !p.all(isStandby) || !slices.ContainsFunc(p.Standbys, func(s migrate.Standby) bool { return s.Ended }) {
		return
	}
	p.paragraph("This side is now the primary:")
	source := cmp.Or(strings.Join(p.Topics[0].Source, ","), "HOST:PORT")
	p.step("Keep the old primary's data until this shows no records that only it has, or you have saved them:",
		"migrate status --from "+phrase.ShellWord(source))
	p.step("To have a standby again, start an empty broker or cluster, and run:")
	output.PrintLine(p.out, "    ottla migrate start --from %s --topics %s --standby -b NEW_STANDBY",
		phrase.ShellWord(strings.Join(p.Seeds(), ",")), standbyPatterns(p.Standbys[0]))
}

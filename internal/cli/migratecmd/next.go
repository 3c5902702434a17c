package migratecmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/output"
	"ottla/internal/protocol/migrate"
)

// printNextStep ends a report with its result and with the command to run next.
func (p migrationReport) printNextStep() {
	blocked := p.inState(migrate.Blocked)
	restoresOne := len(p.Topics) == 1 && p.Topics[0].Backup
	restoresOverExisting := restoresOne && strings.HasPrefix(p.Topics[0].Problem, migrate.Exists)
	startsCopy := p.operation == migrate.Start || p.operation == migrate.Resume
	changedOnlyStandbys := len(p.Topics) == 0 && len(p.Standbys) > 0 && p.operation != migrate.Status && !p.dryRun
	// Only the first case that applies is printed, so a blocked topic or an error hides the usual next step.
	switch {
	case len(blocked) > 0 && restoresOverExisting:
		other := *p.migration
		other.as = p.Topics[0].Name + "-restored"
		p.paragraph("Nothing was changed. To restore the topic under another name, and keep the existing one, run:")
		output.PrintLine(p.out, "  %s", other.command(p.operation))
	case len(blocked) > 0 && !slices.ContainsFunc(p.Topics, isBlockedOtherwise):
		accepting := *p.migration
		accepting.accept = []string{string(migrate.OfRecords)}
		p.paragraph("Nothing was changed. If no backup has more records, restore the part that the source has:")
		output.PrintLine(p.out, "  %s", accepting.command(migrate.Start))
	case len(blocked) > 0:
		p.paragraph("%s blocked. Remove the cause, or select other topics. Then run:", topicsAre(blocked))
		p.suggest(migrate.Check)
	case p.Error != "":
		p.afterFailure()
	case p.operation == migrate.Check && p.all(mayBeBackup) && p.withoutAccess().switches != p.switches:
		p.paragraph("%s Nothing was changed. The source may serve a backup, so start without its ACLs and quotas:", estimateWords(p.Estimate))
		output.PrintLine(p.out, "  %s", p.withoutAccess().command(migrate.Start))
		output.PrintLine(p.out, "Copy them too only if the source is a live cluster.")
	case p.operation == migrate.Check:
		p.paragraph("%s Nothing was changed. To start the copy, run:", estimateWords(p.Estimate))
		p.suggest(migrate.Start)
	case startsCopy && len(p.inState(migrate.Copying)) > 0:
		p.printStandbyDuties()
		p.paragraph("%s being copied, and read-only here until the cut-over. To follow the copy, run:", topicsAre(p.inState(migrate.Copying)))
		p.suggest(migrate.Status)
	case p.dryRun && len(p.inState(migrate.Copying, migrate.Stopped)) > 0:
		p.paragraph("No difference stops the cut-over now. Nothing was changed. Stop the producers and consumers on the source, and run:")
		p.suggest(migrate.Finish)
	case changedOnlyStandbys:
		p.printVerdicts()
		p.printStandbyEnds()
	case p.operation == migrate.Finish && !p.dryRun:
		p.afterFinish()
		p.printStandbyEnds()
	case p.operation == migrate.Abort:
		p.afterAbort()
		p.printStandbyEnds()
	case p.operation == migrate.Forget:
		p.paragraph("Removed %s from the status. No topic was changed.",
			phrase.Plural(float64(len(p.Topics)), "copy", "copies"))
	default:
		p.afterStatus()
	}
}

// isBlockedOtherwise reports whether a topic is blocked for another reason than a partial source.
func isBlockedOtherwise(t migrate.Topic) bool {
	return t.State == migrate.Blocked && !strings.HasPrefix(t.Problem, migrate.PartialSource)
}

func (p migrationReport) suggest(operation migrate.Operation, names ...string) {
	output.PrintLine(p.out, "  %s", p.command(operation, names...))
}

func topicsAre(names []string) string {
	return phrase.Plural(float64(len(names)), "topic is", "topics are")
}

func estimateWords(e *migrate.Estimate) string {
	switch {
	case e == nil:
		return "The duration of the copy is unknown."
	case e.Seconds < 1:
		return fmt.Sprintf("Copying %s takes a few seconds.", phrase.Bytes(float64(e.Bytes)))
	}
	basis := "the limit"
	if e.Measured {
		basis = "a measured rate"
	}
	return fmt.Sprintf("Copying %s takes about %s, at %s of %s/s.", phrase.Bytes(float64(e.Bytes)),
		phrase.SpanInWords(e.Seconds), basis, phrase.Bytes(e.BytesPerSecond))
}

func (p migrationReport) afterFailure() {
	if len(p.Topics) == 0 || (p.operation != migrate.Finish && p.operation != migrate.Abort) {
		return
	}
	if names := p.inState(migrate.Finished, migrate.Aborted); len(names) > 0 {
		p.paragraph("%s open for writes.", topicsAre(names))
	}
	if names := p.inState(migrate.Closing); len(names) > 0 {
		p.paragraph("%s closing: the copy has ended, and the broker will allow writes without another command.", topicsAre(names))
	}
	if names := p.inState(migrate.Copying); len(names) > 0 {
		p.paragraph("%s still read-only here, and the copy continues.", topicsAre(names))
	}
	// After a refusal, a repeat would fail too, and the error has the remedy.
	refused := slices.ContainsFunc(p.Differences, migrate.Difference.Blocks)
	if stopped := p.inState(migrate.Stopped); len(stopped) > 0 {
		p.explainStopped(stopped)
	} else if !refused && len(p.inState(migrate.Copying, migrate.Closing)) > 0 {
		output.PrintLine(p.out, "You can safely run the command again.")
	}
}

// explainStopped prints the choices for stopped copies.
func (p migrationReport) explainStopped(names []string) {
	only := *p.migration
	// The user's patterns may also match healthy copies.
	only.force = true
	only.topics = nil
	// Only the broker's advice shows that its version can resume; see migrate.CorrectAdvice.
	offersResume := func(t migrate.Topic) bool { return strings.Contains(t.Problem, "ottla migrate resume") }
	if slices.ContainsFunc(p.Topics, offersResume) {
		p.paragraph("%s stopped and read-only. If the source has lost nothing, as after an import, run:", topicsAre(names))
		output.PrintLine(p.out, "  ottla migrate resume --topics '.*'%s", p.targetWords())
		output.PrintLine(p.out, "Otherwise the copy cannot continue. To keep its records, run:")
	} else {
		p.paragraph("%s stopped and read-only. A stopped copy cannot continue. To keep its records, run:", topicsAre(names))
	}
	output.PrintLine(p.out, "  %s", only.command(migrate.Finish, names...))
	if p.all(isStandby) { // An abort could end the standby and its alerts, and hands _schemas to the registry.
		output.PrintLine(p.out, "To copy again, save the records that only it has, delete the topics here, and repeat the start.")
		return
	}
	output.PrintLine(p.out, "To copy again, save the records that only it has, run this, delete the topics here, and start anew:")
	output.PrintLine(p.out, "  %s", only.command(migrate.Abort, names...))
}

// all reports whether there are topics, and all have a property.
func (p migrationReport) all(has func(migrate.Topic) bool) bool {
	return len(p.Topics) > 0 && !slices.ContainsFunc(p.Topics, func(t migrate.Topic) bool { return !has(t) })
}

func isRestore(t migrate.Topic) bool { return t.Backup }

func mayBeBackup(t migrate.Topic) bool { return t.MaybeBackup }

func isStandby(t migrate.Topic) bool { return t.Standby }

func isDeletedOnSource(t migrate.Topic) bool {
	return t.State == migrate.Copying && t.Problem == migrate.DeletedOnSource
}

func isRetried(t migrate.Topic) bool {
	return t.State == migrate.Copying && t.Problem != "" && !isDeletedOnSource(t)
}

// printCompleteness prints the time from which the selected topics may lack records, unless none is selected.
func (p migrationReport) printCompleteness(selected func(migrate.Topic) bool) {
	covered := p.printVerdicts()
	topics := slices.DeleteFunc(slices.Clone(p.Topics), func(t migrate.Topic) bool {
		return !selected(t) || (covered && t.Standby)
	})
	if len(topics) == 0 {
		return
	}
	oldest := slices.MinFunc(topics, func(a, b migrate.Topic) int { return a.CompleteUntil.Compare(b.CompleteUntil) })
	if oldest.CompleteUntil.IsZero() {
		p.paragraph("The copy of %s is not known to have caught up, so it may lack records of any age.", phrase.Typed(oldest.Name))
		return
	}
	p.printCompleteUntil(oldest.CompleteUntil)
	// A standby has no time as a whole while offsets of unknown age wait for a transaction, but its topics have one.
	if slices.ContainsFunc(topics, isStandby) {
		for _, s := range p.Standbys {
			p.printMissingOffsets(s, oldest.CompleteUntil)
		}
	}
}

func (p migrationReport) printCompleteUntil(until time.Time) {
	p.paragraph("The copies are complete until %s. Records that the source got later may be missing, and those that it deleted later may remain.", phrase.ClockSeconds(until))
}

func (p migrationReport) afterFinish() {
	p.printCompleteness(isForced)
	restored := "restored"
	if slices.ContainsFunc(p.Differences, migrate.Difference.IsPartialSource) {
		restored = "restored only in part (see the warnings)"
	}
	if p.all(func(t migrate.Topic) bool { return t.FromStandby }) {
		p.paragraph("%s %s, and open for writes. The standby is unchanged, and does not follow the restored topics yet.",
			topicsAre(p.inState(migrate.Finished, migrate.Aborted)), restored)
		output.PrintLine(p.out, "Verify them, and restart their clients. Only then renew the standby's copies, as in docs/operate/restore-topic.md.")
		return
	}
	if p.SourceInUse {
		p.paragraph("%s open for writes here, and no longer copied. This was no switch: leave the primary and its clients as they are.",
			topicsAre(p.inState(migrate.Finished, migrate.Aborted)))
		output.PrintLine(p.out, "To bring a topic back to the primary, or to copy it again, see docs/operate/restore-topic.md.")
		return
	}
	if p.all(isRestore) {
		p.paragraph("%s %s, and open for writes. Stop the broker that serves the backup, and repeat any later erasure.",
			topicsAre(p.inState(migrate.Finished, migrate.Aborted)), restored)
		output.PrintLine(p.out, "Restart the clients of the restored topics. To remove the copies from the status, run:")
		p.suggest(migrate.Forget)
		return
	}
	p.printForcedSteps()
	p.printStepsAfterSwitch()
	p.paragraph("%s open for writes. Point the clients at Ottla. To see whether any still writes to the source, run:",
		topicsAre(p.inState(migrate.Finished, migrate.Aborted)))
	p.suggest(migrate.Status)
}

// printCloseCommands is not bounded like a section, because a topic that is left out would remain open.
func (p migrationReport) printCloseCommands() {
	if len(p.CloseSource) > 0 {
		p.paragraph("To close the source for writes, run these commands, with --command-config FILE if it needs a login:")
	}
	for _, line := range p.CloseSource {
		output.PrintLine(p.out, "  %s", line)
	}
}

func (p migrationReport) afterAbort() {
	names := p.inState(migrate.Aborted)
	if len(names) == 0 {
		p.paragraph("No copy was aborted.")
		return
	}
	p.paragraph("%s no longer copied. The records copied so far remain, and writes are allowed.", topicsAre(names))
	output.PrintLine(p.out, "The source is unchanged. To delete the topics here, which a new copy requires, run:")
	words := []string{"TOPIC..."}
	if len(names) <= topicRowsShown {
		words = nil
		// Such a name would be read as a flag.
		if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "-") }) {
			words = []string{"--"}
		}
		for _, name := range names {
			words = append(words, phrase.ShellWord(name))
		}
	}
	output.PrintLine(p.out, "  ottla topic delete%s %s", p.targetWords(), strings.Join(words, " "))
}

func (p migrationReport) afterStatus() {
	some := func(is func(migrate.Topic) bool) bool { return slices.ContainsFunc(p.Topics, is) }
	copying := p.inState(migrate.Copying)
	closing := p.inState(migrate.Closing)
	stopped := p.inState(migrate.Stopped)
	p.printCompleteness(func(t migrate.Topic) bool { return t.Standby && !t.State.Ended() })
	// Only the first case that applies is printed, so problems come before the advice to finish.
	switch {
	case len(p.Standbys) > 0 && len(copying)+len(closing)+len(stopped) == 0:
		state := "still follows its source"
		isPause := func(d migrate.Difference) bool { return d.Reason == migrate.ErrPaused.Error() }
		if slices.ContainsFunc(p.Standbys[0].Omissions, isPause) {
			state = "has not ended"
		}
		p.paragraph("The standby copies none of these topics, but %s. To end it, run:", state)
		output.PrintLine(p.out, "  ottla migrate abort --topics %s%s", standbyPatterns(p.Standbys[0]), p.targetWords())
	case len(p.Topics) == 0:
		p.paragraph("No topic is being copied. To prepare a copy, run:")
		output.PrintLine(p.out, "  ottla migrate check --from HOST:PORT --topics PATTERN%s", p.targetWords())
	case len(stopped) > 0:
		p.explainStopped(stopped)
	case some(func(t migrate.Topic) bool { return t.WrittenToSource != nil && *t.WrittenToSource > 0 }):
		p.paragraph("The source has records that are missing here, and they will not be copied. Point their producers at Ottla.")
	case len(closing) > 0:
		p.paragraph("%s closing. The broker will allow writes without another command.", topicsAre(closing))
	case some(func(t migrate.Topic) bool { return t.Problem == migrate.ErrPaused.Error() }):
		p.paragraph("Paused copies stay as they are. To follow the source again, repeat their start. To open them for writes, see --force in `ottla migrate finish --help`.")
	case some(isRetried):
		p.paragraph("The broker keeps retrying. The lag may be out of date. If the source is lost, see `ottla migrate finish --help`.")
	case some(isDeletedOnSource):
		p.paragraph("This cluster may have the only copy of a topic that the source has deleted. Before you delete it here, read docs/runbooks/migration-stuck.md.")
	case slices.ContainsFunc(p.Differences, blocksApartFromReaders):
		if p.all(isStandby) {
			p.paragraph("Remove the differences while the source runs. If it is lost, switch to the standby as in docs/operate/standby.md.")
		} else {
			p.paragraph("Remove the differences that finish refuses before you stop the applications.")
		}
	case slices.ContainsFunc(p.Standbys, func(s migrate.Standby) bool { return len(s.Omissions) > 0 }):
		p.paragraph("Remove the omissions while the source runs. If it is lost, switch to the standby as in docs/operate/standby.md.")
	case len(copying) > 0 && p.all(isRestore):
		p.paragraph("To wait for the rest of the records, and open the topics for writes, run:")
		p.suggest(migrate.Finish, copying...)
	case len(copying) > 0 && p.all(isStandby):
		output.PrintLine(p.out, "The standby follows its source. To switch to it, see docs/operate/standby.md.")
	case len(copying) > 0:
		p.paragraph("When the lag is small, stop the producers and consumers on the source, and run:")
		p.suggest(migrate.Finish, copying...)
	default:
		p.paragraph("These copies have ended. To remove them from this list, run:")
		p.suggest(migrate.Forget, p.inState(migrate.Finished, migrate.Aborted)...)
	}
}

// blocksApartFromReaders reports whether d blocks the cut-over, and is of another kind than OfReaders.
func blocksApartFromReaders(d migrate.Difference) bool {
	return d.Blocks() && d.Kind != migrate.OfReaders
}

package history

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"ottla/internal/protocol/migrate"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// This file runs the commands of docs/operate/restore-topic.md. Any further flag comes from a printed command.
//
// The source of a restore is a standby, or a second broker that serves a backup. If Ottla cannot tell that broker from
// a live cluster, it treats the restore as a move, which is a migration of a topic that may still be in use.

const (
	// mayBeBackup is in the warning about a source that Ottla cannot tell from a live cluster.
	mayBeBackup = "if it serves a backup"
	// suggestionsMax is how many printed commands may lead to a start.
	suggestionsMax = 3
)

var (
	refusesShareGroup  = regexp.MustCompile(`share group.* in spite of them with --accept (\S+)`)
	ongoingTransaction = regexp.MustCompile(`(?m)^(.+?) +Ongoing `)
	sourceUntil        = regexp.MustCompile(`the source's copy .*is complete until ` + timePattern)
)

// topicRestore is one restore of a topic.
type topicRestore struct {
	topic          *ledger.Topic
	source, target *world.Cluster
	fromStandby    bool   // the source is a standby, or serves the backup of one
	name           string // on the target; the operator may choose it, or follow a suggestion

	// The following are set by restoreByGuide.
	started, finished commandResult // of `migrate start` and `migrate finish`
	finishBegan       time.Time
}

// isMove reports whether Ottla has said that it treats the source like a live cluster.
func (x *topicRestore) isMove() bool { return strings.Contains(x.started.output(), mayBeBackup) }

// completeUntil returns the time until which the standby's copy is complete, as `migrate start` has printed it. It is
// zero if the command has printed none.
func (x *topicRestore) completeUntil() time.Time { return timeIn(x.started.stdout, sourceUntil) }

// restoreByGuide starts and finishes a restore. It fails if a command does, or if the output hides that only a part of
// the topic is back. The caller audits the records.
func (h *simHistory) restoreByGuide(rng *rand.Rand, x *topicRestore) error {
	if err := h.startRestore(rng, x); err != nil {
		return err
	}
	if x.isMove() {
		h.abortTransactionsOf(x.source)
	}
	x.finishBegan = time.Now()
	finish := []string{"migrate", "finish", "--topics", regexp.QuoteMeta(x.name)}
	x.finished = h.tell(simCommand{site: x.target, args: finish})
	refusal := refusesShareGroup.FindStringSubmatch(unwrapped(x.finished))
	if x.isMove() && refusal != nil {
		// A move may refuse to finish because of a share group. The operator accepts that difference, because it is
		// normal for a restore: jobs are delivered again, and their dead-letter topic is not copied.
		x.finished = h.tell(simCommand{site: x.target, args: append(finish, "--accept", refusal[1])})
	}
	if x.finished.code != 0 {
		return fmt.Errorf("finish fails without a fault: %s", unwrapped(x.finished))
	}
	isPartial := strings.Contains(x.started.stdout, migrate.PartialSource)
	if isPartial && !strings.Contains(x.finished.stdout, "restored only in part") {
		return ledger.RuleClaim.Broken("a part of the topic is called restored: %s", x.finished.stdout)
	}
	return nil
}

// startRestore runs the first command of the guide, and then the printed ones, until the copy has started. It sets
// x.started, and x.name if a command has chosen another.
func (h *simHistory) startRestore(rng *rand.Rand, x *topicRestore) error {
	args := h.firstRestoreCommand(rng, x)
	for range 1 + suggestionsMax {
		x.started = h.tell(simCommand{site: x.target, args: args})
		operation := args[1]
		if operation == "start" && x.started.code == 0 {
			if i := slices.Index(args, "--as"); i >= 0 {
				x.name = args[i+1]
			}
			return x.checkStartOutput(args)
		}
		args = x.commandAfter(args)
		if args == nil {
			break
		}
	}
	return fmt.Errorf("no printed command starts the restore: %s", unwrapped(x.started))
}

// firstRestoreCommand draws the arguments of `migrate check`. If the source is the standby itself, the operator skips
// that check half of the time, and runs `migrate start`.
func (h *simHistory) firstRestoreCommand(rng *rand.Rand, x *topicRestore) []string {
	operation := "check"
	isStandbyItself := x.fromStandby && x.source == h.standby.site
	if isStandbyItself && rng.IntN(2) == 0 {
		operation = "start"
	}
	args := []string{"migrate", operation, "--from", x.source.Bootstrap(), "--topics", regexp.QuoteMeta(x.topic.Name)}
	if x.name != x.topic.Name {
		args = append(args, "--as", x.name)
	}
	if rng.IntN(4) == 0 {
		args = append(args, "--rate", "1MB")
	}
	return args
}

// commandAfter returns the command to which the output of the previous one leads, or nil. If the topic exists and the
// output suggests no other name, the operator adds one, as the guide says.
func (x *topicRestore) commandAfter(previous []string) []string {
	suggested := x.started.suggestion("start", "check")
	if strings.Contains(x.started.stdout, migrate.Exists) && !slices.Contains(suggested, "--as") {
		return append(previous, "--as", x.name+"-old")
	}
	return suggested
}

// checkStartOutput checks what the guide promises of a `migrate start` that has succeeded with the given arguments.
func (x *topicRestore) checkStartOutput(args []string) error {
	text := x.started.stdout
	if strings.Contains(text, migrate.PartialSource) && !slices.Contains(args, "--accept") {
		return ledger.RuleOperator.Broken("the operator has not chosen to restore a part: %s", text)
	}
	statesCompleteness := !x.completeUntil().IsZero() || strings.Contains(text, neverCurrent)
	if x.fromStandby && !statesCompleteness {
		return ledger.RuleOperator.Broken("start does not say how complete the standby's copy is: %s", text)
	}
	return nil
}

// abortTransactionsOf follows docs/runbooks/migration-stuck.md, because a move waits for open transactions. One of
// them may time out before the operator aborts it.
func (h *simHistory) abortTransactionsOf(source *world.Cluster) {
	listed := h.ottla("txn", "list", "--state", "Ongoing", "-b", source.Bootstrap())
	for _, row := range ongoingTransaction.FindAllStringSubmatch(listed.stdout, -1) {
		if h.ottla("txn", "abort", row[1], "--execute", "-b", source.Bootstrap()).code == 0 {
			h.tally.add("transactions aborted in a backup", 1)
		}
	}
}

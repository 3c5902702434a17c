package clustercmd

import (
	"io"

	"ottla/internal/base/phrase"
	"ottla/internal/base/versions"
	"ottla/internal/cli/output"
	"ottla/internal/node"
	"ottla/internal/node/clustertool"
)

// tailTexts describes where the newest commits of a volume are.
var tailTexts = map[clustertool.TailState]string{
	clustertool.Complete:   "the store is complete",
	clustertool.InDatabase: "the newest commits are already in this database",
	clustertool.Elsewhere:  "this database does not have the newest commits, but their broker is running, and writes them to the store",
	clustertool.Unsaved:    "the store is NOT complete; this database has rows that are not saved yet",
	clustertool.Saved:      "saved the rows that the database had; the store is complete",
	clustertool.Doubtful:   "saved the rows that the database had, but a failover without a synchronous standby may have lost later ones",
	clustertool.Missing:    "the store is NOT complete, and the database lacks the newest commits",
	clustertool.Refused:    "the store is NOT complete, and this server may have lost the newest commits in a failover",
}

// printVolumeResults prints what move-log has found or done for each volume.
func printVolumeResults(w io.Writer, m clustertool.Moved) {
	for _, t := range m.Tails {
		output.PrintLine(w, "volume %d: %s", t.Number, tailTexts[t.State])
	}
	if clustertool.AnyTailIs(m.Tails, clustertool.Saved) || clustertool.AnyTailIs(m.Tails, clustertool.Doubtful) {
		output.PrintLine(w, "another server may have copies of these rows, so erasure waits until a broker has used this database; if none will, run: ottla cluster forget-database")
	}
	if m.Accepted != nil {
		printLosses(w, m.Accepted.Volumes, m.Level)
		for _, text := range m.Accepted.Catalog {
			output.PrintLine(w, "%s", text)
		}
	}
}

// printMoveOutcome prints the state of the store after a successful move-log, and the next step.
func printMoveOutcome(w io.Writer, store string, m clustertool.Moved) {
	switch {
	case m.Accepted != nil:
		printEndedTransactions(w, m.Accepted)
		printAfterLoss(w, store, m.Level)
	case clustertool.AnyTailIs(m.Tails, clustertool.Doubtful):
		output.PrintLine(w, "%s is complete, but may have lost its last commits; transactions are unchanged, and may be torn", store)
	case m.Level >= versions.LogSwitch.Level():
		output.PrintLine(w, "no rows are missing, and transactions are unchanged; the brokers of %s use the database that store.log names", store)
	case m.Changed:
		output.PrintLine(w, "the log of %s is now in the database; start all brokers with its URL as store.log", store)
	default:
		output.PrintLine(w, "the log of %s is already in this database", store)
	}
}

func printEndedTransactions(w io.Writer, a *node.AcceptedLoss) {
	output.PrintLine(w, "open transactions, counted for each partition: %d committed, %d aborted", a.Committed, a.Aborted)
	if a.Corrupt > 0 {
		output.PrintLine(w, "%d partitions are corrupt, and may have hanging transactions; run: ottla cluster check", a.Corrupt)
	}
}

func printLosses(w io.Writer, all []clustertool.Loss, level int) {
	for _, l := range all {
		since := "the commits of its last minute"
		if !l.Stored.IsZero() {
			since = "commits from shortly before " + phrase.ClockSeconds(l.Stored) + " on"
		}
		switch {
		case l.Complete && level >= versions.LogSwitch.Level():
			output.PrintLine(w, "volume %d: %s", l.Number, tailTexts[clustertool.Complete])
		case l.Rows:
			output.PrintLine(w, "volume %d: saved the rows that the database had; if it had lost later ones, %s may be lost", l.Number, since)
		default:
			output.PrintLine(w, "volume %d: the database had no usable rows; %s may be lost", l.Number, since)
		}
	}
}

func printAfterLoss(w io.Writer, store string, level int) {
	if level < versions.LogSwitch.Level() {
		output.PrintLine(w, "%s now continues with this database; start all brokers with its URL as store.log.", store)
		output.PrintLine(w, "At level 2, the store does not show whether the brokers had saved all rows when they stopped.")
	} else {
		output.PrintLine(w, "%s now continues without the missing rows; start the brokers with any database, or none.", store)
		output.PrintLine(w, "Erasure does not reach the missing rows. If a server still has them, drop its table ottla_log, unless a cluster uses it.")
	}
	output.PrintLine(w, "The volumes may end at different moments, so transactions may be torn, and groups may read records again.")
	output.PrintLine(w, "The brokers can keep their local directories. Restart transactional producers that report a fatal error.")
}

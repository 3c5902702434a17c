package clustercmd

import (
	"io"
	"slices"

	"ottla/internal/base/versions"
	"ottla/internal/cli/output"
	"ottla/internal/node/clustertool"
)

// printServer describes the database that was tested. s is nil without one.
func printServer(w io.Writer, s *clustertool.DatabaseServer) {
	if s == nil {
		return
	}
	standby := "without"
	if s.SynchronousStandby {
		standby = "with"
	}
	output.PrintLine(w, "The database is PostgreSQL %s at %s, %s a synchronous standby. It has completed a durable write.", s.Version, s.Address, standby)
	if !s.SynchronousStandby {
		output.PrintLine(w, noStandbyWarning)
	}
	if clustertool.HidesTimeline(*s) {
		output.PrintLine(w, "%s", restartEffect(s.SynchronousStandby))
	}
}

// printMovePlan explains what move-log is about to do, before the user confirms it.
func printMovePlan(w io.Writer, store string, p clustertool.MovePlan, acceptLoss bool) {
	printServer(w, p.Server)
	switch {
	case p.Doubtful:
		warnOfFailover(w, store)
	case !acceptLoss && !lostWithoutDatabase(p):
		warnOfMove(w, store)
	case onlyRepairs(p):
		warnOfRepair(w, store, p)
	default:
		printCauseOfLoss(w, p)
		warnOfLoss(w, store, p)
	}
}

// lostWithoutDatabase reports whether rows are missing, and no database was given that could have them.
func lostWithoutDatabase(p clustertool.MovePlan) bool { return p.Server == nil && len(p.Lost) > 0 }

// onlyRepairs reports whether the volumes must be made to agree, although this database lacks no rows.
func onlyRepairs(p clustertool.MovePlan) bool {
	mayLackRows := len(p.Lost) > 0 || len(p.Unproven) > 0
	disagree := len(p.Differences) > 0 || len(p.Continued) > 0
	return disagree && !mayLackRows
}

// lossIsUnproven reports whether a failover may have lost rows, but no volume is known to lack any.
func lossIsUnproven(p clustertool.MovePlan) bool {
	for _, volume := range p.Lost {
		if !slices.Contains(p.Unproven, volume) {
			return false
		}
	}
	return len(p.Unproven) > 0
}

// warnOfFailover is for saving the rows of a server that may lack the newest ones.
func warnOfFailover(w io.Writer, store string) {
	output.PrintLine(w, "This server has had a failover without a synchronous standby, so it may lack the last acknowledged commits.")
	output.PrintLine(w, "If the former primary still has its disk, run this command with that server first.")
	output.PrintLine(w, "Otherwise %s continues with the rows that this server has, which cannot be undone.", store)
}

// warnOfMove is for tying a store at level 2 to the database.
func warnOfMove(w io.Writer, store string) {
	output.PrintLine(w, "This moves the log of %s into it. Brokers without store.log, and older versions, can then no longer use the store.", store)
	output.PrintLine(w, "The way back is `ottla cluster upgrade`, after which the database is optional.")
}

// warnOfRepair is for making the volumes agree after an earlier loss.
func warnOfRepair(w io.Writer, store string, p clustertool.MovePlan) {
	if len(p.Continued) > 0 {
		output.PrintLine(w, "The rows of this former primary are kept, except for those of %s, which continued without them.", volumeList(p.Continued))
	} else {
		output.PrintLine(w, "The volumes differ, because one has lost commits earlier. No server can bring those back.")
	}
	printRepairs(w, p)
	output.PrintLine(w, "This makes the volumes of %s agree again, and cannot be undone.", store)
	output.PrintLine(w, endsTransactions)
}

// printCauseOfLoss prints which rows are missing, and where they may still be found.
func printCauseOfLoss(w io.Writer, p clustertool.MovePlan) {
	switch {
	case lostWithoutDatabase(p):
		output.PrintLine(w, "The store lacks the rows of %s, and no database was given. If a server has them, give its URL instead.", volumeList(p.Lost))
	case lossIsUnproven(p):
		output.PrintLine(w, "This server has had a failover, so it may lack the last acknowledged commits of %s.", volumeList(p.Unproven))
		output.PrintLine(w, "If the former primary still has its disk, run this command with that server instead, and without --accept-loss.")
	case len(p.Lost) > 0:
		output.PrintLine(w, "The database lacks the rows of %s. If another server has them, use that one instead.", volumeList(p.Lost))
		if p.Level < versions.LogSwitch.Level() {
			output.PrintLine(w, "If each server lacks some, first start a broker with the promoted standby. It saves the rows that fit, and exits.")
			output.PrintLine(w, "Then run this command with the former primary.")
		} else {
			output.PrintLine(w, "If each server lacks some, run this command without --accept-loss for each of them, and for the former primary first.")
		}
	default:
		output.PrintLine(w, "The database fits the log in the store. You need this command only if a broker asks for it, or if it was interrupted.")
	}
}

// warnOfLoss is for continuing without the missing rows.
func warnOfLoss(w io.Writer, store string, p clustertool.MovePlan) {
	printRepairs(w, p)
	output.PrintLine(w, "This makes %s continue without the missing rows, and cannot be undone. Their commits are lost for good.", store)
	output.PrintLine(w, "They are at most those of each volume's last minute, and there are none after a clean stop of all brokers.")
	output.PrintLine(w, endsTransactions)
}

const endsTransactions = "The command also ends all open transactions, and makes transactional producers initialize again."

func printRepairs(w io.Writer, p clustertool.MovePlan) {
	for _, d := range p.Differences {
		output.PrintLine(w, "difference: %s", d.Text)
	}
	for _, text := range p.Repairs {
		output.PrintLine(w, "after the repair: %s", text)
	}
}

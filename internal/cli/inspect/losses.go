package inspect

import (
	"ottla/internal/base/disk"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/logfile"
)

// earlierLosses reports the list of losses, which have left no other evidence in the directory.
func (c *check) earlierLosses() {
	losses, err := logfile.ReadLosses(c.fs, c.dir)
	if err != nil {
		c.problem(logfile.LossesName, "failed to read the list of losses: %v", err)
	}
	for _, l := range losses {
		if l.Certain {
			c.problem(logfile.LossesName, "found at %s: %s", l.Time, l.Text)
		} else {
			c.note("%s: found at %s: %s", logfile.LossesName, l.Time, l.Text)
		}
	}
	if len(losses) == 0 {
		return
	}
	if disk.IsOrdered(c.fs) {
		c.note("when these losses are dealt with, delete the volume's object %s from the store", logfile.LossesName)
	} else {
		c.note("when these losses are dealt with, delete %s from the data directory", logfile.LossesName)
	}
}

// checkUnusedJournal checks the journal after a clean stop. It holds no records then, but the next startup reads it.
func (c *check) checkUnusedJournal() {
	switch records, corrupt, err := journal.Read(c.fs, c.dir); {
	case err != nil:
		c.problem(c.dir, "the next startup will fail to read the journal: %v", err)
	case corrupt && len(records) > 0:
		c.problem(c.dir, "the journal is corrupt, and has records despite a clean stop; the next startup will report a loss")
	case corrupt:
		c.note("the journal is damaged, and the next startup will replace it. Nothing is lost, because the broker stopped cleanly")
	}
}

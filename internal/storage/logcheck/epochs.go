package logcheck

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
)

// epochRun holds the first and last offsets of the batches with one leader epoch.
type epochRun struct {
	epoch       int32
	first, last int64
}

// addEpoch adds a batch to c.runs, or reports a problem if its leader epoch is too large or out of order.
func (c *Checked) addEpoch(name string, h *batch.Header, pos int64) {
	n := len(c.runs)
	switch {
	case h.LeaderEpoch > c.log.EpochMax:
		c.report(name, false, "batch at byte %d has leader epoch %d, but the broker's latest epoch is %d", pos, h.LeaderEpoch, c.log.EpochMax)
	case n > 0 && h.LeaderEpoch < c.runs[n-1].epoch:
		if c.runs[n-1].epoch < c.log.EpochBase {
			return // The epoch file ignores such a batch too.
		}
		c.report(name, false, "batch at byte %d has leader epoch %d, lower than the preceding epoch %d", pos, h.LeaderEpoch, c.runs[n-1].epoch)
		c.disorder = true
	case n > 0 && h.LeaderEpoch == c.runs[n-1].epoch:
		if c.runs[n-1].last < c.Start { // The log may start in a hole, which has no epoch.
			c.runs[n-1].first = h.BaseOffset
		}
		c.runs[n-1].last = h.LastOffset()
	case h.LeaderEpoch >= 0 && n < logfile.EpochBytesMax/4:
		c.runs = append(c.runs, epochRun{epoch: h.LeaderEpoch, first: h.BaseOffset, last: h.LastOffset()})
	}
}

// checkEpochs checks that the epoch file gives the right leader epoch for every remaining batch. An epoch may have no
// batches, or start before its first batch, because none were written or because they were compacted, deleted or
// corrupted. A missing file is not a problem, because the broker rebuilds it.
func (c *Checked) checkEpochs() error {
	found, err := logfile.ReadEpochs(c.fsys, filepath.Join(c.log.Dir, logfile.EpochFileName))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, logfile.ErrCorrupt):
		c.report(logfile.EpochFileName, true, "%v", err)
		return nil
	case errors.Is(err, logfile.ErrVersion):
		c.report(logfile.EpochFileName, false, "%v", err)
		return nil
	case err != nil:
		return err
	case c.disorder:
		return nil // the batches are too unreliable to check the file against
	}
	for _, r := range c.keptRuns(found) {
		for _, offset := range []int64{r.first, r.last} {
			if epoch := epochAt(found, offset); epoch != r.epoch {
				c.report(logfile.EpochFileName, true, "offset %d has leader epoch %d in this file, but %d in its batch", offset, epoch, r.epoch)
				break
			}
		}
	}
	return nil
}

// keptRuns returns c.runs without the offsets below the log start, because the epoch file need not cover them. If the
// log-start-offset file is unreadable, the first offset in the epoch file (found) serves as the log start.
func (c *Checked) keptRuns(found []logfile.EpochStart) []epochRun {
	start := c.Start
	if c.startLost && len(found) > 0 {
		start = found[0].Offset
	}
	runs := slices.DeleteFunc(slices.Clone(c.runs), func(r epochRun) bool { return r.last < start })
	if len(runs) > 0 {
		runs[0].first = max(runs[0].first, start)
	}
	return runs
}

// epochAt returns the leader epoch that contains offset, or -1 if there is none.
func epochAt(epochs []logfile.EpochStart, offset int64) int32 {
	i, _ := slices.BinarySearchFunc(epochs, offset, func(e logfile.EpochStart, offset int64) int {
		if e.Offset <= offset {
			return -1
		}
		return 1
	})
	if i == 0 {
		return -1
	}
	return epochs[i-1].Epoch
}

// repairEpochs rewrites the epoch file to agree with the batches. It keeps the entries that they do not contradict.
func (c *Checked) repairEpochs() error {
	name := filepath.Join(c.log.Dir, logfile.EpochFileName)
	found, err := logfile.ReadEpochs(c.log.FS, name)
	if err != nil && !errors.Is(err, logfile.ErrCorrupt) {
		return err
	}
	return disk.WriteFileAtomic(c.log.FS, name, logfile.EncodeEpochs(reconcileEpochs(found, c.keptRuns(found))))
}

// reconcileEpochs keeps the entries that agree with the batches, and adds one for each epoch that has batches but no
// entry.
func reconcileEpochs(found []logfile.EpochStart, runs []epochRun) []logfile.EpochStart {
	byEpoch := func(r epochRun, epoch int32) int { return cmp.Compare(r.epoch, epoch) }
	out := slices.DeleteFunc(slices.Clone(found), func(e logfile.EpochStart) bool {
		i, _ := slices.BinarySearchFunc(runs, e.Epoch, byEpoch)
		startsTooEarly := i > 0 && runs[i-1].last >= e.Offset
		startsTooLate := i < len(runs) && runs[i].first < e.Offset
		return startsTooEarly || startsTooLate
	})
	for _, r := range runs {
		i, ok := slices.BinarySearchFunc(out, r.epoch, func(e logfile.EpochStart, epoch int32) int {
			return cmp.Compare(e.Epoch, epoch)
		})
		if !ok {
			out = slices.Insert(out, i, logfile.EpochStart{Epoch: r.epoch, Offset: r.first})
		}
	}
	return out
}

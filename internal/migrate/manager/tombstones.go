package manager

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
)

// The volumes notice that a copy may have missed tombstones; see copier/tombstones.go. This file stores their verdict,
// and the facts that they need for it after a restart.

const (
	// restartTime is the outage that must not count as missed tombstones, unless delete.retention.ms is that short.
	restartTime = 10 * time.Second
	// safeStoresPerRetention is how often the safe time of a topic is stored within its delete.retention.ms.
	safeStoresPerRetention = 8
)

const (
	missedTombstones    = "the copy may have missed tombstones, so keys that were erased on the source may return: the source has compacted the topic while the copy was further behind than delete.retention.ms"
	uncheckedTombstones = "the copy is unverified, so keys that were erased on the source may return: a version before 0.8 has run it, and it may have missed tombstones without a warning"

	copyAgain       = "if the source still serves the topic, delete it here, and repeat `ottla migrate start`, which copies it again"
	acceptUnchecked = "to keep the copy as it is, repeat `ottla migrate start` with --accept records"
)

// tombstoneDoubt returns why a copy may keep erased keys, and the cure. Both are empty if there is no doubt.
//
// Version 0.6 does not check for missed tombstones, and erases the verdict of a later version. Nothing in a record of
// 0.7 shows whether 0.6 has written it before, so only TombstonesChecked counts as evidence.
func (c topicCopy) tombstoneDoubt() (reason, cure string) {
	if c.MissedTombstones {
		return missedTombstones, copyAgain
	}
	if compacted, _ := c.Compaction(); compacted && !c.TombstonesChecked {
		return uncheckedTombstones, copyAgain + "; " + acceptUnchecked
	}
	return "", ""
}

// recordOmissions returns what the stored state shows to be wrong with the records of a copy. It contacts no source.
func (m *Manager) recordOmissions(c topicCopy) []migrate.Difference {
	var found comparison
	reason, cure := c.tombstoneDoubt()
	switch {
	case c.State == migrate.Stopped:
		found.add(migrate.OfRecords, migrate.Blocking, c.Name, "the copy has stopped: %s", c.Problem)
		if reason != "" { // No deletion is advised, because this may be the only copy of some records.
			found.add(migrate.OfRecords, migrate.Blocking, c.Name, "%s", reason)
		}
	case c.State == migrate.Copying && reason != "":
		found.add(migrate.OfRecords, migrate.Blocking, c.Name, "%s; %s", reason, cure)
	}
	return found.differences
}

// recordTombstones stores the verdicts for which the volumes are waiting, and the safe times.
func (m *Manager) recordTombstones(active copies, r reports) error {
	reported := func(p migrate.Progress) bool { return p.MissedTombstones }
	missed := filter(active, func(c topicCopy) bool {
		return !c.MissedTombstones && slices.ContainsFunc(r.of(c), reported)
	})
	err := m.update(missed, func(c *topicCopy) {
		c.MissedTombstones = true
		m.opts.Logger.Error("the copy of a topic may have missed tombstones, and keep erased keys", "topic", c.Name)
	})
	return errors.Join(err, m.storeSafeTimes(active.in(migrate.Copying), r))
}

// storeSafeTimes keeps the stored times of compacted topics recent. After a restart, the volumes count from them how
// far behind a copy is, so their age adds to the outage.
func (m *Manager) storeSafeTimes(copying copies, r reports) error {
	var soon copies // They share the write, because each one goes to all brokers.
	due := false
	for _, c := range copying {
		compacted, retentionMillis := c.Compaction()
		if !compacted {
			continue
		}
		stored := later(c.TombstonesSafe, later(c.CompleteUntil, c.Started))
		safe := m.safeTime(c, r)
		passesRaise := false
		if c.RetentionRaised.After(stored) { // A restart would still be measured against the former value.
			retentionMillis = min(retentionMillis, c.FormerRetentionMillis)
			passesRaise = !c.RetentionRaised.After(safe)
		}
		unstoredMillis := safe.Sub(stored).Milliseconds()
		limit := safeIntervalMillis(retentionMillis)
		due = due || passesRaise || unstoredMillis > limit
		if passesRaise || unstoredMillis > limit/2 {
			soon = append(soon, c)
		}
	}
	if !due {
		return nil
	}
	return m.updateCopying(soon, func(c *topicCopy) {
		c.TombstonesSafe = later(c.TombstonesSafe, m.safeTime(*c, r))
		c.CompleteUntil = m.completeUntil(*c) // Version 0.7 counts from this one.
	})
}

// safeIntervalMillis returns how old the stored safe time of a topic may become. If a restart outlasts its tombstones
// anyway, frequent writes would gain nothing.
func safeIntervalMillis(retentionMillis int64) int64 {
	if retentionMillis <= restartTime.Milliseconds() {
		return storeInterval.Milliseconds()
	}
	return retentionMillis / safeStoresPerRetention
}

// safeTime returns the value of Record.TombstonesSafe. The volumes of version 0.7 report none.
func (m *Manager) safeTime(c topicCopy, r reports) time.Time {
	slowest := slices.MinFunc(r.of(c), func(a, b migrate.Progress) int {
		return a.TombstonesSafe.Compare(b.TombstonesSafe)
	})
	return later(slowest.TombstonesSafe, m.completeUntil(c)).UTC()
}

// noteRetentionLocked stores delete.retention.ms of a topic before the copy follows the source to a higher value.
// Tombstones that the source has compacted until now still expire by the lower one.
func (m *Manager) noteRetentionLocked(c topicCopy, source survey.Topic) error {
	_, former := c.Compaction()
	next, err := strconv.ParseInt(source.Setting("delete.retention.ms"), 10, 64)
	if (err == nil && next <= former) || source.ConfigErr != nil {
		return nil
	}
	err = m.updateLocked(copies{c}, func(c *topicCopy) {
		if c.RetentionRaised.After(c.CompleteUntil) {
			former = min(former, c.FormerRetentionMillis)
		}
		c.FormerRetentionMillis = former
		c.RetentionRaised = time.Now().UTC()
		c.CompleteUntil = m.completeUntil(*c)
	})
	if err != nil {
		return fmt.Errorf("failed to store the former delete.retention.ms: %w", err)
	}
	return nil
}

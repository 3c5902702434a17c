package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// A source that was restored keeps its cluster id and its topic ids, but its offsets, ACLs and settings are older than
// those here. Its leader epochs show that; see migrate.Record.RestoredEpoch. They never go back, so a check that passes
// also vouches for all that was read before it. Without that jump, only its logs can show it; see continuity.go.

// clockLeadMax is by how much the clock of a source may be ahead of this cluster's.
const clockLeadMax = time.Hour

// restoreTimeMin is less than any restore takes. It leaves room for the restarts of a source that was restored just
// before a copy started, each of which adds as much to its epochs as a second does.
const restoreTimeMin = 10 * time.Second

// clockEpochMax returns the highest epoch that a restore can have set so far.
func clockEpochMax() int64 { return catalog.RunAt(time.Now().Add(clockLeadMax)) }

const restoredWhileIdle = "nothing is copied, because the source was restored, and may have ACLs again that were revoked; compare `ottla acl list` on both clusters, correct the source, and repeat `ottla migrate start` once a topic matches"

var errRestored = errors.New(migrate.SourceRestored)

// checkLineage returns nil if the source of l has not been restored since its running copies started. If it has, it
// stops them all, and returns errRestored. cs are the copies that the caller is about to follow.
func (m *Manager) checkLineage(ctx context.Context, l *link, cs copies) error {
	if !l.rules().checksLineage || l.resuming {
		return nil
	}
	l.followed = cs
	began := time.Now().UTC()
	all := m.copiesOf(l.source.ClusterID)
	// Nothing is copied again until the operator has dealt with each copy that a restore has stopped.
	if slices.ContainsFunc(all.in(migrate.Stopped), topicCopy.isOfRestored) {
		return m.stopAsRestored(l)
	}
	restored, intact, err := l.readLineage(ctx, all.in(migrate.Copying))
	if restored {
		return m.stopAsRestored(l)
	}
	// A volume may have noticed it first, and a command may have ended the stopped copies since.
	if slices.ContainsFunc(m.reread(cs), topicCopy.isOfRestored) {
		return errRestored
	}
	if err == nil {
		err = m.standbys.checkIdle(ctx, l, all)
	}
	if err == nil {
		err = m.checkLogs(ctx, l, intact.standbys())
	}
	if err != nil {
		return err
	}
	due := filter(intact.standbys(), func(c topicCopy) bool { return c.IsUnrestoredDue(c.Import.EpochBase, began) })
	if len(due) == 0 {
		return nil
	}
	return m.update(due, func(c *topicCopy) { c.Unrestored = later(c.Unrestored, began) })
}

// recheckLineage repeats the last check of l. It belongs between a read from the source and the use of its result. The
// caller must not hold write.
func (m *Manager) recheckLineage(ctx context.Context, l *link) error {
	return m.checkLineage(ctx, l, l.followed)
}

func (c topicCopy) isOfRestored() bool { return c.Problem == migrate.SourceRestored }

func (m *Manager) copiesOf(clusterID string) copies {
	sources := m.sources()
	return filter(m.copies(), func(c topicCopy) bool { return sources[c.Source].ClusterID == clusterID })
}

// readLineage reports whether the source was restored. If not, intact has the copies whose epochs show that.
func (l *link) readLineage(ctx context.Context, running copies) (restored bool, intact copies, err error) {
	// A move leaves this to the volumes, because each request adds to the outage of its cut-over.
	if len(running.standbys()) == 0 {
		return false, nil, nil
	}
	topics, err := query(ctx, l.survey.Epochs, running.names())
	if err != nil {
		return false, nil, err
	}
	var unserved error
	for _, c := range running {
		t := topics[c.Name]
		if errors.Is(t.Err, kerr.LeaderNotAvailable) {
			unserved = fmt.Errorf("topic %s: %w", c.Name, t.Err)
		}
		if t.Err != nil || c.isRecreated(t) { // It has no epoch to compare with that of the copy.
			continue
		}
		if t.HighestEpoch >= c.RestoredEpoch(c.Import.EpochBase) {
			return true, nil, nil
		}
		intact = append(intact, c)
	}
	switch {
	case len(intact) > 0:
		return false, intact, nil
	case unserved != nil:
		return false, nil, fmt.Errorf("failed to check whether the source was restored: %w", unserved)
	}
	restored, err = l.findRestoredTopic(ctx, running)
	return restored, nil, err
}

// findRestoredTopic is the check for a source that has none of the copied topics, as after the restore of a backup that
// is older than all of them. It reports whether the source has an epoch from the clock of the copies' lifetime.
func (l *link) findRestoredTopic(ctx context.Context, running copies) (bool, error) {
	var lowest int64
	for _, c := range running {
		lowest = max(lowest, catalog.RunAt(c.EpochsSet().Add(restoreTimeMin)))
		// If the source's topic is itself a copy, its epochs may be beyond any that the clock can give.
		if epoch := int64(c.RestoredEpoch(c.Import.EpochBase)); epoch <= clockEpochMax() {
			lowest = max(lowest, epoch)
		}
	}
	return l.findClockEpoch(ctx, lowest)
}

// findClockEpoch reports whether the source has an epoch from the clock that is at least lowest.
func (l *link) findClockEpoch(ctx context.Context, lowest int64) (bool, error) {
	probe := *l // The caller may be using l.topics.
	cluster, err := probe.cluster(ctx)
	if err != nil {
		return false, err
	}
	// The epochs of a topic that was moved or restored there are ahead of the clock. Internal topics are never copied.
	// A source may have no other topics, so from version 0.7 it also reports its run number.
	topics, err := query(ctx, l.survey.Epochs, slices.Concat(cluster.Topics, cluster.Internal))
	if err != nil {
		return false, err
	}
	isWithin := func(epoch int32) bool { return int64(epoch) >= lowest && int64(epoch) <= clockEpochMax() }
	for _, t := range topics {
		if t.Err == nil && isWithin(t.HighestEpoch) {
			return true, nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, timeoutFor(0))
	defer cancel()
	run, err := l.survey.RunNumber(ctx)
	return run > 0 && isWithin(run), err
}

// checkIdle is the follower's check for a standby that has no running copy to stop. The failure makes the list an
// omission, and keeps its time, so the check fails until a start adds a copy or a command ends the standby.
func (m *standbyManager) checkIdle(ctx context.Context, l *link, all copies) error {
	m.mu.Lock()
	list := m.lists[l.follows]
	m.mu.Unlock()
	// Deleting the copies that a restore has stopped is the operator's consent to begin again. Ending one is not.
	endedSince := filter(all, func(c topicCopy) bool { return !c.Decided.Before(list.Listed) })
	deleted := list.Copies > len(all.running())+len(endedSince)
	isIdle := len(all.in(migrate.Copying)) == 0
	wasListed := !list.Listed.IsZero()
	if !l.isFollower() || !isIdle || !wasListed || deleted {
		return nil
	}
	restored, err := l.findClockEpoch(ctx, catalog.RunAt(list.Listed)+1)
	if !restored {
		return err
	}
	c := comparison{differences: slices.Clone(list.Omissions)}
	c.omit(migrate.OfTopics, everything, "%s", restoredWhileIdle)
	list.Omissions = sortOmissions(c.differences)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lists[l.follows] = list
	return errRestored
}

// stopAsRestored stops all copies of the source of l. It returns errRestored, or the reason why it could not stop them.
func (m *Manager) stopAsRestored(l *link) error {
	if err := m.stopRestored(l.source.ClusterID); err != nil {
		return err
	}
	return errRestored
}

// stopRestored stops all copies of a cluster in one step. That includes those whose epochs are unchanged, because the
// offsets of their groups may have been on a volume that went back.
func (m *Manager) stopRestored(clusterID string) error {
	stopped := 0
	err := m.updateCopying(m.copiesOf(clusterID).in(migrate.Copying), func(c *topicCopy) {
		m.lastKnown(*c).storeIn(&c.Record)
		c.State = migrate.Stopped
		c.Problem = migrate.SourceRestored
		c.CompleteUntil = m.completeUntil(*c)
		stopped++
	})
	if err != nil {
		return fmt.Errorf("failed to stop the copies of a source that was restored: %w", err)
	}
	if stopped > 0 {
		m.opts.Logger.Error("all copies of a source have stopped, because it was restored to an earlier state",
			"cluster", clusterID, "topics", stopped)
	}
	return nil
}

// stopRestoredSources stops all copies of the sources that a volume reports as restored.
func (m *Manager) stopRestoredSources(cs copies, reasons map[topicID]string) (err error) {
	restored := filter(cs, func(c topicCopy) bool { return c.showsRestore(reasons[c.ID]) })
	for key := range restored.bySource() {
		err = errors.Join(err, m.stopRestored(m.sources()[key].ClusterID))
	}
	return err
}

// showsRestore reports whether the reason why a copy has diverged shows that its source has gone back. A truncated log
// does unless the source has no topic ids, because the topic may then be a new one.
func (c topicCopy) showsRestore(reason string) bool {
	wentBack := c.Standby && c.SourceTopicID != "" && strings.Contains(reason, migrate.SourceTruncated)
	return wentBack || strings.Contains(reason, migrate.SourceRestored)
}

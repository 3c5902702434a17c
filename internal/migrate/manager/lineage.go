package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// A source that was restored keeps its cluster id and its topic ids, but its offsets, ACLs and settings are older than
// those here. Its leader epochs show that; see migrate.Record.RestoredEpoch. They never go back, so a check that passes
// also vouches for all that was read before it. Without that jump, only its logs can show it; see checkLogs.

// clockLeadMax is by how much the clock of a source may be ahead of this cluster's.
const clockLeadMax = time.Hour

// restoreTimeMin is less than any restore takes. It leaves room for the restarts of a source that was restored just
// before a copy started, each of which adds as much to its epochs as a second does.
const restoreTimeMin = 10 * time.Second

// clockEpochMax returns the highest epoch that a restore can have set so far.
func clockEpochMax() int64 { return catalog.RunAt(time.Now().Add(clockLeadMax)) }

const restoredWhileIdle = "nothing is copied, because the source was restored, and may have ACLs again that were revoked; compare `ottla acl list` on both clusters, correct the source, and repeat `ottla migrate start` once a topic matches"

// checkStopped returns errRestored until the operator has dealt with each copy that a restore has stopped.
func (m *Manager) checkStopped(l *link, all copies) error {
	if l.isFollower() && all.bySource()[l.follows].awaitsNewStart() {
		return errRestored
	}
	if !l.resuming && slices.ContainsFunc(all.in(migrate.Stopped), topicCopy.isOfRestored) {
		return m.stopAsRestored(l)
	}
	return nil
}

// checkLineage returns nil if the source of l has not been restored since its running copies started. If it has, it
// stops them all, and returns errRestored. The topics were read after began.
func (m *Manager) checkLineage(
	ctx context.Context, l *link, all copies, topics map[string]survey.Topic, began time.Time,
) error {
	if l.resuming {
		return nil
	}
	intact, err := l.checkEpochs(ctx, all.in(migrate.Copying), topics)
	if errors.Is(err, errRestored) {
		return m.stopAsRestored(l)
	}
	// A volume may have noticed it first, and a command may have ended the stopped copies since.
	if slices.ContainsFunc(m.reread(l.followed), topicCopy.isOfRestored) {
		return errRestored
	}
	if err == nil {
		err = m.standbys.checkIdle(ctx, l, all)
	}
	if err == nil && len(intact.standbys()) > 0 {
		err = m.checkLogs(ctx, l, intact.standbys())
	}
	due := filter(intact.standbys(), func(c topicCopy) bool { return c.IsUnrestoredDue(c.Import.EpochBase, began) })
	if err != nil || len(due) == 0 {
		return err
	}
	return m.update(due, func(c *topicCopy) { c.Unrestored = later(c.Unrestored, began) })
}

func (c topicCopy) isOfRestored() bool { return c.Code == migrate.CodeRestored }

func (m *copyState) copiesOf(clusterID string) copies {
	sources := m.sources()
	return filter(m.copies(), func(c topicCopy) bool { return sources[c.Source].ClusterID == clusterID })
}

// checkEpochs returns errRestored, or the copies whose epochs show that the source was not restored.
func (l *link) checkEpochs(ctx context.Context, running copies, topics map[string]survey.Topic) (copies, error) {
	if len(running.standbys()) == 0 {
		return nil, nil
	}
	var intact copies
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
			return nil, errRestored
		}
		intact = append(intact, c)
	}
	switch {
	case len(intact) > 0:
		return intact, nil
	case unserved != nil:
		return nil, fmt.Errorf("failed to check whether the source was restored: %w", unserved)
	}
	// The source has none of the copied topics, as after the restore of a backup that is older than all of them.
	var lowest int64
	for _, c := range running {
		lowest = max(lowest, catalog.RunAt(c.EpochsSet().Add(restoreTimeMin)))
		// If the source's topic is itself a copy, its epochs may be beyond any that the clock can give.
		if epoch := int64(c.RestoredEpoch(c.Import.EpochBase)); epoch <= clockEpochMax() {
			lowest = max(lowest, epoch)
		}
	}
	return nil, l.checkClockEpochs(ctx, lowest)
}

// checkClockEpochs returns errRestored if the source has an epoch from the clock that is at least lowest.
func (l *link) checkClockEpochs(ctx context.Context, lowest int64) error {
	probe := *l // The caller may be using l.topics.
	cluster, err := probe.cluster(ctx)
	if err != nil {
		return err
	}
	// The epochs of a topic that was moved or restored there are ahead of the clock. Internal topics are never copied.
	// A source may have no other topics, so from version 0.7 it also reports its run number.
	topics, err := query(ctx, l.survey.Epochs, slices.Concat(cluster.Topics, cluster.Internal))
	if err != nil {
		return err
	}
	isWithin := func(epoch int32) bool { return int64(epoch) >= lowest && int64(epoch) <= clockEpochMax() }
	for _, t := range topics {
		if t.Err == nil && isWithin(t.HighestEpoch) {
			return errRestored
		}
	}
	ctx, cancel := context.WithTimeout(ctx, timeoutFor(0))
	defer cancel()
	run, err := l.survey.RunNumber(ctx)
	if run > 0 && isWithin(run) {
		return errRestored
	}
	return err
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
	if err := l.checkClockEpochs(ctx, catalog.RunAt(list.Listed)+1); !errors.Is(err, errRestored) {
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
	return cmp.Or(m.stopRestored(l.source.ClusterID), errRestored)
}

// stopRestored stops all copies of a cluster in one step. That includes those whose epochs are unchanged, because the
// offsets of their groups may have been on a volume that went back.
func (m *Manager) stopRestored(clusterID string) error {
	stopped := 0
	err := m.updateCopying(m.copiesOf(clusterID).in(migrate.Copying), func(c *topicCopy) {
		m.lastKnown(*c).storeIn(&c.Record)
		c.State = migrate.Stopped
		c.Problem = migrate.SourceRestored
		c.Code = migrate.CodeRestored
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

// showsRestore reports whether a copy has diverged in a way which shows that its source has gone back. A truncated log
// does unless the source has no topic ids, because the topic may then be a new one.
func (r reports) showsRestore(c topicCopy) bool {
	return slices.ContainsFunc(r.of(c), func(p migrate.Progress) bool {
		wentBack := c.Standby && c.SourceTopicID != "" && p.Code == migrate.CodeTruncated
		return p.Diverged && (wentBack || p.Code == migrate.CodeRestored)
	})
}

// A source that was started on a plain copy of its files has no higher epochs, but its logs no longer continue the
// copies. No connection outlives such a restore, so a link has the logs compared once after each new connection.

const (
	// linkIdleMax is long, so that the pause between two rounds causes no new connection.
	linkIdleMax = 15 * time.Minute
	// uncomparedMax is how long a follower waits for partitions that cannot be compared. After that it goes by the
	// others, so that one such partition does not keep revoked ACLs in effect.
	uncomparedMax = 30 * time.Second
)

// continuity tracks whether a link has opened a connection since the logs were last compared. The client's goroutines
// count the connections. The other fields belong to the job or follower that uses the link.
type continuity struct {
	connections     atomic.Int64
	comparedAt      int64     // the value of connections before the last comparison that passed
	uncomparedSince time.Time // since when some partition could not be compared; zero if the last comparison passed
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (c *continuity) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err == nil {
		c.connections.Add(1)
	}
}

// checkLogs returns nil if the source's logs continue the copies of a standby. If they show a restore, it stops all
// copies of the source. Jobs and followers, which both call it, are described in the package comment.
func (m *Manager) checkLogs(ctx context.Context, l *link, cs copies) error {
	state := l.continuity
	// This is read first, so that a connection that is opened during the comparison causes another one.
	connections := state.connections.Load()
	if connections == state.comparedAt {
		return nil
	}
	r := m.logReports(ctx, l, cs)
	if slices.ContainsFunc(cs, r.showsRestore) {
		return m.stopAsRestored(l)
	}
	var uncompared error
	for _, c := range cs {
		for _, p := range r.of(c) {
			if p.Code == migrate.CodeEpochOld { // It stops no copy, because a former leader also reports one.
				return fmt.Errorf("nothing is followed, because %s for topic %s; if that lasts, the source was restored, and this cluster may hold the only copy of some records; read docs/runbooks/migration-stuck.md", migrate.SourceEpochOld, c.Name)
			}
			isNew := p.End == 0 && time.Since(c.Started) <= pollTimeout // Its volume may not know it yet.
			if p.Problem != "" && !p.Diverged && !isNew {
				uncompared = fmt.Errorf("failed to check whether the source was restored: topic %s, %s", c.Name, p.Problem)
			}
		}
	}
	if uncompared != nil && l.isFollower() {
		if state.uncomparedSince.IsZero() {
			state.uncomparedSince = time.Now()
		}
		if time.Since(state.uncomparedSince) < uncomparedMax {
			return uncompared
		}
	}
	state.comparedAt = connections
	state.uncomparedSince = time.Time{}
	return nil
}

// logReports returns the volumes' reports on the copies. For a follower, the volumes first compare their logs with the
// source. A job takes what they have already noticed: a status must be quick, and a finish compares the logs itself.
func (m *Manager) logReports(ctx context.Context, l *link, cs copies) reports {
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	if l.isFollower() {
		return newReports(m.opts.Volumes.Verify(ctx, cs.ids()))
	}
	return m.poll(ctx, cs)
}

package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/timing"
	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// A follower pauses for followPauseFactor times as long as its last round took, within these bounds. So a source that
// is slow, or has many groups, is queried less often.
const (
	followPauseMin    = 3 * time.Second
	followPauseMax    = time.Minute
	followPauseFactor = 10
)

const recreated = migrate.SourceRecreated

// adjustFollowers starts and cancels followers to match the running copies and the standbys. It reports whether there
// is any.
func (m *Manager) adjustFollowers(ctx context.Context, bySource map[string]copies) bool {
	wanted := map[string]bool{}
	// A standby needs its follower even without a copy, because a matching topic may still be created.
	for key := range m.standbys.storedStandbys() {
		wanted[key] = len(m.standbys.scopesOf(key, bySource[key])) > 0
	}
	for key, cs := range bySource {
		wanted[key] = wanted[key] || len(cs.in(migrate.Copying)) > 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, cancel := range m.followers {
		if !wanted[key] {
			cancel()
			delete(m.followers, key)
		}
	}
	for key, needed := range wanted {
		if needed && m.followers[key] == nil {
			ctx, cancel := context.WithCancel(ctx)
			m.followers[key] = cancel
			m.running.Go(func() { m.follow(ctx, key) })
		}
	}
	return len(m.followers) > 0
}

// follow follows one stored source. The connection of a key never changes while a copy or a standby uses it.
func (m *Manager) follow(ctx context.Context, key string) {
	if !m.awaitResume(ctx, key) {
		return
	}
	current := func() copies { return m.copies().bySource()[key].in(migrate.Copying) }
	l, err := m.connect(ctx, m.sources()[key])
	if err != nil {
		m.setProblem(current(), err)
		return
	}
	l.follows = key
	var roundDue, listDue time.Time
	for pause := time.Duration(0); timing.Sleep(ctx, pause); {
		r := &round{link: l, key: key, began: time.Now()}
		all := m.copies().bySource()[key]
		cs := all.in(migrate.Copying)
		isStandby := len(m.standbys.scopesOf(key, all)) > 0
		isDue := !r.began.Before(roundDue)
		pause = followPauseMin
		if len(cs) == 0 && !isStandby {
			continue
		}
		// The status will claim that the copies have what the source had at r.began.
		err = l.catchUp(ctx)
		readsBegan := time.Now() // A broker that has not responded to catchUp must not prolong the pause.
		needsList := !r.began.Before(listDue) || (isStandby && isDue)
		if err == nil && needsList {
			_, err = l.cluster(ctx)
			listDue = time.Now().Add(followPauseMax)
		}
		l.followed = cs
		if err == nil {
			err = m.readSource(ctx, l).refusal()
		}
		if err == nil {
			r.followed, err = m.followTopics(ctx, l, cs)
		}
		if err != nil {
			listDue = time.Time{} // After an outage, the addresses may lead to another cluster.
			if ctx.Err() == nil {
				m.setProblem(current(), err)
				m.standbys.storeList(key, true)
			}
			continue
		}
		pause = pauseAfter(readsBegan)
		if !isDue {
			continue
		}
		began := time.Now()
		m.runRound(ctx, r)
		roundDue = time.Now().Add(pauseAfter(began))
		if len(current()) > len(cs) { // A new topic is not known to be complete until its partitions are counted.
			pause = 0
		}
	}
}

func pauseAfter(began time.Time) time.Duration {
	return min(max(followPauseFactor*time.Since(began), followPauseMin), followPauseMax)
}

// setProblem makes the status show err for the copies. nil clears it.
func (m *Manager) setProblem(cs copies, err error) {
	problem := ""
	if err != nil {
		problem = err.Error()
	}
	for _, c := range cs {
		m.track(c.ID, func(t *tracker) { t.problem = problem })
	}
}

// followedTopic is a topic of the source, and the reason why its copy could not be brought up to date, if any.
type followedTopic struct {
	source survey.Topic
	err    error
}

// followTopics applies the source's partition counts and settings, and stops the copies of recreated topics. It returns
// the outcome for each other copy. The error concerns all.
func (m *Manager) followTopics(ctx context.Context, l *link, cs copies) (map[string]followedTopic, error) {
	began := time.Now()
	topics, err := m.describeChecked(ctx, l, cs)
	if err != nil {
		return nil, err
	}
	replaced := filter(cs, func(c topicCopy) bool { return c.isRecreated(topics[c.Name]) })
	reason := stopReason{migrate.CodeRecreated, recreated}
	if err := m.stop(replaced, func(topicCopy) stopReason { return reason }); err != nil {
		return nil, err
	}
	// The lock is taken only now, because readSource and stop take it themselves.
	m.write.Lock()
	defer m.write.Unlock()
	followed := make(map[string]followedTopic, len(cs))
	for _, c := range m.reread(cs).in(migrate.Copying) {
		err := m.followTopicLocked(c, topics[c.Name], began)
		m.setProblem(copies{c}, err)
		followed[c.Name] = followedTopic{source: topics[c.Name], err: err}
	}
	return followed, nil
}

// describeChecked returns the source's topics of the copies, if the verdict after the read permits their use.
func (m *Manager) describeChecked(ctx context.Context, l *link, cs copies) (map[string]survey.Topic, error) {
	topics, err := query(ctx, l.describe, cs.names())
	if err != nil {
		return nil, err
	}
	return topics, m.readSource(ctx, l).refusal()
}

func (c topicCopy) isRecreated(t survey.Topic) bool {
	return c.SourceTopicID != "" && t.ID != "" && t.ID != c.SourceTopicID
}

// isDeleted reports whether the source does not have the topic. A broker that has just started may claim that too, so
// it does not stop a copy.
func isDeleted(t survey.Topic) bool { return errors.Is(t.Err, kerr.UnknownTopicOrPartition) }

func (m *Manager) followTopicLocked(c topicCopy, source survey.Topic, asOf time.Time) error {
	switch {
	case isDeleted(source):
		return errors.New(migrate.DeletedOnSource)
	case source.Err != nil:
		return source.Err
	case int(source.Partitions) < c.PartitionCount():
		return fmt.Errorf("the source reports %d partitions, but the copy has %d", source.Partitions, c.PartitionCount())
	}
	m.track(c.ID, func(t *tracker) {
		if !asOf.Before(t.counted) {
			t.count = int(source.Partitions)
			t.counted = asOf
		}
	})
	var configs map[string]string // nil leaves the settings unchanged
	if source.ConfigErr == nil {
		importable, skipped := m.settings(c.Name, source)
		m.track(c.ID, func(t *tracker) {
			if !asOf.Before(t.described) { // a follower must not undo the newer settings of a finish
				configs = importable
				t.described = asOf
				t.skipped = skipped
			}
		})
	}
	if int(source.Partitions) == c.PartitionCount() && c.Follows(configs) {
		return source.ConfigErr
	}
	// The former delete.retention.ms is stored first, because the next step replaces it.
	if err := m.noteRetentionLocked(c, source); err != nil {
		return err
	}
	if err := m.opts.Catalog.FollowSource(c.ID, source.Partitions, configs); err != nil {
		return fmt.Errorf("failed to apply the source's partition count and settings: %w", err)
	}
	m.auditFollowed(c)
	return source.ConfigErr
}

// settings returns the overrides for the copy of a topic, and the settings that are not copied.
func (m *Manager) settings(name string, source survey.Topic) (configs map[string]string, skipped []migrate.Item) {
	configs, rejected := m.opts.Catalog.ImportableConfigs(source.Own, source.Inherited)
	catalog.MarkPins(configs, source.Pinned...)
	for key, reason := range rejected {
		skipped = append(skipped, migrate.Item{Kind: "setting", Name: name + ": " + key, Reason: reason})
	}
	return configs, skipped
}

// followGroups copies the committed offsets that have changed, and adds the groups and their omissions to the round.
func (m *Manager) followGroups(ctx context.Context, r *round, cs copies) {
	r.groups = map[migrate.Selection][]survey.Group{}
	verdict := offsetsVerdict{asOf: map[string]time.Time{}}
	for _, part := range cs.bySelection() {
		source := m.refreshOffsets(ctx, r.link, part)
		var failure error
		if !errors.Is(source.err, kerr.UnstableOffsetCommit) { // normal while a transactional application runs
			failure = source.err
		}
		if unread := source.unread(); len(unread) > 0 {
			failure = cmp.Or(failure, errors.New(unread[0].Reason))
		}
		plan, err := m.storeOffsets(ctx, m.reread(part).in(migrate.Copying), m.poll(ctx, part))
		failure = cmp.Or(failure, err)
		if failure != nil {
			r.fail(migrate.OfOffsets, everything, failure)
		}
		verdict.add(plan)
		r.noteExcused(plan)
		r.listOwnGroups(plan)
		r.result.Skipped = slices.Concat(r.result.Skipped, source.skipped, plan.failed())
		r.groups[part[0].Selection] = source.groups
	}
	r.addOffsets(verdict)
}

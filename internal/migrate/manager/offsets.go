package manager

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"
	"unique"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
)

// The manager remembers the newest offsets that it has read from a source, and stores only those. A follower and a job
// can therefore read at the same time, and the slower one cannot move an offset back to an older value.

const (
	commitsMax    = 64 // groups whose offsets are stored at the same time; they share their syncs
	commitTimeout = 10 * time.Second
)

const groupInUse = "the group is in use on this cluster, so it cannot get the source's offsets; stop its consumers here, or delete it here if it is of another type"

type groupID struct {
	name  string
	share bool
}

// groupPartition is the key of up to millions of offsets. Without strings and padding, it is cheap to hash.
type groupPartition struct {
	group unique.Handle[groupID]
	index int
}

// sourceOffsets is what is known of the offsets for one topic on its source.
type sourceOffsets struct {
	values map[groupPartition]sourceOffset
	read   time.Time // the start of the last read
	// complete is set after a read has seen all groups. From then on, the source is known to lack what values lacks.
	complete bool
	verified time.Time // the start of the last such read
	// ends has the source's ends after the read, by partition. It is set only while the offsets of a running standby
	// can wait for the copy to reach them.
	ends []int64
	// continuous is set if a standby's source had that verdict after the last read.
	continuous bool
}

// sourceOffset may be above the end of the copy.
type sourceOffset struct {
	offset   int64
	metadata []byte
	changed  time.Time // when a read last found another offset; zero if none has
	lowered  bool      // see lowerTo
}

// refreshOffsets reads and remembers the source's offsets for copies that have the same selection.
func (m *Manager) refreshOffsets(ctx context.Context, l *link, cs copies) sourceGroups {
	began := time.Now()
	source := l.readGroups(ctx, cs.names(), cs[0].Selection)
	// The deletion of a topic also deletes its offsets, which the copy still needs. Kafka removes the topic first.
	topics, err := m.describeChecked(ctx, l, cs)
	if err != nil {
		source.err = err
		return source
	}
	intact := filter(cs, func(c topicCopy) bool { return topics[c.Name].Err == nil && !c.isRecreated(topics[c.Name]) })
	rules := cs[0].rules()
	whole := source.err == nil || (rules.readsLastCommitted && errors.Is(source.err, kerr.UnstableOffsetCommit))
	m.remember(intact, source.groups, began, whole && len(source.unread()) == 0)
	if rules.holdsOffsets {
		m.standbys.holdOffsets(ctx, l, cs[0].Source)
	}
	return source
}

// remember keeps the result of a read that started at began. If it is complete, it drops all other offsets.
func (m *Manager) remember(cs copies, groups []survey.Group, began time.Time, complete bool) {
	runs := offsetRuns{}
	read := map[string]map[groupPartition]sourceOffset{}
	for _, g := range groups {
		runs.add(groupID{g.Name, g.Share}, g.Offsets)
	}
	for _, c := range cs {
		read[c.Name] = indexRuns(runs[c.Name], func(o migrate.Offset) sourceOffset {
			return sourceOffset{offset: o.Offset, metadata: o.Metadata}
		})
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.reread(cs).in(migrate.Copying) {
		m.trackerLocked(c.ID).offsets.update(read[c.Name], began, complete)
	}
}

// offsetRuns sorts offsets by topic without copying them. Filling one topic's map at a time keeps it in the processor's
// cache.
type offsetRuns map[string][]offsetRun

// offsetRun has offsets of one group for one topic.
type offsetRun struct {
	group   unique.Handle[groupID]
	offsets []migrate.Offset
}

func (runs offsetRuns) add(id groupID, offsets []migrate.Offset) {
	for group := unique.Make(id); len(offsets) > 0; {
		topic := offsets[0].Topic
		n := 1
		for n < len(offsets) && offsets[n].Topic == topic {
			n++
		}
		runs[topic] = append(runs[topic], offsetRun{group, offsets[:n]})
		offsets = offsets[n:]
	}
}

func indexRuns[V any](runs []offsetRun, value func(migrate.Offset) V) map[groupPartition]V {
	count := 0
	for _, run := range runs {
		count += len(run.offsets)
	}
	index := make(map[groupPartition]V, count)
	for _, run := range runs {
		for _, o := range run.offsets {
			index[groupPartition{run.group, int(o.Partition)}] = value(o)
		}
	}
	return index
}

func (s *sourceOffsets) update(next map[groupPartition]sourceOffset, began time.Time, complete bool) {
	if began.Before(s.read) { // A read that started later has overtaken this one.
		return
	}
	for key, o := range next {
		old, known := s.values[key]
		o.changed = old.changed
		// An offset that appears is a change only if an earlier read has shown that it was absent.
		if (known && o.offset != old.offset) || (!known && s.complete) {
			o.changed = time.Now()
		}
		if !o.changed.IsZero() {
			next[key] = o
		}
	}
	if !complete { // An offset that this read lacks may belong to a group that it could not see.
		for key, old := range s.values {
			if _, seen := next[key]; !seen {
				next[key] = old
			}
		}
	}
	s.values = next
	s.read = began
	s.continuous = false
	s.complete = s.complete || complete
	if complete {
		s.verified = began
	}
}

// groupPlan compares the offsets of one group here with the remembered ones.
type groupPlan struct {
	changes  []migrate.Offset // that would make them equal
	inUse    bool             // on this cluster
	onSource bool             // the source has offsets for the group
	clamped  bool             // one of those is above the end of the copy
	raised   bool             // one of those is below the start of the copy, which the group gets instead
	behind   bool             // an offset above the end is within the source's log, so the copy has yet to reach it
	unknown  bool             // the end of the copy is unknown for one of those
	own      bool             // a client has committed an offset here that the copy must not change
	ahead    string           // describes one of those that skips records
	aheadIn  []string         // the topics of all that do
	err      error            // from storing the changes

	held  obstacle  // why a standby does not get the latest offsets
	asOf  time.Time // after the changes, the group has the source's offsets of this time; zero if there is none
	dated bool      // asOf is set
}

// verify records that some offsets of the group are the source's as of a time. The oldest such time counts.
func (g *groupPlan) verify(asOf time.Time) {
	if !g.dated || asOf.Before(g.asOf) {
		g.asOf = asOf
		g.dated = true
	}
}

// keep records an offset that the copy must not change. One at the start of the log skips nothing, and is the lowest to
// which a user can reset a group.
func (g *groupPlan) keep(here migrate.Offset, logs []migrate.Progress, onSource string) {
	g.own = true
	if int(here.Partition) < len(logs) && here.Offset <= logs[here.Partition].Start {
		return
	}
	ahead := fmt.Sprintf("offset %d in %s-%d here, but %s on the source",
		here.Offset, here.Topic, here.Partition, onSource)
	g.ahead = max(g.ahead, ahead)
	if n := len(g.aheadIn); n == 0 || g.aheadIn[n-1] != here.Topic { // A plan adds one topic at a time.
		g.aheadIn = append(g.aheadIn, here.Topic)
	}
}

type offsetsPlan map[groupID]*groupPlan

func (plan offsetsPlan) of(id groupID) *groupPlan {
	if plan[id] == nil {
		plan[id] = &groupPlan{}
	}
	return plan[id]
}

// topicOffsets is the input of a plan for one topic.
type topicOffsets struct {
	latest, released sourceOffsets // update replaces their maps, and does not change them
	stored           map[groupPartition]migrate.Offset
	logs             []migrate.Progress
}

// startOf returns the start of a partition's log, or false if it is unknown.
func startOf(logs []migrate.Progress, index int) (int64, bool) {
	if index >= len(logs) || !logs[index].Loaded {
		return 0, false
	}
	return min(logs[index].Start, logs[index].End), true
}

// groupsHere returns the groups of this cluster, with their offsets for the copies.
func (m *Manager) groupsHere(ctx context.Context, cs copies) ([]migrate.Group, error) {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	groups, err := m.opts.Volumes.Groups(ctx, cs.names())
	if err != nil {
		return nil, fmt.Errorf("failed to read the offsets of this cluster: %w", err)
	}
	return groups, nil
}

// planOffsets reads this cluster's offsets for the copies. It clamps the remembered ones to the durable ends, so that a
// consumer never starts out of range.
func (m *Manager) planOffsets(ctx context.Context, cs copies, r reports) (offsetsPlan, error) {
	plan := offsetsPlan{}
	if len(cs) == 0 {
		return plan, nil
	}
	groups, err := m.groupsHere(ctx, cs)
	if err != nil {
		return plan, err
	}
	// by name, because the members of either type block the other
	runs := offsetRuns{}
	inUse := map[string]bool{}
	for _, g := range groups {
		id := groupID{string(g.Name), g.Share}
		inUse[id.name] = inUse[id.name] || g.InUse
		runs.add(id, g.Offsets)
		if len(g.Offsets) > 0 {
			plan.of(id).inUse = g.InUse
		}
	}
	m.standbys.releaseOffsets(r)
	for _, c := range cs {
		t := topicOffsets{logs: r.of(c)}
		t.stored = indexRuns(runs[c.Name], func(o migrate.Offset) migrate.Offset { return o })
		m.track(c.ID, func(tracked *tracker) {
			t.latest = tracked.offsets
			t.released = tracked.released
		})
		if c.State != migrate.Copying {
			t.released.ends = nil
		}
		if c.rules().holdsOffsets {
			plan.addStandby(c, t, m.standbys.holdOf(c.Source))
		} else {
			plan.addTopic(c.Name, t.latest, t.stored, t.logs)
		}
	}
	for id, g := range plan {
		g.inUse = inUse[id.name]
	}
	return plan, nil
}

func (plan offsetsPlan) addTopic(
	topic string, source sourceOffsets, stored map[groupPartition]migrate.Offset, logs []migrate.Progress,
) {
	for key, s := range source.values {
		g := plan.of(key.group.Value())
		g.onSource = true
		if key.index >= len(logs) || !logs[key.index].Loaded || logs[key.index].Diverged {
			g.unknown = true
			continue
		}
		// The reports may be older than the release of this offset, or the copy has yet to skip deleted records. Its
		// end would be an offset that the group has never committed.
		isOnSource := key.index < len(source.ends) && s.offset <= source.ends[key.index]
		if isOnSource && s.offset > logs[key.index].End {
			g.behind = true
			g.held = cmp.Or(g.held, obstacle{reason: "the copy of topic " + topic + " has not reached them"})
			continue
		}
		want := migrate.Offset{Topic: topic, Partition: int32(key.index), Offset: s.offset, Metadata: s.metadata}
		if end := logs[key.index].End; want.Offset > end {
			// the metadata describes another offset
			want.Offset = end
			want.Metadata = nil
			g.clamped = true
			g.behind = g.behind || s.offset <= logs[key.index].SourceEnd
		}
		g.raised = g.raised || want.Offset < logs[key.index].Start
		if start, _ := startOf(logs, key.index); s.lowered && want.Offset < start {
			want.Offset = start
			want.Metadata = nil
		}
		switch here, has := stored[key]; {
		case has && !here.Copied && here.Offset > s.offset:
			g.keep(here, logs, fmt.Sprint(s.offset))
		case !has || here.Offset != want.Offset || !bytes.Equal(here.Metadata, want.Metadata):
			g.changes = append(g.changes, want)
		case !here.Copied && !g.inUse:
			// A worker here may have completed records beyond the start offset. Or an older version has copied the
			// offset, which follows the source only once it is marked.
			g.changes = append(g.changes, want)
		}
	}
	if !source.complete { // Only a complete read shows that the source lacks an offset.
		return
	}
	for key, here := range stored {
		if _, has := source.values[key]; has {
			continue
		}
		if here.Copied {
			g := plan.of(key.group.Value())
			g.changes = append(g.changes, migrate.Offset{
				Topic:     topic,
				Partition: int32(key.index),
				Offset:    migrate.NoOffset,
			})
		} else {
			plan.of(key.group.Value()).keep(here, logs, "none")
		}
	}
}

// differences returns at most one for each group.
func (plan offsetsPlan) differences() []migrate.Difference {
	var c comparison
	for id, g := range plan {
		switch inUse := g.inUse || errors.Is(g.err, ErrGroupInUse); {
		case g.ahead != "" && g.onSource:
			// Deleting the group would also delete its offsets for other topics. Without -b, the source might be reset.
			c.add(migrate.OfOffsets, migrate.Blocking, id.name,
				"the group would skip records, because a client has committed %s; if that was a trial, stop it and run `ottla group reset-offsets GROUP -b OTTLA --topic %s --to-earliest --execute`, so that it gets the source's offsets",
				g.ahead, strings.Join(g.aheadIn[:min(len(g.aheadIn), namesMax)], " --topic "))
		case inUse && len(g.changes) > 0:
			c.add(migrate.OfOffsets, migrate.Blocking, id.name, groupInUse)
		case g.held.lasting && !g.held.excused:
			c.add(migrate.OfOffsets, migrate.Blocking, id.name, "the group's latest offsets are held back, because %s; correct that, or the group reads records again after a switch", g.held.reason)
		case g.held.reason != "":
			c.add(migrate.OfOffsets, migrate.Pending, id.name, "the group's offsets wait, because %s", g.held.reason)
		case len(g.changes) > 0:
			c.add(migrate.OfOffsets, migrate.Pending, id.name,
				"the group does not have the source's latest offsets yet")
		case g.unknown:
			c.add(migrate.OfOffsets, migrate.Pending, id.name,
				"the offsets of the group cannot be compared until all its partitions have reported")
		case g.own && !g.onSource:
			c.add(migrate.OfOffsets, migrate.Warning, id.name,
				"the group has offsets for these topics only on this cluster, and keeps them")
		case g.own:
			c.add(migrate.OfOffsets, migrate.Warning, id.name,
				"the group starts at the earliest record where the source has no valid offset for it")
		case inUse:
			c.add(migrate.OfOffsets, migrate.Warning, id.name, "the group has members on this cluster")
		case g.clamped:
			c.add(migrate.OfOffsets, migrate.Warning, id.name,
				"the group is past the end of the copy, and is held at that end")
		}
	}
	return c.differences
}

// storeOffsets makes this cluster's offsets follow the remembered ones. A group that is in use here is not an error.
// No other plan is stored between the creation of this one and its end.
func (m *Manager) storeOffsets(ctx context.Context, cs copies, r reports) (offsetsPlan, error) {
	select {
	case m.storing <- struct{}{}:
		defer func() { <-m.storing }()
	case <-ctx.Done():
		return offsetsPlan{}, fmt.Errorf("failed to store the offsets: %w", ctx.Err())
	}
	// The end of a copy stores its last offsets. A caller that it has overtaken must not replace them.
	closing := map[topicID]bool{}
	for _, c := range m.reread(cs).in(migrate.Closing) {
		closing[c.ID] = true
	}
	current := filter(cs, func(c topicCopy) bool { return c.State == migrate.Closing || !closing[c.ID] })
	plan, err := m.planOffsets(ctx, current, r)
	ctx, cancel := context.WithTimeout(ctx, 3*commitTimeout) // others are waiting for their turn
	defer cancel()
	var running sync.WaitGroup
	slots := make(chan struct{}, commitsMax)
	for id, g := range plan {
		if len(g.changes) == 0 {
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(ctx, commitTimeout)
			defer cancel()
			g.err = ctx.Err()
			if g.err == nil {
				g.err = m.opts.Volumes.FollowOffsets(ctx, migrate.Group{
					Name:    []byte(id.name),
					Share:   id.share,
					Offsets: g.changes,
				})
			}
		})
	}
	running.Wait()
	for id, g := range plan {
		if g.err != nil && !errors.Is(g.err, ErrGroupInUse) {
			err = cmp.Or(err, fmt.Errorf("failed to store the offsets of group %s: %w", id.name, g.err))
		}
	}
	return plan, err
}

// offsetsVerdict is the state of a standby's groups after a round.
type offsetsVerdict struct {
	// asOf has the time of the source's offsets that each group has here. It is zero if they are not verified.
	asOf      map[string]time.Time
	omissions []migrate.Difference
}

// add adds the groups of a plan that storeOffsets has carried out.
func (v *offsetsVerdict) add(plan offsetsPlan) {
	v.omissions = append(v.omissions, filter(plan.differences(), migrate.Difference.Blocks)...)
	for id, g := range plan {
		asOf := g.asOf
		if g.err != nil || g.unknown || g.behind || g.ahead != "" {
			asOf = time.Time{}
		}
		if other, seen := v.asOf[id.name]; g.dated && (!seen || asOf.Before(other)) {
			v.asOf[id.name] = asOf
		}
	}
}

// failed lists the groups whose changes storeOffsets has not stored.
func (plan offsetsPlan) failed() (skipped []migrate.Item) {
	for id, g := range plan {
		if g.err != nil {
			skipped = append(skipped, migrate.Item{Kind: "group", Name: id.name, Reason: g.err.Error()})
		}
	}
	return skipped
}

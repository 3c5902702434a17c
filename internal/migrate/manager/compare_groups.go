package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/phrase"
	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
)

// activePeriod is how long a consumer counts as active after a change of its offsets. It exceeds the clients' default
// auto.commit.interval.ms.
const activePeriod = 6 * time.Second

// sourceGroups is the result of reading the groups of a source.
type sourceGroups struct {
	groups  []survey.Group
	skipped []migrate.Item
	err     error    // with it, groups is incomplete
	only    []string // the patterns of --groups
}

// readGroups reads the selected groups that have offsets for the topics.
func (l *link) readGroups(ctx context.Context, names []string, s migrate.Selection) (r sourceGroups) {
	ctx, cancel := context.WithTimeout(ctx, listingTimeout)
	defer cancel()
	selected, err := compile(lines(s.Groups))
	if err != nil {
		return sourceGroups{err: fmt.Errorf("the stored selection of groups is invalid: %w", err)}
	}
	r.only = lines(s.Groups)
	source := l.survey.Selecting(selected.match, selected.literals())
	if copyRulesOf(s).readsLastCommitted || !l.rules().hasClients {
		source = source.LastCommitted()
	}
	r.groups, r.skipped, r.err = source.Groups(ctx, l.remoteNames(names))
	if !l.rules().hasClients && errors.Is(r.err, kerr.UnstableOffsetCommit) { // No producer will commit it.
		r.err = nil
	}
	l.renameIn(r.groups)
	return r
}

// unread returns the items that stand for groups which the user on the source may not read.
func (r sourceGroups) unread() []migrate.Item {
	return filter(r.skipped, func(i migrate.Item) bool {
		return i.Reason == survey.OffsetsDenied || i.Reason == survey.GroupsHidden ||
			i.Reason == survey.StartsUnverified
	})
}

// addUnread adds the reasons why the groups are incomplete.
func (c *comparison) addUnread(r sourceGroups) {
	if len(r.only) > 0 { // A later start inherits the selection, so the user may not have it in mind.
		c.add(migrate.OfGroups, migrate.Note, everything,
			"other groups are neither copied nor compared, because of --groups %s", some(r.only))
	}
	unread := r.unread()
	for _, item := range r.skipped {
		severity := migrate.Warning
		if slices.Contains(unread, item) {
			severity = migrate.Blocking
		}
		c.add(migrate.OfGroups, severity, item.Name, "%s", item.Reason)
	}
	c.result.Skipped = append(c.result.Skipped, r.skipped...)
	switch {
	case errors.Is(r.err, kerr.UnstableOffsetCommit):
		c.add(migrate.OfGroups, migrate.Pending, everything, "%v", r.err)
	case r.err != nil:
		c.fail(migrate.OfGroups, everything, fmt.Errorf("not all committed offsets could be read: %w", r.err))
	}
}

// compareGroups compares the offsets for part, which is a subset of the copies that move, and returns its groups.
func (o *comparer) compareGroups(ctx context.Context, c *comparison, l *link, part, moving copies) []survey.Group {
	source := o.refreshOffsets(ctx, l, part)
	c.addUnread(source)
	o.addStreamsGroups(c, source.groups)
	if slices.ContainsFunc(source.groups, func(g survey.Group) bool { return len(g.Backlogs) > 0 }) {
		later, _ := query(ctx, l.ends, part.names()) // compareRecords reports a failure
		for _, g := range source.groups {
			c.addRepeatedJobs(g, later, l.rules().isRestore())
		}
	}
	settings, _ := o.compareShareSettings(ctx, l, part, source.groups, false) // only applying them can fail
	c.differences = append(c.differences, settings...)
	plan, err := o.planOffsets(ctx, part, o.poll(ctx, part))
	c.differences = append(c.differences, plan.differences()...)
	if err != nil {
		c.fail(migrate.OfOffsets, everything, err)
	}
	active := o.activeGroups(part)
	for _, g := range source.groups {
		switch {
		case !active[g.Name].IsZero():
			c.add(migrate.OfReaders, migrate.Blocking, g.Name,
				"the group is still committing on the source, and would read records again here; stop its consumers")
		case g.Active && l.rules().hasClients:
			c.add(migrate.OfReaders, migrate.Warning, g.Name,
				"the group has members on the source; what they read after the cut-over is read again here")
		}
		p := plan.of(groupID{g.Name, g.Share})
		if len(g.Offsets) > 0 && p.ahead == "" && (!p.inUse || len(p.changes) == 0) {
			c.result.Copied = append(c.result.Copied, migrate.Item{Kind: "group", Name: g.Name})
		}
	}
	moved := slices.Concat(moving, o.copies().in(migrate.Closing, migrate.Finished))
	for _, t := range l.together(source.groups, moved.names()) {
		for _, name := range t.Missing {
			c.add(migrate.OfTopics, migrate.Warning, name,
				"the topic stays on the source, but shares a group (%s) with the moved ones", some(t.Groups))
		}
		if len(t.Missing) > 0 {
			c.result.Together = append(c.result.Together, t)
		}
	}
	return source.groups
}

// together returns the sets of topics that must move at the same time.
func (l *link) together(groups []survey.Group, moving []string) []migrate.Together {
	if !l.rules().reportsOtherTopics {
		return nil
	}
	return survey.Together(survey.WithChangelogs(groups, l.topics), moving)
}

// addRepeatedJobs adds a share group that has, or may have, completed records after its start offsets, which are all
// that is copied. later must be newer than g, so that deleted records do not count as completed.
func (c *comparison) addRepeatedJobs(g survey.Group, later map[string][]survey.Ends, backup bool) {
	var jobs int64
	var partitions []string
	var unknown string // the first of them without a lag
	for i, b := range g.Backlogs {
		o := g.Offsets[i]
		if ends := later[o.Topic]; int(o.Partition) < len(ends) {
			o.Offset = max(o.Offset, ends[o.Partition].Start)
		}
		if n := b.End - o.Offset - max(b.Lag, 0); n > 0 {
			name := fmt.Sprintf("%s-%d", o.Topic, o.Partition)
			jobs += n
			partitions = append(partitions, name)
			if b.Lag < 0 {
				unknown = cmp.Or(unknown, name)
			}
		}
	}
	if jobs == 0 {
		return
	}
	advice := "the source does not report which ones they are; stop the producers, and let the workers continue on the source until the lag is 0"
	severity := migrate.Blocking
	if backup {
		severity = migrate.Warning
		advice = "the group also repeats those that it has completed since these offsets were saved"
	} else if unknown != "" {
		advice = "the source reports no lag for " + unknown + ", so any job after the start offset may be complete; if all are, stop the workers, and reset the group to the latest offsets on the source"
	}
	c.add(migrate.OfOffsets, severity, g.Name, "the share group may repeat up to %s of %s here: %s",
		phrase.Plural(float64(jobs), "completed job", "completed jobs"), some(partitions), advice)
}

// activeGroups returns the groups whose offsets for the copies have changed on the source within activePeriod, each
// with its latest change.
func (m *Manager) activeGroups(cs copies) map[string]time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	active := map[string]time.Time{}
	since := time.Now().Add(-activePeriod)
	for _, c := range cs {
		for key, o := range m.trackerLocked(c.ID).offsets.values {
			if name := key.group.Value().name; o.changed.After(since) && o.changed.After(active[name]) {
				active[name] = o.changed
			}
		}
	}
	return active
}

package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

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
	r.groups, r.skipped, r.err = l.survey.Selecting(selected.match, selected.literals()).Groups(ctx, names)
	return r
}

// unread returns the items that stand for groups which the user on the source may not read.
func (r sourceGroups) unread() []migrate.Item {
	return filter(r.skipped, func(i migrate.Item) bool {
		return i.Reason == survey.OffsetsDenied || i.Reason == survey.GroupsHidden || i.Reason == survey.StartsUnverified
	})
}

// addUnread adds the reasons why the groups are incomplete.
func (c *comparison) addUnread(r sourceGroups) {
	if len(r.only) > 0 { // A later start inherits the selection, so the user may not have it in mind.
		c.add(migrate.OfGroups, migrate.Note, everything, "other groups are neither copied nor compared, because of --groups %s", some(r.only))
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
	earlier := o.poll(ctx, part)
	source := o.refreshOffsets(ctx, l, part)
	c.addUnread(source)
	if slices.ContainsFunc(source.groups, func(g survey.Group) bool { return len(g.Lags) > 0 }) {
		later, _ := query(ctx, l.survey.Ends, part.names()) // compareRecords reports a failure
		c.addSettledJobs(source.groups, part, earlier, later)
	}
	settings, _ := o.compareShareSettings(ctx, l, part, source.groups, false) // only applying them can fail
	c.differences = append(c.differences, settings...)
	plan, err := o.planOffsets(ctx, part, o.poll(ctx, part))
	if c.differences = append(c.differences, plan.differences()...); err != nil {
		c.fail(migrate.OfOffsets, everything, err)
	}
	active := o.activeGroups(part)
	for _, g := range source.groups {
		switch {
		case !active[g.Name].IsZero():
			c.add(migrate.OfReaders, migrate.Blocking, g.Name, "the group is still committing on the source, and would read records again here; stop its consumers")
		case g.Active:
			c.add(migrate.OfReaders, migrate.Warning, g.Name, "the group has members on the source; what they read after the cut-over is read again here")
		}
		p := plan.of(groupID{g.Name, g.Share})
		if len(g.Offsets) > 0 && p.ahead == "" && (!p.inUse || len(p.changes) == 0) {
			c.result.Copied = append(c.result.Copied, migrate.Item{Kind: "group", Name: g.Name})
		}
	}
	moved := slices.Concat(moving, o.copies().in(migrate.Closing, migrate.Finished))
	for _, t := range survey.Together(survey.WithChangelogs(source.groups, l.topics), moved.names()) {
		for _, name := range t.Missing {
			c.add(migrate.OfTopics, migrate.Warning, name, "the topic stays on the source, but shares a group (%s) with the moved ones", some(t.Groups))
		}
		if len(t.Missing) > 0 {
			c.result.Together = append(c.result.Together, t)
		}
	}
	return source.groups
}

// addSettledJobs adds the share groups that have completed records beyond a start offset, which is all that is copied.
// r must be older than groups and later newer, so that neither new records nor deleted ones count as completed.
func (c *comparison) addSettledJobs(groups []survey.Group, cs copies, r reports, later map[string][]survey.Ends) {
	ids := map[string]topicID{}
	for _, t := range cs {
		ids[t.Name] = t.ID
	}
	for _, g := range groups {
		for i, lag := range g.Lags {
			o := g.Offsets[i]
			p := r.partitions[partitionID{ids[o.Topic], o.Partition}]
			if ends := later[o.Topic]; int(o.Partition) < len(ends) {
				p.Start = max(p.Start, ends[o.Partition].Start)
			}
			if lag >= 0 && p.End-max(o.Offset, p.Start) > lag {
				c.add(migrate.OfOffsets, migrate.Blocking, g.Name, "the share group has completed records behind an unfinished one in %s-%d, "+
					"and would receive them again here; let its workers complete offset %d on the source", o.Topic, o.Partition, o.Offset)
				break
			}
		}
	}
}

// activeGroups returns the groups whose offsets for the copies have changed on the source within activePeriod, each
// with its latest change.
func (m *Manager) activeGroups(cs copies) map[string]time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	active, since := map[string]time.Time{}, time.Now().Add(-activePeriod)
	for _, c := range cs {
		for key, o := range m.trackerLocked(c.ID).offsets.values {
			if name := key.group.Value().name; o.changed.After(since) && o.changed.After(active[name]) {
				active[name] = o.changed
			}
		}
	}
	return active
}

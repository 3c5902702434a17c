package manager

import (
	"context"
	"maps"

	"ottla/internal/protocol/migrate"
)

// A copy follows the source's deletions at once, and its offsets later. So a group's offset here can be below the start
// of the log although it is valid on the source. By default, a consumer then resets to the end, and skips its backlog.
// This file raises such an offset to the start, which skips no record that the copy has.

// startOf returns the start of a partition's log, or false if it is unknown.
func startOf(logs []migrate.Progress, index int) (int64, bool) {
	if index >= len(logs) || !logs[index].Loaded {
		return 0, false
	}
	return min(logs[index].Start, logs[index].End), true
}

// raisedReleased returns the released offsets, with the start of the log for each that is below it and outdated. A
// group that has not advanced on the source keeps its offset, as in a move.
func (t topicOffsets) raisedReleased() sourceOffsets {
	raised := map[groupPartition]sourceOffset{}
	for key, s := range t.released.values {
		start, known := startOf(t.logs, key.index)
		if known && s.offset < start && t.latest.values[key].offset > s.offset {
			raised[key] = sourceOffset{offset: start} // The metadata describes another offset.
		}
	}
	released := t.released
	if len(raised) > 0 {
		released.values = maps.Clone(released.values)
		maps.Copy(released.values, raised)
	}
	return released
}

// raiseOffsets raises every copied offset that is below the start of its log. It is for copies that end without a
// comparison: a group may have advanced since the last read of the source, and a restart forgets even that read.
func (m *Manager) raiseOffsets(ctx context.Context, cs copies, r reports) (offsetsPlan, error) {
	return m.storePlan(ctx, func() (offsetsPlan, error) {
		plan := offsetsPlan{}
		logs := make(map[string][]migrate.Progress, len(cs))
		for _, c := range cs {
			logs[c.Name] = r.of(c)
		}
		groups, err := m.groupsHere(ctx, cs)
		if err != nil {
			return plan, err
		}
		for _, g := range groups {
			for _, o := range g.Offsets {
				start, known := startOf(logs[o.Topic], int(o.Partition))
				if known && o.Copied && o.Offset < start {
					p := plan.of(groupID{string(g.Name), g.Share})
					p.changes = append(p.changes, migrate.Offset{Topic: o.Topic, Partition: o.Partition, Offset: start})
				}
			}
		}
		return plan, nil
	})
}

// endsUncompared reports whether a copy is ending without a comparison with its source.
func (c topicCopy) endsUncompared() bool {
	return c.State == migrate.Closing && (c.Forced || c.Outcome == migrate.Aborted)
}

// raiseChanges replaces each change that would put an offset below the start of one of the copies. An end that is
// retried would otherwise lower the offset that it has raised, and a consumer could join before it is raised again.
func (plan offsetsPlan) raiseChanges(cs copies, r reports) {
	logs := make(map[string][]migrate.Progress, len(cs))
	for _, c := range cs {
		logs[c.Name] = r.of(c)
	}
	for _, g := range plan {
		for i, o := range g.changes {
			start, known := startOf(logs[o.Topic], int(o.Partition))
			if known && o.Offset != migrate.NoOffset && o.Offset < start {
				g.changes[i] = migrate.Offset{Topic: o.Topic, Partition: o.Partition, Offset: start}
				g.raised = true
			}
		}
	}
}

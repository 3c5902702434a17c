package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
)

const (
	commitsMax    = 64 // groups whose offsets are stored at the same time; they share their syncs
	commitTimeout = 10 * time.Second
)

type groupPartition struct {
	group string
	index int32
}

// trackedOffset is a group's offset on the source, which may be above the end of the copy.
type trackedOffset struct {
	source migrate.Offset
	stored int64 // the highest offset that this manager has stored, or -1
}

// remember keeps the source's offsets for storeOffsets. If groups is complete, it drops all others.
func (m *Manager) remember(cs copies, groups []survey.Group, complete bool) {
	read := map[string]map[groupPartition]*trackedOffset{}
	for _, c := range cs {
		read[c.Name] = map[groupPartition]*trackedOffset{}
	}
	for _, g := range groups {
		for _, o := range g.Offsets {
			if read[o.Topic] != nil && !g.Share {
				read[o.Topic][groupPartition{g.Name, o.Partition}] = &trackedOffset{o, -1}
			}
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.reread(cs).in(migrate.Copying) {
		t, next := m.trackerLocked(c.ID), read[c.Name]
		for key, old := range t.offsets {
			if next[key] != nil {
				old.source = next[key].source
			}
			if next[key] != nil || !complete {
				next[key] = old
			}
		}
		t.offsets = next
	}
}

// commit is the work for one group.
type commit struct {
	offsets []migrate.Offset
	tracked []*trackedOffset // parallel to offsets
	clamped bool             // an offset is above the end of the copy
	rewound bool             // an offset is below one that was stored earlier
	err     error
}

// commits holds a commit for each remembered group, by name.
type commits map[string]*commit

// planCommits clamps the remembered offsets to the durable ends, so that a consumer never starts out of range. Unless
// all is set, it omits those that are stored already.
func (m *Manager) planCommits(cs copies, r reports, all bool) commits {
	m.mu.Lock()
	defer m.mu.Unlock()
	plan := commits{}
	for _, c := range cs {
		for key, tracked := range m.trackerLocked(c.ID).offsets {
			p, o := r.partitions[partitionID{c.ID, key.index}], tracked.source
			if !p.Loaded || p.Diverged {
				continue
			}
			if plan[key.group] == nil {
				plan[key.group] = &commit{}
			}
			next := plan[key.group]
			next.rewound = next.rewound || o.Offset < tracked.stored
			if o.Offset > p.End {
				o.Offset, o.Metadata, next.clamped = p.End, nil, true // the metadata describes another offset
			}
			if all || o.Offset > tracked.stored {
				next.offsets, next.tracked = append(next.offsets, o), append(next.tracked, tracked)
			}
		}
	}
	return plan
}

// storeOffsets runs the commits, and returns one of their errors. A group that is in use here is not an error.
func (m *Manager) storeOffsets(ctx context.Context, plan commits) (err error) {
	var running sync.WaitGroup
	slots := make(chan struct{}, commitsMax)
	for group, c := range plan {
		if len(c.offsets) == 0 {
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(ctx, commitTimeout)
			defer cancel()
			if c.err = ctx.Err(); c.err == nil {
				c.err = m.o.Volumes.AdvanceOffsets(ctx, group, c.offsets)
			}
		})
	}
	running.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	for group, c := range plan {
		if c.err == nil {
			for i, tracked := range c.tracked {
				tracked.stored = max(tracked.stored, c.offsets[i].Offset)
			}
		} else if !errors.Is(c.err, ErrGroupInUse) {
			err = cmp.Or(err, fmt.Errorf("failed to store the offsets of group %s: %w", group, c.err))
		}
	}
	return err
}

// groups returns the sorted names of the groups whose commit satisfies keep.
func (plan commits) groups(keep func(*commit) bool) []string {
	return filter(slices.Sorted(maps.Keys(plan)), func(group string) bool { return keep(plan[group]) })
}

// items lists the outcome of storeOffsets.
func (plan commits) items() (copied, skipped []migrate.Item) {
	for group, c := range plan {
		if c.err == nil {
			copied = append(copied, migrate.Item{Kind: "group", Name: group})
		} else {
			skipped = append(skipped, migrate.Item{Kind: "group", Name: group, Reason: c.err.Error()})
		}
	}
	return copied, skipped
}

package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/coordination/group"
	"ottla/internal/coordination/share"
	"ottla/internal/protocol/migrate"
)

// This file copies the start offsets of share groups. A group records those that it has copied, so only the others must
// be read from the volumes of their partitions.

// followAttemptsMax is how often followShare reads the start offsets, while clients use share groups of its shard.
const followAttemptsMax = 5

var errShareUsed = errors.New("share groups were changed while their start offsets were read; try again")

// shareView holds the start offsets of a share group on some topics.
type shareView struct {
	id      string
	inUse   bool
	starts  map[[16]byte][]group.ShareStart
	uses    uint64  // shard.mu.shareUses at that time
	applied *Future // the starts are durable after it; may be nil
}

// viewShare returns no start offsets for a group of another type.
func (s *shard) viewShare(id string, wanted func([16]byte) bool) (*shareView, error) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	l, code := s.groupLocked(id, now)
	if code != 0 {
		return nil, kerr.ErrorForCode(code)
	}
	defer s.settleLocked(l, now)
	if err := s.simpleLocked(l); err != nil {
		return nil, err
	}
	inUse := l.inUse() || l.g.StoresOffsets()
	return &shareView{
		id:      id,
		inUse:   inUse,
		starts:  l.g.ShareStarts(wanted),
		uses:    s.mu.shareUses,
		applied: l.appliedLocked(),
	}, nil
}

// completeViews replaces each group.StartUnknown, and waits until the other start offsets are durable.
func (c *Coordinator) completeViews(ctx context.Context, views ...*shareView) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var calls sync.WaitGroup
	slots := make(chan struct{}, shareCallsMax)
	for _, v := range views {
		if err := awaitApplied(ctx, v.applied); err != nil {
			cancel(err)
		}
		for topic, starts := range v.starts {
			if ctx.Err() != nil {
				break
			}
			slots <- struct{}{}
			calls.Go(func() {
				defer func() { <-slots }()
				if err := c.readStarts(ctx, v.id, topic, starts); err != nil {
					cancel(fmt.Errorf("failed to read the start offsets of share group %q: %w", v.id, err))
				}
			})
		}
	}
	// The calls write into the views, so they must have ended even after an error.
	calls.Wait()
	return context.Cause(ctx)
}

func (c *Coordinator) readStarts(ctx context.Context, id string, topic [16]byte, starts []group.ShareStart) error {
	var unknown []*group.ShareStart
	var partitions []int32
	for i, start := range starts {
		if start.Offset == group.StartUnknown {
			unknown = append(unknown, &starts[i])
			partitions = append(partitions, start.Partition)
		}
	}
	if len(unknown) == 0 {
		return nil
	}
	summaries, errs := c.o.Shares.Summaries(ctx, id, topic, partitions)
	for i, summary := range summaries {
		unknown[i].Offset = summary.Start
	}
	return cmp.Or(errs...)
}

// followShare is FollowOffsets for a share group. The start offsets cannot be read in a step of the shard, so the step
// verifies that no member or admin has used the group since they were.
func (s *shard) followShare(ctx context.Context, id string, offsets []migrate.Offset) (wrote bool, err error) {
	c := s.c
	if c.o.Shares == nil {
		return false, kerr.UnsupportedVersion
	}
	for range followAttemptsMax {
		source, creates := c.copiedStarts(offsets)
		var view *shareView
		if view, err = s.viewShare(id, func(topic [16]byte) bool { return source[topic] != nil }); err != nil {
			return false, err
		}
		if view.inUse {
			return false, ErrGroupInUse
		}
		if err = c.completeViews(ctx, view); err != nil {
			return false, err
		}
		// completeViews has just read the partitions that the check would read. So only dead letters could fail it.
		if topic, _ := c.o.Shares.DeadLetterTopic(id); topic != "" {
			if _, err = c.checkShareChange(ctx, id, partitionsOf(source)); err != nil {
				return false, err
			}
		}
		copyOffsets := func(l *live, step *group.ShareStep) error {
			if l.inUse() || l.g.StoresOffsets() {
				return ErrGroupInUse
			}
			if s.mu.shareUses != view.uses {
				return errShareUsed
			}
			current, _ := c.copiedStarts(offsets) // A copy may have ended.
			maps.DeleteFunc(current, func(topic [16]byte, _ []share.Start) bool { return source[topic] == nil })
			err := l.g.CopyShareOffsets(step, current, view.starts)
			wrote = len(step.Out.Records) > 0
			return err
		}
		err = c.changeShare(ctx, id, &shareRequest{creates: creates, copies: true, step: copyOffsets})
		if !errors.Is(err, errShareUsed) {
			break
		}
	}
	return wrote, err
}

// copiedStarts returns the offsets whose partition is being copied, by topic id, and whether any is not a removal.
func (c *Coordinator) copiedStarts(offsets []migrate.Offset) (starts map[[16]byte][]share.Start, sets bool) {
	starts = map[[16]byte][]share.Start{}
	topics := c.o.Topics()
	for _, o := range offsets {
		if id, copying := c.copying(topics, o); copying {
			starts[id] = append(starts[id], share.Start{Partition: o.Partition, Offset: o.Offset})
			sets = sets || o.Offset != migrate.NoOffset
		}
	}
	return starts, sets
}

func (r *groupReport) addShareGroups(ctx context.Context) error {
	if r.coordinator.o.Shares == nil || !r.coordinator.o.Shares.Enabled() {
		return nil
	}
	names := map[[16]byte]string{}
	for _, t := range r.topics {
		names[t.ID] = t.Name
	}
	var views []*shareView
	for _, s := range r.coordinator.host.All() {
		ids, err := s.shareGroups(ctx)
		if err != nil {
			return err
		}
		for _, id := range ids {
			v, err := s.viewShare(id, func(topic [16]byte) bool { return names[topic] != "" })
			if err != nil {
				return err
			}
			// The memory is reserved before completeViews, so that a report that is too large reads no other volume.
			for _, starts := range v.starts {
				if err := r.reserve(reportGroupBytes + len(id) + reportOffsetBytes*len(starts)); err != nil {
					return err
				}
			}
			if len(v.starts) > 0 {
				views = append(views, v)
			}
		}
	}
	if err := r.coordinator.completeViews(ctx, views...); err != nil {
		return err
	}
	for _, v := range views {
		if g := v.group(names); len(g.Offsets) > 0 {
			r.groups = append(r.groups, g)
		}
	}
	return nil
}

// shareGroups returns the share groups that have a record in the cold store, as all do that have responded.
func (s *shard) shareGroups(ctx context.Context) (ids []string, err error) {
	p, err := s.c.host.Enter(ctx, s)
	if err != nil {
		return nil, err
	}
	err = s.c.eachCold(ctx, p.Num(), func(l group.Listing) error {
		if l.Type == "share" {
			ids = append(ids, l.ID)
		}
		return nil
	})
	return ids, err
}

func (v *shareView) group(names map[[16]byte]string) migrate.Group {
	g := migrate.Group{Name: []byte(v.id), Share: true, InUse: v.inUse}
	byName := func(a, b [16]byte) int { return cmp.Compare(names[a], names[b]) }
	for _, topic := range slices.SortedFunc(maps.Keys(v.starts), byName) {
		for _, s := range v.starts[topic] {
			if s.Offset >= 0 {
				g.Offsets = append(g.Offsets, migrate.Offset{
					Topic:     names[topic],
					Partition: s.Partition,
					Offset:    s.Offset,
					Copied:    s.Copied,
				})
			}
		}
	}
	return g
}

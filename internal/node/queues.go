package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/share"
	"ottla/internal/coordination/sharestate"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/partition"
)

// openQueues starts the host of share partitions, which uses the cold store of groups. A store at level 1 has none,
// because an earlier version must still be able to take it over.
func (h *home) openQueues() error {
	if h.mode == modeLevel1 {
		h.logger.Info("share groups and streams groups are not offered, because the store is at level 1; to use them, run `ottla cluster upgrade`")
		return nil
	}
	h.queues = sharestate.New(sharestate.Options{
		Store:       h.groupsCold,
		Config:      h.configOfQueues(),
		MemoryBytes: h.memoryShare("share.state.memory.bytes"),
		Partitions: func(id [16]byte) (data, state []*partition.Partition) {
			// In this order, a concurrent deletion does not look like a topic without a state topic.
			if t, found := h.catalog.StateTopic(id); found {
				state = t.Partitions
			}
			if t, found := h.catalog.TopicByID(id); found {
				data = t.Partitions
			}
			return data, state
		},
		DeadLetters: deadLetters{h},
		OnOffline:   func(err error) { go h.goOffline(err) },
		Metrics:     h.metrics.Share,
		Logger:      h.logger,
	})
	h.tellOffline(h.queues.SetOffline)
	return nil
}

// shareStates connects the group coordinator of a home to the share partitions of all volumes.
type shareStates struct{ home *home }

// shareStates returns nil if the home offers no share groups.
func (h *home) shareStates() coordinator.ShareStates {
	if h.mode == modeLevel1 {
		return nil
	}
	return shareStates{h}
}

// Enabled implements coordinator.ShareStates.
func (s shareStates) Enabled() bool { return s.home.catalog.ShareGroupsEnabled() }

// Enable implements coordinator.ShareStates.
func (s shareStates) Enable(ctx context.Context) error { return s.enable(ctx, nil, s.Enabled) }

// enable requests the state topics from the controller, and waits until the home's own catalog satisfies done.
func (s shareStates) enable(ctx context.Context, topics [][16]byte, done func() bool) error {
	if done() {
		return nil
	}
	if _, err := shareEnableCall.do(ctx, s.home, 0, &topics); err != nil {
		return err
	}
	return s.home.awaitCatalog(ctx, done)
}

// topic returns a topic of the home's catalog, or catalog.ErrUnknownTopic if it was deleted. The caller may have found
// the topic in the front's catalog, which can be ahead.
func (s shareStates) topic(ctx context.Context, id [16]byte) (*catalog.Topic, error) {
	if s.home.mode == modeCluster {
		if err := s.home.awaitRevision(ctx, s.home.front.catalog.Revision()); err != nil {
			return nil, err
		}
	}
	if t, found := s.home.catalog.TopicByID(id); found {
		return t, nil
	}
	return nil, catalog.ErrUnknownTopic
}

// Apply implements coordinator.ShareStates.
//
// A change is sent only after the home's catalog has stored the state topic. Without that topic, the home's groups
// therefore have no state to delete, and a deletion succeeds even if the topic cannot be created.
func (s shareStates) Apply(ctx context.Context, c *share.Change) error {
	hasStates := func() bool {
		_, found := s.home.catalog.StateTopic(c.Topic)
		return found
	}
	isDeleted := func() bool {
		_, found := s.home.catalog.TopicByID(c.Topic)
		return !found
	}
	t, err := s.topic(ctx, c.Topic)
	if errors.Is(err, catalog.ErrUnknownTopic) {
		return nil // The states were deleted with the topic.
	}
	if c.Delete && !hasStates() {
		return nil
	}
	if err == nil {
		err = s.enable(ctx, [][16]byte{c.Topic}, func() bool { return hasStates() || isDeleted() })
	}
	if err != nil {
		return err
	}
	indexes := make([]int32, len(c.Partitions))
	for i, p := range c.Partitions {
		indexes[i] = p.Partition
		if c.Delete && int(p.Partition) >= t.PartitionCount() {
			indexes = indexes[:i] // A restored catalog lacks this partition and the higher ones, and so their states.
			break
		}
	}
	errs := make([]error, len(indexes))
	s.eachChunk(t, indexes, errs, func(number uint64, chunk []int) error {
		part := *c
		part.Partitions = pick(c.Partitions, chunk)
		_, err := shareApplyCall.do(ctx, s.home, number, &part)
		return err
	})
	if isDeleted() { // The states are deleted with the topic, so a failure no longer matters.
		return nil
	}
	return cmp.Or(errs...)
}

// Summaries implements coordinator.ShareStates.
func (s shareStates) Summaries(
	ctx context.Context, group string, topic [16]byte, partitions []int32,
) ([]share.Summary, []error) {
	summaries := make([]share.Summary, len(partitions))
	errs := make([]error, len(partitions))
	t, err := s.topic(ctx, topic)
	if err != nil {
		return summaries, slices.Repeat([]error{err}, len(partitions))
	}
	s.eachChunk(t, partitions, errs, func(number uint64, chunk []int) error {
		req := &summariesRequest{Group: []byte(group), Topic: topic, Partitions: pick(partitions, chunk)}
		results, err := shareSummariesCall.do(ctx, s.home, number, req)
		if err != nil {
			return err
		}
		if len(*results) != len(chunk) {
			return fmt.Errorf("received %d summaries for %d partitions", len(*results), len(chunk))
		}
		for i, r := range *results {
			summaries[chunk[i]] = r.Summary
			if r.Failure != "" {
				errs[chunk[i]] = summaryError(r.Failure)
			}
		}
		return nil
	})
	return summaries, errs
}

// summaryError restores the error of a summaryResult. Brokers of all versions send only its text.
func summaryError(text string) error {
	if strings.Contains(text, share.ErrCorrupt.Error()) {
		return catalog.Refuse(share.ErrCorrupt, "%s", text)
	}
	return errors.New(text)
}

// DeadLetterTopic implements coordinator.ShareStates.
func (s shareStates) DeadLetterTopic(group string) (name string, problem error) {
	name = s.home.catalog.GroupOverrides(group)[catalog.DeadLetterTopicKey]
	if name == "" {
		return "", nil
	}
	t, problem := s.home.catalog.DeadLetterTopic(name)
	if problem == nil && t != nil && t.Import.ReadOnly {
		problem = catalog.ReadOnlyError(name)
	}
	return name, problem
}

// eachChunk calls do for chunks of a topic's partitions, with the volumes in parallel. A chunk lists positions in
// indexes, and number is the internal number of its first partition. A volume's first error is stored in errs for that
// chunk and for its remaining ones.
func (s shareStates) eachChunk(
	t *catalog.Topic, indexes []int32, errs []error, do func(number uint64, chunk []int) error,
) {
	byVolume := map[uint32][]int{}
	for at, index := range indexes {
		if index < 0 || int(index) >= t.PartitionCount() {
			errs[at] = catalog.ErrUnknownTopic
			continue
		}
		volume := s.home.volumeOf(t.Number(index))
		byVolume[volume] = append(byVolume[volume], at)
	}
	// Each position belongs to one volume, so the goroutines write to different elements of errs.
	var calls sync.WaitGroup
	for _, positions := range byVolume {
		calls.Go(func() {
			var err error
			for chunk := range slices.Chunk(positions, shareCallPartitionsMax) {
				if err == nil {
					err = do(t.Number(indexes[chunk[0]]), chunk)
				}
				for _, at := range chunk {
					errs[at] = cmp.Or(err, errs[at]) // do may have stored the error of a single partition
				}
			}
		})
	}
	calls.Wait()
}

// pick returns the elements at the given positions.
func pick[T any](all []T, positions []int) []T {
	picked := make([]T, len(positions))
	for i, at := range positions {
		picked[i] = all[at]
	}
	return picked
}

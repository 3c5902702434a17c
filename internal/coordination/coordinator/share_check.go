package coordinator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/fanout"
	"ottla/internal/base/timing"
	"ottla/internal/coordination/group"
	"ottla/internal/coordination/share"
	"ottla/internal/storage/catalog"
)

// A reset or a deletion of a share group cannot be withdrawn once it is recorded. If it then had to wait, it would keep
// the members out, and would later skip the records that were written in that time. So the coordinator first verifies
// that the partitions can take the change now, and otherwise rejects the request without a record.

const (
	// lettersWaitMax is how long a request waits for dead letters to be written. It covers one retry of a failed write.
	lettersWaitMax = 3 * time.Second
	// lettersPause is the time between two readings of the partitions during that wait.
	lettersPause = 100 * time.Millisecond
	// checkedGroupsMax limits the groups of a request that are read concurrently, and checkedTopicsMax their topics.
	checkedGroupsMax = 16
	checkedTopicsMax = 8
)

var errMembersChanged = catalog.Refuse(kerr.CoordinatorLoadInProgress,
	"The members of the group have just changed. Try again.")

// membership changes whenever a member joins or leaves a share group.
type membership struct {
	epoch int32
	empty bool
}

func membershipOf(g *group.Group) membership {
	return membership{g.ShareEpoch(), g.MembersCount() == 0}
}

// verify returns an error if the group has had a member since m was taken, because that may have left dead letters. A
// group that has members passes, because it rejects the change itself. So does one that was deleted with its states.
func (m membership) verify(g *group.Group) error {
	now := membershipOf(g)
	emptiedSince := now.empty && now != m
	if emptiedSince && g.Exists() {
		return errMembersChanged
	}
	return nil
}

// partitionFilter selects the partitions that a change affects.
type partitionFilter func(topic [16]byte, partition int32) bool

func allPartitions([16]byte, int32) bool { return true }

func partitionsOf(starts map[[16]byte][]share.Start) partitionFilter {
	type key struct {
		topic     [16]byte
		partition int32
	}
	listed := map[key]bool{}
	for topic, partitions := range starts {
		for _, p := range partitions {
			listed[key{topic, p.Partition}] = true
		}
	}
	return func(topic [16]byte, partition int32) bool { return listed[key{topic, partition}] }
}

// checkShareChange returns an error, which wraps a *kerr.Error, if a change of the selected partitions would have to
// wait. The step that records the change must verify the result.
//
// Partitions with a pending change are skipped. So the retry of a request whose outcome is unknown is not rejected.
func (c *Coordinator) checkShareChange(ctx context.Context, id string, selected partitionFilter) (membership, error) {
	seen := membership{empty: true}
	invalidID := id == "" || len(id) > groupIDBytesMax
	if c.o.Shares == nil || invalidID {
		return seen, nil // There are no share partitions to check.
	}
	var starts map[[16]byte][]group.ShareStart
	code := c.look(id, func(g *group.Group) {
		seen = membershipOf(g)
		if seen.empty {
			starts = g.ShareStarts(func([16]byte) bool { return true })
		}
	})
	if code != 0 {
		return seen, kerr.ErrorForCode(code)
	}
	partitions := map[[16]byte][]int32{}
	for topic, list := range starts {
		for _, start := range list {
			// The group has the offset only while a change is pending, or if the offset was copied.
			hasOffset := start.Offset != group.StartUnknown
			if !hasOffset && selected(topic, start.Partition) {
				partitions[topic] = append(partitions[topic], start.Partition)
			}
		}
	}
	if len(partitions) == 0 {
		return seen, nil
	}
	return seen, c.awaitLetters(ctx, id, partitions)
}

// checkDeletions calls checkShareChange for groups of any type, within one time limit.
func (c *Coordinator) checkDeletions(ctx context.Context, ids []string) ([]membership, []error) {
	ctx, cancel := context.WithTimeout(ctx, shareChangeWaitMax)
	defer cancel()
	checked := make([]membership, len(ids))
	errs := fanout.All(len(ids), checkedGroupsMax, func(i int) (err error) {
		checked[i], err = c.checkShareChange(ctx, ids[i], allPartitions)
		return err
	})
	return checked, errs
}

// awaitLetters returns nil when the partitions are available, and none of their records waits for its dead letter.
func (c *Coordinator) awaitLetters(ctx context.Context, id string, partitions map[[16]byte][]int32) error {
	ctx, cancel := context.WithTimeout(ctx, shareChangeWaitMax)
	defer cancel()
	var refusal error
	for started := time.Now(); ; {
		waiting, locked, err := c.countUnfinished(ctx, id, partitions)
		switch {
		case err != nil && refusal != nil:
			// An earlier reading found waiting records, which is the more useful reason to report.
			return refusal
		case err != nil:
			c.warn("rejected a reset or deletion of a share group, because a partition is unavailable", "group", id, "error", err)
			return catalog.Refuse(kerr.CoordinatorLoadInProgress,
				"A partition of the share group is unavailable. Try again later.")
		}
		topic, problem := c.o.Shares.DeadLetterTopic(id)
		if problem != nil && waiting+locked > 0 { // A record whose lock expires can need a dead letter too.
			return catalog.Refuse(kerr.PolicyViolation, "The dead-letter topic '%s' cannot be written: %v. The group has %d waiting and %d locked records, so nothing was changed. Correct the topic, and try again.", topic, problem, waiting, locked)
		}
		if waiting == 0 {
			return nil
		}
		refusal = catalog.Refuse(kerr.PolicyViolation, "The dead-letter topic '%s' has not taken %d waiting records of the group yet, so nothing was changed. Try again when they are written; the broker logs why a write fails.", topic, waiting)
		if time.Since(started) >= lettersWaitMax {
			return refusal
		}
		if !timing.Sleep(ctx, lettersPause) {
			return refusal
		}
	}
}

// countUnfinished counts the records that wait for their dead letters, and those that are locked.
func (c *Coordinator) countUnfinished(
	ctx context.Context, id string, partitions map[[16]byte][]int32,
) (waiting, locked int, err error) {
	topics := slices.Collect(maps.Keys(partitions))
	counts := make([]struct{ waiting, locked int }, len(topics))
	err = fanout.UntilError(len(topics), checkedTopicsMax, func(i int) error {
		topic := topics[i]
		indexes := partitions[topic]
		summaries, errs := c.o.Shares.Summaries(ctx, id, topic, indexes)
		for at, err := range errs {
			if errors.Is(err, share.ErrCorrupt) || errors.Is(err, catalog.ErrUnknownTopic) {
				continue // Neither delays a change.
			}
			if err != nil {
				return fmt.Errorf("partition %d of the topic with id %x: %w", indexes[at], topic, err)
			}
			if letters := summaries[at].Letters; letters != nil {
				counts[i].waiting += *letters
			}
			counts[i].locked += summaries[at].Locked
		}
		return nil
	})
	for _, n := range counts {
		waiting += n.waiting
		locked += n.locked
	}
	return waiting, locked, err
}

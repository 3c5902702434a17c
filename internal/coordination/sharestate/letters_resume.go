package sharestate

import (
	"context"
	"errors"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/coordination/share"
)

const (
	// resumeRetry is the pause before ResumeLetters returns to the partitions that it has failed to load.
	resumeRetry = 10 * time.Second
	// resumeLoadWaitMax is how long one attempt waits for a partition of a state topic to load. After that, it logs a
	// warning, and the load continues in the background.
	resumeLoadWaitMax = letterWarnAfter
	// resumeScanMax is the number of states that are read from the cold store at a time.
	resumeScanMax = 1024
)

// ResumeLetters loads the share partitions of the topics whose stored states have records that wait for dead letters.
// Otherwise those letters would not be written until a member opens the partition, which might never happen. It returns
// when each has been loaded once, or when ctx is cancelled.
func (m *Manager) ResumeLetters(ctx context.Context, topics [][16]byte) {
	for {
		var failed [][16]byte
		for _, topic := range topics {
			complete := m.resumeTopic(ctx, topic)
			if !complete {
				failed = append(failed, topic)
			}
		}
		if len(failed) == 0 {
			return
		}
		if !timing.Sleep(ctx, resumeRetry) {
			return
		}
		topics = failed
	}
}

// resumeTopic calls resumePartition for the partitions of a topic. It returns false if one of them needs a retry.
func (m *Manager) resumeTopic(ctx context.Context, topic [16]byte) (complete bool) {
	_, stateLogs := m.opts.Partitions(topic)
	complete = true
	for i, log := range stateLogs {
		onOtherVolume := log == nil
		if onOtherVolume || ctx.Err() != nil {
			continue
		}
		err := m.resumePartition(ctx, topic, int32(i), log.Num())
		stopping := ctx.Err() != nil || m.ctx.Err() != nil
		if err == nil || errors.Is(err, ErrGone) || stopping {
			continue
		}
		complete = false
		m.opts.Logger.Warn("failed to search a partition for records that wait for dead letters; will retry", "partition", log.Dir(), "error", err)
	}
	return complete
}

// resumePartition loads the queues of one partition that have records that wait for dead letters. num is the internal
// number of the state topic's partition.
func (m *Manager) resumePartition(ctx context.Context, topic [16]byte, index int32, num uint64) error {
	loading, cancel := context.WithTimeout(ctx, resumeLoadWaitMax)
	defer cancel()
	// The cold store has the current states only after the shard has loaded.
	if _, _, err := m.enter(loading, topic, index); err != nil {
		return err
	}
	var from []byte
	for more := true; more; {
		var groups []string
		var err error
		groups, from, more, err = m.groupsWithLetters(num, from)
		if err != nil {
			return err
		}
		for _, group := range groups {
			if err := m.resumeQueue(ctx, group, topic, index); err != nil {
				return err
			}
		}
	}
	return nil
}

// groupsWithLetters reads one chunk of a partition's stored states, and returns the groups that have waiting records.
// from is nil, or the next of the previous chunk.
func (m *Manager) groupsWithLetters(num uint64, from []byte) (groups []string, next []byte, more bool, err error) {
	statePrefix := coldKey(nil) // The key of a state is this prefix and the group's id.
	collect := func(key, value []byte) (seek []byte, err error) {
		if share.HasLetters(value) {
			groups = append(groups, string(key[len(statePrefix):]))
		}
		return nil, nil
	}
	next, more, err = m.opts.Store.ScanBytes(num, statePrefix, from, resumeScanMax, collect)
	return groups, next, more, err
}

// resumeQueue loads a group's queue, as soon as the backlog of dead letters has space for it.
func (m *Manager) resumeQueue(ctx context.Context, group string, topic [16]byte, index int32) error {
	if !m.awaitLanes(ctx) {
		return ErrUnavailable
	}
	q, err := m.OpenBriefly(ctx, group, topic, index)
	if errors.Is(err, share.ErrCorrupt) {
		return nil // The load has logged the corrupt state. Only a reset repairs it, so a retry would not help.
	}
	if err != nil {
		return err
	}
	q.Close() // The queue remains in memory until an attempt has been made to write its dead letters.
	return nil
}

package sharestate

import (
	"context"
	"errors"
	"fmt"

	"ottla/internal/coordination/share"
	"ottla/internal/coordination/statelog"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/partition"
)

// loadsMax is the number of a state topic's partitions that load at the same time. After a takeover, each of them may
// wait for the object store.
const loadsMax = 16

// spaceState starts the keys of the cold store. The group's id follows.
const spaceState = 's'

// shard is a partition of a state topic, with those of its share partitions that are in memory.
type shard struct {
	statelog.Shard
	topic    [16]byte
	queues   map[string]*Queue // by group; nil after closeShardLocked
	unloaded unloadedLetters
}

func (m *Manager) closeShardLocked(s *shard) {
	for _, q := range s.queues {
		q.removeLocked()
	}
	m.countUnloadedLocked(s, -s.unloaded.records)
	s.queues = nil
	s.unloaded = unloadedLetters{}
}

func at(list []*partition.Partition, index int32) *partition.Partition {
	if index < 0 || int(index) >= len(list) {
		return nil
	}
	return list[index]
}

// enter waits until a partition and its shard are loaded, and returns them.
func (m *Manager) enter(ctx context.Context, topic [16]byte, index int32) (*shard, *partition.Partition, error) {
	h, p, err := m.host(topic, index)
	if err != nil {
		return nil, nil, err
	}
	s, found := h.At(index)
	if !found {
		return nil, nil, ErrGone
	}
	switch _, err := h.Enter(ctx, s); {
	case errors.Is(err, statelog.ErrGone):
		return nil, nil, ErrGone
	case err != nil:
		return nil, nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return s, p, p.Load(ctx)
}

// host returns the host of a topic's state topic, and a partition of the topic.
func (m *Manager) host(topic [16]byte, index int32) (*statelog.Host[*shard], *partition.Partition, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	data, state := m.opts.Partitions(topic) // Under the lock, so that no host is added after TopicDeleted.
	switch {
	case m.ctx.Err() != nil:
		return nil, nil, ErrUnavailable
	case at(data, index) == nil:
		return nil, nil, ErrGone
	case at(state, index) == nil:
		return nil, nil, ErrUninitialized
	case m.topics[topic] == nil:
		m.topics[topic] = m.newHost(topic)
	}
	return m.topics[topic], data[index], nil
}

// newHost returns a host, and starts to load all its shards, because a group reads all partitions of a topic.
func (m *Manager) newHost(topic [16]byte) (h *statelog.Host[*shard]) {
	logs := func() []*partition.Partition {
		_, state := m.opts.Partitions(topic)
		return state
	}
	h = statelog.NewHost(statelog.HostOptions[*shard]{
		Topic: statelog.Topic{
			Store:      m.opts.Store,
			Partitions: func() int32 { return int32(len(logs())) },
			Local:      func(index int32) bool { return at(logs(), index) != nil },
			Partition: func(index int32) (*partition.Partition, error) {
				if p := at(logs(), index); p != nil {
					return p, nil
				}
				return nil, ErrGone
			},
		},
		What:       "share partitions",
		LoadsMax:   loadsMax,
		LoadErrors: m.opts.Metrics.LoadErrors,
		Logger:     m.opts.Logger,
		New:        func() *shard { return &shard{topic: topic, queues: map[string]*Queue{}} },
		Lost:       m.closeShardLocked,
		Load: func(ctx context.Context, s *shard, p *partition.Partition) (func(), error) {
			if err := m.replay(ctx, h, p); err != nil {
				return nil, err
			}
			waiting, err := m.storedLetters(p.Num())
			// The host calls this with the shard's lock held, and only if the load has succeeded.
			return func() { m.countUnloadedLocked(s, waiting) }, err
		},
	})
	m.running.Go(func() { h.EnterAll(m.ctx) })
	return h
}

func (m *Manager) replay(ctx context.Context, h *statelog.Host[*shard], p *partition.Partition) error {
	b := m.opts.Store.NewBatch()
	defer b.Close()
	fold := func(records batch.Batch) error {
		return records.Records(func(r batch.Record) error {
			put(b, p.Num(), r.Key, r.Value)
			return nil
		})
	}
	// A state that only the cold store still has is better than none, so nothing is forgotten.
	return h.Replay(ctx, p, b, fold, func(int64) error { return nil })
}

func coldKey(group []byte) []byte { return append([]byte{spaceState}, group...) }

func put(b *coldstate.Batch, num uint64, group, value []byte) {
	if value == nil {
		b.DeleteBytes(num, coldKey(group))
	} else {
		b.PutBytes(num, coldKey(group), value)
	}
}

// readLocked returns a group's state from the cold store, or nil if it has none. p must be loaded. The caller
// must keep the state in a queue.
func (m *Manager) readLocked(s *shard, p *partition.Partition, group string) (*share.State, error) {
	value, found, err := m.opts.Store.GetBytes(s.P.Num(), coldKey([]byte(group)), nil)
	if err != nil || !found {
		return nil, err
	}
	state, err := share.Decode(value)
	if err != nil {
		return nil, err
	}
	_, end, err := p.EpochEnd(m.ctx, state.LeaderEpoch)
	if err != nil {
		return nil, err
	}
	m.countUnloadedLocked(s, -state.Waiting())
	if end >= 0 {
		state.Truncate(end)
	}
	return state, nil
}

// EntryText describes an entry of the cold store. ok is false if it is not the state of a share partition.
func EntryText(key, value []byte) (text string, ok bool) {
	state, err := share.Decode(value)
	if len(key) == 0 || key[0] != spaceState || err != nil {
		return "", false
	}
	return fmt.Sprintf("share group %q %v", key[1:], state), true
}

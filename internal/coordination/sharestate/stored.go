package sharestate

import (
	"context"
	"errors"

	"ottla/internal/coordination/share"
)

// This file reads states from the cold store, without loading them as queues. They have every acknowledgement that was
// confirmed, but no locks.

// storedChunk is the number of states that are read while an iterator is open.
const storedChunk = 500

// Stored returns the state of a group on a partition, or nil if it has none.
func (m *Manager) Stored(ctx context.Context, group string, topic [16]byte, index int32) (*share.State, error) {
	num, err := m.storedIn(ctx, topic, index)
	if errors.Is(err, ErrUninitialized) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	value, found, err := m.opts.Store.GetBytes(num, coldKey([]byte(group)), nil)
	if err != nil || !found {
		return nil, err
	}
	return share.Decode(value)
}

// EachStored calls visit for the readable states of all groups on a partition. group is valid during the call.
func (m *Manager) EachStored(
	ctx context.Context, topic [16]byte, index int32, visit func(group []byte, s *share.State),
) error {
	num, err := m.storedIn(ctx, topic, index)
	if errors.Is(err, ErrUninitialized) {
		return nil
	}
	each := func(key, value []byte) ([]byte, error) {
		if state, err := share.Decode(value); err == nil {
			visit(key[1:], state)
		}
		return nil, nil
	}
	var from []byte
	for more := true; more && err == nil; {
		from, more, err = m.opts.Store.ScanBytes(num, []byte{spaceState}, from, storedChunk, each)
	}
	return err
}

// storedIn waits until the cold store has the states of a partition, and returns their number in it.
func (m *Manager) storedIn(ctx context.Context, topic [16]byte, index int32) (num uint64, err error) {
	h, _, err := m.host(topic, index)
	if err != nil {
		return 0, err
	}
	s, found := h.At(index)
	if !found {
		return 0, ErrGone
	}
	p, err := h.Enter(ctx, s)
	if err != nil {
		return 0, err
	}
	return p.Num(), nil
}

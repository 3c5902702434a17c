package transactor

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/coordination/txn"
	"ottla/internal/storage/partition"
)

// Describe returns the last durable state of a transactional id, without acquiring the per-id lock.
func (c *Coordinator) Describe(ctx context.Context, id string) (*txn.Txn, error) {
	if id == "" {
		return nil, kerr.InvalidRequest
	}
	s, p, err := c.shard(ctx, id)
	if err != nil {
		return nil, err
	}
	t, err := c.current(s, p, id)
	switch {
	case err != nil:
		return nil, kerr.CoordinatorNotAvailable
	case t == nil:
		return nil, kerr.TransactionalIDNotFound
	}
	return t, nil
}

// current returns the last durable state of a transactional id, or nil if there is none.
func (c *Coordinator) current(s *shard, p *partition.Partition, id string) (*txn.Txn, error) {
	// Check the pending records first. In the opposite order, a record that is applied between the two reads would be
	// missed.
	if t, found := s.recent(id); found {
		return t, nil
	}
	return c.read(p, id)
}

// recent returns the last state that is durable and not in the cold store yet, if there is one.
func (s *shard) recent(id string) (t *txn.Txn, found bool) {
	s.Lock()
	defer s.Unlock()
	l := s.live[id]
	if l == nil {
		return nil, false
	}
	for _, p := range slices.Backward(l.pending) {
		select {
		case <-p.Ticket.Done():
			if p.Ticket.Err() == nil && p.P == s.P {
				return p.state, true
			}
		default:
		}
	}
	return nil, false
}

// ErrInProgress is returned by WhileIdle if a transaction has not completed.
var ErrInProgress = errors.New("transactions are in progress")

// WhileIdle calls do if all transactions have completed on all their partitions, and blocks new ones until do returns.
// Otherwise it returns ErrInProgress. It protects the deletion of __transaction_state, which would leave unfinished
// transactions open forever.
func (c *Coordinator) WhileIdle(ctx context.Context, do func()) error {
	if !c.activity.TryLock() {
		return ErrInProgress
	}
	defer c.activity.Unlock()
	err := c.List(ctx, func(_ string, t *txn.Txn) error {
		if t.State == txn.Ongoing || t.Decided() {
			return ErrInProgress
		}
		return nil
	})
	if errors.Is(err, kerr.CoordinatorLoadInProgress) && ctx.Err() == nil {
		err = nil // a partition failed to load; allow the deletion, which is how to recover from corruption
	}
	if err == nil {
		do()
	}
	return err
}

// List calls fn for each transactional id. It stops at the first error and returns it.
func (c *Coordinator) List(ctx context.Context, fn func(id string, t *txn.Txn) error) error {
	visit := func(id string, t *txn.Txn) error {
		if err := ctx.Err(); err != nil || t == nil { // t is nil if the id has expired
			return err
		}
		return fn(id, t)
	}
	for _, s := range c.host.All() {
		p, err := c.enter(ctx, s)
		if err != nil {
			return err
		}
		pending := s.pendingIDs()
		err = c.each(p, func(id string, t *txn.Txn) error {
			if _, later := pending[id]; later {
				return nil
			}
			return visit(id, t)
		})
		if err != nil {
			return err
		}
		for id := range pending {
			t, err := c.current(s, p, id)
			if err == nil {
				err = visit(id, t)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// pendingIDs returns the ids with records that are not yet applied. For these ids, the cold store may be out of date.
func (s *shard) pendingIDs() map[string]struct{} {
	s.Lock()
	defer s.Unlock()
	ids := map[string]struct{}{}
	for id, l := range s.live {
		if slices.ContainsFunc(l.pending, func(r *pending) bool { return r.P == s.P }) {
			ids[id] = struct{}{}
		}
	}
	return ids
}

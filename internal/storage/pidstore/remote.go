package pidstore

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"ottla/internal/storage/producer"
)

// ErrNoIssuer is returned if a batch cannot be checked because the issuer of producer ids did not respond. The caller
// must not pass on the producer's later batches either, because the first one that is accepted sets the sequence.
var ErrNoIssuer = errors.New("the issuer of producer ids is not available")

// idBounds is what a Store needs to know about the ids of its cluster. See IDs for the methods.
type idBounds interface {
	First() int64
	Limit() int64
	Issued() int64
	Raise(pid int64) error
}

// Issuer is the owner of another volume, which issues the producer ids of the whole cluster.
type Issuer interface {
	// First and Limit are like those of IDs. Limit may lag, but never decreases. They must not block.
	First() int64
	Limit() int64
	// RecentlyIssued is like that of Store.
	RecentlyIssued(ctx context.Context, pid, createdPID int64) (bool, error)
}

// remoteIDs implements idBounds for a Store that issues no ids. It only tracks the highest id in use.
type remoteIDs struct {
	Issuer
	highest atomic.Int64
}

func (r *remoteIDs) Issued() int64 { return r.highest.Load() + 1 }

func (r *remoteIDs) Raise(pid int64) error {
	if pid < r.Limit()+raiseSpanCount {
		raise(&r.highest, pid)
	}
	return nil
}

// HighestID returns the highest id in use that the Issuer might still issue. The caller should pass it to IDs.Raise
// there.
func (s *Store) HighestID() int64 { return s.ids.Issued() - 1 }

// RecentlyIssued is IDs.RecentlyIssued with this store's age and expiration. The store must have Options.IDs.
func (s *Store) RecentlyIssued(pid, createdPID int64) bool {
	return s.o.IDs.RecentlyIssued(pid, createdPID, s.Age(), s.expirationSeconds)
}

// AskIssuer prepares Check in a store with Options.Issuer. It calls the issuer only if an unknown producer does not
// start at sequence 0: either an earlier batch is missing, or the producer's entry was forgotten. Call it after Lookup,
// outside the partition's lock.
func (p *Partition) AskIssuer(ctx context.Context, pin *Pin, in producer.Incoming) (err error) {
	if p.s.o.Issuer == nil || in.BaseSequence <= 0 || in.FromZero {
		return nil
	}
	n := p.s.slab.node(pin.node)
	sh := p.s.shard(n.hash)
	sh.mu.Lock()
	unknown := n.state == absent
	sh.mu.Unlock()
	if !unknown || n.pid < p.createdPID {
		return nil
	}
	if pin.recent, err = p.s.o.Issuer.RecentlyIssued(ctx, n.pid, p.createdPID); err != nil {
		return fmt.Errorf("%w: %w", ErrNoIssuer, err)
	}
	return nil
}

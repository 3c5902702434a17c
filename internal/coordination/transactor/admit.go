package transactor

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/backoff"
	"ottla/internal/base/timing"
	"ottla/internal/coordination/txn"
	"ottla/internal/storage/partition"
)

// This file has both sides of the call that admits a first batch to a partition outside the coordinator's volume.

// Admission is a coordinator's verdict on a transaction's first batch on one partition.
type Admission struct {
	Since partition.Point // for partition.AppendOptions
	Err   error
}

// Admit asks the coordinator of id, in any volume, whether a producer may append to up to CallPartitionsMax partitions
// of this broker. If add is set, they join the transaction. The results are in the order of the partitions. Admit
// retries until ctx is done, and then returns COORDINATOR_LOAD_IN_PROGRESS.
func (c *Coordinator) Admit(
	ctx context.Context, id string, who txn.Producer, add bool, partitions []*partition.Partition,
) ([]Admission, error) {
	if id == "" {
		return nil, kerr.InvalidRequest
	}
	pauses := backoff.Doubling(callRetryMin, callRetryMax)
	for ctx.Err() == nil {
		out := make([]Admission, len(partitions))
		req := &BeginRequest{ID: []byte(id), Producer: who, Add: add}
		var asked []*Admission
		for i, p := range partitions {
			// Note the end before the call. The marker of any transaction that the coordinator finds open comes later.
			if out[i].Since, out[i].Err = p.EndPoint(ctx); out[i].Err == nil {
				req.Places = append(req.Places, Place{p.Topic(), p.Index(), p.Num()})
				asked = append(asked, &out[i])
			}
		}
		if len(asked) == 0 {
			return out, nil
		}
		if resp, err := c.callBegin(ctx, req); err == nil && len(resp.Codes) == len(asked) {
			for i, code := range resp.Codes {
				asked[i].Err = kerr.ErrorForCode(code)
			}
			return out, nil
		}
		timing.Sleep(ctx, pauses.Next())
	}
	return nil, kerr.CoordinatorLoadInProgress
}

func (c *Coordinator) callBegin(ctx context.Context, req *BeginRequest) (_ *BeginResponse, err error) {
	shards := c.opts.Partitions()
	if shards == 0 {
		return nil, kerr.CoordinatorNotAvailable
	}
	index := partition.ForName(string(req.ID), shards)
	req.Shard, _, err = c.opts.Peers.Locate(txn.Partition{Topic: Topic, Index: index})
	if err != nil {
		return nil, err
	}
	address, err := c.opts.Peers.Owner(req.Shard)
	if err != nil {
		return nil, err
	}
	return c.opts.Peers.Begin(ctx, address, req)
}

// Begin handles a BeginRequest.
func (s Service) Begin(ctx context.Context, req *BeginRequest) (*BeginResponse, error) {
	resp := &BeginResponse{}
	return resp, s.With(ctx, req.Shard, func(ctx context.Context, c *Coordinator) error {
		if c.HasPeers() && c.hasStored(req.Places) {
			resp.Codes = c.serveBegin(ctx, req)
		}
		return nil
	})
}

// hasStored reports whether this volume's catalog has exactly these partitions. Transaction records hold only names, so
// with an older catalog the marker would be skipped, or go to an earlier topic of the same name. Comparing catalog
// revisions instead would make transactions wait for unrelated changes.
func (c *Coordinator) hasStored(places []Place) bool {
	for _, p := range places {
		if number, _, err := c.opts.Peers.Locate(p.partition()); err != nil || number != p.Number {
			return false
		}
	}
	return true
}

// serveBegin returns BeginResponse.Codes.
func (c *Coordinator) serveBegin(ctx context.Context, req *BeginRequest) []int16 {
	waiting, cancel := context.WithTimeout(ctx, serveWaitMax)
	defer cancel()
	l, err := c.acquire(waiting, string(req.ID))
	if err != nil {
		return nil
	}
	codes, recorded := l.admit(req)
	last := l.last
	l.release() // before the commit, so that the calls of several brokers can share it
	if codes == nil || !c.isCurrent(ctx, recorded) || awaitDurable(waiting, last) != nil {
		return nil
	}
	return codes
}

// isCurrent reports whether a verdict comes from the volume's owner. A former owner could admit a batch to a
// transaction that has ended, or fence a valid producer. If the verdict has a new record, its commit is the proof.
func (c *Coordinator) isCurrent(ctx context.Context, recorded bool) bool {
	return recorded || c.checkOwnership(ctx) == nil
}

// admit adds or verifies the partitions of a request. codes is nil after a temporary failure.
func (l *live) admit(req *BeginRequest) (codes []int16, recorded bool) {
	partitions := make([]txn.Partition, len(req.Places))
	for i, p := range req.Places {
		partitions[i] = p.partition()
	}
	var err error
	switch {
	case req.Add && l.coordinator.opts.Level() == 0:
		err = kerr.UnsupportedVersion
	case req.Add:
		recorded, err = l.add(req.Producer, txn.VersionBumps, partitions, l.coordinator.gatherWait())
	}
	codes = make([]int16, len(partitions))
	for i, p := range partitions {
		if !req.Add {
			err = l.state.Verify(req.Producer, p)
		}
		// One temporary failure fails the whole call, which Admit then repeats.
		if final, is := errors.AsType[*kerr.Error](err); is && !IsTemporary(err) {
			codes[i] = final.Code
		} else if err != nil {
			return nil, false
		}
	}
	return codes, recorded
}

// IsTemporary reports whether err means that a coordinator is busy, unavailable or elsewhere.
func IsTemporary(err error) bool {
	return errors.Is(err, kerr.ConcurrentTransactions) || errors.Is(err, kerr.CoordinatorLoadInProgress) ||
		errors.Is(err, kerr.CoordinatorNotAvailable) || errors.Is(err, kerr.NotCoordinator)
}

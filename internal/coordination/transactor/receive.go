package transactor

import (
	"context"
	"errors"

	"ottla/internal/storage/partition"
	"ottla/internal/storage/seglog"
)

// This file handles the calls of deliver.go on the broker that serves the partitions.

var errNotInVolume = errors.New("the volume does not have the partition")

// withPartition calls use with a partition of this broker. It records any error in out.
func (s Service) withPartition(
	ctx context.Context, at Place, out *Progress, use func(context.Context, *Coordinator, *partition.Partition) error,
) {
	err := s.With(ctx, at.Number, func(ctx context.Context, c *Coordinator) error {
		p := c.opts.Target(at.partition())
		if p == nil || p.Num() != at.Number {
			return errNotInVolume
		}
		return use(ctx, c, p)
	})
	if err != nil {
		out.Failure = err.Error()
	}
}

// Look handles a LookRequest. It needs no ownership check, because an outdated result only gets the marker rejected.
func (s Service) Look(ctx context.Context, req *LookRequest) (*Progress, error) {
	ctx, cancel := context.WithTimeout(ctx, serveWaitMax)
	defer cancel()
	out := &Progress{Committed: points{}}
	for _, at := range req.Places {
		s.withPartition(ctx, at, out, func(ctx context.Context, _ *Coordinator, p *partition.Partition) error {
			committed, err := p.CommittedPoint(ctx)
			if err == nil {
				out.Committed[at.Number] = committed
			}
			return err
		})
	}
	return out, nil
}

// Mark handles a MarkRequest. It appends all markers before it waits, so that they share a commit in each volume.
func (s Service) Mark(ctx context.Context, req *MarkRequest) (*Progress, error) {
	ctx, cancel := context.WithTimeout(ctx, serveWaitMax)
	defer cancel()
	out := &Progress{Committed: points{}, Pending: points{}}
	tickets := map[uint64]seglog.Ticket{}
	m := timedMarker{req.Marker, req.DecidedMillis}
	for _, t := range req.Targets {
		s.withPartition(ctx, t.Place, out, func(ctx context.Context, c *Coordinator, p *partition.Partition) error {
			ticket, appended, err := c.markPartition(ctx, req.ID, t.partition(), req.Producer, m, &t.Since)
			if err != nil {
				return err
			}
			end, err := p.EndPoint(ctx)
			if err != nil {
				return err
			}
			// A skipped marker remains pending until a look finds the batch that superseded it committed.
			out.Pending[t.Number] = end
			if appended {
				tickets[t.Number] = ticket
			}
			return nil
		})
	}
	for _, ticket := range tickets {
		ticket.Hurry()
	}
	for number, ticket := range tickets {
		if awaitDurable(ctx, ticket) == nil {
			out.Committed[number] = out.Pending[number]
			delete(out.Pending, number)
		}
	}
	return out, nil
}

package connect

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
)

// Admin is the client for requests that package query does not have, such as those for ACLs, quotas and transactions.
type Admin struct {
	*kadm.Client
	Raw *kgo.Client
}

// Do runs fn with a client and a deadline. If fn fails in a takeover before it has printed or changed anything, or
// returns ErrRepeat, it runs again with a new client, which has no outdated metadata.
func (f *Client) Do(ctx context.Context, fn func(context.Context, Admin) error) error {
	f.awaitBrokerStart(ctx)
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	return f.Repeat(ctx, func() error { return f.attempt(ctx, fn) })
}

// attempt runs fn once, with a new client. It returns ErrRepeat if fn is to run again.
func (f *Client) attempt(ctx context.Context, fn func(context.Context, Admin) error) error {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	// Without the context, kgo would wait beyond the deadline for a new connection that does not respond.
	raw, err := f.Dial(kgo.WithContext(ctx))
	if err != nil {
		return err
	}
	defer raw.Close()
	stopTracking := f.reach.inflight.start(ctx, end, f.Env.Stderr, f.Timeout)
	defer stopTracking()
	admin := kadm.NewClient(raw)
	admin.SetTimeoutMillis(int32(tryTimeout(f.Timeout).Milliseconds()))
	// Running fn again is safe only if it has neither printed nor changed anything, or if it requests that itself.
	before := f.effects()
	err = fn(ctx, Admin{Client: admin, Raw: raw})
	if errors.Is(err, ErrRepeat) || (f.effects() == before && f.AwaitsTakeover(ctx, err)) {
		f.reach.forgetFailures()
		return ErrRepeat
	}
	if why := context.Cause(ctx); why != nil && err != nil && !errors.As(err, new(*kerr.Error)) {
		err = why // kgo's error would hide the cause
	}
	return f.reach.inflight.markUnknown(f.Explain(err))
}

// Query returns a client of package query that uses the same connections.
func (c Admin) Query() *query.Client { return query.On(c.Raw) }

// PartitionsOf returns one partition of each named topic, or all partitions if partition is negative. Without names, it
// covers all topics. That includes internal topics, because transactions also commit offsets.
func (c Admin) PartitionsOf(ctx context.Context, names []string, partition int32) ([]query.TopicPartition, error) {
	topics, err := c.Query().Topics(ctx, slices.Compact(slices.Sorted(slices.Values(names)))...)
	if err != nil {
		return nil, err
	}
	var out []query.TopicPartition
	for _, t := range topics {
		if t.Err != nil {
			return nil, TopicError(t.Name, t.Err)
		}
		for _, p := range t.Partitions {
			if partition < 0 || p.Index == partition {
				out = append(out, query.TopicPartition{Topic: t.Name, Partition: p.Index})
			}
		}
	}
	if len(out) == 0 && partition >= 0 {
		return nil, fmt.Errorf("topic %s has no partition %d", phrase.Typed(names[0]), partition)
	}
	return out, nil
}

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/timing"
	"ottla/test/cluster/sharecheck/history"
	"ottla/test/harness/faults"
)

// watch adds a group's offsets to the history until ctx is done. Requests fail during faults; if they keep failing, the
// group counts as stuck.
func (l *load) watch(ctx context.Context, group string) {
	for ; ctx.Err() == nil; timing.Sleep(ctx, watchInterval) {
		sent := l.now()
		req := kmsg.DescribeShareGroupOffsetsRequest{
			Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}},
		}
		resp, err := req.RequestWith(ctx, l.admin)
		if err != nil || len(resp.Groups) != 1 || resp.Groups[0].ErrorCode != 0 || len(resp.Groups[0].Topics) != 1 {
			continue
		}
		l.update(func(h *history.History) {
			for _, p := range resp.Groups[0].Topics[0].Partitions {
				if p.ErrorCode == 0 {
					h.Positions = append(h.Positions, history.Position{
						Span:      history.Span{Sent: sent, Done: l.now()},
						Group:     group,
						Partition: p.Partition,
						Start:     p.StartOffset,
						Lag:       p.Lag,
					})
				}
			}
		})
	}
}

// awaitPositions waits until reached holds for each group on each partition. It receives the first and the last
// position that were requested after the start of the wait.
func (l *load) awaitPositions(ctx context.Context, reached func(first, last history.Position) bool) error {
	var skip int
	l.update(func(h *history.History) { skip = len(h.Positions) })
	since := l.now()
	return faults.Retry(ctx, settleMax, func(context.Context) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, g := range groups {
			for partition := range int32(l.Partitions) {
				seen := slices.DeleteFunc(slices.Clone(l.history.Positions[skip:]), func(p history.Position) bool {
					return p.Sent < since || p.Group != g.Name || p.Partition != partition
				})
				if len(seen) == 0 || !reached(seen[0], seen[len(seen)-1]) {
					return fmt.Errorf("the group %s shows no progress on partition %d in %d responses; the last is %+v",
						g.Name, partition, len(seen), seen[max(len(seen)-1, 0):])
				}
			}
		}
		return nil
	})
}

// awaitProgress waits until every start offset has advanced.
func (l *load) awaitProgress(ctx context.Context) error {
	l.needLetters.Store(true)
	defer l.needLetters.Store(false)
	return l.awaitPositions(ctx, func(first, last history.Position) bool { return last.Start > first.Start })
}

// drain stops the producers, reads the log, waits until the groups have finished it, and reads the dead letters.
func (l *load) drain(ctx context.Context, producers *sync.WaitGroup) {
	timeout := time.AfterFunc(settleMax, func() {
		l.abort(errors.New("the producers have not finished, or the log cannot be read to its end"))
	})
	l.draining.Store(true)
	producers.Wait()
	if err := l.readLog(ctx); err != nil {
		l.abort(err)
	}
	timeout.Stop()
	// The check of the history reports a remaining lag.
	_ = l.awaitPositions(ctx, func(_, last history.Position) bool { return last.Lag == 0 })
	if err := l.readLetters(ctx); err != nil {
		l.abort(fmt.Errorf("failed to read the dead letters: %w", err))
	}
}

// readLog adds the log to the history, as ordinary consumers of both isolation levels receive it.
func (l *load) readLog(ctx context.Context) error {
	ends, err := kadm.NewClient(l.admin).ListEndOffsets(ctx, topic)
	if err := errors.Join(err, ends.Error()); err != nil {
		return err
	}
	committed := map[string]bool{}
	l.read(ctx, topic, ends[topic], kgo.ReadCommitted(), func(r *kgo.Record) { committed[string(r.Value)] = true })
	l.read(ctx, topic, ends[topic], kgo.ReadUncommitted(), func(r *kgo.Record) {
		l.update(func(h *history.History) {
			h.Log = append(h.Log, history.Record{
				Partition:   r.Partition,
				Offset:      r.Offset,
				Value:       string(r.Value),
				LeaderEpoch: r.LeaderEpoch,
				Committed:   committed[string(r.Value)],
			})
		})
	})
	return ctx.Err()
}

// read visits the records up to the end offsets, or until ctx is done.
func (l *load) read(
	ctx context.Context, name string, ends map[int32]kadm.ListedOffset, isolation kgo.IsolationLevel,
	visit func(*kgo.Record),
) {
	client := newClient(l.Brokers, kgo.ConsumeTopics(name), kgo.FetchIsolationLevel(isolation),
		kgo.KeepControlRecords(), kgo.FetchMaxWait(watchInterval))
	defer client.Close()
	left := maps.Clone(ends)
	maps.DeleteFunc(left, func(_ int32, end kadm.ListedOffset) bool { return end.Offset == 0 })
	for len(left) > 0 && ctx.Err() == nil {
		for _, r := range client.PollFetches(ctx).Records() {
			if !r.Attrs.IsControl() {
				visit(r)
			}
			if r.Offset+1 >= ends[r.Partition].Offset {
				delete(left, r.Partition)
			}
		}
	}
}

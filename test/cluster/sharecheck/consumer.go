package main

import (
	"bytes"
	"context"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
	"ottla/test/cluster/sharecheck/history"
)

// consume runs one member of a group after the other, until ctx is done.
func (l *load) consume(ctx context.Context, g history.Group, random *rand.Rand) {
	for ctx.Err() == nil {
		alive, vanish := context.WithCancel(ctx)
		options := []kgo.Opt{
			kgo.WithContext(alive), kgo.Dialer(l.dialTapped), kgo.ShareGroup(g.Name), kgo.ConsumeTopics(topic),
			kgo.ShareMaxRecords(4 << random.IntN(5)), kgo.FetchMaxWait(500 * time.Millisecond),
		}
		if random.IntN(3) == 0 {
			options = append(options, kgo.ShareMaxRecordsStrict())
		}
		client := newClient(l.Brokers, options...)
		for stays := true; stays && ctx.Err() == nil; {
			stays = l.process(ctx, client, g, random)
		}
		if random.IntN(2) == 0 {
			vanish() // The connections close, but the member neither releases its records nor leaves the group.
		}
		client.Close()
		vanish()
	}
}

// process polls once, and acknowledges the records in random order. It returns false if the member should stop, in the
// middle of these records.
func (l *load) process(ctx context.Context, client *kgo.Client, g history.Group, random *rand.Rand) bool {
	records := client.PollFetches(ctx).Records() // The tap records all errors and outcomes.
	random.Shuffle(len(records), func(i, k int) { records[i], records[k] = records[k], records[i] })
	half := len(records) / 2
	acknowledge(records[:half], random)
	switch n := random.IntN(100); {
	case len(records) == 0 || l.draining.Load():
	case n < 2:
		_ = client.FlushAcks(ctx)
		return false
	case n < 4: // The locks expire, and the acknowledgements come too late.
		timing.Sleep(ctx, g.Lock*3/2)
	case n < 6: // Only the renewals keep the locks.
		for range 3 {
			client.MarkAcks(kgo.AckRenew, records[half:]...)
			_ = client.FlushAcks(ctx)
			timing.Sleep(ctx, g.Lock*2/5)
		}
	case n < 20:
		timing.Sleep(ctx, g.Lock/10)
	}
	acknowledge(records[half:], random)
	if random.IntN(2) == 0 {
		_ = client.FlushAcks(ctx)
	}
	return true
}

func acknowledge(records []*kgo.Record, random *rand.Rand) {
	for _, r := range records {
		switch n := random.IntN(100); {
		case n < 8 || bytes.HasPrefix(r.Value, []byte(poison)):
			r.Ack(kgo.AckRelease)
		case n < 16:
			r.Ack(kgo.AckReject)
		default:
			r.Ack(kgo.AckAccept)
		}
	}
}

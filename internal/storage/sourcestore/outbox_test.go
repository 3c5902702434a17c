package sourcestore

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/protocol/sources"
)

// receive applies a batch as it would arrive from another broker.
func (b *bench) receive(_ context.Context, sent *Batch) error {
	text, err := json.Marshal(sent)
	var got Batch
	if err = errors.Join(err, json.Unmarshal(text, &got)); err != nil || len(text) > BatchBytesMax {
		b.t.Fatalf("a batch of %d bytes: %v", len(text), err)
	}
	b.Apply(&got, time.Now())
	return nil
}

func (b *bench) flush(o *Outbox) {
	b.t.Helper()
	if err := o.Flush(b.t.Context(), b.receive); err != nil {
		b.t.Fatal(err)
	}
}

// move reopens the registry as a new controller does.
func (b *bench) move(nextID int64) {
	b.opts.KeepRates, b.opts.NextID = true, nextID
	b.mustSave()
	b.Registry = Open(b.opts)
}

// TestOutboxesAddUp compares a registry that records everything itself with one that gets the events from three
// brokers. Responses are lost, and the registry moves.
func TestOutboxesAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		single, cluster, k := newBench(t, 0), newBench(t, 0), user("mailer")
		boxes := []*Outbox{NewOutbox(1, day*time.Second), NewOutbox(2, day*time.Second), NewOutbox(3, day*time.Second)}
		for id := range int64(150) { // no broker alone sees a leak
			box := boxes[id%3]
			cluster.Reserve(id)
			for _, r := range []Recorder{single, box} {
				r.Issued(k, id, 0, time.Now())
				for range 2 {
					r.Born(k, Birth{Topic: "mails", Slowed: id%2 == 0, WouldSlow: id%5 == 0}, time.Now())
				}
			}
			if id%7 == 0 {
				_ = box.Flush(t.Context(), func(ctx context.Context, b *Batch) error {
					return errors.Join(cluster.receive(ctx, b), errors.New("lost"))
				})
			}
			if id%70 == 3 {
				cluster.move(id + 1)
			}
			<-time.After(100 * time.Millisecond)
		}
		for _, box := range boxes {
			cluster.flush(box)
		}
		cluster.move(1000)
		got, want := string(sources.Encode(cluster.Top(5, time.Now()))), string(sources.Encode(single.Top(5, time.Now())))
		if got != want || !strings.Contains(got, `"verdict":"leak"`) {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		cluster.want("mailer,mailer,mailer", 0, 143, 149)
	})
}

// TestLivingOnOtherClocks follows producers whose partitions were split off, into a volume whose clock then drifts.
func TestLivingOnOtherClocks(t *testing.T) {
	for _, drift := range []int64{0, 1000, -1000, 3 * day, -3*day + 700} {
		b, box, k := newBench(t, 0), NewOutbox(1, day*time.Second), user("billing")
		b.age = 10*day + 1800
		for range 2 {
			b.Born(k, Birth{Age: b.age}, time.Now())
		}
		for range 2 * day / 900 {
			before := uint32(int64(b.age) + drift)
			b.age += 900
			for range 2 {
				box.Wrote(k, before, before+900, time.Now())
			}
			if b.flush(box); b.Top(0, time.Now()).Living != 2 {
				t.Fatalf("drift %d, age %d: %+v", drift, b.age, b.Top(0, time.Now()))
			}
		}
		if b.age += day + 2*3600; b.Top(0, time.Now()).Living != 0 {
			t.Errorf("drift %d: the producers did not expire", drift)
		}
	}
}

func TestOutboxLimits(t *testing.T) {
	b, box, k, now := newBench(t, 0), NewOutbox(0, time.Hour), user("u"), time.Now()
	const room = outboxBatchesMax * batchEventsMax
	for id := range int64(room + 3) {
		box.Issued(k, id, 0, now)
	}
	err := box.Flush(t.Context(), func(_ context.Context, x *Batch) error { b.Apply(x, now); return nil })
	if dropped, ids := box.TakeDropped(), b.Top(1, now).Top[0].IDs; err != nil || dropped != 3 || ids != room {
		t.Errorf("%d ids, %d dropped: %v", ids, dropped, err)
	}
	for sender := range uint64(sendersMax + 5) {
		b.Apply(&Batch{Sender: sender, Sequence: 1}, now)
	}
	if len(b.mu.receipts) != sendersMax {
		t.Errorf("%d receipts", len(b.mu.receipts))
	}
}

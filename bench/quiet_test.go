package main

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/ottlatest"
)

// TestQuietLoads runs each load with ten clients, and compares the broker's state with what the load claims to do.
func TestQuietLoads(t *testing.T) {
	broker := ottlatest.Run(t, ottlatest.Config("group.initial.rebalance.delay.ms", "0"))
	for _, l := range quietLoads {
		t.Run(l.title, func(t *testing.T) {
			ctx := t.Context()
			l.clients, l.period = 10, 20*time.Millisecond
			c, err := gather(ctx, l, []string{broker.Addr()})
			if err != nil {
				t.Fatal(err)
			}
			defer c.close()
			admin := kadm.NewClient(c.producer)
			o := observation{
				counted: 100 * time.Millisecond, writing: 4 * writeInterval, pids: []int{os.Getpid()}, counting: func() {},
			}
			s, err := c.measure(ctx, o)
			// A short window may have no response: a fetch waits for longer, and so may a busy machine.
			for errors.Is(err, errNoResponse) && o.counted < time.Minute {
				o.counted *= 3
				s, err = c.measure(ctx, o)
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range new(bench).quietClientsSection().Metrics {
				if s.Values[m.Name] <= 0 {
					t.Errorf("%s is %v", m.Name, s.Values[m.Name])
				}
			}
			for _, seat := range c.seats {
				checkSeat(t, admin, l, seat)
			}
			if _, err := admin.DeleteTopic(ctx, c.topic); err != nil {
				t.Fatal(err)
			}
			o.counted = time.Minute
			_, err = c.measure(ctx, o)
			if _, fromBroker := errors.AsType[*kerr.Error](err); !fromBroker {
				t.Errorf("without the topic: got %v, want the error of a response", err)
			}
		})
	}
}

// checkSeat lets a client send two more requests, and checks their effect.
func checkSeat(t *testing.T, admin *kadm.Client, l quietLoad, s *seat) {
	t.Helper()
	if f, fetches := s.client.(*fetcher); fetches {
		if err := f.fetch(0); err != nil || f.sessionID == 0 || (f.offset > 0) != l.fed {
			t.Errorf("consumer %d has the session %d and the offset %d: %v", s.index, f.sessionID, f.offset, err)
		}
		return
	}
	committed := func() int64 {
		offsets, err := admin.FetchOffsets(t.Context(), s.group)
		if err != nil {
			t.Fatal(err)
		}
		return offsets[s.topic][s.partition].At
	}
	before := committed()
	if err := errors.Join(s.client.request(), s.client.request()); err != nil {
		t.Fatal(err)
	}
	want := int64(2)
	if l.groupSize > 1 { // The other request is a heartbeat.
		want = 1
	}
	if got := committed() - before; got != want {
		t.Errorf("client %d has committed %d times, want %d", s.index, got, want)
	}
}

func TestQuietRate(t *testing.T) {
	for i, offered := range []float64{10_000, 10_000, 5000, 2000, 2000} {
		l := quietLoads[i]
		if l.checkRate(0.95*offered) != nil || l.checkRate(0.85*offered) == nil {
			t.Errorf("%s: the check does not expect %v requests a second", l.name(), offered)
		}
	}
}

package collect

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/investigate/evidence"
)

func tailsOf(scan *evidence.Scan, topic string, round int) []evidence.Tail {
	return slices.DeleteFunc(slices.Clone(scan.Tails), func(t evidence.Tail) bool { return t.Topic != topic || t.Round != round })
}

// The partition's leader changes between the scan's two samples, and the new leader is not ready immediately.
func TestSecondRoundFollowsTheLeader(t *testing.T) {
	t.Parallel()
	c := fake(t, kfake.NumBrokers(2), kfake.SeedTopics(1, "leak"))
	now := time.Now().UnixMilli()
	write(t, c, "leak", 0, leak(100, 50, now-60_000, 1000)...)
	o := quick(c)
	o.Only = []string{evidence.SourceOffsets, evidence.SourceTails}
	scan := rounds(t, o, func() {
		write(t, c, "leak", 0, leak(300, 30, now, 1)...)
		if err := c.MoveTopicPartition("leak", 0, 1-c.LeaderFor("leak", 0)); err != nil {
			t.Fatal(err)
		}
		c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.NotLeaderForPartition, Count: 2})
	})
	wantState(t, scan, evidence.SourceTails, evidence.Seen)
	if got := newbornIn(scan.Tails, "leak", 1); len(got) != 30 {
		t.Errorf("%d new producers in the second round, want 30", len(got))
	}
}

func TestBrokerFreezesBetweenTheRounds(t *testing.T) {
	t.Parallel()
	c := fake(t, kfake.NumBrokers(2), kfake.SeedTopics(2, "leak"))
	now := time.Now().UnixMilli()
	for p := range int32(2) {
		if err := c.MoveTopicPartition("leak", p, p); err != nil {
			t.Fatal(err)
		}
		write(t, c, "leak", p, leak(100, 50, now-60_000, 1000)...)
	}
	o := quick(c)
	o.Only, o.Timeout = []string{evidence.SourceOffsets, evidence.SourceTails}, time.Second
	scan := rounds(t, o, func() {
		write(t, c, "leak", 1, leak(300, 30, now, 1)...)
		c.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			return nil, nil, c.CurrentNode() == 0 // broker 0 accepts requests but never responds
		})
	})
	wantState(t, scan, evidence.SourceTails, evidence.Partly)
	if got := tailsOf(scan, "leak", 1); len(got) != 1 || got[0].Partition != 1 || got[0].Births() != 30 {
		t.Errorf("second readings: %+v", got)
	}
}

// One of a topic's two partitions grows between the scan's two samples, but then cannot be fetched. The other
// partition, which is idle, must not make the whole topic look idle.
func TestFailedSecondReadingIsAbsent(t *testing.T) {
	c := fake(t, kfake.NumBrokers(1), kfake.SeedTopics(2, "leak"))
	now := time.Now().UnixMilli()
	for p := range int32(2) {
		write(t, c, "leak", p, leak(100, 50, now-60_000, 1000)...)
	}
	scan := rounds(t, quick(c), func() {
		write(t, c, "leak", 0, leak(300, 30, now, 1)...)
		c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.UnknownServerError, Count: -1})
	})
	wantState(t, scan, evidence.SourceTails, evidence.Partly)
	if got := tailsOf(scan, "leak", 1); len(got) > 0 {
		t.Errorf("second readings: %+v", got)
	}
}

func TestLeakThatStartsBetweenTheRounds(t *testing.T) {
	c := fake(t, kfake.NumBrokers(1), kfake.SeedTopics(2, "leak"))
	scan := rounds(t, quick(c), func() { write(t, c, "leak", 1, leak(300, 30, time.Now().UnixMilli(), 1)...) })
	first, second := tailsOf(scan, "leak", 0), tailsOf(scan, "leak", 1)
	if len(first) != 1 || len(second) != 1 || first[0].End != 0 || second[0].Births() != 30 || !first[0].At.Before(second[0].At) {
		t.Errorf("first round %+v, second round %+v", first, second)
	}
}

func TestSecondRoundFitsIntoTheTimeLimit(t *testing.T) {
	t.Parallel()
	c := fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "leak"))
	write(t, c, "leak", 0, leak(100, 10, time.Now().UnixMilli()-60_000, 1000)...)
	o := quick(c)
	o.Interval, o.TimeMax = time.Hour, 3*time.Second
	if scan := mustScan(t, o); len(tailsOf(scan, "leak", 1)) != 1 {
		t.Errorf("no second reading: %+v", scan.Source(evidence.SourceTails))
	}
}

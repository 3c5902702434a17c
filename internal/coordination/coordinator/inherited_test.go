package coordinator

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/coordination/group"
)

// newLogStarts implements Options.NewLogStarts. A negative start makes all partitions unavailable.
func (w *world) newLogStarts(bool) LogStarts {
	return func(_ context.Context, partitions []PartitionID) map[PartitionID]int64 {
		starts := map[PartitionID]int64{}
		for _, id := range partitions {
			if w.o.logStart == nil {
				starts[id] = 0
			} else if start := w.o.logStart.Load(); start >= 0 {
				starts[id] = start
			}
		}
		return starts
	}
}

func (w *world) restoredAfter(t *testing.T, d time.Duration) *world {
	<-time.After(d)
	w.o.restored = time.Now()
	w.o.rewound = w.o.restored
	return w.reopened(t)
}

// wantStored checks the offsets that a version without the rule would return after the next sweep.
func wantStored(t *testing.T, w *world, want string) {
	t.Helper()
	<-time.After(2 * raisePauseMin)
	synctest.Wait()
	wantGroups(t, w, want)
}

func TestRestoredOffsetFollowsStartOfLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var start atomic.Int64
		w := mustOpen(t, disk.NewMem(), worldOptions{logStart: &start})
		defer func() { _ = w.close() }()
		timed := simple("g", "t0", 1, 10)
		timed.retention = retention.Milliseconds() / 2
		mustCommit(t, w, timed)
		mustCommit(t, w, simple("g", "t0", 0, 10))
		mustCommit(t, w, simple("g", "t0", 2, 10))
		start.Store(15)
		wantOffset(t, w, "g", "t0", 0, 10)

		w = w.restoredAfter(t, time.Minute)
		wantOffset(t, w, "g", "t0", 0, 15)
		mustCommit(t, w, simple("g", "t0", 2, 11))
		wantStored(t, w, "g: 0=15 1=15 2=11")

		start.Store(-1)
		wantOffset(t, w, "g", "t0", 2, 11)
		if got, code := w.fetch("g", "t0", 0); code != codeLoading {
			t.Errorf("with an unknown start, got offset %d and code %d", got, code)
		}

		<-time.After(retention / 4)
		w = w.reopened(t)
		start.Store(20)
		wantOffset(t, w, "g", "t0", 0, 20)
		wantStored(t, w, "g: 0=20 1=20 2=11")
		p, err := w.c.Positions("g", 10)
		if err != nil {
			t.Fatal(err)
		}
		for i, period := range []time.Duration{retention, retention / 2} {
			got := p.Topics[0].Partitions[i]
			if got.Offset != 10 || got.Expiry.At != w.o.restored.Add(period).UnixMilli() {
				t.Errorf("raising has changed the position for losses, or the expiry: %+v", got)
			}
		}
	})
}

func TestWaitForUnavailablePartitionsEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var start atomic.Int64
		w := mustOpen(t, disk.NewMem(), worldOptions{logStart: &start})
		defer func() { _ = w.close() }()
		mustCommit(t, w, simple("g", "t0", 0, 10))
		w = w.restoredAfter(t, time.Minute)
		for outage := range 2 {
			start.Store(15)
			wantStored(t, w, "g: 0=15")
			start.Store(-1)
			for range 2 {
				if got, code := w.fetch("g", "t0", 0); code != codeLoading {
					t.Fatalf("early in outage %d, got offset %d and code %d", outage, got, code)
				}
				<-time.After(startWaitMax / 2)
			}
			wantOffset(t, w, "g", "t0", 0, 15)
		}
	})
}

func TestCopiedOffsetFollowsStartOfLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var start atomic.Int64
		w := mustOpen(t, disk.NewMem(), worldOptions{logStart: &start, copyOf: copyingT0})
		defer func() { _ = w.close() }()
		follow(t, w, "g", at("t0", 0, 1, "old"), at("t0", 1, 7, "kept"))
		start.Store(5)
		wantOffset(t, w, "g", "t0", 0, 5)
		wantStored(t, w, "g: 0=1old* 1=7kept*")

		ended := time.Now()
		w.o.copyOf = func(string) TopicCopy { return TopicCopy{Ended: ended} }
		w = w.reopened(t)
		wantStored(t, w, "g: 0=5* 1=7kept*")
		if p, err := w.c.Positions("g", 10); err != nil || p.Committed != ended.UnixMilli() {
			t.Errorf("the group is not idle since the end of the copy: %+v, %v", p, err)
		}
		mustCommit(t, w, simple("g", "t0", 0, 2))
		wantOffset(t, w, "g", "t0", 0, 2)
	})
}

func TestRestoreRemovesMembersOnce(t *testing.T) {
	for name, join := range map[string]func(*testing.T, *world, string) (string, int32){
		"classic": mustJoin,
		"consumer": func(_ *testing.T, w *world, id string) (string, int32) {
			req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			req.Version = 1
			req.Group = id
			req.MemberID = "member"
			req.RebalanceTimeoutMillis = 30_000
			req.SubscribedTopicNames = []string{"t0"}
			req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			return req.MemberID, ask[*kmsg.ConsumerGroupHeartbeatResponse](w, id, req).MemberEpoch
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := mustOpen(t, disk.NewMem(), worldOptions{})
				defer func() { _ = w.close() }()
				m := simple("g", "t0", 0, 10)
				m.member, m.generation = join(t, w, "g")
				mustCommit(t, w, m)
				w = w.restoredAfter(t, time.Second)
				if code := w.commit(m); code != kerr.UnknownMemberID.Code {
					t.Fatalf("a member from before the restore has committed with code %d", code)
				}
				wantOffset(t, w, "g", "t0", 0, 10)
				m.member, m.generation = join(t, w, "g")
				w = w.reopened(t)
				mustCommit(t, w, m)
			})
		})
	}
}

func TestRaisingDoesNotUndoTransactionalCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var start atomic.Int64
		w := mustOpen(t, disk.NewMem(), worldOptions{logStart: &start})
		defer func() { _ = w.close() }()
		mustCommit(t, w, simple("g", "t0", 0, 10))
		w = w.restoredAfter(t, time.Minute)
		mustTxnCommit(t, w, by(1000, simple("g", "t0", 0, 30)))
		start.Store(15)
		wantStored(t, w, "g in use: 0=10")
		if err := w.end(1000, 0, "g", true); err != nil {
			t.Fatal(err)
		}
		wantStored(t, w, "g: 0=30")
	})
}

func TestRestoreRemovesStreamsMembersOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := worldOptions{streams: enabledStreams{}, config: groupConfig()}
		o.config.Streams = group.StreamsConfig{SessionTimeout: 45 * time.Second, HeartbeatInterval: time.Second}
		w := mustOpen(t, disk.NewMem(), o)
		defer func() { _ = w.close() }()
		// Only a group without members accepts a commit from outside.
		outside := simple("g", "t0", 0, 10)
		streamsHeartbeat(t, w, 0, "t0")
		w = w.restoredAfter(t, time.Second)
		mustCommit(t, w, outside)
		streamsHeartbeat(t, w, 0, "t0")
		w = w.reopened(t)
		if code := w.commit(outside); code != kerr.UnknownMemberID.Code {
			t.Errorf("a restart has removed a member that joined after the restore: code %d", code)
		}
	})
}

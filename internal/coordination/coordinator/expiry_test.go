package coordinator

import (
	"context"
	"math"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/group"
)

type enabledStreams struct{}

func (enabledStreams) Enabled() bool                { return true }
func (enabledStreams) Enable(context.Context) error { return nil }

func consumerHeartbeat(t *testing.T, w *world, epoch int32, topic string) {
	r := ask[*kmsg.ConsumerGroupHeartbeatResponse](w, "g", &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: "g", MemberID: "m", MemberEpoch: epoch, RebalanceTimeoutMillis: 1000,
		SubscribedTopicNames: []string{topic}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	})
	if r.ErrorCode != 0 {
		t.Fatalf("heartbeat: code %d", r.ErrorCode)
	}
}

// streamsHeartbeat makes the only member of the streams group g join with the epoch 0, or leave with -1.
func streamsHeartbeat(t *testing.T, w *world, epoch int32, source string) {
	req := &kmsg.StreamsGroupHeartbeatRequest{Group: "g", MemberID: "m", MemberEpoch: epoch}
	if epoch == 0 {
		none := []kmsg.TaskIDs{}
		req = &kmsg.StreamsGroupHeartbeatRequest{
			Group: "g", MemberID: "m", RebalanceTimeoutMillis: 1000, ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
			Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
				Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{source}}},
			},
		}
	}
	f, _ := w.c.StreamsHeartbeat(t.Context(), req, group.Client{})
	resp, err := f.Wait(t.Context())
	if err != nil || resp.(*kmsg.StreamsGroupHeartbeatResponse).ErrorCode != 0 {
		t.Fatalf("heartbeat: %+v, %v", resp, err)
	}
}

// TestReportedExpiryApplies compares the deadline that Positions reports with what the sweep does.
func TestReportedExpiryApplies(t *testing.T) {
	const idle, never = 10 * time.Minute, time.Duration(-1)
	keep := func(millis int64) worldOptions { return worldOptions{keepMillis: func() int64 { return millis }} }
	streams := worldOptions{streams: enabledStreams{}, config: groupConfig()}
	streams.config.Streams = group.StreamsConfig{SessionTimeout: 45 * time.Second, HeartbeatInterval: time.Second}
	joinAndLeave := func(t *testing.T, w *world) {
		member, _ := mustJoin(t, w, "g")
		w.leave("g", member)
	}
	for name, c := range map[string]struct {
		o worldOptions
		// then runs when the offset is as old as idle.
		then func(*testing.T, *world)
		want time.Duration
	}{
		"simple group":           {want: retention - idle},
		"another broker keeps":   {o: keep(2 * retention.Milliseconds()), want: 2*retention - idle},
		"removal is held":        {o: keep(math.MaxInt64), want: never},
		"running copy":           {o: worldOptions{copyOf: func(string) TopicCopy { return TopicCopy{Running: true} }}, want: never},
		"empty classic group":    {then: joinAndLeave, want: retention},
		"running classic group":  {then: func(t *testing.T, w *world) { mustJoin(t, w, "g") }, want: never},
		"running consumer group": {then: func(t *testing.T, w *world) { consumerHeartbeat(t, w, 0, "t0") }, want: never},
		"unsubscribed topic":     {then: func(t *testing.T, w *world) { consumerHeartbeat(t, w, 0, "t1") }, want: retention - idle},
		"empty consumer group": {want: retention - idle, then: func(t *testing.T, w *world) {
			consumerHeartbeat(t, w, 0, "t0")
			consumerHeartbeat(t, w, -1, "t0")
		}},
		"a commit renews a classic group": {want: retention, then: func(t *testing.T, w *world) {
			joinAndLeave(t, w)
			pauseFor(idle)
			mustCommit(t, w, simple("g", "t0", 0, 1))
		}},
		"running streams group": {o: streams, want: never, then: func(t *testing.T, w *world) {
			streamsHeartbeat(t, w, 0, "t0")
		}},
		"topic outside the topology": {o: streams, want: retention - idle, then: func(t *testing.T, w *world) {
			streamsHeartbeat(t, w, 0, "t1")
		}},
		"empty streams group": {o: streams, want: retention - idle, then: func(t *testing.T, w *world) {
			streamsHeartbeat(t, w, 0, "t0")
			streamsHeartbeat(t, w, -1, "t0")
		}},
		"own retention": {want: idle, then: func(t *testing.T, w *world) {
			own := simple("g", "t0", 0, 1)
			own.version, own.retention = 4, idle.Milliseconds()
			mustCommit(t, w, own)
		}},
		"restore": {want: retention, then: func(t *testing.T, w *world) {
			w.o.rewound = time.Now()
			*w = *w.reopened(t)
			<-w.c.Loaded()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, c.o, func(t *testing.T, w *world) {
				mustCommit(t, w, simple("g", "t0", 0, 1))
				pauseFor(idle)
				if c.then != nil {
					c.then(t, w)
				}
				p, err := w.c.Positions("g", 100)
				if err != nil {
					t.Fatal(err)
				}
				e := p.Topics[0].Partitions[0].Expiry
				if c.want == never {
					if e.Applies() {
						t.Errorf("got %+v, want no expiry", e)
					}
					return
				}
				left := time.Until(time.UnixMilli(e.At))
				if (left - c.want).Abs() > time.Second {
					t.Fatalf("%v are left, want %v", left, c.want)
				}
				pauseFor(left - time.Second)
				wantOffset(t, w, "g", "t0", 0, 1)
				pauseFor(checkAfter + 2*time.Second)
				wantOffset(t, w, "g", "t0", 0, -1)
			})
		})
	}
}

// TestExpiryIsReportedBeforeRemoval also renews the offset of one group between the report and the removal.
func TestExpiryIsReportedBeforeRemoval(t *testing.T) {
	var current atomic.Pointer[world]
	var reports, removals atomic.Int32
	observe := func(_ context.Context, id string, _ []ExpiredOffset) func() {
		reports.Add(1)
		<-time.After(time.Millisecond) // A removal that had been started would be applied by now.
		wantOffset(t, current.Load(), id, "t0", 0, 1)
		if id == "saved" {
			mustCommit(t, current.Load(), simple(id, "t0", 0, 1))
		}
		return func() { removals.Add(1) }
	}
	inWorld(t, worldOptions{observe: observe}, func(t *testing.T, w *world) {
		current.Store(w)
		mustCommit(t, w, simple("dead", "t0", 0, 1))
		mustCommit(t, w, simple("saved", "t0", 0, 1))
		pauseFor(retention + checkAfter + time.Second)
		wantOffset(t, w, "dead", "t0", 0, -1)
		wantOffset(t, w, "saved", "t0", 0, 1)
		if reports.Load() != 2 || removals.Load() != 1 {
			t.Errorf("got %d reports and %d removals, want 2 and 1", reports.Load(), removals.Load())
		}
	})
}

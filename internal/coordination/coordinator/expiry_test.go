package coordinator

import (
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestReportedExpiryApplies compares the deadline that Positions reports with what the sweep does.
func TestReportedExpiryApplies(t *testing.T) {
	const idle, never = 10 * time.Minute, time.Duration(-1)
	keep := func(millis int64) worldOptions { return worldOptions{keepMillis: func() int64 { return millis }} }
	heartbeat := func(t *testing.T, w *world, epoch int32, topic string) {
		r := ask[*kmsg.ConsumerGroupHeartbeatResponse](w, "g", &kmsg.ConsumerGroupHeartbeatRequest{
			Version: 1, Group: "g", MemberID: "m", MemberEpoch: epoch, RebalanceTimeoutMillis: 1000,
			SubscribedTopicNames: []string{topic}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
		})
		if r.ErrorCode != 0 {
			t.Fatalf("heartbeat: code %d", r.ErrorCode)
		}
	}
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
		"running consumer group": {then: func(t *testing.T, w *world) { heartbeat(t, w, 0, "t0") }, want: never},
		"unsubscribed topic":     {then: func(t *testing.T, w *world) { heartbeat(t, w, 0, "t1") }, want: retention - idle},
		"empty consumer group": {want: retention - idle, then: func(t *testing.T, w *world) {
			heartbeat(t, w, 0, "t0")
			heartbeat(t, w, -1, "t0")
		}},
		"a commit does not renew a classic group": {want: retention - idle, then: func(t *testing.T, w *world) {
			joinAndLeave(t, w)
			pauseFor(idle)
			mustCommit(t, w, simple("g", "t0", 0, 1))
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

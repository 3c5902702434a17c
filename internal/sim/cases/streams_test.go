package cases

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/longtest"
	"ottla/internal/sim/world"
)

// streamsApp models the threads of a Kafka Streams application, and which of them runs each task.
type streamsApp struct {
	c       *world.Cluster
	mu      sync.Mutex
	runners map[int32]string // by partition
}

// run replaces the tasks of a member, and fails if another member still runs one of them.
func (a *streamsApp) run(member string, tasks []kmsg.TaskIDs) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for p, runner := range a.runners {
		if runner == member {
			delete(a.runners, p)
		}
	}
	for _, t := range tasks {
		for _, p := range t.Partitions {
			if other := a.runners[p]; other != "" {
				a.c.T.Errorf("task %d is active on %s and %s", p, other, member)
			}
			a.runners[p] = member
		}
	}
}

// serve is one member, until stops reports true. It then leaves. Like a real one, it reports its tasks with each
// attempt that follows a change or a failure.
func (a *streamsApp) serve(member string, stops func() bool) {
	k, none := a.c.Client(), []kmsg.TaskIDs{}
	defer k.Close()
	k.Timeout = 5 * time.Second
	req := &kmsg.StreamsGroupHeartbeatRequest{
		Version: 1, Group: "app", MemberID: member, ProcessID: &member, RebalanceTimeoutMillis: 60_000,
		ActiveTasks: none, StandbyTasks: none, WarmupTasks: none, Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{
				SubtopologyID: "0", SourceTopics: []string{"in"}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "app-store"}},
			}},
		},
	}
	for ; !stops(); world.Elapse(time.Second) {
		resp, err := k.Do(world.ToGroup("app"), req)
		if err != nil { // A takeover must not cost a member its place.
			a.c.T.Errorf("member %s: %v", member, err)
			return
		}
		got := resp.(*kmsg.StreamsGroupHeartbeatResponse)
		if req.MemberEpoch, req.Topology = got.MemberEpoch, nil; got.ActiveTasks != nil {
			req.ActiveTasks, req.StandbyTasks = got.ActiveTasks, got.StandbyTasks
			a.run(member, got.ActiveTasks)
		}
	}
	a.run(member, nil)
	// If a response is lost, the retry finds no member.
	_, _ = k.Do(world.ToGroup("app"), &kmsg.StreamsGroupHeartbeatRequest{Version: 1, Group: "app", MemberID: member, MemberEpoch: -1})
}

// TestStreamsGroupInTakeovers lets members come and go while their coordinator fails in each way.
func TestStreamsGroupInTakeovers(t *testing.T) {
	const tasks = 6
	settings := []string{"store.volumes=3", "offsets.topic.num.partitions=3", "group.streams.num.standby.replicas=1"}
	world.Simulate(t, world.Options{Brokers: 3, Latency: world.LikeS3, Settings: settings}, func(t *testing.T, c *world.Cluster) {
		k, app := c.Client(), &streamsApp{c: c, runners: map[int32]string{}}
		k.CreateTopic("in", tasks)
		var threads sync.WaitGroup
		calm, done := make(chan struct{}), make(chan struct{})
		isClosed := func(ch chan struct{}) bool {
			select {
			case <-ch:
				return true
			default:
				return false
			}
		}
		defer func() { close(done); threads.Wait() }()
		for slot := range uint64(4) {
			threads.Go(func() {
				r := rand.New(rand.NewPCG(slot, 0))
				for life := 0; !isClosed(done); life++ {
					app.serve(fmt.Sprint("m", slot, "-", life), func() bool { return isClosed(done) || !isClosed(calm) && r.IntN(12) == 0 })
				}
			})
		}
		for range longtest.Or(1, 10) {
			for _, fail := range []func(int32){c.Kill, c.Freeze, c.CutStore, c.Stop} {
				world.Elapse(12 * time.Second)
				old := k.Locate(world.ToGroup("app"))
				fail(old)
				world.Elapse(20 * time.Second)
				c.Heal(old)
				c.Start(old)
				c.AwaitServing(old)
			}
		}
		close(calm)
		c.Within(time.Minute, "a stable group that runs all tasks", func() error {
			resp, err := k.Do(world.ToGroup("app"), &kmsg.StreamsGroupDescribeRequest{Groups: []string{"app"}})
			if err != nil {
				return err
			}
			app.mu.Lock()
			defer app.mu.Unlock()
			if g := resp.(*kmsg.StreamsGroupDescribeResponse).Groups[0]; g.State != "Stable" || len(g.Members) != 4 || len(app.runners) != tasks {
				return fmt.Errorf("it is %s with %d members, which run %v", g.State, len(g.Members), app.runners)
			}
			return nil
		})
	})
}

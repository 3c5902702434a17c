package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/client/query"
)

// TestGroupWithoutMemoryNamesTheCause adds groups until the smallest budget, which holds ten of them, is used up.
func TestGroupWithoutMemoryNamesTheCause(t *testing.T) {
	t.Parallel()
	// The members send no heartbeats, and the description of 10,000 partitions is slow under the race detector.
	config := testConfig(t, "offsets.topic.num.partitions=1", "group.consumer.session.timeout.ms=3600000",
		"group.consumer.max.session.timeout.ms=3600000").WithMemoryScale(0.001)
	n, err := Start(t.Context(), Options{Config: config, FS: disk.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	defer stop(t, n)
	createTopic(t, n, "wide", 10_000)
	c := client(t, n)
	for i := range 11 {
		join := &kmsg.ConsumerGroupHeartbeatRequest{
			Group: fmt.Sprint("g", i), MemberID: "m", RebalanceTimeoutMillis: 60_000,
			SubscribedTopicNames: []string{"wide"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
		}
		if resp, err := join.RequestWith(t.Context(), c); err != nil || resp.ErrorCode != 0 {
			t.Fatalf("group %d: %+v, %v", i, resp, err)
		}
	}
	q := query.On(c)
	groups, err := q.DescribeGroups(t.Context(), "g0", "g10")
	if err != nil {
		t.Fatal(err)
	}
	q.CheckMemory(t.Context(), groups...)
	if note := groups[0].MemoryNote(); note != "" {
		t.Errorf("a group with partitions has the note %q", note)
	}
	if d := groups[1]; d.State != "Assigning" || !strings.Contains(d.MemoryNote(), "memory for groups on broker 1") {
		t.Errorf("a group without partitions is %s, and has the note %q", d.State, d.MemoryNote())
	}
}

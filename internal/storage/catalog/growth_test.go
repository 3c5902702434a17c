package catalog

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"ottla/internal/base/disk"
)

// TestGrowthByOne checks that adding partitions one at a time does not copy the topic's slices each time, whether in
// the committer's state, during replay, or in the published view. Older views must remain unchanged.
func TestGrowthByOne(t *testing.T) {
	const partitions = 3000
	mem := disk.NewMem()
	n := startNode(t, mem)
	views := []*Topic{n.create("grows", 1)}
	moved := map[string]map[any]bool{"ranges": {}, "partitions": {}, "state": {}}
	for count := int32(2); count <= partitions; count++ {
		if err := n.c.CreatePartitions("grows", count, nil, false); err != nil {
			t.Fatal(err)
		}
		topic, _ := n.c.Topic("grows")
		moved["ranges"][&topic.ranges[0]] = true
		moved["partitions"][&topic.Partitions[0]] = true
		moved["state"][&n.c.committer.write.staged.byName["grows"].ranges[0]] = true
		views = append(views, topic)
	}
	s := newState()
	again := map[any]bool{}
	for _, c := range n.c.committer.write.staged.snapshot() {
		if err := s.apply(&c); err != nil {
			t.Fatal(err)
		}
		if topic := s.byName["grows"]; topic != nil {
			again[&topic.ranges[0]] = true
		}
	}
	moved["state that is read"] = again
	for what, places := range moved {
		// 40 copies are enough, because append grows the capacity by at least a quarter each time.
		if len(places) > 40 {
			t.Errorf("%s: copied %d times for %d partitions", what, len(places), partitions)
		}
	}
	for i, v := range views {
		if v.PartitionCount() != i+1 || len(v.Partitions) != i+1 || v.Partitions[i].Index() != int32(i) || v.Partitions[i].Num() != uint64(i+1) {
			t.Fatalf("the view of %d partitions has %d, the last of number %d", i+1, v.PartitionCount(), v.Partitions[i].Num())
		}
	}
	n.stop()
	n = startNode(t, mem)
	if topic, _ := n.c.Topic("grows"); len(topic.Partitions) != partitions || topic.Partitions[partitions-1].Num() != partitions {
		t.Errorf("%d partitions after a start", len(topic.Partitions))
	}
	n.stop()
}

// TestTopicsAreSorted checks that Topics is complete and sorted after random changes, and that earlier results are not
// modified.
func TestTopicsAreSorted(t *testing.T) {
	c := mustOpen(t)
	random := rand.New(rand.NewPCG(1, 2))
	names := func(topics []*Topic) (out []string) {
		for _, t := range topics {
			out = append(out, fmt.Sprint(t.Name, " ", t.PartitionCount()))
		}
		return out
	}
	want := map[string]int32{}
	for round := range 300 {
		held := c.Topics()
		before := names(held)
		for range random.IntN(4) {
			name := fmt.Sprint("t", random.IntN(30))
			var err error
			switch count, found := want[name]; {
			case !found:
				want[name] = 1
				_, err = c.CreateTopic(TopicSpec{Name: name, Partitions: 1, ReplicationFactor: 1}, false)
			case random.IntN(2) == 0:
				want[name] = count + 1
				err = c.CreatePartitions(name, count+1, nil, false)
			default:
				delete(want, name)
				topic, _ := c.Topic(name)
				if err = c.DeleteTopic(name); err == nil {
					err = c.purgeOne(topic.ID)
				}
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		var all []string
		for name, count := range want {
			all = append(all, fmt.Sprint(name, " ", count))
		}
		slices.Sort(all)
		if got := names(c.Topics()); !slices.Equal(got, all) {
			t.Fatalf("round %d: got %v, want %v", round, got, all)
		}
		if !slices.Equal(names(held), before) {
			t.Fatalf("round %d: a list that was given out has changed", round)
		}
	}
}

// TestSettingsAreForgotten checks that unused configurations are freed, and that topics with equal configurations share
// one.
func TestSettingsAreForgotten(t *testing.T) {
	n := startNode(t, disk.NewMem())
	defer n.stop()
	n.create("a", 1)
	n.create("b", 1)
	set := func(topic string, millis int) {
		value := fmt.Sprint(millis)
		change := ResourceChange{Type: ResourceTopic, Name: topic, Changes: []ConfigChange{{"retention.ms", OpSet, &value}}}
		if err := n.c.IncrementalAlterConfigs([]ResourceChange{change}, false)[0]; err != nil {
			t.Fatal(err)
		}
	}
	set("b", 7)
	for i := range 2000 {
		set("a", 1000+i)
		if kept := len(n.c.live.shared); kept > 2*2+sharedSettingsMin {
			t.Fatalf("%d configurations are kept for two topics", kept)
		}
	}
	a, _ := n.c.Topic("a")
	if got := a.Partitions[0].Settings().Log.RetentionMillis; got != 2999 {
		t.Errorf("the effective retention is %d ms, want 2999", got)
	}
	set("a", 7)
	a, _ = n.c.Topic("a")
	if b, _ := n.c.Topic("b"); a.settings != b.settings {
		t.Error("two topics with equal configurations do not share their settings")
	}
}

package catalog

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"ottla/internal/base/disk"
)

// awaitDeletion waits for the removal of a deleted topic, and returns an error if it does not complete.
func (c *Catalog) awaitDeletion(name string) error {
	c.awaitDeletions(name)
	c.live.RLock()
	defer c.live.RUnlock()
	if d := c.live.deletions.byName[name]; d != nil {
		return fmt.Errorf("topic %s is still being deleted: %w", name, d.err)
	}
	return nil
}

// deletedPartitions creates and deletes topics until more than DeletedPartitionsMax partitions await removal.
func deletedPartitions(t *testing.T, c *Catalog) (ids [][16]byte) {
	t.Helper()
	for i := 0; i*PartitionsPerRequestMax <= DeletedPartitionsMax; i++ {
		topic, err := c.CreateTopic(TopicSpec{Name: fmt.Sprint("t", i), Partitions: PartitionsPerRequestMax, ReplicationFactor: 1}, false)
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, topic.ID)
	}
	for _, err := range c.DeleteTopics(ids) {
		if err != nil {
			t.Fatal(err)
		}
	}
	return ids
}

func (c *Catalog) purgeOne(id [16]byte) error {
	return c.committer.propose(func(x *tx) error {
		x.add(change{kind: kindTopicPurged, id: id})
		return nil
	})
}

// TestDeletionsPending checks that creating topics and partitions fails while too many deleted partitions await
// removal, and that deleting topics still works.
func TestDeletionsPending(t *testing.T) {
	mem := disk.NewMem()
	c, err := openTest(mem) // without a call to Attach, deleted topics are never removed
	if err != nil {
		t.Fatal(err)
	}
	one := TopicSpec{Name: "one", Partitions: 1, ReplicationFactor: 1}
	if _, err := c.CreateTopic(one, false); err != nil {
		t.Fatal(err)
	}
	ids := deletedPartitions(t, c)
	for range 2 {
		two := TopicSpec{Name: "two", Partitions: 1, ReplicationFactor: 1}
		if _, err := c.CreateTopic(two, false); !errors.Is(err, ErrDeletionsPending) {
			t.Errorf("a new topic: %v", err)
		}
		if err := c.CreatePartitions("one", 2, nil, false); !errors.Is(err, ErrDeletionsPending) {
			t.Errorf("a new partition: %v", err)
		}
		if err := c.Close(); err != nil {
			t.Fatal(err)
		}
		if c, err = openTest(mem); err != nil { // the backlog must survive a restart
			t.Fatal(err)
		}
	}
	if err := errors.Join(c.DeleteTopic("one"), c.purgeOne(ids[0]), c.purgeOne(ids[1])); err != nil {
		t.Fatal(err)
	}
	if _, err := c.CreateTopic(one, false); err == nil || errors.Is(err, ErrDeletionsPending) {
		t.Errorf("a topic whose old one is not removed: %v", err)
	}
	if _, err := c.CreateTopic(TopicSpec{Name: "three", Partitions: 1, ReplicationFactor: 1}, false); err != nil {
		t.Errorf("after the backlog shrank: %v", err)
	}
}

// TestCreationWaitsForBacklog checks that a client that creates and deletes topics faster than they can be removed is
// slowed down instead of getting an error.
func TestCreationWaitsForBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := mustOpen(t)
		ids := deletedPartitions(t, c)
		c.live.deletions.workers = 1 // pretend that a worker is running
		created := make(chan error, 1)
		go func() {
			_, err := c.CreateTopic(TopicSpec{Name: "new", Partitions: 1, ReplicationFactor: 1}, false)
			created <- err
		}()
		synctest.Wait()
		select {
		case err := <-created:
			t.Fatalf("did not wait: %v", err)
		default:
		}
		if err := c.purgeOne(ids[3]); err != nil {
			t.Fatal(err)
		}
		if err := <-created; err != nil {
			t.Error(err)
		}
	})
}

// TestAwaitedDeletionComesFirst checks that recreating a deleted topic does not wait for the topics that were deleted
// before it.
func TestAwaitedDeletionComesFirst(t *testing.T) {
	n := startNode(t, disk.NewMem())
	defer n.stop()
	x := &n.c.live.deletions
	n.c.live.Lock()
	x.workers = purgesMax // prevent workers from starting
	n.c.live.Unlock()
	for _, name := range []string{"a", "b", "c"} {
		n.create(name, 2)
		if err := n.c.DeleteTopic(name); err != nil {
			t.Fatal(err)
		}
	}
	if waits := n.c.prioritizeDeletions([]string{"none", "c"}); len(waits) != 1 {
		t.Fatalf("%d deletions to wait for, want 1", len(waits))
	}
	var order string
	n.c.live.Lock()
	for d, p := x.next(); d != nil; d, p = x.next() {
		order += p.Dir() + " "
	}
	n.c.live.Unlock()
	if want := "c-0 c-1 a-0 a-1 b-0 b-1 "; order != want {
		t.Errorf("removed in the order %s, want %s", order, want)
	}
}

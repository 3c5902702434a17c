package sim

import (
	"fmt"
	"reflect"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/sim/fixture"
)

// staleQuery is a request to which a replaced broker would give an outdated response. It changes nothing on that
// broker, because it is either read-only or rejected there.
type staleQuery struct {
	what    string
	version int16
	request kmsg.Request
}

// formerWorld holds two brokers: a former owner, and a new owner that has taken over and changed all the data.
type formerWorld struct {
	former, owner *world

	pid int64
}

func newFormerWorld(t *testing.T, unproved bool) *formerWorld {
	o := newOwners(t)
	w := newWrappedWorld(t, expiring, func(local disk.FS) disk.FS {
		fs := o.open(local).(sharedFS)
		fs.unproved = unproved
		return fs
	})
	former := *w
	f := &formerWorld{former: &former}
	w.create(topic)
	w.create("deleted")
	f.pid = w.init()
	w.wantAppend(w.send(topic, f.pid, 0, 0, 2))
	a := newApps(newWalk(w, 1))
	x := a.all[0]
	a.finish(a.write(x))
	a.finish(a.commitOffset(x, false))

	next := *w
	f.owner, w.b = &next, nil
	t.Cleanup(func() { former.b.kill(t) })
	next.mem = disk.NewMem()
	next.start()
	t.Cleanup(func() { next.b.stop(t) })
	a.r.world = &next
	a.txn.world = &next
	a.finish(a.commitOffset(x, false))
	a.finish(a.end(x))
	a.finish(a.begin(a.all[1]))
	next.wantAppend(next.send(topic, f.pid, 0, 2, 2))
	next.deleteRecords(topic, 1)
	next.create("created")
	for _, code := range []int16{next.delete("deleted"), next.alter(topic, "retention.ms", "12345")} {
		if code != codeNone {
			t.Fatalf("code %d", code)
		}
	}
	return f
}

// queries returns requests for the state that the new owner has changed.
func (f *formerWorld) queries() []staleQuery {
	listOffsets := func(timestamp int64) kmsg.Request {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Timestamp = timestamp
		return &kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}}
	}
	fetch := kmsg.NewPtrFetchRequest()
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = 3, 1<<20
	fetch.MaxBytes, fetch.SessionEpoch, fetch.Topics = 1<<20, -1, []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	one, created := []int32{0}, kmsg.StringPtr("created")
	return []staleQuery{
		{"a batch that follows", 9, fixture.ProduceRequest(topic, -1, fixture.BatchOf(f.pid, 0, 4, 1, 0))},
		{"records at the end", 11, fetch},
		{"the end of a log", 5, listOffsets(-1)},
		{"the start of a log", 5, listOffsets(-2)},
		{"the producers of a partition", 0, &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: one}}}},
		{"a committed offset", 7, &kmsg.OffsetFetchRequest{Group: "app0", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: input, Partitions: one}}}},
		{"a transaction", 0, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"app0"}}},
		{"all transactions", 0, kmsg.NewPtrListTransactionsRequest()},
		{"a topic", 8, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: created}}}},
		{"all topics", 8, kmsg.NewPtrMetadataRequest()},
		{"partitions", 0, &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 100}},
		{"a configuration", 4, &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}}}},
	}
}

// sendAll sends the requests concurrently. It returns their responses, with nil for a request that got none.
func sendAll(w *world, all []staleQuery) []kmsg.Response {
	responses := make([]kmsg.Response, len(all))
	var wg sync.WaitGroup
	for i, q := range all {
		wg.Go(func() { responses[i], _ = w.try(q.request, q.version) })
	}
	wg.Wait()
	return responses
}

// TestFormerOwnerDoesNotRespond queries a broker that was replaced and has not noticed. It must not respond. As a
// control, all its responses must be stale when ownership checks are disabled.
func TestFormerOwnerDoesNotRespond(t *testing.T) {
	for _, unproved := range []bool{false, true} {
		t.Run(fmt.Sprintf("without ownership checks %v", unproved), func(t *testing.T) {
			t.Parallel()
			f := newFormerWorld(t, unproved)
			all := f.queries()
			stale, right := sendAll(f.former, all), sendAll(f.owner, f.queries())
			for i, q := range all {
				switch {
				case right[i] == nil:
					t.Errorf("%s: the owner does not respond", q.what)
				case unproved && (stale[i] == nil || reflect.DeepEqual(stale[i], right[i])):
					t.Errorf("%s: nothing has changed, so that this proves nothing: %+v", q.what, stale[i])
				case !unproved && stale[i] != nil:
					t.Errorf("%s: a former owner responds %+v", q.what, stale[i])
				}
			}
		})
	}
}

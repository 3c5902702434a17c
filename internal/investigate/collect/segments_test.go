package collect

import (
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/investigate/evidence"
	"ottla/internal/protocol/batch"
)

// segmented makes a cluster respond to fetches as Kafka does. The last segment of each broker starts at the given
// offset. The time of a batch is its offset plus the time first. A new leader wrote the batches from newLeader on.
func segmented(t *testing.T, c *kfake.Cluster, lastSegment []int64, first, newLeader int64) {
	c.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		req := r.(*kmsg.FetchRequest)
		offset := req.Topics[0].Partitions[0].FetchOffset
		if offset >= lastSegment[c.CurrentNode()] && req.MinBytes > 0 {
			c.SleepControl(func() { <-time.After(time.Duration(req.MaxWaitMillis) * time.Millisecond) })
		}
		header := batch.Header{BaseOffset: offset, ProducerID: offset, MaxTimestamp: first + offset}
		if offset >= newLeader {
			header.LeaderEpoch = 1
		}
		records, err := batch.Build(nil, header, batch.CodecNone, []batch.Record{{Offset: offset, Timestamp: first + offset}})
		if err != nil {
			t.Error(err)
		}
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{
			Topic:      req.Topics[0].Topic,
			Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: records}},
		}}
		return resp, nil, true
	})
}

// A busy machine delays responses, which may only lower the result. So the test repeats a search that is too low.
func TestLastSegmentIsNeverUnderestimated(t *testing.T) {
	const end = 1_000_000
	for name, c := range map[string]struct {
		lastSegment []int64 // of the two replicas
		least, most int64
		first       int64
	}{
		"after a roll":              {[]int64{end - 1, end - 1}, end - 1, end - 1, 1},
		"right after a roll":        {[]int64{end - 1, end - 1}, 0, 0, time.Now().UnixMilli() - end},
		"the replicas differ":       {[]int64{end - 1, 600_000}, 550_000, 600_000, 1},
		"one segment on a replica":  {[]int64{end - 1, 0}, 0, 0, 1},
		"a server that never waits": {[]int64{end, end}, 0, 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := fake(t, kfake.NumBrokers(2), kfake.SleepOutOfOrder())
			s := firstSources(t, quick(cluster))
			segmented(t, cluster, c.lastSegment, c.first, 0)
			p := &evidence.Partition{Topic: "payments", Replicas: []int32{0, 1}, End: end}
			for range 5 {
				s.step(&sourceHistory).probeReplicas(t.Context(), []*evidence.Partition{p})
				if p.ClosedTime >= c.least {
					break
				}
			}
			if p.ClosedTime < c.least || p.ClosedTime > c.most {
				t.Errorf("got the time %d, want %d to %d", p.ClosedTime, c.least, c.most)
			}
		})
	}
}

func TestSegmentThatStartsWithANewLeader(t *testing.T) {
	const end, lastSegment = 64, 33
	for newLeader, want := range map[int64]bool{lastSegment - 1: false, lastSegment: true, lastSegment + 1: false} {
		t.Run(strconv.FormatInt(newLeader, 10), func(t *testing.T) {
			t.Parallel()
			cluster := fake(t, kfake.NumBrokers(1), kfake.SleepOutOfOrder())
			s := firstSources(t, quick(cluster))
			segmented(t, cluster, []int64{lastSegment}, 1, newLeader)
			var p evidence.Partition
			for range 5 { // A late response moves the start of the segment, as in the test above.
				p = evidence.Partition{Topic: "payments", Replicas: []int32{0}, End: end}
				s.step(&sourceHistory).probeReplicas(t.Context(), []*evidence.Partition{&p})
				if p.RolledAtRestart == want {
					return
				}
			}
			t.Errorf("got %+v, want RolledAtRestart to be %t", p, want)
		})
	}
}

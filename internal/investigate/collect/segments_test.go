package collect

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/investigate/evidence"
	"ottla/internal/protocol/batch"
)

// segmented makes a cluster respond to fetches as Kafka does. The last segment of each broker starts at the given
// offset. The time of a batch is its offset plus the time first.
func segmented(t *testing.T, c *kfake.Cluster, lastSegment []int64, first int64) {
	c.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		req := r.(*kmsg.FetchRequest)
		offset := req.Topics[0].Partitions[0].FetchOffset
		if offset >= lastSegment[c.CurrentNode()] && req.MinBytes > 0 {
			c.SleepControl(func() { <-time.After(time.Duration(req.MaxWaitMillis) * time.Millisecond) })
		}
		header := batch.Header{BaseOffset: offset, ProducerID: offset, MaxTimestamp: first + offset}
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
			segmented(t, cluster, c.lastSegment, c.first)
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

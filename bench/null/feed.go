package null

import (
	"bytes"
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// lastOffsetDeltaAt is the position of that field in the header of a record batch.
const lastOffsetDeltaAt = 23

// feed holds the batches of a topic for its only consumer, so that a load with a consumer costs the client as much as
// with a broker. A topic has a feed from its first fetch on, and a batch is forgotten once it was fetched.
type feed struct {
	batches map[int32][]byte
	next    map[int32]int64 // the next offset of each partition
	stored  <-chan struct{} // closed when the last batch is on disk; nil if it need not be
	wake    chan struct{}   // has a value if there are batches
}

// addToFeeds keeps the batches of a request for the topics that have a consumer.
func (s *server) addToFeeds(req *kmsg.ProduceRequest, stored <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range req.Topics {
		f := s.mu.feeds[t.Topic]
		for _, p := range t.Partitions {
			if f == nil || len(p.Records) < lastOffsetDeltaAt+4 {
				continue
			}
			batch := bytes.Clone(p.Records)
			binary.BigEndian.PutUint64(batch, uint64(f.next[p.Partition]))
			f.next[p.Partition] += int64(binary.BigEndian.Uint32(batch[lastOffsetDeltaAt:])) + 1
			f.batches[p.Partition] = append(f.batches[p.Partition], batch...)
			f.stored = stored
			select {
			case f.wake <- struct{}{}:
			default:
			}
		}
	}
}

// fetch waits for batches of the request's first topic, and adds them to the response. The returned channel is closed
// when they are on disk.
func (s *server) fetch(req *kmsg.FetchRequest, resp *kmsg.FetchResponse) (stored <-chan struct{}) {
	if len(req.Topics) == 0 {
		return nil
	}
	t := kmsg.FetchResponseTopic{Topic: req.Topics[0].Topic}
	s.mu.Lock()
	f := s.mu.feeds[t.Topic]
	if f == nil {
		f = &feed{batches: map[int32][]byte{}, next: map[int32]int64{}, wake: make(chan struct{}, 1)}
		s.mu.feeds[t.Topic] = f
	}
	s.mu.Unlock()
	select {
	case <-f.wake:
	case <-time.After(time.Duration(req.MaxWaitMillis) * time.Millisecond):
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, asked := range req.Topics[0].Partitions {
		if batches := f.batches[asked.Partition]; batches != nil {
			p := kmsg.NewFetchResponseTopicPartition()
			p.Partition = asked.Partition
			p.HighWatermark = f.next[asked.Partition]
			p.RecordBatches = batches
			t.Partitions = append(t.Partitions, p)
			delete(f.batches, asked.Partition)
		}
	}
	resp.Topics = []kmsg.FetchResponseTopic{t}
	return f.stored
}

// listOffsets reports that each partition starts and ends at offset 0, where a feed starts.
func listOffsets(req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) {
	for _, asked := range req.Topics {
		t := kmsg.ListOffsetsResponseTopic{Topic: asked.Topic}
		for _, p := range asked.Partitions {
			t.Partitions = append(t.Partitions, kmsg.ListOffsetsResponseTopicPartition{
				Partition:   p.Partition,
				LeaderEpoch: -1,
			})
		}
		resp.Topics = append(resp.Topics, t)
	}
}

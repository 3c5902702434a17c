package survey

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/client/query"
)

// earliestLocal makes ListOffsets return the first offset on the leader's own disk.
const earliestLocal = -4

// Size is the size of one replica of a topic.
type Size struct {
	// Bytes is negative if the size is unknown, for example because the user lacks DESCRIBE on the cluster.
	Bytes int64
	// Tiered is set if records may be only in tiered storage. Bytes is then extrapolated from those on the brokers.
	Tiered bool

	topic *query.Topic
}

// LargestPartition returns the bytes of the largest partition. It is valid only if Bytes is known.
func (s Size) LargestPartition() (bytes int64) {
	for _, p := range s.topic.Partitions {
		bytes = max(bytes, p.Bytes)
	}
	return bytes
}

// Sizes returns the size of each topic that the source describes. topics is the result of Topics.
func (s *Source) Sizes(ctx context.Context, topics map[string]Topic) (map[string]Size, error) {
	out := map[string]Size{}
	err := s.eachBatch(ctx, slices.Collect(maps.Keys(topics)), func(batch []*query.Topic) error {
		batch = slices.DeleteFunc(batch, func(t *query.Topic) bool { return t.Err != nil })
		if err := s.query.Measure(ctx, batch...); err != nil {
			return err
		}
		tiered := slices.DeleteFunc(slices.Clone(batch), func(t *query.Topic) bool {
			return topics[t.Name].Setting("remote.storage.enable") != "true"
		})
		if err := s.addTiered(ctx, tiered); err != nil {
			return err
		}
		for _, t := range batch {
			out[t.Name] = Size{Bytes: t.Bytes(), Tiered: slices.Contains(tiered, t), topic: t}
		}
		return nil
	})
	return out, err
}

// addTiered scales the size of each partition from the offsets on the broker's disk to all offsets, because no request
// reports the size in tiered storage.
func (s *Source) addTiered(ctx context.Context, topics []*query.Topic) error {
	if len(topics) == 0 {
		return nil
	}
	local := map[query.TopicPartition]int64{}
	supported, err := s.supports(ctx, kmsg.ListOffsets, listOffsetsOfKafka35)
	if supported {
		var starts []query.Offset
		starts, err = s.query.OffsetsAt(ctx, earliestLocal, false, topics...)
		for _, o := range starts {
			local[o.TopicPartition] = o.At
		}
	}
	for _, t := range topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			start, found := local[query.TopicPartition{Topic: t.Name, Partition: p.Index}]
			if !found || min(start, p.Records(), p.Bytes) < 0 {
				p.Bytes = query.Unknown
				continue
			}
			if start <= p.Start { // All its records are on the broker's disk.
				continue
			}
			if start >= p.End || p.Bytes == 0 { // There is nothing to extrapolate from.
				p.Bytes = query.Unknown
			} else {
				p.Bytes = int64(float64(p.Bytes) * float64(p.Records()) / float64(p.End-start))
			}
		}
	}
	return err
}

// rateAges divide the last day into the periods of BusyTopics. The long ones find the day's load at night.
var rateAges = []time.Duration{
	10 * time.Second, time.Minute, time.Hour, 6 * time.Hour, 12 * time.Hour, 18 * time.Hour, 24 * time.Hour,
}

// BusyTopics returns the topics with a partition that received more than the given bytes per second during a period of
// the last day, each with its highest rate. It estimates that from the timestamps and the mean size of the records.
func (s *Source) BusyTopics(
	ctx context.Context, sizes map[string]Size, bytesPerSecond float64,
) (map[string]float64, error) {
	var large []*query.Topic // Lookups by time read the source's disk, so they skip partitions that are too small.
	partitions := map[query.TopicPartition]query.Partition{}
	for name, size := range sizes {
		t := &query.Topic{Name: name}
		for _, p := range size.topic.Partitions {
			if p.Records() > 0 && float64(p.Bytes) > bytesPerSecond*rateAges[0].Seconds() {
				t.Partitions = append(t.Partitions, p)
				partitions[query.TopicPartition{Topic: name, Partition: p.Index}] = p
			}
		}
		if len(t.Partitions) > 0 {
			large = append(large, t)
		}
	}
	busy := map[string]float64{}
	periodEnds := map[query.TopicPartition]int64{}
	for at, p := range partitions {
		periodEnds[at] = p.End
	}
	now := time.Now()
	previous := time.Duration(0)
	for _, age := range rateAges {
		offsets, err := s.query.OffsetsAt(ctx, now.Add(-age).UnixMilli(), false, large...)
		if err != nil {
			return busy, Explain(err)
		}
		for _, o := range offsets {
			if o.Err != nil {
				return busy, Explain(&query.PartitionError{TopicPartition: o.TopicPartition, Err: o.Err})
			}
			p := partitions[o.TopicPartition]
			records := periodEnds[o.TopicPartition] - o.At
			if o.At < 0 || records <= 0 {
				continue
			}
			periodEnds[o.TopicPartition] = o.At
			rate := float64(records) * float64(p.Bytes) / float64(p.Records()) / (age - previous).Seconds()
			if rate > bytesPerSecond {
				busy[o.Topic] = max(busy[o.Topic], rate)
			}
		}
		previous = age
	}
	return busy, nil
}

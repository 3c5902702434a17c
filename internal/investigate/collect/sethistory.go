package collect

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

const (
	// listedEntriesMin is the number of listed entries from which a topic gets a history of them.
	listedEntriesMin = 1_000
	// longLivedRecords is the number of records in one partition from which a producer counts as long-lived.
	longLivedRecords = 10_000
	// idBlock is the number of consecutive producer ids that one broker hands out in order.
	idBlock = 1_000
)

type listedProducer = kmsg.DescribeProducersResponseTopicPartitionActiveProducer

// listedTopic holds the entries that brokers have listed for one topic.
type listedTopic struct {
	partitions, entries int
	times               []int64 // the last write of each short-lived producer, in Unix ms
}

// add returns t with the producers of one more partition. It reorders them.
func (t listedTopic) add(producers []listedProducer) listedTopic {
	t.partitions++
	t.entries += len(producers)
	slices.SortFunc(producers, func(a, b listedProducer) int { return cmp.Compare(b.ProducerID, a.ProducerID) })
	// A producer was created before any write of a higher id in its block. That reveals old ones that rarely write.
	block := int64(-1)
	created := int64(math.MaxInt64)
	for i := range producers {
		p := &producers[i]
		if p.LastTimestamp <= 0 {
			continue
		}
		if p.ProducerID/idBlock != block || p.LastTimestamp < created {
			block = p.ProducerID / idBlock
			created = p.LastTimestamp
		}
		// One transaction can raise the epoch to 1.
		wroteLittle := p.ProducerEpoch <= 1 && p.LastSequence < longLivedRecords
		if wroteLittle && evidence.Between(created, p.LastTimestamp) <= singleUseMax {
			t.times = append(t.times, p.LastTimestamp)
		}
	}
	return t
}

// addListedHistories adds histories of entries that were listed after a time, the largest first. Entries outlive their
// records, so these histories cover the time that retention has deleted.
func (s *step) addListedHistories(listed map[string]listedTopic, at time.Time) {
	written := map[string]int{}
	for i := range s.scan.Partitions {
		if p := &s.scan.Partitions[i]; s.mostProducers(p) != 0 {
			written[p.Topic]++
		}
	}
	life := past.LifeOfScan(s.scan)
	maps.DeleteFunc(listed, func(_ string, t listedTopic) bool { return t.entries < listedEntriesMin })
	for _, topic := range slices.SortedFunc(maps.Keys(listed), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(listed[b].times), len(listed[a].times)), cmp.Compare(a, b))
	}) {
		// The listed partitions stand for all that may have producers.
		weight := max(float64(written[topic])/float64(listed[topic].partitions), 1)
		h := evidence.History{
			Kind:   evidence.ProducerEntries,
			Topic:  topic,
			Source: evidence.SourceSets,
			From:   max(at.Add(-life.Expiration()).UnixMilli(), 1),
			To:     at.UnixMilli(),
			Unread: 1 - 1/weight,
		}
		var slots evidence.Slots
		for _, ms := range listed[topic].times {
			if ms >= h.From && ms <= h.To {
				slots.Add(ms)
			}
		}
		h.Samples = slots.Samples(weight)
		if s.addHistories(h) == 0 {
			s.leftOut("the times of the entries were kept only for the topics with the most entries")
			return
		}
	}
}

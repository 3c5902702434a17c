package survey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/client/query"
	"ottla/internal/protocol/batch"
)

// The limits of a sample, and of each of its fetches.
const (
	sampleTimeMax      = 2 * time.Second
	sampleBytesMax     = 64 << 20
	fetchBytesMax      = 4 << 20
	partitionBytesMax  = 1 << 20
	fetchPartitionsMax = 100
	measureTimeMax     = 10 * time.Second // for decompression, in addition to sampleTimeMax
)

// cursor is the part of a partition that a sample has not read.
type cursor struct {
	topic             *query.Topic
	partition, leader int32
	next, end         int64
}

// Sample is the result of reading the oldest records of some topics.
type Sample struct {
	Rate float64 // the speed of the read in bytes per second, or 0 if there are no records
	// Problems has the topics that cannot be copied. The permission to read is checked for each topic, but an old
	// format or a corrupt batch is found only within the sample.
	Problems map[string]error
	// Expanding has the batch of each topic that decompresses to the most, among those that need a higher
	// max.message.bytes here than their compressed size.
	Expanding map[string]ExpandingBatch
	// SchemaIDs has the lowest schema ids that the keys and values of each topic appear to start with, in order.
	SchemaIDs map[string][]int32

	measuring time.Duration // the time spent on decompression, which a copy does not need
	scanning  time.Duration // likewise, on the search for schema ids
}

// ExpandingBatch is a batch that decompresses to far more than its size.
type ExpandingBatch struct {
	Partition int32
	Offset    int64
	Bytes     int64 // after decompression; batch.DecompressedBytesMax+1 stands for any size above that limit
}

// Sample reads the oldest records of the topics for a short time. Unless bytesPerSecond is 0, it reads only one
// second's worth.
func (s *Source) Sample(ctx context.Context, names []string, bytesPerSecond int64) (out Sample, err error) {
	out.Expanding = map[string]ExpandingBatch{}
	out.SchemaIDs = map[string][]int32{}
	if out.Problems, err = s.unreadable(ctx, names); err != nil {
		return out, err
	}
	queue, err := s.cursors(ctx, names)
	if err != nil {
		return out, err
	}
	budget := min(cmp.Or(bytesPerSecond, sampleBytesMax), sampleBytesMax)
	var total int64
	start := time.Now()
	elapsed := func() time.Duration { return time.Since(start) - out.measuring - out.scanning }
	for total < budget && elapsed() < sampleTimeMax {
		queue = slices.DeleteFunc(queue, func(c *cursor) bool {
			return c.next >= c.end || out.Problems[c.topic.Name] != nil
		})
		if len(queue) == 0 {
			break
		}
		requested := nextFetch(queue)
		maxBytes := int32(min(budget-total, fetchBytesMax))
		served, n, err := s.fetch(ctx, requested, maxBytes, &out)
		if err != nil {
			if !s.findUnreadable(ctx, requested, maxBytes, &out) {
				return out, failed("read the records of "+some(partitionNames(requested)), err)
			}
			continue
		}
		total += n
		// The partitions that were served go to the end, so that the others get their turn.
		queue = slices.DeleteFunc(queue, func(c *cursor) bool { return slices.Contains(served, c) })
		queue = append(queue, served...)
	}
	out.Rate = float64(total) / max(elapsed(), time.Microsecond).Seconds()
	return out, nil
}

// measure records b in Expanding if it belongs there. It ignores a batch that does not decompress, because a copy
// stores batches as they are.
func (s *Sample) measure(c *cursor, b batch.Batch) {
	h := b.Header()
	largest := s.Expanding[c.topic.Name].Bytes
	// A topic that has a finding leaves half of the time to the others.
	if h.Codec() == batch.CodecNone || s.measuring > measureTimeMax || (largest > 0 && s.measuring > measureTimeMax/2) {
		return
	}
	start := time.Now()
	size, err := b.DecompressedSize()
	if errors.Is(err, batch.ErrTooLarge) {
		size = batch.DecompressedBytesMax + 1
	}
	s.measuring += time.Since(start)
	if size > max(largest, batch.DecompressedLimit(int64(b.Size()), 0)) {
		s.Expanding[c.topic.Name] = ExpandingBatch{c.partition, h.BaseOffset, size}
	}
}

// unreadable returns the topics that the user may not read.
func (s *Source) unreadable(ctx context.Context, names []string) (map[string]error, error) {
	problems := map[string]error{}
	for part := range slices.Chunk(sorted(names), namesPerRequest) {
		permissions, errs, err := s.query.TopicPermissions(ctx, part)
		if err != nil {
			return nil, Explain(err)
		}
		for _, name := range part {
			switch {
			case errs[name] != nil:
				problems[name] = Explain(errs[name])
			case permissions[name].Denies(kmsg.ACLOperationRead):
				problems[name] = Explain(kerr.TopicAuthorizationFailed)
			}
		}
	}
	return problems, nil
}

// cursors returns the available partitions, in an order that reaches every topic as early as possible.
func (s *Source) cursors(ctx context.Context, names []string) (out []*cursor, err error) {
	err = s.eachBatch(ctx, names, func(topics []*query.Topic) error {
		err := s.query.FindOffsets(ctx, topics...)
		for _, t := range topics {
			for _, p := range t.Partitions {
				if p.Leader >= 0 && p.Start >= 0 {
					out = append(out, &cursor{t, p.Index, p.Leader, p.Start, p.End})
				}
			}
		}
		return err
	})
	slices.SortStableFunc(out, func(a, b *cursor) int { return cmp.Compare(a.partition, b.partition) })
	return out, err
}

// nextFetch returns the first cursors that have the leader of queue[0].
func nextFetch(queue []*cursor) (requested []*cursor) {
	for _, c := range queue {
		if c.leader == queue[0].leader && len(requested) < fetchPartitionsMax {
			requested = append(requested, c)
		}
	}
	return requested
}

func partitionNames(cursors []*cursor) (names []string) {
	for _, c := range cursors {
		names = append(names, fmt.Sprintf("%s-%d", c.topic.Name, c.partition))
	}
	return names
}

// findUnreadable bisects the partitions of a fetch that has failed as a whole, as it does if the source meets a read
// error while it sends the response. It reports whether one of them also fails alone, and adds that one to out.
func (s *Source) findUnreadable(ctx context.Context, suspects []*cursor, maxBytes int32, out *Sample) bool {
	for len(suspects) > 0 {
		half := suspects[:(len(suspects)+1)/2]
		switch _, _, err := s.fetch(ctx, half, maxBytes, out); {
		case ctx.Err() != nil:
			return false
		case err == nil:
			suspects = suspects[len(half):]
		case len(half) > 1:
			suspects = half
		default:
			out.Problems[half[0].topic.Name] = half[0].problem(failed("read the records", err))
			return true
		}
	}
	return false
}

// fetch reads once from partitions that have the same leader. It returns the cursors that advanced, and the number of
// bytes.
func (s *Source) fetch(
	ctx context.Context, requested []*cursor, maxBytes int32, out *Sample,
) (served []*cursor, n int64, err error) {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID = -1
	req.MaxBytes = maxBytes
	req.SessionEpoch = -1
	for _, c := range requested {
		c.addTo(req)
	}
	resp, err := req.RequestWith(ctx, s.client.Broker(int(requested[0].leader)))
	if err != nil {
		return nil, 0, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			i := slices.IndexFunc(requested, func(c *cursor) bool {
				sameTopic := t.Topic == c.topic.Name || (t.Topic == "" && t.TopicID == c.topic.ID)
				return sameTopic && c.partition == p.Partition
			})
			if i < 0 {
				continue
			}
			c := requested[i]
			before := requested[i].next
			if err := c.advance(&p, out); err != nil {
				out.Problems[c.topic.Name] = c.problem(err)
			}
			n += int64(len(p.RecordBatches))
			if c.next > before {
				served = append(served, c)
			}
		}
	}
	if !slices.Contains(served, requested[0]) {
		requested[0].end = 0 // The first partition gets a batch of any size, so compaction has removed the rest.
	}
	return served, n, kerr.ErrorForCode(resp.ErrorCode)
}

func (c *cursor) problem(err error) error {
	return fmt.Errorf("partition %d at offset %d: %w", c.partition, c.next, err)
}

func (c *cursor) addTo(req *kmsg.FetchRequest) {
	i := slices.IndexFunc(req.Topics, func(t kmsg.FetchRequestTopic) bool { return t.Topic == c.topic.Name })
	if i < 0 {
		i = len(req.Topics)
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: c.topic.Name, TopicID: c.topic.ID})
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = c.partition
	p.FetchOffset = c.next
	p.PartitionMaxBytes = partitionBytesMax
	req.Topics[i].Partitions = append(req.Topics[i].Partitions, p)
}

// advance verifies the fetched batches. It returns only errors that would also stop a copy.
func (c *cursor) advance(p *kmsg.FetchResponseTopicPartition, out *Sample) error {
	switch err := kerr.ErrorForCode(p.ErrorCode); {
	case query.IsDenied(err), errors.Is(err, kerr.CorruptMessage), errors.Is(err, kerr.KafkaStorageError),
		errors.Is(err, kerr.UnknownServerError):
		return Explain(err)
	case err != nil:
		c.end = 0 // For example, the leader or the log start has moved.
		return nil
	}
	for rest := p.RecordBatches; ; {
		b, err := batch.Parse(rest)
		switch {
		case errors.Is(err, batch.ErrTruncated):
			return nil
		case errors.Is(err, batch.ErrOldMagic):
			return &explained{
				"the records have a format from before Kafka 0.11; delete them, or copy the topic with MirrorMaker 2",
				err,
			}
		case err != nil:
			return err
		}
		out.measure(c, b)
		out.scan(c.topic.Name, b)
		h := b.Header()
		c.next = max(c.next, h.BaseOffset+int64(h.LastOffsetDelta)+1)
		rest = rest[b.Size():]
	}
}

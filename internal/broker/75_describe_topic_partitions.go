package broker

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
)

// DescribeTopicPartitions, version 0 (KIP-966).
//
// Topics come by ascending name, at most a limit of partitions, and a cursor that says
// where to go on (DescribeTopicPartitionsRequestHandler, and
// KRaftMetadataCache.describeTopicResponse). An empty list asks for all topics; of
// these, what vanishes meanwhile is left out, of a list it is answered with an error. So is what somebody may not DESCRIBE, which has no part
// in the limit and stands last.

// describePartitionsMax is Kafka's default of max.request.partition.size.limit.
const describePartitionsMax = 2000

func (b *Broker) handleDescribeTopicPartitions(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.DescribeTopicPartitionsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeTopicPartitionsResponse)
	names, err := b.topicsToDescribe(req)
	if err != nil {
		for i := range req.Topics {
			t := kmsg.NewDescribeTopicPartitionsResponseTopic()
			t.Topic, t.ErrorCode = &req.Topics[i].Topic, codeOf(err)
			resp.Topics = append(resp.Topics, t)
		}
		return wire.Ready(resp)
	}
	var hidden []string
	names = slices.DeleteFunc(names, func(name string) bool {
		if len(req.Topics) == 0 {
			return !b.allowed(r, opDescribe, ofTopic, name)
		}
		may := b.may(r, opDescribe, ofTopic, name)
		if !may {
			hidden = append(hidden, name)
		}
		return !may
	})
	b.describeTopics(r, req, resp, names)
	for _, name := range hidden {
		t := kmsg.NewDescribeTopicPartitionsResponseTopic()
		t.Topic, t.ErrorCode = &name, codeTopicAuthorizationFailed
		resp.Topics = append(resp.Topics, t)
	}
	return wire.Ready(resp)
}

var (
	errCursorTopic     = catalog.Refuse(catalog.ErrInvalidRequest, "DescribeTopicPartitionsRequest topic list should contain the cursor topic")
	errCursorPartition = catalog.Refuse(catalog.ErrInvalidRequest, "DescribeTopicPartitionsRequest cursor partition must be valid")
)

// topicsToDescribe returns the names from the cursor on, ascending.
func (b *Broker) topicsToDescribe(req *kmsg.DescribeTopicPartitionsRequest) ([]string, error) {
	from := ""
	if req.Cursor != nil {
		if req.Cursor.Partition < 0 {
			return nil, errCursorPartition
		}
		from = req.Cursor.Topic
	}
	var names []string
	if len(req.Topics) == 0 {
		for _, t := range b.o.Catalog.Topics() {
			if t.Name >= from {
				names = append(names, t.Name)
			}
		}
		return names, nil
	}
	for i := range req.Topics {
		if req.Topics[i].Topic >= from {
			names = append(names, req.Topics[i].Topic)
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if req.Cursor != nil && !slices.Contains(names, from) {
		return nil, errCursorTopic
	}
	return names, nil
}

func (b *Broker) describeTopics(r *wire.Request, req *kmsg.DescribeTopicPartitionsRequest, resp *kmsg.DescribeTopicPartitionsResponse, names []string) {
	left := int(max(min(req.ResponsePartitionLimit, describePartitionsMax), 1))
	w := b.view(r.Session)
	for _, name := range names {
		if left == 0 {
			resp.NextCursor = nextCursor(name, 0)
			return
		}
		ref := b.findNamed(r, name)
		t := ref.t
		if t == nil {
			if len(req.Topics) > 0 {
				resp.Topics = append(resp.Topics, b.undescribed(r, name, ref.code))
			}
			continue
		}
		first := 0
		if req.Cursor != nil && req.Cursor.Topic == name {
			first = min(int(req.Cursor.Partition), t.PartitionCount())
		}
		end := min(first+left, t.PartitionCount())
		resp.Topics = append(resp.Topics, b.describedTopic(r, w, t, first, end))
		if end < t.PartitionCount() {
			resp.NextCursor = nextCursor(name, int32(end))
			return
		}
		left -= end - first
	}
}

func nextCursor(name string, index int32) *kmsg.DescribeTopicPartitionsResponseNextCursor {
	c := kmsg.NewDescribeTopicPartitionsResponseNextCursor()
	c.Topic, c.Partition = name, index
	return &c
}

func (b *Broker) undescribed(r *wire.Request, name string, code int16) kmsg.DescribeTopicPartitionsResponseTopic {
	out := kmsg.NewDescribeTopicPartitionsResponseTopic()
	out.Topic, out.IsInternal = &name, catalog.IsInternal(name)
	out.AuthorizedOperations = b.operations(r, ofTopic, name)
	err := catalog.ValidateTopicName(name)
	if err == nil {
		err = lookupError(code)
	}
	out.ErrorCode = codeOf(err)
	return out
}

func (b *Broker) describedTopic(r *wire.Request, w *clusterView, t *catalog.Topic, first, end int) kmsg.DescribeTopicPartitionsResponseTopic {
	out := kmsg.NewDescribeTopicPartitionsResponseTopic()
	out.Topic, out.TopicID, out.IsInternal = &t.Name, t.ID, t.Internal
	out.AuthorizedOperations = b.operations(r, ofTopic, t.Name)
	factor := t.Replicas()
	out.Partitions = make([]kmsg.DescribeTopicPartitionsResponseTopicPartition, end-first)
	for i := range out.Partitions {
		p := &out.Partitions[i]
		p.Default()
		at, epoch := w.place(t, int32(first+i)) // Unlike Metadata, this API has no error code for a missing leader.
		p.Partition, p.LeaderID, p.LeaderEpoch = int32(first+i), at.leader, epoch
		p.Replicas, p.ISR, p.OfflineReplicas = at.replicas(factor)
		p.EligibleLeaderReplicas, p.LastKnownELR = []int32{}, []int32{}
	}
	return out
}

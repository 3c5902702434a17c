package survey

import (
	"cmp"
	"context"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/client/query"
)

// logEnds returns the offset after the last record of each partition's leader. It can be above the high watermark,
// which is all that ListOffsets and Fetch show to a client. The offset is query.Unknown if the source does not offer
// it: the API is missing, or the topic has a message format without leader epochs.
func (s *Source) logEnds(ctx context.Context, topics []*query.Topic) map[query.TopicPartition]query.Offset {
	ends := map[query.TopicPartition]query.Offset{}
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1
	for _, t := range topics {
		asked := kmsg.OffsetForLeaderEpochRequestTopic{Topic: t.Name}
		for _, p := range t.Partitions {
			ends[query.TopicPartition{Topic: t.Name, Partition: p.Index}] = query.Offset{Err: errNotInResponse}
			// The current epoch makes a newer leader fail the request, instead of returning the end of an older epoch.
			asked.Partitions = append(asked.Partitions, kmsg.OffsetForLeaderEpochRequestTopicPartition{
				Partition:          p.Index,
				CurrentLeaderEpoch: p.LeaderEpoch,
				LeaderEpoch:        p.LeaderEpoch,
			})
		}
		if len(asked.Partitions) > 0 {
			req.Topics = append(req.Topics, asked)
		}
	}
	if len(req.Topics) == 0 {
		return ends
	}
	for _, shard := range s.client.RequestSharded(ctx, req) {
		if shard.Err != nil {
			failure := query.Offset{At: query.Unknown, Err: shard.Err}
			if query.IsUnsupported(shard.Err) {
				failure.Err = nil
			}
			for _, t := range shard.Req.(*kmsg.OffsetForLeaderEpochRequest).Topics {
				for _, p := range t.Partitions {
					ends[query.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = failure
				}
			}
			continue
		}
		for _, t := range shard.Resp.(*kmsg.OffsetForLeaderEpochResponse).Topics {
			for _, p := range t.Partitions {
				ends[query.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = query.Offset{
					At:  p.EndOffset,
					Err: kerr.ErrorForCode(p.ErrorCode),
				}
			}
		}
	}
	return ends
}

// newEnds combines the responses about one partition.
func newEnds(p query.Partition, stable, logEnd query.Offset) Ends {
	// p.Err alone is no failure: Metadata also reports an unavailable follower.
	if min(p.Start, stable.At, p.End) < 0 {
		return Ends{Err: Explain(cmp.Or(p.Err, stable.Err, errNotInResponse))}
	}
	if logEnd.Err != nil {
		return Ends{Err: failed("read the end of the log", logEnd.Err)}
	}
	end := max(p.End, stable.At)
	readOnly := logEnd.At == math.MaxInt64 // A running copy reports that its last epoch may end anywhere.
	if readOnly {
		logEnd.At = end
	}
	return Ends{
		Start:           p.Start,
		Stable:          max(stable.At, p.Start),
		End:             end,
		LogEnd:          max(logEnd.At, end),
		NoLogEnd:        logEnd.At < 0,
		Underreplicated: len(p.InSync) < len(p.Replicas),
		ReadOnly:        readOnly,
	}
}

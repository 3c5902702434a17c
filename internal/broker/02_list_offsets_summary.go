package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/summary"
	"ottla/internal/protocol/wire"
	"ottla/internal/security/acl"
)

// addSummaries adds summary.Tag to the topics of a response. A repeated topic gets it only once, so that the number of
// partitions bounds the size of the response.
func (b *Broker) addSummaries(r *wire.Request, resp *kmsg.ListOffsetsResponse) {
	withSizes := b.allowed(r, opDescribe, ofCluster, acl.ClusterName) // as in DescribeLogDirs
	seen := make(map[string]bool, len(resp.Topics))
	for i := range resp.Topics {
		if t := &resp.Topics[i]; !seen[t.Topic] {
			seen[t.Topic] = true
			t.UnknownTags.Set(summary.Tag, b.summarize(r, t.Topic, withSizes))
		}
	}
}

// summarize encodes the partitions of a topic that this broker leads, as far as it can without loading them.
func (b *Broker) summarize(r *wire.Request, topic string, withSizes bool) (field []byte) {
	if !b.allowed(r, opDescribe, ofTopic, topic) {
		return nil
	}
	ref := b.findNamed(r, topic)
	for index := int32(0); hasPartition(ref.t, index); index++ {
		p, _, _ := b.livePartition(r, &ref, index)
		if p == nil {
			continue
		}
		s, size, known := p.Peek()
		if !known {
			continue
		}
		if !withSizes {
			size = -1
		}
		entry := summary.Partition{
			Index:  index,
			Start:  s.LogStart,
			Stable: s.Stable,
			End:    s.HighWatermark,
			Bytes:  size,
		}
		field = entry.Append(field)
	}
	return field
}

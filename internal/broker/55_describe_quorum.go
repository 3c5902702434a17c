package broker

import (
	"context"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
	"ottla/internal/storage/layout"
)

// DescribeQuorum, versions 0 to 2 (KIP-595, KIP-836, KIP-853).
//
// The quorum is the controller alone: it is the leader and the only voter. Its epoch is
// the run number of volume 0. What Kafka's controllers replicate as a log is a
// change log without offsets here, so the high watermark and the end of the log are 0. Anything but
// the one partition of __cluster_metadata makes every partition of the request unknown
// (DescribeQuorumRequest.getTopLevelErrorResponse). The node's endpoint is that of the listener
// which the client came through.

const (
	metadataTopic           = "__cluster_metadata"
	describeQuorumTimeMin   = 1
	describeQuorumNodesMin  = 2
	codeUnknownTopicMessage = "This server does not host this topic-partition."
)

func (b *Broker) handleDescribeQuorum(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.DescribeQuorumRequest)
	resp := req.ResponseKind().(*kmsg.DescribeQuorumResponse)
	if !b.mayCluster(r, opDescribe) {
		resp.ErrorCode, resp.ErrorMessage = codeClusterAuth, kmsg.StringPtr(errClusterAuth.Error())
		return wire.Ready(resp)
	}
	resp.ErrorMessage = new(string)
	w := b.view(r.Session)
	controller := w.leader(inVolumeZero)
	known := len(req.Topics) == 1 && req.Topics[0].Topic == metadataTopic &&
		len(req.Topics[0].Partitions) == 1 && req.Topics[0].Partitions[0].Partition == 0
	for i := range req.Topics {
		t := kmsg.NewDescribeQuorumResponseTopic()
		t.Topic = req.Topics[i].Topic
		for _, rp := range req.Topics[i].Partitions {
			p := kmsg.NewDescribeQuorumResponseTopicPartition()
			p.Partition, p.ErrorCode = rp.Partition, codeUnknownTopicOrPartition
			why := codeUnknownTopicMessage
			if known {
				p, why = quorum(controller, req.Version), ""
			}
			p.ErrorMessage = &why
			t.Partitions = append(t.Partitions, p)
		}
		resp.Topics = append(resp.Topics, t)
	}
	if n := w.node(controller.id); n != nil && known && req.Version >= describeQuorumNodesMin {
		resp.Nodes = append(resp.Nodes, quorumNode(n, r.Session))
	}
	return wire.Ready(resp)
}

func quorum(controller leader, version int16) kmsg.DescribeQuorumResponseTopicPartition {
	p := kmsg.NewDescribeQuorumResponseTopicPartition()
	p.LeaderID, p.LeaderEpoch = controller.id, controller.epoch
	if controller.id == layout.None {
		p.ErrorCode = codeNotLeaderOrFollower
		return p
	}
	voter := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
	voter.ReplicaID, voter.LastFetchTimestamp, voter.LastCaughtUpTimestamp = controller.id, -1, -1
	if version >= describeQuorumTimeMin { // a leader is always as far as itself
		voter.LastFetchTimestamp = time.Now().UnixMilli()
		voter.LastCaughtUpTimestamp = voter.LastFetchTimestamp
	}
	p.CurrentVoters = append(p.CurrentVoters, voter)
	return p
}

func quorumNode(at *node, s *wire.Session) kmsg.DescribeQuorumResponseNode {
	l := kmsg.NewDescribeQuorumResponseNodeListener()
	l.Host, l.Port = at.host, uint16(min(max(at.port, 0), math.MaxUint16))
	if s != nil {
		l.Name = s.Listener
	}
	n := kmsg.NewDescribeQuorumResponseNode()
	n.NodeID, n.Listeners = at.id, append(n.Listeners, l)
	return n
}

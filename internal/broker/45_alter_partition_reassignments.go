package broker

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

// AlterPartitionReassignments, versions 0 and 1 (KIP-455, KIP-860).
//
// Any assignment to brokers that there are succeeds, and is complete at once: only the number of replicas is kept, for the whole topic. Others are refused as
// by Kafka (ReplicationControlManager.alterPartitionReassignments). There is never one in progress to cancel.

func (b *Broker) handleAlterPartitionReassignments(_ context.Context, r *wire.Request) wire.Reply {
	return replyFunc(func(context.Context) (wire.Response, error) { return b.reassignAll(r), nil })
}

func (b *Broker) reassignAll(r *wire.Request) wire.Response {
	req := r.Body.(*kmsg.AlterPartitionAssignmentsRequest)
	resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange
	if !b.mayCluster(r, opAlter) {
		resp.ErrorCode, resp.ErrorMessage = codeClusterAuth, kmsg.StringPtr(errClusterAuth.Error())
	}
	for i := range req.Topics {
		rt := &req.Topics[i]
		out := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		out.Topic = rt.Topic
		for j := range rt.Partitions {
			p := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
			p.Partition = rt.Partitions[j].Partition
			code, why := codeClusterAuth, errClusterAuth.Error()
			if resp.ErrorCode == codeNone {
				code, why = b.reassign(rt.Topic, p.Partition, rt.Partitions[j].Replicas)
			}
			p.ErrorCode = code
			if why != "" {
				p.ErrorMessage = &why
			}
			out.Partitions = append(out.Partitions, p)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// reassign answers for one partition; nil replicas cancel what is in progress.
func (b *Broker) reassign(topic string, index int32, replicas []int32) (code int16, why string) {
	t := b.topicByName(topic)
	switch {
	case t == nil:
		return codeUnknownTopicOrPartition, fmt.Sprintf("Unable to find a topic named %s.", topic)
	case !hasPartition(t, index):
		return codeUnknownTopicOrPartition, fmt.Sprintf("Unable to find partition %s:%d.", topic, index)
	case replicas == nil:
		return codeNoReassignmentInProgress, ""
	}
	if err := b.o.Catalog.CheckReplicas(replicas); err != nil {
		return codeInvalidReplicaAssignment, err.Error()
	}
	if err := b.o.Catalog.SetReplicas(topic, len(replicas)); err != nil {
		return b.code("reassign "+topic, err), ""
	}
	return codeNone, ""
}

package collect

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/investigate/evidence"
)

// This file finds the permissions for remedies that the scanning account lacks, from the authorized operations that
// brokers report (KIP-430). A failed request leaves them unknown. That does not affect the verdict, so it is not in the
// ledger.

const (
	// The versions of Metadata that have the authorized operations of topics, and those of the cluster.
	operationsVersionMin        = 8
	clusterOperationsVersionMax = 10
	// groupBrokersMax is the most brokers that are tried in search of a group's coordinator.
	groupBrokersMax = 12
	// permissionRequestsMax is the most requests of findDenials.
	permissionRequestsMax = 2 + groupBrokersMax
)

// operations is a set of authorized operations. It is negative if the broker did not report them.
type operations int32

const operationsUnknown operations = -1

func (o operations) denies(op kmsg.ACLOperation) bool {
	if o == 0 { // Kafka reports none to an account without DESCRIBE. ALTER_CONFIGS does not imply that permission.
		return op != kmsg.ACLOperationAlterConfigs
	}
	return o > 0 && o&(1<<op) == 0
}

// findDenials sets Scan.Denials for the cluster, the suspect topics and the new consumer groups.
func (s *step) findDenials(ctx context.Context, topics []string) {
	brokers := s.answering()
	if len(brokers) == 0 {
		return
	}
	var denials []evidence.Denial
	add := func(granted operations, op kmsg.ACLOperation, permission, topic string) {
		if granted.denies(op) {
			denials = append(denials, evidence.Denial{Permission: permission, Topic: topic})
		}
	}
	if len(topics) > 0 {
		cluster, byTopic := s.authorizedOperations(ctx, brokers[0], topics)
		add(cluster, kmsg.ACLOperationAlter, evidence.AlterCluster, "")
		add(cluster, kmsg.ACLOperationAlterConfigs, evidence.AlterClusterConfigs, "")
		for _, topic := range topics {
			if granted, known := byTopic[topic]; known {
				add(granted, kmsg.ACLOperationAlterConfigs, evidence.AlterTopicConfigs, topic)
				add(granted, kmsg.ACLOperationDelete, evidence.DeleteTopic, topic)
			}
		}
	}
	// The leaked groups share only a prefix, so an invented name with that prefix stands for them.
	if prefix := s.scan.Tally(evidence.ConsumerGroups).Prefix; prefix != "" {
		add(s.groupOperations(ctx, brokers, prefix+ClientID), kmsg.ACLOperationDelete, evidence.DeleteGroup, "")
	}
	s.write(func(scan *evidence.Scan) { scan.Denials = denials })
}

// authorizedOperations returns the account's operations on the cluster and on some topics.
func (s *step) authorizedOperations(
	ctx context.Context, broker int32, topics []string,
) (cluster operations, byTopic map[string]operations) {
	if s.version(broker, kmsg.Metadata) < operationsVersionMin {
		return operationsUnknown, nil
	}
	req := kmsg.NewPtrMetadataRequest()
	req.IncludeClusterAuthorizedOperations = true
	req.IncludeTopicAuthorizedOperations = true
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, s.at(broker, aclAnswerBytes))
	if err != nil || resp.Version < operationsVersionMin {
		return operationsUnknown, nil
	}
	byTopic = map[string]operations{}
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.Topic != nil && t.ErrorCode == 0 && slices.Contains(topics, *t.Topic) {
			byTopic[*t.Topic] = operations(t.AuthorizedOperations)
		}
	}
	// Later versions of Metadata lack the cluster's operations, which DescribeCluster has instead.
	if resp.Version <= clusterOperationsVersionMax {
		return operations(resp.AuthorizedOperations), byTopic
	}
	return s.clusterOperations(ctx, broker), byTopic
}

func (s *step) clusterOperations(ctx context.Context, broker int32) operations {
	if s.version(broker, kmsg.DescribeCluster) < 0 {
		return operationsUnknown
	}
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, s.at(broker, aclAnswerBytes))
	if err != nil || resp.ErrorCode != 0 {
		return operationsUnknown
	}
	return operations(resp.ClusterAuthorizedOperations)
}

// absentGroupRequest is a DescribeGroups in a version that reports the operations on a group that does not exist. Later
// versions return only GROUP_ID_NOT_FOUND.
type absentGroupRequest struct{ *kmsg.DescribeGroupsRequest }

// MaxVersion implements kmsg.Request.
func (absentGroupRequest) MaxVersion() int16 { return 5 }

// groupOperations returns the account's operations on a group. Only the group's coordinator reports them.
func (s *step) groupOperations(ctx context.Context, brokers []int32, group string) operations {
	for _, broker := range brokers[:min(len(brokers), groupBrokersMax)] {
		req := kmsg.NewPtrDescribeGroupsRequest()
		req.Groups = []string{group}
		req.IncludeAuthorizedOperations = true
		raw, err := s.at(broker, groupsPlanBytes).Request(ctx, absentGroupRequest{req})
		resp, ok := raw.(*kmsg.DescribeGroupsResponse)
		if err != nil || !ok || len(resp.Groups) == 0 {
			return operationsUnknown
		}
		// Only NOT_COORDINATOR leads to the next broker.
		switch err := coded(resp.Groups[0].ErrorCode); {
		case err == nil:
			return operations(resp.Groups[0].AuthorizedOperations)
		case errors.Is(err, kerr.GroupAuthorizationFailed):
			return 0
		case !errors.Is(err, kerr.NotCoordinator):
			return operationsUnknown
		}
	}
	return operationsUnknown
}

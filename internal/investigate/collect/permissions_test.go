package collect

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/investigate/evidence"
)

func TestDenialsOfAReadOnlyAccount(t *testing.T) {
	const readOnly = 1<<kmsg.ACLOperationDescribe | 1<<kmsg.ACLOperationRead | 1<<kmsg.ACLOperationDescribeConfigs
	c := fake(t, kfake.NumBrokers(2))
	ctx, s, end, err := begin(t.Context(), quick(c))
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	s.step(&sourceAPIVersions).runRound(ctx, 0)
	s.scan.Tallies = []evidence.Tally{{Kind: evidence.ConsumerGroups, Prefix: "job-"}}
	groupRequests := 0
	c.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		switch resp := req.ResponseKind().(type) {
		case *kmsg.MetadataResponse:
			if !req.(*kmsg.MetadataRequest).IncludeTopicAuthorizedOperations {
				return nil, nil, false
			}
			resp.Topics = []kmsg.MetadataResponseTopic{
				{Topic: new("theirs"), AuthorizedOperations: readOnly},
				{Topic: new("ours"), AuthorizedOperations: 1<<15 - 1},
				{Topic: new("unreported"), AuthorizedOperations: -1 << 31},
			}
			return resp, nil, true
		case *kmsg.DescribeClusterResponse:
			resp.ClusterAuthorizedOperations = 0 // without DESCRIBE, which leaves ALTER_CONFIGS unknown
			return resp, nil, true
		case *kmsg.DescribeGroupsResponse:
			group := kmsg.DescribeGroupsResponseGroup{AuthorizedOperations: readOnly}
			groupRequests++
			if groupRequests == 1 {
				group.ErrorCode = kerr.NotCoordinator.Code
			} else if resp.Version > 5 {
				group.ErrorCode = kerr.GroupIDNotFound.Code
			}
			resp.Groups = []kmsg.DescribeGroupsResponseGroup{group}
			return resp, nil, true
		}
		return nil, nil, false
	})
	s.step(&sourceACLs).findDenials(ctx, []string{"theirs", "ours", "unreported"})
	want := []evidence.Denial{
		{Permission: evidence.AlterCluster},
		{Permission: evidence.AlterTopicConfigs, Topic: "theirs"},
		{Permission: evidence.DeleteTopic, Topic: "theirs"},
		{Permission: evidence.DeleteGroup},
	}
	if !slices.Equal(s.scan.Denials, want) {
		t.Errorf("got %v, want %v", s.scan.Denials, want)
	}
}

package conformance

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (s *Script) listGroups(a *args) exchange {
	r := &kmsg.ListGroupsRequest{Version: a.version(5)}
	r.StatesFilter, _ = a.list("states")
	r.TypesFilter, _ = a.list("types")
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			r := resp.(*kmsg.ListGroupsResponse)
			var lines []string
			for _, g := range r.Groups {
				if s.names.ours(g.Group) {
					lines = append(lines,
						fmt.Sprintf("%s type=%s protocol=%s state=%s",
							s.names.shown(g.Group), g.GroupType, g.ProtocolType, g.GroupState))
				}
			}
			return resultText(r.ErrorCode, lines)
		},
	}
}

func (s *Script) deleteGroup(a *args) exchange {
	r := &kmsg.DeleteGroupsRequest{Version: a.version(3), Groups: []string{a.name("group")}}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			g := resp.(*kmsg.DeleteGroupsResponse).Groups[0]
			if g.ErrorMessage != nil {
				return codeName(g.ErrorCode) + " with a message"
			}
			return codeName(g.ErrorCode)
		},
	}
}

func (s *Script) describeGroup(a *args) exchange {
	r := &kmsg.DescribeGroupsRequest{Version: a.version(6), Groups: []string{a.name("group")}}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			g := resp.(*kmsg.DescribeGroupsResponse).Groups[0]
			return codeName(g.ErrorCode) + " state=" + g.State
		},
	}
}

func (s *Script) describeConsumerGroup(a *args) exchange {
	r := &kmsg.ConsumerGroupDescribeRequest{Version: a.version(1), Groups: []string{a.name("group")}}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			return codeName(resp.(*kmsg.ConsumerGroupDescribeResponse).Groups[0].ErrorCode)
		},
	}
}

func (s *Script) offsetDelete(a *args) exchange {
	r := &kmsg.OffsetDeleteRequest{Group: a.name("group")}
	for _, p := range a.places() {
		r.Topics = append(r.Topics,
			kmsg.OffsetDeleteRequestTopic{
				Topic:      p.topic,
				Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: p.partition}},
			})
	}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			return codeName(resp.(*kmsg.OffsetDeleteResponse).ErrorCode)
		},
	}
}

package survey

import (
	"context"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// BrokerSettings returns the distinct values that the brokers have for each key. A key that the source's version does
// not have is absent.
func (s *Source) BrokerSettings(ctx context.Context, keys []string) (map[string][]string, error) {
	cluster, err := s.query.Brokers(ctx)
	if err != nil {
		return nil, Explain(err)
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, b := range cluster.Brokers {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(b.NodeID)), ConfigNames: keys,
		})
	}
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil {
		return nil, Explain(err)
	} else if len(resp.Resources) < max(len(req.Resources), 1) {
		return nil, errNotInResponse
	}
	out := map[string][]string{}
	for _, r := range resp.Resources {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return nil, needing("DESCRIBE_CONFIGS on the cluster", err)
		}
		for _, c := range r.Configs {
			if c.Value != nil {
				out[c.Name] = sorted(append(out[c.Name], *c.Value))
			}
		}
	}
	return out, nil
}

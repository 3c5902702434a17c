package conformance

import (
	"context"
	"strings"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// resource consumes the argument topic or group.
func (a *args) resource() (kmsg.ConfigResourceType, string) {
	if topic := a.optional("topic"); topic != nil {
		return kmsg.ConfigResourceTypeTopic, *topic
	}
	return kmsg.ConfigResourceTypeGroupConfig, a.shareGroup()
}

func (s *Script) setConfig(a *args) exchange {
	var resource kmsg.IncrementalAlterConfigsRequestResource
	resource.ResourceType, resource.ResourceName = a.resource()
	var keys, wanted []string
	for {
		c, found := a.take(func(c datadriven.CmdArg) bool { return strings.Contains(c.Key, ".") && len(c.Vals) == 1 })
		if !found {
			break
		}
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{
			Name:  c.Key,
			Value: &c.Vals[0],
		})
		keys = append(keys, c.Key)
		wanted = append(wanted, c.Key+"="+c.Vals[0])
	}
	r := &kmsg.IncrementalAlterConfigsRequest{
		Version:   1,
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource},
	}
	show := func(resp kmsg.Response) string {
		return codeName(resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
	}
	return exchange{r, show, func(ctx context.Context) error {
		return until(ctx, func() (bool, error) {
			text, err := s.once(ctx, describeConfig(resource.ResourceType, resource.ResourceName, keys))
			return text == sorted(wanted), err
		})
	}}
}

func (s *Script) getConfig(a *args) exchange {
	kind, name := a.resource()
	keys, _ := a.list("keys")
	return describeConfig(kind, name, keys)
}

func describeConfig(kind kmsg.ConfigResourceType, name string, keys []string) exchange {
	r := &kmsg.DescribeConfigsRequest{
		Version: 4,
		Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kind, ResourceName: name, ConfigNames: keys},
		},
	}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			resource := resp.(*kmsg.DescribeConfigsResponse).Resources[0]
			var lines []string
			for _, c := range resource.Configs {
				lines = append(lines, c.Name+"="+orNull(c.Value))
			}
			return resultText(resource.ErrorCode, lines)
		},
	}
}

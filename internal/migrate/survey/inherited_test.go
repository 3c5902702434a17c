package survey_test

import (
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/migrate/survey"
)

func TestTopicsInheritWhatRemovesLeast(t *testing.T) {
	names := make([]string, 100)
	for i := range names {
		names[i] = strconv.Itoa(i)
	}
	c, err := kfake.NewCluster(kfake.NumBrokers(3), kfake.SeedTopics(1, names...))
	must(t, err)
	t.Cleanup(c.Close)
	// No broker has all the values that remove least, and the topic "0" has its own retention.ms.
	defaults := map[string][3]string{
		"retention.ms":    {"1000", "5000", "2000"},
		"retention.bytes": {"100", "200", "-1"},
		"cleanup.policy":  {"compact", "compact,delete", "compact,delete"},
	}
	var described atomic.Int32
	var failing atomic.Bool
	respond(c, func(req *kmsg.DescribeConfigsRequest, resp *kmsg.DescribeConfigsResponse) {
		for _, r := range req.Resources {
			described.Add(1)
			out := kmsg.DescribeConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
			for key, values := range defaults {
				entry := kmsg.DescribeConfigsResponseResourceConfig{
					Name: key, Value: &values[c.CurrentNode()], Source: kmsg.ConfigSourceStaticBrokerConfig}
				if key == "retention.ms" && r.ResourceName == "0" {
					entry.Value, entry.Source = new("7"), kmsg.ConfigSourceDynamicTopicConfig
				} else if entry.Value == &values[0] {
					entry.Source = kmsg.ConfigSourceDefaultConfig
				}
				out.Configs = append(out.Configs, entry)
			}
			if failing.Load() && c.CurrentNode() == 1 && r.ConfigNames != nil {
				out.Configs, out.ErrorCode = nil, kerr.UnknownServerError.Code
			}
			resp.Resources = append(resp.Resources, out)
		}
	})
	source := survey.New(connect(t, c.ListenAddrs()[0]))
	topics, err := source.Topics(t.Context(), names)
	must(t, err)
	for name, want := range map[string]string{"0": "7 -1 compact", "1": "5000 -1 compact", "99": "5000 -1 compact"} {
		topic := topics[name]
		got := fmt.Sprintf("%s %s %s",
			topic.Setting("retention.ms"), topic.Setting("retention.bytes"), topic.Setting("cleanup.policy"))
		if got != want || slices.Contains(topic.BuiltIn, "retention.bytes") {
			t.Errorf("topic %s has %q with the built-in keys %v, want %q and none", name, got, topic.BuiltIn, want)
		}
	}
	if further := int(described.Load()) - len(names); further != 3*3 {
		t.Errorf("the comparison described %d topics, want 3 on each broker", further)
	}

	failing.Store(true)
	topics, err = source.Topics(t.Context(), names)
	must(t, err)
	wantText(t, topics["99"].ConfigErr, "of the source's broker 1")
	if topic := topics["99"]; topic.Inherited != nil || topic.Partitions != 1 {
		t.Errorf("without the defaults of a broker, got %+v, want one partition and no settings", topic)
	}
}

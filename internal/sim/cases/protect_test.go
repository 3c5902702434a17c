package cases

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
)

func protectRequest(topic, value string) *kmsg.IncrementalAlterConfigsRequest {
	return &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "protected", Value: &value}},
	}}}
}

// The controller's default would remove the records, and only the default of broker 2 holds that back.
func TestProtectionOutlastsBrokersAndTheirDefaults(t *testing.T) {
	world.Simulate(t, world.Options{Brokers: 1, Settings: eagerRemoval}, func(t *testing.T, c *world.Cluster) {
		c.Start(2, "log.retention.ms=-1")
		c.AwaitServing(2)
		k := c.Client()
		for _, topic := range []string{"kept", "plain"} {
			k.CreateTopic(topic, 1)
			k.Produce(topic, 0, fixture.BatchOf(-1, -1, -1, 1, time.Now().UnixMilli()))
		}
		k.Must(world.ToBroker(2), protectRequest("kept", "true"))
		c.Stop(2)
		c.Start(2)
		c.AwaitServing(2)
		c.Kill(1)
		world.Elapse(5 * time.Minute)
		for topic, want := range map[string]error{"kept": nil, "plain": kerr.OffsetOutOfRange} {
			if _, err := k.Do(world.ToLeader(topic, 0), world.ReadRequest(topic, 0, 0)); !errors.Is(err, want) {
				t.Errorf("reading %s: got %v, want %v", topic, err, want)
			}
		}
		if _, err := k.Do(world.ToController(), world.DeleteTopicRequest("kept")); !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("deleting the protected topic: got %v, want %v", err, kerr.PolicyViolation)
		}
		k.Must(world.ToController(), protectRequest("kept", "false"))
		k.Must(world.ToController(), world.DeleteTopicRequest("kept"))
	})
}

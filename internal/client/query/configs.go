package query

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/configkey"
)

// Resource identifies an entity with a configuration: a topic, a broker, a broker's loggers, or a group.
type Resource struct {
	Kind kmsg.ConfigResourceType
	Name string // for brokers, empty means the default of all brokers
}

// source returns the ConfigSource of values that are set directly on the resource, rather than inherited.
func (r Resource) source() kmsg.ConfigSource {
	switch {
	case r.Kind == kmsg.ConfigResourceTypeBroker && r.Name == "":
		return kmsg.ConfigSourceDynamicDefaultBrokerConfig
	case r.Kind == kmsg.ConfigResourceTypeBroker:
		return kmsg.ConfigSourceDynamicBrokerConfig
	case r.Kind == kmsg.ConfigResourceTypeBrokerLogger:
		return kmsg.ConfigSourceDynamicBrokerLoggerConfig
	case r.Kind == kmsg.ConfigResourceTypeClientMetrics:
		return kmsg.ConfigSourceClientMetricsConfig
	case r.Kind == kmsg.ConfigResourceTypeGroupConfig:
		return kmsg.ConfigSourceGroupConfig
	}
	return kmsg.ConfigSourceDynamicTopicConfig
}

// Config is one configuration entry of a resource, as the broker reports it.
type Config struct {
	kmsg.DescribeConfigsResponseResourceConfig
	Own     bool // set directly on this resource, not inherited
	Pinned  bool // added by the protection of an Ottla topic; it is Own, whatever its Source is
	Untyped bool // the broker is older than Kafka 2.6, and reports no types
}

// Configs returns the whole configuration of a resource, sorted by key.
func (c *Client) Configs(ctx context.Context, r Resource) (out []Config, err error) {
	err = Retry(ctx, func() error {
		found, errs, err := describeConfigs(ctx, c.raw, r.Kind, []string{r.Name}, nil)
		out = found[r.Name]
		if err != nil {
			return err
		}
		return errs[r.Name]
	})
	return out, err
}

// TopicConfigs is like Configs for many topics in one request. errs holds the per-topic errors.
func (c *Client) TopicConfigs(
	ctx context.Context, topics ...string,
) (out map[string][]Config, errs map[string]error, err error) {
	if len(topics) == 0 {
		return nil, nil, nil
	}
	distinct := slices.Compact(slices.Sorted(slices.Values(topics)))
	return describeConfigs(ctx, c.raw, kmsg.ConfigResourceTypeTopic, distinct, nil)
}

// TopicConfigsAt is like TopicConfigs, for some keys of distinct topics. The inherited values are those of one broker.
func (c *Client) TopicConfigsAt(
	ctx context.Context, broker int32, topics, keys []string,
) (out map[string][]Config, errs map[string]error, err error) {
	return describeConfigs(ctx, reconnecting{c.raw.Broker(int(broker))}, kmsg.ConfigResourceTypeTopic, topics, keys)
}

// reconnecting is a broker whose requests are retried if the connection fails.
type reconnecting struct{ broker *kgo.Broker }

// Request implements kmsg.Requestor.
func (r reconnecting) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return r.broker.RetriableRequest(ctx, req)
}

// TopicsWith returns those of one or more distinct topics that have a boolean key set to true. It omits the topics
// whose settings cannot be read.
func (c *Client) TopicsWith(ctx context.Context, key string, topics []string) (map[string]bool, error) {
	configs, _, err := describeConfigs(ctx, c.raw, kmsg.ConfigResourceTypeTopic, topics, []string{key})
	found := map[string]bool{}
	for topic, values := range configs {
		if isTrue(values, key) {
			found[topic] = true
		}
	}
	return found, err
}

// GroupConfigs is like TopicConfigs, for one or more distinct groups.
func (c *Client) GroupConfigs(
	ctx context.Context, groups []string,
) (out map[string][]Config, errs map[string]error, err error) {
	return describeConfigs(ctx, c.raw, kmsg.ConfigResourceTypeGroupConfig, groups, nil)
}

// BrokerConfigs is like TopicConfigs, for some keys of distinct brokers. The name of a broker is its id.
func (c *Client) BrokerConfigs(
	ctx context.Context, brokers, keys []string,
) (out map[string][]Config, errs map[string]error, err error) {
	return describeConfigs(ctx, c.raw, kmsg.ConfigResourceTypeBroker, brokers, keys)
}

// describeConfigs returns the given keys of each resource, or all if keys is nil.
func describeConfigs(
	ctx context.Context, to kmsg.Requestor, kind kmsg.ConfigResourceType, names, keys []string,
) (map[string][]Config, map[string]error, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms = true
	out := map[string][]Config{}
	errs := map[string]error{}
	for _, name := range names {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kind,
			ResourceName: name,
			ConfigNames:  keys,
		})
		errs[name] = errNotInResponse
	}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, nil, err
	}
	for _, r := range resp.Resources {
		var configs []Config
		for _, config := range r.Configs {
			own := config.Source == Resource{kind, r.ResourceName}.source()
			if resp.Version == 0 { // Kafka before 1.1 reports no ConfigSource, and only topics can override values.
				own = kind == kmsg.ConfigResourceTypeTopic && !config.IsDefault
			}
			pinned := len(config.ConfigSynonyms) > 0 && configkey.IsPinMark(config.ConfigSynonyms[0].Name)
			configs = append(configs, Config{config, own || pinned, pinned, resp.Version < 3})
		}
		slices.SortFunc(configs, func(a, b Config) int { return strings.Compare(a.Name, b.Name) })
		out[r.ResourceName] = configs
		errs[r.ResourceName] = codeError(r.ErrorCode, r.ErrorMessage)
	}
	return out, errs, nil
}

func codeError(code int16, message *string) error {
	if message == nil {
		return refusal(kerr.ErrorForCode(code), "")
	}
	return refusal(kerr.ErrorForCode(code), *message)
}

// Alter applies configuration changes to a resource. With validateOnly, the cluster only checks the changes.
func (c *Client) Alter(ctx context.Context, r Resource, changes []kadm.AlterConfig, validateOnly bool) error {
	one := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: r.Kind, ResourceName: r.Name}
	for _, change := range changes {
		one.Configs = append(one.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{
			Name:  change.Name,
			Op:    kmsg.IncrementalAlterConfigOp(change.Op),
			Value: change.Value,
		})
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.ValidateOnly = validateOnly
	req.Resources = append(req.Resources, one)
	tooOld := false
	err := Retry(ctx, func() error {
		resp, err := req.RequestWith(ctx, c.raw)
		tooOld = IsUnsupported(err)
		if err != nil {
			return err
		}
		if len(resp.Resources) == 0 {
			return errNotInResponse
		}
		return codeError(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
	})
	if tooOld && r.Kind != kmsg.ConfigResourceTypeBrokerLogger {
		return c.replace(ctx, r, changes, validateOnly)
	}
	return err
}

// replace implements Alter for Kafka before 2.3. Its AlterConfigs request replaces the whole configuration, so
// unchanged values must be sent too.
func (c *Client) replace(ctx context.Context, r Resource, changes []kadm.AlterConfig, validateOnly bool) error {
	current, err := c.Configs(ctx, r)
	if err != nil {
		return err
	}
	one := kmsg.AlterConfigsRequestResource{ResourceType: r.Kind, ResourceName: r.Name}
	for _, s := range current {
		changed := slices.ContainsFunc(changes, func(change kadm.AlterConfig) bool { return change.Name == s.Name })
		if !s.Own || changed { // A default must not become an override, and the changed values follow below.
			continue
		}
		if s.Value == nil {
			return fmt.Errorf("%s has a secret value that this change would erase, because Apache Kafka before 2.3 replaces the whole configuration; set it again in the same command", s.Name)
		}
		one.Configs = append(one.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: s.Name, Value: s.Value})
	}
	for _, change := range changes {
		if change.Op == kadm.SetConfig {
			one.Configs = append(one.Configs, kmsg.AlterConfigsRequestResourceConfig{
				Name:  change.Name,
				Value: change.Value,
			})
		}
	}
	req := kmsg.NewPtrAlterConfigsRequest()
	req.ValidateOnly = validateOnly
	req.Resources = append(req.Resources, one)
	return Retry(ctx, func() error {
		resp, err := req.RequestWith(ctx, c.raw)
		if err != nil {
			return err
		}
		if len(resp.Resources) == 0 {
			return errNotInResponse
		}
		return codeError(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
	})
}

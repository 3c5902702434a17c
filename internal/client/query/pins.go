package query

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/configkey"
)

// grown returns the limits, by topic key, whose default keeps records longer after the change.
func (d DefaultChange) grown() []string {
	return slices.DeleteFunc(slices.Clone(configkey.Topic.Removing(configkey.ByLimit)), func(key string) bool {
		return brokerDefaults[key] == nil || !(d.after.number(key) > d.before.number(key))
	})
}

// OutgrownPins returns the keys of the pins that delete records which a default that has grown would keep. own holds
// the settings of a topic, with the marks of its pins.
func (d DefaultChange) OutgrownPins(own map[string]string, now time.Time) []string {
	return slices.DeleteFunc(d.grown(), func(key string) bool {
		mark, marked := own[configkey.PinMark(key)]
		if !marked || mark != own[key] {
			return true
		}
		pinned := maps.Clone(d.after)
		maps.Copy(pinned, own)
		inherited := maps.Clone(pinned)
		inherited[key] = d.after[key]
		return evaluateLoss(inherited, pinned, key, now) == nil
	})
}

// PreviewOutgrownPins returns the sorted topics, by the key of the pin, that would not follow a default which changes
// raise for a broker, or for all if broker is empty. With an error, the result is incomplete.
func (c *Client) PreviewOutgrownPins(
	ctx context.Context, broker string, changes []kadm.AlterConfig, now time.Time,
) (map[string][]string, error) {
	raised, err := c.raisedDefaults(ctx, broker, changes)
	if len(raised) == 0 {
		return nil, err
	}
	topics, err := c.Topics(ctx)
	if err != nil {
		return nil, fmt.Errorf("failed to list the topics: %w", err)
	}
	out := map[string][]string{}
	var unread error
	for names := range slices.Chunk(slices.Sorted(maps.Keys(byName(topics))), describedTopicsMax) {
		configs, errs, err := c.TopicConfigs(ctx, names...)
		if err != nil {
			return out, err
		}
		for _, name := range names {
			if errs[name] != nil {
				unread = cmp.Or(unread, error(&TopicError{name, errs[name]}))
			}
			for _, d := range raised {
				for _, key := range d.OutgrownPins(ownWithMarks(configs[name]), now) {
					if n := len(out[key]); n == 0 || out[key][n-1] != name {
						out[key] = append(out[key], name)
					}
				}
			}
		}
	}
	return out, unread
}

// raisedDefaults returns the effect of changes on each broker of Ottla on which they raise a limit.
func (c *Client) raisedDefaults(
	ctx context.Context, broker string, changes []kadm.AlterConfig,
) (raised []DefaultChange, err error) {
	if !changesDefault(changes) || !c.KnowsSources(ctx) { // Apache Kafka has no pins.
		return nil, nil
	}
	brokers, err := c.affectedBrokers(ctx, broker)
	if err != nil {
		return nil, err
	}
	source := Resource{kmsg.ConfigResourceTypeBroker, broker}.source()
	for _, id := range brokers {
		configs, err := c.Configs(ctx, Resource{kmsg.ConfigResourceTypeBroker, id})
		if err != nil {
			return nil, fmt.Errorf("failed to read the settings of broker %s: %w", id, err)
		}
		values := layersOf(configs)
		if d := (DefaultChange{values.defaults(), values.with(source, changes).defaults()}); len(d.grown()) > 0 {
			raised = append(raised, d)
		}
	}
	return raised, nil
}

// ownWithMarks returns a topic's own settings as the catalog stores them.
func ownWithMarks(configs []Config) map[string]string {
	own := map[string]string{}
	for _, k := range configs {
		if k.Own && k.Value != nil {
			own[k.Name] = *k.Value
		}
		if k.Pinned {
			own[configkey.PinMark(k.Name)] = own[k.Name]
		}
	}
	return own
}

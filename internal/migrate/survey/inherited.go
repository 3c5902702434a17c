package survey

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/configkey"
	"ottla/internal/client/query"
)

// A broker describes a topic with its own defaults, and those of another broker may keep more records. All topics
// inherit the same defaults, so each broker gets one request about a few topics, however many there are. A request
// about the broker itself would need a permission on the cluster, which a copy does not require.

// defaultsTimeout limits the wait for a broker that hangs. The caller's limit grows with the number of topics.
const defaultsTimeout = 5 * time.Second

// removalKeys are the topic keys that decide which records are removed.
var removalKeys = configkey.Topic.Removing(configkey.ByPolicy, configkey.ByLimit)

// sharedDefault is the value of a key that keeps every record that any broker would keep, unless err is set.
type sharedDefault struct {
	value      string
	configured bool // on at least one broker
	err        error
}

// inheritSafest replaces the inherited values of removalKeys by those that remove least. It sets ConfigErr of a topic
// that inherits a key whose value on some broker is unknown.
func inheritSafest(topics map[string]Topic, defaults map[string]sharedDefault) {
	for name, t := range topics {
		for _, key := range removalKeys {
			value, inherits := t.Inherited[key]
			if !inherits {
				continue
			}
			shared := defaults[key]
			if shared.err != nil {
				t = Topic{ID: t.ID, Partitions: t.Partitions, HighestEpoch: t.HighestEpoch, ConfigErr: shared.err}
				break
			}
			t.Inherited[key] = configkey.Safer(key, value, shared.value)
			if shared.configured {
				t.BuiltIn = slices.DeleteFunc(t.BuiltIn, func(builtIn string) bool { return builtIn == key })
			}
		}
		topics[name] = t
	}
}

// sharedDefaults returns an entry for each key of samples.
func (s *Source) sharedDefaults(
	ctx context.Context, brokers []kmsg.MetadataResponseBroker, samples map[string][]string,
) map[string]sharedDefault {
	if len(samples) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, defaultsTimeout)
	defer cancel()
	byBroker := make([]map[string]sharedDefault, len(brokers))
	var requests sync.WaitGroup
	for i, b := range brokers {
		requests.Go(func() { byBroker[i] = s.defaultsAt(ctx, b.NodeID, samples) })
	}
	requests.Wait()
	out := map[string]sharedDefault{}
	for _, defaults := range byBroker {
		for key, d := range defaults {
			if earlier, found := out[key]; found {
				d.value = configkey.Safer(key, d.value, earlier.value)
				d.configured = d.configured || earlier.configured
				d.err = cmp.Or(earlier.err, d.err)
			}
			out[key] = d
		}
	}
	return out
}

// samplesOf returns two topics for each of removalKeys that is inherited. The second one serves if the first is deleted
// or changed before the brokers respond.
func samplesOf(topics map[string]Topic) map[string][]string {
	const samplesPerKey = 2
	samples := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		for _, key := range removalKeys {
			if _, inherits := topics[name].Inherited[key]; inherits && len(samples[key]) < samplesPerKey {
				samples[key] = append(samples[key], name)
			}
		}
	}
	return samples
}

// defaultsAt returns the default of one broker for each key of samples.
func (s *Source) defaultsAt(ctx context.Context, broker int32, samples map[string][]string) map[string]sharedDefault {
	names := sorted(slices.Concat(slices.Collect(maps.Values(samples))...))
	configs, errs, err := s.query.TopicConfigsAt(ctx, broker, names, removalKeys)
	out := map[string]sharedDefault{}
	for key, topics := range samples {
		// The error of a topic is not wrapped, because the caller attaches the result to other topics too.
		cause := cmp.Or(Explain(err), errs[topics[0]], errNotInResponse)
		out[key] = sharedDefault{
			err: fmt.Errorf("failed to read the default %s of the source's broker %d: %s", key, broker, cause.Error()),
		}
		isDefault := func(c query.Config) bool { return c.Name == key && !c.Own && c.Value != nil }
		for _, name := range topics {
			if i := slices.IndexFunc(configs[name], isDefault); i >= 0 {
				c := configs[name][i]
				out[key] = sharedDefault{value: *c.Value, configured: c.Source != kmsg.ConfigSourceDefaultConfig}
			}
		}
	}
	return out
}

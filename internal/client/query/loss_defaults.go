package query

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/configkey"
)

const (
	// keyHold is the broker key with which Ottla suspends retention and compaction.
	keyHold = "log.removal.hold"
	// describedTopicsMax limits the topics of one DescribeConfigs request, because brokers limit the response.
	describedTopicsMax = 1000
)

// brokerDefaults maps a topic setting to the broker settings that provide its default, in order of precedence. They
// differ in their unit, such as milliseconds or hours.
var brokerDefaults = func() map[string][]string {
	defaults := map[string][]string{keyHold: {keyHold}}
	for _, key := range lossKeys {
		if names := configkey.Topic.Find(key).Defaults; names != nil {
			defaults[key] = names
		}
	}
	return defaults
}()

// brokerSources lists the sources of a broker's values, in order of precedence.
var brokerSources = []kmsg.ConfigSource{
	kmsg.ConfigSourceDynamicBrokerConfig, kmsg.ConfigSourceDynamicDefaultBrokerConfig,
	kmsg.ConfigSourceStaticBrokerConfig, kmsg.ConfigSourceDefaultConfig, kmsg.ConfigSourceUnknown,
}

// layers holds all values of a broker's keys, including those that are overridden.
type layers map[layerKey]string

type layerKey struct {
	source kmsg.ConfigSource
	name   string
}

func layersOf(configs []Config) layers {
	out := layers{}
	for _, k := range configs {
		if k.Value != nil {
			out[layerKey{k.Source, k.Name}] = *k.Value
		}
	}
	for _, k := range configs {
		for _, s := range k.ConfigSynonyms {
			if s.Value != nil {
				out[layerKey{s.Source, s.Name}] = *s.Value
			}
		}
	}
	return out
}

// with returns the values after changes to one source.
func (l layers) with(source kmsg.ConfigSource, changes []kadm.AlterConfig) layers {
	out := maps.Clone(l)
	for _, change := range changes {
		delete(out, layerKey{source, change.Name})
		if change.Value != nil {
			out[layerKey{source, change.Name}] = *change.Value
		}
	}
	return out
}

// defaults returns the values that a topic inherits from the broker.
func (l layers) defaults() cleanup {
	out := cleanup{}
	for key, names := range brokerDefaults {
		// Both loops go backwards, so that the value with the highest precedence is written last.
		for _, source := range slices.Backward(brokerSources) {
			for _, name := range slices.Backward(names) {
				if value, found := l[layerKey{source, name}]; found {
					out[key] = inTopicUnit(name, value)
				}
			}
		}
	}
	return out
}

// DefaultChange is a change of the values that topics inherit from a broker.
type DefaultChange struct{ before, after cleanup }

// NewDefaultChange compares two sets of a broker's effective values, by broker key.
func NewDefaultChange(before, after map[string]string) DefaultChange {
	defaults := func(values map[string]string) cleanup {
		l := layers{}
		for name, value := range values {
			l[layerKey{kmsg.ConfigSourceStaticBrokerConfig, name}] = value
		}
		return l.defaults()
	}
	return DefaultChange{defaults(before), defaults(after)}
}

// Losses returns the losses of a topic that has the settings own, by the broker key that causes each. It counts no
// records.
func (d DefaultChange) Losses(own map[string]string, now time.Time) map[string]*Loss {
	before := maps.Clone(d.before)
	after := maps.Clone(d.after)
	maps.Copy(before, own)
	maps.Copy(after, own)
	out := map[string]*Loss{}
	for key, names := range brokerDefaults {
		if before[key] == after[key] {
			continue
		}
		if loss := evaluateDefault(before, after, key, now); loss != nil {
			out[names[0]] = loss
		}
	}
	return out
}

// mayDelete reports whether a topic could lose records, whichever settings of its own it has.
func (d DefaultChange) mayDelete(now time.Time) bool {
	for key, from := range d.before {
		after := cleanup{}
		if to, known := d.after[key]; known {
			after[key] = to
		}
		if from != d.after[key] && evaluateDefault(cleanup{key: from}, after, key, now) != nil {
			return true
		}
	}
	for key := range d.after {
		if _, known := d.before[key]; !known && key != keyHold {
			return true
		}
	}
	return false
}

// evaluateDefault is like evaluateLoss, but also knows keyHold. Its end has the effect of a policy that starts.
func evaluateDefault(before, after cleanup, key string, now time.Time) *Loss {
	if key != keyHold {
		return evaluateLoss(before, after, key, now)
	}
	if !before.is(keyHold, "true") || after.is(keyHold, "true") {
		return nil
	}
	loss := evaluateLoss(cleanup{keyPolicy: ""}, after, keyPolicy, now)
	if loss != nil {
		loss.From = "true"
		loss.To = "false"
		loss.ToKnown = true
	}
	return loss
}

// SharedLoss is a loss that several topics have in common. Its counts are their totals.
type SharedLoss struct {
	Loss
	Key    string   // the broker key that causes it
	Topics []string // sorted
}

// DefaultLosses describes the records that a change of brokers' settings lets them delete.
type DefaultLosses struct {
	Losses []*SharedLoss
	// Unread is the number of topics whose settings could not be read, and UnreadErr is the first reason.
	Unread    int
	UnreadErr error
	// MayHideTopics is set if ACLs may hide topics from the user. Such topics are not included.
	MayHideTopics bool
}

// PreviewDefaultLosses is like PreviewLosses for the settings of a broker, or of all brokers if broker is empty. It
// returns nil only if no record is at risk. Any broker may come to hold any partition, so each topic is evaluated with
// the defaults of each affected broker.
func (c *Client) PreviewDefaultLosses(
	ctx context.Context, broker string, changes []kadm.AlterConfig, now time.Time,
) (*DefaultLosses, error) {
	if !changesDefault(changes) {
		return nil, nil
	}
	brokers, err := c.affectedBrokers(ctx, broker)
	if err != nil {
		return nil, err
	}
	out := &DefaultLosses{}
	source := Resource{kmsg.ConfigResourceTypeBroker, broker}.source()
	var risky []DefaultChange
	for _, id := range brokers {
		configs, err := c.Configs(ctx, Resource{kmsg.ConfigResourceTypeBroker, id})
		if err != nil {
			return nil, fmt.Errorf("failed to read the settings of broker %s: %w", id, err)
		}
		out.MayHideTopics = out.MayHideTopics || mayAuthorize(configs)
		values := layersOf(configs)
		d := DefaultChange{values.defaults(), values.with(source, changes).defaults()}
		isSame := func(o DefaultChange) bool { return maps.Equal(o.before, d.before) && maps.Equal(o.after, d.after) }
		if d.mayDelete(now) && !slices.ContainsFunc(risky, isSame) {
			risky = append(risky, d)
		}
	}
	if len(risky) == 0 {
		return nil, nil
	}
	topics, err := c.Topics(ctx)
	if err != nil {
		return nil, fmt.Errorf("failed to list the topics: %w", err)
	}
	out.Losses = c.countShared(ctx, c.findAffected(ctx, out, topics, risky, now))
	if len(out.Losses) == 0 && out.Unread == 0 && !out.MayHideTopics {
		return nil, nil
	}
	return out, nil
}

// changesDefault reports whether one of the changes is to a key of brokerDefaults.
func changesDefault(changes []kadm.AlterConfig) bool {
	all := slices.Concat(slices.Collect(maps.Values(brokerDefaults))...)
	return slices.ContainsFunc(changes, func(change kadm.AlterConfig) bool { return slices.Contains(all, change.Name) })
}

func (c *Client) affectedBrokers(ctx context.Context, broker string) (ids []string, err error) {
	if broker != "" {
		return []string{broker}, nil
	}
	cluster, err := c.Brokers(ctx)
	if err != nil {
		return nil, err
	}
	for _, b := range cluster.Brokers {
		ids = append(ids, strconv.Itoa(int(b.NodeID)))
	}
	if len(ids) == 0 {
		return nil, errNotInResponse
	}
	return ids, nil
}

// mayAuthorize returns false only if the broker's settings show that it has no ACLs.
func mayAuthorize(configs []Config) bool {
	const key = "authorizer.class.name"
	i := slices.IndexFunc(configs, func(k Config) bool { return k.Name == key })
	return i < 0 || configs[i].IsSensitive || configValue(configs, key) != ""
}

// affectedTopic is a topic with one of its losses.
type affectedTopic struct {
	*Topic
	key    string
	loss   *Loss
	tiered bool
}

// findAffected reads the settings of topics, and returns their losses. It counts in out those that it cannot read.
func (c *Client) findAffected(
	ctx context.Context, out *DefaultLosses, topics []*Topic, changes []DefaultChange, now time.Time,
) (found []affectedTopic) {
	for some := range slices.Chunk(topics, describedTopicsMax) {
		configs, errs, err := c.TopicConfigs(ctx, slices.Collect(maps.Keys(byName(some)))...)
		for _, t := range some {
			if err := cmp.Or(err, errs[t.Name]); err != nil {
				out.Unread++
				out.UnreadErr = cmp.Or(out.UnreadErr, error(&TopicError{t.Name, err}))
				continue
			}
			own := ownWithMarks(configs[t.Name])
			for _, d := range changes {
				losses := d.Losses(own, now)
				for _, key := range slices.Sorted(maps.Keys(losses)) {
					found = append(found, affectedTopic{t, key, losses[key], isTrue(configs[t.Name], keyRemote)})
				}
			}
		}
	}
	return found
}

// countShared combines equal losses, and counts their records. It omits the topics that are known to be empty.
func (c *Client) countShared(ctx context.Context, affected []affectedTopic) (out []*SharedLoss) {
	var topics []*Topic
	for _, a := range affected {
		topics = append(topics, a.Topic)
	}
	topics = slices.Compact(topics)
	named := byName(topics)
	_ = c.Measure(ctx, topics...) // After an error, the counts remain Unknown.
	groups := map[string]*SharedLoss{}
	tiered := map[string]bool{}
	for _, a := range affected {
		if a.Records() == 0 {
			continue
		}
		a.loss.Terms = ""
		tiered[a.Name] = a.tiered
		effect := fmt.Sprint(a.key, *a.loss)
		if groups[effect] == nil {
			groups[effect] = &SharedLoss{Loss: *a.loss, Key: a.key}
			out = append(out, groups[effect])
		}
		groups[effect].Topics = append(groups[effect].Topics, a.Name)
	}
	for _, shared := range out {
		shared.Topics = slices.Compact(shared.Topics) // Several brokers can cause the same loss.
		var members []*Topic
		for _, name := range shared.Topics {
			members = append(members, named[name])
		}
		kept := c.firstOffsetsAt(ctx, shared.Before, members...)
		shared.Records = 0
		shared.Bytes = 0
		shared.OldRecords = 0
		shared.ExcessBytes = 0
		for _, t := range members {
			one := Loss{Limit: shared.Limit, Bytes: Unknown, ExcessBytes: Unknown}
			one.count(t, kept, tiered[t.Name])
			shared.addCounts(&one)
		}
	}
	return out
}

func (l *Loss) addCounts(other *Loss) {
	sum := func(a, b int64) int64 {
		if a < 0 || b < 0 {
			return Unknown
		}
		return add(a, b)
	}
	l.Records = sum(l.Records, other.Records)
	l.OldRecords = sum(l.OldRecords, other.OldRecords)
	l.Bytes = sum(l.Bytes, other.Bytes)
	l.ExcessBytes = sum(l.ExcessBytes, other.ExcessBytes)
}

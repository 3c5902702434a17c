package query

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/configkey"
)

// Loss describes the records that a change of a topic's setting lets the broker delete. Its numbers are upper bounds
// at the time of the call, because brokers delete whole segments. Each of them may be Unknown.
type Loss struct {
	// From and To are the values in effect before and after the change. To is valid only if ToKnown is set.
	From, To string
	ToKnown  bool
	// Records and Bytes are the totals for the whole topic.
	Records, Bytes int64

	ByAge      bool      // retention.ms is shorter, or starts to apply
	Before     time.Time // records older than this time are deleted; zero if the time is unknown
	OldRecords int64

	BySize      bool  // retention.bytes is smaller, or starts to apply
	Limit       int64 // the new retention.bytes, per partition
	ExcessBytes int64

	Compaction bool // compaction starts, or applies to newer records
	Tombstones bool // tombstones are kept for a shorter time
	Sooner     bool // records that are already eligible for cleanup are removed earlier
	Remote     bool // the segments in tiered storage are deleted

	// Terms identifies the topic and the settings that were evaluated. A user's confirmation is valid only while Terms
	// is unchanged.
	Terms string
}

// The keys that decide which records a topic keeps.
const (
	keyPolicy         = "cleanup.policy"
	keyRetentionMs    = "retention.ms"
	keyRetentionBytes = "retention.bytes"
	keyMinLag         = "min.compaction.lag.ms"
	keyTombstones     = "delete.retention.ms"
	keyRemote         = "remote.storage.enable"
	keyJitter         = "segment.jitter.ms"
)

var (
	// A smaller value of one of these keys starts a compaction earlier.
	cleanerKeys = configkey.Topic.Removing(configkey.ByCleaning)
	// A smaller value of one of these keys closes a segment earlier, after which it can be deleted or compacted.
	segmentKeys = configkey.Topic.Removing(configkey.ByRolling)
	// lossKeys are all keys whose change can remove records that are already stored.
	lossKeys = configkey.Topic.Names(func(k *configkey.Key) bool {
		return k.Removes != 0 && k.Removes != configkey.ByTimestamp
	})
)

// PreviewLoss describes the records that could be deleted if key were set to value on the topic. It returns nil if
// there are none. A nil value unsets the key, so the inherited value is evaluated. PreviewLoss changes nothing, and
// fails if the broker would reject the change.
func (c *Client) PreviewLoss(ctx context.Context, topic, key string, value *string, now time.Time) (*Loss, error) {
	change := kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: value}
	if value == nil {
		change.Op = kadm.DeleteConfig
	}
	losses, err := c.PreviewLosses(ctx, topic, []kadm.AlterConfig{change}, now)
	return losses[key], err
}

// PreviewLosses is like PreviewLoss for changes that are made together. It returns the loss of each key that has one.
func (c *Client) PreviewLosses(
	ctx context.Context, topic string, changes []kadm.AlterConfig, now time.Time,
) (map[string]*Loss, error) {
	canLose := func(change kadm.AlterConfig) bool { return slices.Contains(lossKeys, change.Name) }
	if !slices.ContainsFunc(changes, canLose) {
		return nil, nil
	}
	configs, err := c.validateAndDescribe(ctx, topic, changes)
	if err != nil {
		return nil, err
	}
	before := cleanup{}
	current := map[string]kadm.Config{}
	for _, k := range configs {
		current[k.Key] = k
		if k.Value != nil && slices.Contains(lossKeys, k.Key) {
			before[k.Key] = *k.Value
		}
	}
	t, _ := c.Topic(ctx, topic) // nil for a user who may configure the topic, but not describe it
	after := maps.Clone(before)
	losses := map[string]*Loss{}
	var keys []string
	for _, change := range changes {
		key := change.Name
		value := change.Value
		source := current[change.Name].Source
		inherited := source != kmsg.ConfigSourceDynamicTopicConfig && source != kmsg.ConfigSourceUnknown
		synonyms := current[key].Synonyms
		pinned := len(synonyms) > 0 && configkey.IsPinMark(synonyms[0].Key)
		alreadyUnset := value == nil && inherited && !pinned
		if !canLose(change) || alreadyUnset {
			continue
		}
		if value == nil {
			value = c.inheritedValue(ctx, t, current[key])
		}
		delete(after, key)
		if value != nil {
			after[key] = *value
		}
		keys = append(keys, key)
	}
	// The keys are evaluated only after all changes are applied, because the effect of one depends on the others.
	for _, key := range keys {
		if loss := evaluateLoss(before, after, key, now); loss != nil {
			losses[key] = loss
		}
	}
	if len(losses) == 0 || t == nil {
		return losses, nil
	}
	measured := c.Measure(ctx, t) == nil
	if measured && t.Records() == 0 {
		return nil, nil
	}
	for _, loss := range losses {
		loss.Terms += fmt.Sprint(t.ID)
		if measured {
			loss.count(t, c.firstOffsetsAt(ctx, loss.Before, t), before.is(keyRemote, "true"))
		}
	}
	return losses, nil
}

// validateAndDescribe checks that the broker would accept changes, and returns the topic's current configuration.
func (c *Client) validateAndDescribe(
	ctx context.Context, topic string, changes []kadm.AlterConfig,
) ([]kadm.Config, error) {
	validated, err := c.admin.ValidateAlterTopicConfigs(ctx, changes, topic)
	for _, v := range validated {
		err = cmp.Or(err, refusal(v.Err, v.ErrMessage))
	}
	if err != nil {
		return nil, FirstShardError(err)
	}
	all, err := c.admin.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return nil, FirstShardError(err)
	}
	described, err := all.On(topic, nil)
	return described.Configs, cmp.Or(err, refusal(described.Err, described.ErrMessage))
}

// inheritedValue returns the value that a key would have if the topic did not set it, or nil if that is unknown.
func (c *Client) inheritedValue(ctx context.Context, t *Topic, k kadm.Config) *string {
	if k.Key == keyRemote {
		return new("false") // there is no broker setting to inherit
	}
	// The synonyms are those of the one broker that responded. Kafka omits them unless their first key is set.
	var synonym *string
	for _, s := range slices.Backward(k.Synonyms) {
		if s.Source != kmsg.ConfigSourceDynamicTopicConfig && s.Value != nil {
			synonym = new(inTopicUnit(s.Key, *s.Value))
		}
	}
	holders := holdersOf(t)
	if len(holders) == 0 || brokerDefaults[k.Key] == nil || (len(holders) == 1 && synonym != nil) {
		return synonym
	}
	var brokers []layers
	for _, id := range holders {
		name := strconv.Itoa(int(id))
		configs, errs, err := c.BrokerConfigs(ctx, []string{name}, nil)
		if err != nil || errs[name] != nil {
			return synonym
		}
		brokers = append(brokers, layersOf(configs[name]))
	}
	return commonDefault(brokers, k.Key)
}

// holdersOf returns the brokers that have a replica of a topic, which may be nil.
func holdersOf(t *Topic) []int32 {
	if t == nil {
		return nil
	}
	holders := map[int32]bool{}
	for _, p := range t.Partitions {
		for _, id := range p.Replicas {
			holders[id] = true
		}
	}
	return slices.Sorted(maps.Keys(holders))
}

// commonDefault returns the brokers' default for a topic key. It returns nil unless all of them agree.
func commonDefault(brokers []layers, key string) (common *string) {
	for _, b := range brokers {
		value, found := b.defaults()[key]
		if !found || (common != nil && *common != value) {
			return nil
		}
		common = &value
	}
	return common
}

// inTopicUnit converts the value of a broker key in hours or minutes to milliseconds.
func inTopicUnit(key, value string) string {
	suffix := key[strings.LastIndexByte(key, '.')+1:]
	unit := map[string]time.Duration{"hours": time.Hour, "minutes": time.Minute}[suffix]
	n, err := strconv.ParseInt(value, 10, 32)
	if unit == 0 || err != nil {
		return value
	}
	return strconv.FormatInt(max(n*unit.Milliseconds(), -1), 10)
}

// cleanup holds a topic's values for lossKeys. A missing value is unknown, and the worst case is assumed for it.
type cleanup map[string]string

// is reports whether the topic setting key has the given value, alone or in a comma-separated list.
func (s cleanup) is(key, word string) bool {
	return slices.ContainsFunc(strings.Split(s[key], ","), func(item string) bool {
		return strings.EqualFold(strings.TrimSpace(item), word)
	})
}

// may reports whether the topic setting key might have the given value: either it does, or the setting is unknown.
func (s cleanup) may(key, word string) bool {
	_, known := s[key]
	return !known || s.is(key, word)
}

// number returns NaN for an unknown value, and infinity for a negative one, which means no limit.
func (s cleanup) number(key string) float64 {
	n, err := strconv.ParseFloat(strings.TrimSpace(s[key]), 64)
	switch {
	case err != nil:
		return math.NaN()
	case n < 0:
		return math.Inf(1)
	}
	return n
}

// evaluateLoss compares the settings before and after a change of one key. It returns nil if no record is at risk.
func evaluateLoss(before, after cleanup, key string, now time.Time) *Loss {
	l := &Loss{
		From:        before[key],
		Records:     Unknown,
		Bytes:       Unknown,
		OldRecords:  Unknown,
		Limit:       Unknown,
		ExcessBytes: Unknown,
	}
	l.To, l.ToKnown = after[key]
	// An unknown value is NaN. The comparisons are negated so that it is treated as a change that can delete records.
	lowers := func(keys ...string) bool {
		return slices.Contains(keys, key) && !(after.number(key) >= before.number(key))
	}
	starts := func(policy string) bool { return key == keyPolicy && !before.is(keyPolicy, policy) }
	deletes := func(limit string) bool { return after.may(keyPolicy, "delete") && !math.IsInf(after.number(limit), 1) }
	compacts := after.may(keyPolicy, "compact")

	l.ByAge = deletes(keyRetentionMs) && (starts("delete") || lowers(keyRetentionMs))
	l.BySize = deletes(keyRetentionBytes) && (starts("delete") || lowers(keyRetentionBytes))
	l.Compaction = compacts && (starts("compact") || lowers(keyMinLag))
	l.Tombstones = compacts && lowers(keyTombstones)
	rollsEarlier := lowers(segmentKeys...) || (key == keyJitter && !(after.number(key) <= before.number(key)))
	removes := compacts || deletes(keyRetentionMs) || deletes(keyRetentionBytes)
	l.Sooner = (compacts && lowers(cleanerKeys...)) || (rollsEarlier && removes)
	l.Remote = key == keyRemote && before.is(key, "true") && after.may(key, "false")
	if !l.ByAge && !l.BySize && !l.Compaction && !l.Tombstones && !l.Sooner && !l.Remote {
		return nil
	}
	if age := after.number(keyRetentionMs); l.ByAge && !math.IsNaN(age) {
		// ListOffsets does not accept times before 1970.
		l.Before = time.UnixMilli(int64(max(float64(now.UnixMilli())-age, 0)))
	}
	if limit := after.number(keyRetentionBytes); l.BySize && !math.IsNaN(limit) {
		l.Limit = int64(min(limit, 1<<62))
	}
	l.Terms = fmt.Sprint(key, before, after)
	return l
}

// firstOffsetsAt returns each partition's first offset at or after a time, or -1 if all its records are older.
// Partitions whose lookup fails are omitted.
func (c *Client) firstOffsetsAt(ctx context.Context, at time.Time, topics ...*Topic) map[TopicPartition]int64 {
	if at.IsZero() {
		return nil
	}
	offsets, _, _ := c.offsetsAtTime(ctx, byName(topics), partitionsOf(topics...), at.UnixMilli())
	return offsets
}

// count sets the record and byte counts of l from t, which Measure must have filled in. kept holds each partition's
// first offset within the new retention time. The byte counts of a topic with tiered storage remain Unknown, because
// brokers report only the size of its local segments.
func (l *Loss) count(t *Topic, kept map[TopicPartition]int64, tiered bool) {
	l.Records = t.Records()
	l.OldRecords = t.sum(func(p *Partition) int64 {
		offset, found := kept[TopicPartition{t.Name, p.Index}]
		switch {
		case !found || p.Records() == Unknown:
			return Unknown
		case offset < 0:
			return p.Records()
		}
		return max(offset-p.Start, 0)
	})
	if tiered {
		return
	}
	l.Bytes = t.Bytes()
	l.ExcessBytes = t.sum(func(p *Partition) int64 {
		if p.Bytes == Unknown || l.Limit == Unknown {
			return Unknown
		}
		return max(p.Bytes-l.Limit, 0)
	})
}

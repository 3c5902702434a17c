package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Unknown stands for a number that the cluster did not report.
const Unknown = -1

// Topic is a topic with its partitions, sorted by index.
type Topic struct {
	Name       string
	ID         [16]byte
	Internal   bool
	Partitions []Partition
	Err        error // set if a topic requested by name could not be described
}

// TopicError is a failure that concerns one topic.
type TopicError struct {
	Topic string
	Err   error
}

// Error implements error.
func (e *TopicError) Error() string { return "topic " + e.Topic + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *TopicError) Unwrap() error { return e.Err }

// partition returns a partition by its index, or nil.
func (t *Topic) partition(index int32) *Partition {
	if index >= 0 && int(index) < len(t.Partitions) && t.Partitions[index].Index == index {
		return &t.Partitions[index]
	}
	i, found := slices.BinarySearchFunc(t.Partitions, index, func(p Partition, index int32) int {
		return cmp.Compare(p.Index, index)
	})
	if found {
		return &t.Partitions[i]
	}
	return nil
}

// Partition describes a partition. Start, End and Bytes are Unknown until Measure sets them.
type Partition struct {
	Index, Leader    int32
	LeaderEpoch      int32
	Replicas, InSync []int32
	Start, End       int64
	Bytes            int64 // size of the largest replica
	Err              error // the error from the Metadata or ListOffsets request, or ErrNotChecked

	blocked int64 // the offsets after the last stable offset; only a summary sets it
}

// sum adds up a value over all partitions. It returns Unknown if the value is unknown for any of them.
func (t *Topic) sum(of func(*Partition) int64) (total int64) {
	for i := range t.Partitions {
		n := of(&t.Partitions[i])
		if n < 0 {
			return Unknown
		}
		total = add(total, n)
	}
	return total
}

// Bytes returns the size of one replica of the topic.
func (t *Topic) Bytes() int64 { return t.sum(func(p *Partition) int64 { return p.Bytes }) }

// Written returns the sum of the topic's end offsets.
func (t *Topic) Written() int64 { return t.sum(func(p *Partition) int64 { return p.End }) }

// Records returns the number of offsets that the topic retains. The real number of records can be lower, because of
// compaction and transaction markers.
func (t *Topic) Records() int64 { return t.sum((*Partition).Records) }

// Records returns the number of offsets that the partition retains, or Unknown.
func (p *Partition) Records() int64 {
	if p.Start < 0 || p.End < 0 {
		return Unknown
	}
	return max(p.End-p.Start, 0)
}

func partitionsOf(topics ...*Topic) (out []TopicPartition) {
	for _, t := range topics {
		out = slices.Grow(out, len(t.Partitions))
		for i := range t.Partitions {
			out = append(out, TopicPartition{t.Name, t.Partitions[i].Index})
		}
	}
	return out
}

// Cluster holds the contents of a Metadata response.
type Cluster struct {
	ID         string
	Controller int32
	Brokers    []kmsg.MetadataResponseBroker // sorted by id
	Topics     []*Topic                      // sorted by name
	Version    int16                         // of the Metadata response
}

// Cluster returns the brokers and all topics that the user may see.
func (c *Client) Cluster(ctx context.Context) (*Cluster, error) { return c.metadata(ctx, nil, false) }

// Topic returns one topic.
func (c *Client) Topic(ctx context.Context, name string) (*Topic, error) {
	topics, err := c.Topics(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := topics[0].Err; err != nil {
		return nil, err
	}
	return topics[0], nil
}

// Topics returns one Topic for each name, in the same order, with Err set if the topic does not exist. Without names,
// it returns all topics that the user may see, sorted by name.
func (c *Client) Topics(ctx context.Context, names ...string) ([]*Topic, error) {
	return c.topics(ctx, names, false)
}

// ClusterWith is like Topics, and also returns the brokers of the same response.
func (c *Client) ClusterWith(ctx context.Context, names ...string) (*Cluster, error) {
	return c.clusterWith(ctx, names, false)
}

func (c *Client) topics(ctx context.Context, names []string, cached bool) ([]*Topic, error) {
	cluster, err := c.clusterWith(ctx, names, cached)
	if err != nil {
		return nil, err
	}
	return cluster.Topics, nil
}

func (c *Client) clusterWith(ctx context.Context, names []string, cached bool) (*Cluster, error) {
	var requested []kmsg.MetadataRequestTopic
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		requested = append(requested, kmsg.MetadataRequestTopic{Topic: &name})
	}
	cluster, err := c.metadata(ctx, requested, cached && !slices.Contains(names, "")) // the cache rejects an empty name
	if err != nil || len(names) == 0 {
		return cluster, err
	}
	found := byName(cluster.Topics)
	cluster.Topics = make([]*Topic, len(names))
	for i, name := range names {
		cluster.Topics[i] = cmp.Or(found[name], &Topic{Name: name, Err: kerr.UnknownTopicOrPartition})
	}
	return cluster, nil
}

// metadata sends a Metadata request. It avoids kadm, whose maps take several times as much memory for 100,000
// partitions. If cached is set, it may reuse the responses of the last few seconds.
func (c *Client) metadata(
	ctx context.Context, topics []kmsg.MetadataRequestTopic, cached bool,
) (_ *Cluster, err error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = topics
	req.AllowAutoTopicCreation = false
	var resp *kmsg.MetadataResponse
	if cached {
		resp, err = c.raw.RequestCachedMetadata(ctx, req, 0)
	} else {
		resp, err = req.RequestWith(ctx, c.raw)
	}
	if err != nil {
		return nil, err
	}
	out := &Cluster{Controller: resp.ControllerID, Brokers: slices.Clone(resp.Brokers), Version: resp.Version}
	if resp.ClusterID != nil {
		out.ID = *resp.ClusterID
	}
	for i := range resp.Topics {
		rt := &resp.Topics[i]
		if rt.Topic == nil {
			continue
		}
		if err := kerr.ErrorForCode(rt.ErrorCode); err != nil {
			if topics != nil { // Only a topic that was requested by name is returned with an error.
				out.Topics = append(out.Topics, &Topic{Name: *rt.Topic, Internal: rt.IsInternal, Err: err})
			}
			continue
		}
		t := &Topic{
			Name:       *rt.Topic,
			ID:         rt.TopicID,
			Internal:   rt.IsInternal,
			Partitions: make([]Partition, len(rt.Partitions)),
		}
		for k := range rt.Partitions {
			p := &rt.Partitions[k]
			t.Partitions[k] = Partition{
				Index:       p.Partition,
				Leader:      p.Leader,
				LeaderEpoch: p.LeaderEpoch,
				Replicas:    p.Replicas,
				InSync:      p.ISR,
				Start:       Unknown,
				End:         Unknown,
				Bytes:       Unknown,
				Err:         kerr.ErrorForCode(p.ErrorCode),
			}
		}
		slices.SortFunc(t.Partitions, func(a, b Partition) int { return cmp.Compare(a.Index, b.Index) })
		out.Topics = append(out.Topics, t)
	}
	slices.SortFunc(out.Topics, func(a, b *Topic) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(out.Brokers, func(a, b kmsg.MetadataResponseBroker) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return out, nil
}

// Measure fills in the offsets and sizes of topics. Sizes need DESCRIBE on the cluster. Values that the cluster does
// not report remain Unknown.
func (c *Client) Measure(ctx context.Context, topics ...*Topic) error {
	partitions, _ := c.survey(ctx, topics) // the partitions hold the errors
	named := byName(topics)
	if err := c.requestOffsets(ctx, named, partitions); err != nil || len(partitions) == 0 {
		return err
	}
	sizes := map[TopicPartition]int64{}
	dirs, _ := c.admin.DescribeAllLogDirs(ctx, setOf(partitions))
	dirs.Each(func(d kadm.DescribedLogDir) {
		d.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			at := TopicPartition{p.Topic, p.Partition}
			sizes[at] = max(sizes[at], p.Size)
		})
	})
	for _, at := range partitions {
		named[at.Topic].partition(at.Partition).Bytes = known(sizes, at)
	}
	return nil
}

func known(numbers map[TopicPartition]int64, of TopicPartition) int64 {
	if n, found := numbers[of]; found {
		return n
	}
	return Unknown
}

// Setting is one entry of a topic's configuration. If it is sensitive, Masked is set and Value is empty.
type Setting struct {
	Key, Value string
	Masked     bool
	Own        bool   // set on the topic
	Pinned     bool   // set on the topic by its protection; implies Own
	OfBroker   bool   // inherited from the broker configuration
	Otherwise  string // the broker setting that the topic overrides, as KEY=VALUE; empty if unknown
}

// Settings returns the configuration of a topic. Topic overrides come first, then broker settings, then defaults.
func (c *Client) Settings(ctx context.Context, topic string) ([]Setting, error) {
	configs, err := c.Configs(ctx, Resource{kmsg.ConfigResourceTypeTopic, topic})
	if err != nil {
		return nil, err
	}
	var out []Setting
	for _, k := range configs {
		s := Setting{Key: k.Name, Masked: k.IsSensitive, Own: k.Own, Pinned: k.Pinned}
		s.OfBroker = !s.Own && k.Source != kmsg.ConfigSourceDefaultConfig && k.Source != kmsg.ConfigSourceUnknown
		if !s.Masked && k.Value != nil {
			s.Value = *k.Value
		}
		if s.Own && !s.Masked && len(k.ConfigSynonyms) > 1 && k.ConfigSynonyms[1].Value != nil {
			// Include the name of the broker setting, because its unit may differ from that of the topic setting.
			s.Otherwise = k.ConfigSynonyms[1].Name + "=" + *k.ConfigSynonyms[1].Value
		}
		out = append(out, s)
	}
	slices.SortFunc(out, func(a, b Setting) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(a.Key, b.Key))
	})
	return out, nil
}

// rank returns the position of a setting's kind in the result of Settings.
func (s Setting) rank() int {
	switch {
	case s.Own:
		return 0
	case s.OfBroker:
		return 1
	}
	return 2
}

// NewTopics specifies topics to create. -1 partitions or replicas mean the broker's default.
type NewTopics struct {
	Names      []string
	Partitions int32
	Replicas   int16
	Settings   map[string]*string
}

// CreateTopics creates topics, and returns the result for each name. If the broker rejects a topic, the Err of that
// result is a *Refusal.
func (c *Client) CreateTopics(ctx context.Context, n NewTopics) (kadm.CreateTopicResponses, error) {
	created, err := c.createTopics(ctx, n)
	if err != nil {
		return nil, err
	}
	// Kafka before 2.4 rejects -1 instead of applying its default, so retry with explicit values.
	n.Names = nil
	for name, r := range created {
		needsPartitions := n.Partitions == -1 && errors.Is(r.Err, kerr.InvalidPartitions)
		needsReplicas := n.Replicas == -1 && errors.Is(r.Err, kerr.InvalidReplicationFactor)
		if needsPartitions || needsReplicas {
			n.Names = append(n.Names, name)
		}
	}
	if len(n.Names) == 0 {
		return created, nil
	}
	if err := c.applyDefaults(ctx, &n); err != nil {
		for _, name := range n.Names {
			r := created[name]
			r.Err = refusal(r.Err, fmt.Sprintf("%v (failed to read the broker's defaults: %v). Specify the partitions and the replication factor", r.Err, err))
			created[name] = r
		}
		return created, nil
	}
	retried, err := c.createTopics(ctx, n)
	maps.Copy(created, retried)
	return created, err
}

func (c *Client) createTopics(ctx context.Context, n NewTopics) (kadm.CreateTopicResponses, error) {
	created, err := c.admin.CreateTopics(ctx, n.Partitions, n.Replicas, n.Settings, n.Names...)
	for name, r := range created {
		r.Err = refusal(r.Err, r.ErrMessage)
		if r.NumPartitions < 0 { // not reported before Kafka 2.4
			r.NumPartitions = n.Partitions
		}
		created[name] = r
	}
	return created, err
}

// applyDefaults replaces -1 with the values in the controller's configuration.
func (c *Client) applyDefaults(ctx context.Context, n *NewTopics) error {
	cluster, err := c.admin.BrokerMetadata(ctx)
	if err != nil {
		return err
	}
	configs, err := c.Configs(ctx, Resource{kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(cluster.Controller))})
	if err != nil {
		return err
	}
	number := func(key string, given int64, bits int) int64 {
		if given != -1 {
			return given
		}
		if i := slices.IndexFunc(configs, func(c Config) bool { return c.Name == key && c.Value != nil }); i >= 0 {
			if value, err := strconv.ParseInt(*configs[i].Value, 10, bits); err == nil {
				return value
			}
		}
		err = fmt.Errorf("%s is not reported", key)
		return given
	}
	n.Partitions = int32(number("num.partitions", int64(n.Partitions), 32))
	n.Replicas = int16(number("default.replication.factor", int64(n.Replicas), 16))
	return err
}

// DeleteTopics deletes topics with all their records. It returns the result for each name.
func (c *Client) DeleteTopics(ctx context.Context, names ...string) (map[string]error, error) {
	responses, err := c.admin.DeleteTopics(ctx, names...)
	out := map[string]error{}
	for name, r := range responses {
		out[name] = refusal(r.Err, r.ErrMessage)
	}
	return out, err
}

// DeleteRecords deletes the records before an offset of each partition, where -1 means its end. It returns the new
// start offsets, in order. If one of the partitions does not exist, it deletes nothing.
func (c *Client) DeleteRecords(ctx context.Context, before kadm.Offsets) (out []Offset, err error) {
	topics, err := c.Topics(ctx, slices.Sorted(maps.Keys(before))...)
	if err != nil {
		return nil, err
	}
	for _, t := range topics {
		if t.Err != nil {
			return nil, &TopicError{t.Name, t.Err}
		}
		for index := range before[t.Name] {
			if t.partition(index) == nil {
				return nil, fmt.Errorf("topic %s has no partition %d", t.Name, index)
			}
		}
	}
	var responses kadm.DeleteRecordsResponses
	err = Retry(ctx, func() (err error) {
		responses, err = c.admin.DeleteRecords(ctx, before)
		return err
	})
	for _, r := range responses.Sorted() {
		out = append(out, Offset{TopicPartition{r.Topic, r.Partition}, r.LowWatermark, Unknown, r.Err})
	}
	return out, err
}

// EmptyTopic deletes all records of a topic. It returns the number of emptied partitions, and the first error.
func (c *Client) EmptyTopic(ctx context.Context, name string) (emptied int, err error) {
	t, err := c.Topic(ctx, name)
	if err != nil {
		return 0, err
	}
	ends := kadm.Offsets{}
	for _, p := range partitionsOf(t) {
		ends.AddOffset(name, p.Partition, -1, -1)
	}
	results, err := c.DeleteRecords(ctx, ends)
	for _, result := range results {
		err = cmp.Or(err, result.Err)
		if result.Err == nil {
			emptied++
		}
	}
	return emptied, err
}

// Configure sets configuration keys of a topic. A nil value unsets the key.
func (c *Client) Configure(ctx context.Context, topic string, settings map[string]*string) error {
	var changes []kadm.AlterConfig
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		change := kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: settings[key]}
		if change.Value == nil {
			change.Op = kadm.DeleteConfig
		}
		changes = append(changes, change)
	}
	return c.Alter(ctx, Resource{kmsg.ConfigResourceTypeTopic, topic}, changes, false)
}

// GrowTopic increases the number of partitions of a topic to count.
func (c *Client) GrowTopic(ctx context.Context, topic string, count int) error {
	all, err := c.admin.UpdatePartitions(ctx, count, topic)
	return cmp.Or(err, refusal(all[topic].Err, all[topic].ErrMessage))
}

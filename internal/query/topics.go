package query

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Unknown is a number that the cluster has not told.
const Unknown = -1

// Topic is a topic with its partitions, in their order.
type Topic struct {
	Name       string
	ID         [16]byte
	Internal   bool
	Partitions []Partition
}

// Partition is a partition. Start, End and Bytes are Unknown until Measure has found them.
type Partition struct {
	Index, Leader    int32
	Replicas, InSync int32
	Start, End       int64
	Bytes            int64 // of its largest replica
}

// sum adds a number of all partitions up; Unknown if one of them is.
func (t *Topic) sum(of func(*Partition) int64) (total int64) {
	for i := range t.Partitions {
		n := of(&t.Partitions[i])
		if n < 0 {
			return Unknown
		}
		total += n
	}
	return total
}

// Bytes is the size of one replica of the topic.
func (t *Topic) Bytes() int64 { return t.sum(func(p *Partition) int64 { return p.Bytes }) }

// Written is how many offsets the topic has used.
func (t *Topic) Written() int64 { return t.sum(func(p *Partition) int64 { return p.End }) }

// Records is how many offsets the topic keeps. Compaction and the markers of transactions make its records fewer.
func (t *Topic) Records() int64 { return t.sum((*Partition).Records) }

// Records is how many offsets the partition keeps.
func (p *Partition) Records() int64 {
	if p.Start < 0 || p.End < 0 {
		return Unknown
	}
	return max(p.End-p.Start, 0)
}

func partitionsOf(topics ...*Topic) (out []TopicPartition) {
	for _, t := range topics {
		for i := range t.Partitions {
			out = append(out, TopicPartition{t.Name, t.Partitions[i].Index})
		}
	}
	return out
}

// Cluster is what Metadata says.
type Cluster struct {
	ID         string
	Controller int32
	Brokers    []kmsg.MetadataResponseBroker // by id
	Topics     []*Topic                      // by name
}

// Cluster returns the brokers and all topics that the user may see.
func (c *Client) Cluster(ctx context.Context) (*Cluster, error) { return c.metadata(ctx, nil) }

// Topic returns one topic.
func (c *Client) Topic(ctx context.Context, name string) (*Topic, error) {
	cluster, err := c.metadata(ctx, []kmsg.MetadataRequestTopic{{Topic: &name}})
	if err != nil {
		return nil, err
	}
	if len(cluster.Topics) != 1 {
		return nil, kerr.UnknownTopicOrPartition
	}
	return cluster.Topics[0], nil
}

// metadata does not use kadm, whose maps take several times the memory for 100,000 partitions.
func (c *Client) metadata(ctx context.Context, topics []kmsg.MetadataRequestTopic) (*Cluster, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics, req.AllowAutoTopicCreation = topics, false
	resp, err := req.RequestWith(ctx, c.raw)
	if err != nil {
		return nil, err
	}
	out := &Cluster{Controller: resp.ControllerID, Brokers: slices.Clone(resp.Brokers)}
	if resp.ClusterID != nil {
		out.ID = *resp.ClusterID
	}
	for i := range resp.Topics {
		rt := &resp.Topics[i]
		if err := kerr.ErrorForCode(rt.ErrorCode); err != nil && topics != nil {
			return nil, err
		} else if err != nil || rt.Topic == nil {
			continue
		}
		t := &Topic{Name: *rt.Topic, ID: rt.TopicID, Internal: rt.IsInternal, Partitions: make([]Partition, len(rt.Partitions))}
		for k := range rt.Partitions {
			p := &rt.Partitions[k]
			t.Partitions[k] = Partition{p.Partition, p.Leader, int32(len(p.Replicas)), int32(len(p.ISR)), Unknown, Unknown, Unknown}
		}
		slices.SortFunc(t.Partitions, func(a, b Partition) int { return cmp.Compare(a.Index, b.Index) })
		out.Topics = append(out.Topics, t)
	}
	slices.SortFunc(out.Topics, func(a, b *Topic) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(out.Brokers, func(a, b kmsg.MetadataResponseBroker) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return out, nil
}

// Measure finds the offsets and sizes of topics. Sizes need DESCRIBE on the cluster; what is not told stays Unknown.
func (c *Client) Measure(ctx context.Context, topics ...*Topic) error {
	partitions := partitionsOf(topics...)
	if len(partitions) == 0 {
		return nil
	}
	starts, _, err := c.offsets(ctx, partitions, atStart, readUncommitted)
	if err != nil {
		return err
	}
	ends, _, err := c.offsets(ctx, partitions, atEnd, readUncommitted)
	if err != nil {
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
	for _, t := range topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			at := TopicPartition{t.Name, p.Index}
			p.Start, p.End, p.Bytes = known(starts, at), known(ends, at), known(sizes, at)
		}
	}
	return nil
}

func known(numbers map[TopicPartition]int64, of TopicPartition) int64 {
	if n, found := numbers[of]; found {
		return n
	}
	return Unknown
}

// Setting is one key of a topic's configuration. The value of a masked one is never kept.
type Setting struct {
	Key, Value string
	Masked     bool
	Own        bool   // the topic sets it
	OfBroker   bool   // the brokers' configuration sets it
	Otherwise  string // what would count if the topic did not set it; empty if that is not told
}

// Settings returns the configuration of a topic: what the topic sets first, then what the brokers set, then the defaults.
func (c *Client) Settings(ctx context.Context, topic string) ([]Setting, error) {
	all, err := c.admin.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return nil, first(err)
	}
	described, err := all.On(topic, nil)
	if err = cmp.Or(err, refusal(described.Err, described.ErrMessage)); err != nil {
		return nil, err
	}
	var out []Setting
	for _, k := range described.Configs {
		s := Setting{Key: k.Key, Masked: k.Sensitive, Own: k.Source == kmsg.ConfigSourceDynamicTopicConfig}
		s.OfBroker = !s.Own && k.Source != kmsg.ConfigSourceDefaultConfig && k.Source != kmsg.ConfigSourceUnknown
		if !s.Masked {
			s.Value = k.MaybeValue()
		}
		if s.Own && !s.Masked && len(k.Synonyms) > 1 && k.Synonyms[1].Value != nil {
			s.Otherwise = k.Synonyms[1].Key + "=" + *k.Synonyms[1].Value // the broker's key may have another unit
		}
		out = append(out, s)
	}
	rank := func(s Setting) int { return slices.Index([]bool{s.Own, s.OfBroker, true}, true) }
	slices.SortFunc(out, func(a, b Setting) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Key, b.Key)) })
	return out, nil
}

// CreateTopic makes a topic; -1 partitions or replicas are the broker's default.
func (c *Client) CreateTopic(ctx context.Context, name string, partitions int32, replicas int16, settings map[string]*string) error {
	made, err := c.admin.CreateTopic(ctx, partitions, replicas, settings, name)
	return cmp.Or(refusal(made.Err, made.ErrMessage), err)
}

// DeleteTopic deletes a topic with all its records.
func (c *Client) DeleteTopic(ctx context.Context, name string) error {
	deleted, err := c.admin.DeleteTopic(ctx, name)
	return cmp.Or(refusal(deleted.Err, deleted.ErrMessage), err)
}

// Configure sets keys of a topic, and takes those back whose value is nil.
func (c *Client) Configure(ctx context.Context, topic string, settings map[string]*string) error {
	var changes []kadm.AlterConfig
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		change := kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: settings[key]}
		if change.Value == nil {
			change.Op = kadm.DeleteConfig
		}
		changes = append(changes, change)
	}
	all, err := c.admin.AlterTopicConfigs(ctx, changes, topic)
	for _, altered := range all {
		err = cmp.Or(err, refusal(altered.Err, altered.ErrMessage))
	}
	return first(err)
}

// GrowTopic gives a topic more partitions, so that it has count.
func (c *Client) GrowTopic(ctx context.Context, topic string, count int) error {
	all, err := c.admin.UpdatePartitions(ctx, count, topic)
	return cmp.Or(err, refusal(all[topic].Err, all[topic].ErrMessage))
}

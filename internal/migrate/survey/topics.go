package survey

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/client/query"
)

// Topic describes a topic of the source.
type Topic struct {
	ID           string // hexadecimal; empty if the source has no topic ids
	Partitions   int32
	HighestEpoch int32 // of the partitions' leaders
	// Own are the topic's overrides, and Inherited its other settings. Both are nil if ConfigErr is set.
	Own, Inherited map[string]string
	// Pinned lists the keys of Own that the topic's protection has added.
	Pinned []string
	// BuiltIn lists the keys of Inherited that no setting of the brokers has changed.
	BuiltIn []string
	// Err invalidates all other fields. It matches kerr.UnknownTopicOrPartition if the topic does not exist.
	Err       error
	ConfigErr error
}

// Setting returns the value that is in effect for the topic, or "".
func (t Topic) Setting(key string) string { return cmp.Or(t.Own[key], t.Inherited[key]) }

// batchesMax limits the batches of one query. Each costs round trips to another region, and a scan of the client's
// cache of all topics.
const batchesMax = 10

// eachBatch calls do with the metadata of the topics, a limited number at a time.
func (s *Source) eachBatch(ctx context.Context, names []string, do func([]*query.Topic) error) error {
	return s.eachResponse(ctx, names, func(cluster *query.Cluster) error { return do(cluster.Topics) })
}

// eachResponse is like eachBatch, for a caller that also needs the brokers.
func (s *Source) eachResponse(ctx context.Context, names []string, do func(*query.Cluster) error) error {
	size := max(namesPerRequest, (len(names)+batchesMax-1)/batchesMax)
	for batch := range slices.Chunk(sorted(names), size) {
		cluster, err := s.query.ClusterWith(ctx, batch...)
		if err != nil {
			return Explain(err)
		}
		for _, t := range cluster.Topics {
			if t.Err == nil && len(t.Partitions) == 0 {
				t.Err = kerr.LeaderNotAvailable
			}
		}
		if err := do(cluster); err != nil {
			return Explain(err)
		}
	}
	return nil
}

// sorted returns the distinct names in order.
func sorted(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// contains reports whether the sorted names include name.
func contains(names []string, name string) bool {
	_, found := slices.BinarySearch(names, name)
	return found
}

// Topics returns an entry for each name. If the brokers differ in a default that removes records, a topic inherits the
// value that removes least.
func (s *Source) Topics(ctx context.Context, names []string) (map[string]Topic, error) {
	out := make(map[string]Topic, len(names))
	var brokers []kmsg.MetadataResponseBroker
	err := s.eachResponse(ctx, names, func(cluster *query.Cluster) error {
		brokers = cluster.Brokers
		var existing []string
		for _, t := range cluster.Topics {
			if t.Err == nil {
				existing = append(existing, t.Name)
			}
		}
		configs, errs, err := s.query.TopicConfigs(ctx, existing...)
		for _, t := range cluster.Topics {
			out[t.Name] = newTopic(t, configs[t.Name], errs[t.Name])
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if len(brokers) > 1 {
		inheritSafest(out, s.sharedDefaults(ctx, brokers, samplesOf(out)))
	}
	return out, nil
}

func idOf(t *query.Topic) string {
	if t.ID == [16]byte{} {
		return ""
	}
	return hex.EncodeToString(t.ID[:])
}

func newTopic(t *query.Topic, configs []query.Config, configErr error) Topic {
	if t.Err != nil {
		return Topic{Err: Explain(t.Err)}
	}
	out := Topic{Partitions: int32(len(t.Partitions)), ConfigErr: needing("DESCRIBE_CONFIGS on the topic", configErr)}
	out.ID = idOf(t)
	for _, p := range t.Partitions {
		out.HighestEpoch = max(out.HighestEpoch, p.LeaderEpoch)
	}
	if configErr != nil {
		return out
	}
	out.Own = map[string]string{}
	out.Inherited = map[string]string{}
	for _, c := range configs {
		if c.Value == nil {
			continue
		}
		if c.Own {
			out.Own[c.Name] = *c.Value
			if c.Pinned {
				out.Pinned = append(out.Pinned, c.Name)
			}
		} else {
			out.Inherited[c.Name] = *c.Value
			if c.Source == kmsg.ConfigSourceDefaultConfig {
				out.BuiltIn = append(out.BuiltIn, c.Name)
			}
		}
	}
	return out
}

// Ends are the log start, the last stable offset and the high watermark of a partition, unless Err is set.
type Ends struct {
	Start, Stable, End int64
	// LogEnd includes the records that are not replicated yet, although acks=1 has acknowledged them. It equals End if
	// NoLogEnd is set, because the source does not offer it.
	LogEnd                    int64
	NoLogEnd, Underreplicated bool
	// ReadOnly means that the partition is itself a copy that has not ended.
	ReadOnly bool
	// Abandoned is for the caller, which sets it with Stable = End if it does not wait for an open transaction.
	Abandoned bool
	Err       error
}

// Ends returns the offsets of the topics by partition. A topic that cannot be described has one entry, with Err set.
// LogEnd is read before End, and Stable after it, so that ordinary writes do not make them differ.
func (s *Source) Ends(ctx context.Context, names []string) (map[string][]Ends, error) {
	ends, _, err := s.EndsWithIDs(ctx, names)
	return ends, err
}

// EndsWithIDs is like Ends, and also returns Topic.ID of each topic.
func (s *Source) EndsWithIDs(ctx context.Context, names []string) (map[string][]Ends, map[string]string, error) {
	out := make(map[string][]Ends, len(names))
	ids := make(map[string]string, len(names))
	err := s.eachBatch(ctx, names, func(topics []*query.Topic) error {
		// The order of these three keeps ordinary writes from making the offsets differ; see Ends.
		logEnds := s.logEnds(ctx, topics)
		err := s.query.FindOffsets(ctx, topics...)
		stable := s.query.StableOffsets(ctx, topics...)
		if err != nil {
			return failedOffsets(topics, logEnds, err)
		}
		for _, t := range topics {
			if t.Err != nil {
				out[t.Name] = []Ends{{Err: Explain(t.Err)}}
			}
			ids[t.Name] = idOf(t)
			for _, p := range t.Partitions {
				at := query.TopicPartition{Topic: t.Name, Partition: p.Index}
				out[t.Name] = append(out[t.Name], newEnds(p, stable[at], logEnds[at]))
			}
		}
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	return out, ids, nil
}

// failedOffsets names the partitions that have used up the time of Ends. They are those of the first request that has a
// failure, because the later requests then fail for all.
func failedOffsets(topics []*query.Topic, logEnds map[query.TopicPartition]query.Offset, err error) error {
	var noLogEnd, noStart, noEnd []string
	for _, t := range topics {
		for _, p := range t.Partitions {
			name := fmt.Sprintf("%s-%d", t.Name, p.Index)
			switch {
			case logEnds[query.TopicPartition{Topic: t.Name, Partition: p.Index}].Err != nil:
				noLogEnd = append(noLogEnd, name)
			case p.Start < 0:
				noStart = append(noStart, name)
			case p.End < 0:
				noEnd = append(noEnd, name)
			}
		}
	}
	for _, names := range [][]string{noLogEnd, noStart, noEnd} {
		if len(names) > 0 {
			return failed("read the offsets of "+some(names), err)
		}
	}
	return err
}

package survey

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/client/query"
	"ottla/internal/protocol/migrate"
)

// Instances returns the result of migrate.Instance for each bootstrap address, and for each address that the source
// advertises. With an error, it returns those that have responded.
func (s *Source) Instances(ctx context.Context) (found []string, err error) {
	cluster, err := s.query.Brokers(ctx)
	brokers := s.everyBroker(cluster)
	instances := make([]string, len(brokers))
	errs := make([]error, len(brokers))
	var calls sync.WaitGroup
	for i, b := range brokers {
		calls.Go(func() { instances[i], errs[i] = migrate.Instance(ctx, b) })
	}
	calls.Wait()
	for i, instance := range instances {
		err = cmp.Or(err, errs[i])
		if errs[i] == nil {
			found = append(found, instance)
		}
	}
	return found, Explain(err)
}

// OffsetsBefore returns for each topic the number of offsets that precede its first records at or after a time. It
// omits the topics that the source does not describe, and empty ones.
func (s *Source) OffsetsBefore(ctx context.Context, names []string, millis int64) (map[string]int64, error) {
	counts := map[string]int64{}
	err := s.eachBatch(ctx, names, func(topics []*query.Topic) error {
		topics = slices.DeleteFunc(topics, func(t *query.Topic) bool { return t.Err != nil })
		if err := s.query.FindOffsets(ctx, topics...); err != nil {
			return err
		}
		topics = slices.DeleteFunc(topics, func(t *query.Topic) bool {
			return !slices.ContainsFunc(t.Partitions, func(p query.Partition) bool { return p.Records() != 0 })
		})
		// A partition contributes its offset at that time, less its start.
		offsets, err := s.query.OffsetsAt(ctx, millis, true, topics...)
		for _, o := range offsets {
			counts[o.Topic] += o.At
			err = cmp.Or(err, o.Err)
		}
		for _, t := range topics {
			for _, p := range t.Partitions {
				counts[t.Name] -= p.Start
				if p.Start < 0 {
					err = cmp.Or(err, p.Err, errNotInResponse)
				}
			}
		}
		return err
	})
	return counts, err
}

// Copies returns the copies that the source itself makes or has made of other clusters. Only Ottla has any.
func (s *Source) Copies(ctx context.Context) ([]migrate.Topic, error) {
	topics, _, err := s.query.CopyStatus(ctx)
	return topics, Explain(err)
}

// StartedWith reports whether a broker of the source has "true" for a key from its startup, and not from a request.
func (s *Source) StartedWith(ctx context.Context, key string) (bool, error) {
	configs, err := s.brokerConfigs(ctx, []string{key})
	return slices.ContainsFunc(configs, func(c query.Config) bool {
		isTrue := c.Value != nil && *c.Value == "true"
		return c.Name == key && isTrue && c.Source == kmsg.ConfigSourceStaticBrokerConfig
	}), err
}

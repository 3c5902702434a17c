package survey

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/client/query"
)

// epochNamesPerRequest is above namesPerRequest, because metadata is small, and is read several times in each round.
const epochNamesPerRequest = 2000

// Epochs is like Topics, but reads no settings. A topic none of whose partitions has a leader has Err set, because its
// epochs may be outdated.
func (s *Source) Epochs(ctx context.Context, names []string) (map[string]Topic, error) {
	out := make(map[string]Topic, len(names))
	for batch := range slices.Chunk(names, epochNamesPerRequest) {
		topics, err := s.query.Topics(ctx, batch...)
		if err != nil {
			return nil, Explain(err)
		}
		for _, t := range topics {
			served := slices.ContainsFunc(t.Partitions, func(p query.Partition) bool { return p.Leader >= 0 })
			if t.Err == nil && !served {
				t.Err = kerr.LeaderNotAvailable
			}
			out[t.Name] = newTopic(t, nil, nil)
		}
	}
	return out, nil
}

// RunNumber returns the leader epoch that a new topic of the source would get, or 0 if the source does not report it.
func (s *Source) RunNumber(ctx context.Context) (int32, error) {
	run, err := s.query.RunNumber(ctx)
	return run, Explain(err)
}

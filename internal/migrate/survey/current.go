package survey

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/client/query"
)

// catchUpTimeout is how long CatchUp waits for a broker. One of Ottla responds after a second at most.
const catchUpTimeout = 3 * time.Second

// absentTopicID belongs to no topic, because those have random ids.
var absentTopicID = [16]byte([]byte("ottla-no-such-id"))

var errStale = errors.New("a broker of the source cannot reach its controller, and may not know of recent changes; try again in 30 seconds, when it has either caught up or closed its listeners")

// CatchUp makes the brokers of the source learn of all changes that were committed before the call. It fails if one
// reports that it cannot. Any broker may respond to a later request, and its list of topics would then look complete.
//
// A broker of Ottla catches up with its controller before it calls a topic unknown. A request by id needs no
// permission for that. Kafka has no such means, and a broker that does not respond is left to the later requests.
func (s *Source) CatchUp(ctx context.Context) error {
	if s.wasAlone.Load() && len(s.client.DiscoveredBrokers()) == 1 {
		return nil
	}
	cluster, err := s.query.Brokers(ctx)
	if err != nil {
		return Explain(err)
	}
	// A controller without other brokers cannot lag. A former controller also lists only itself, but not as controller.
	onlyController := len(cluster.Brokers) == 1 && cluster.Brokers[0].NodeID == cluster.Controller
	isAlone := onlyController && len(s.client.SeedBrokers()) == 1
	s.wasAlone.Store(isAlone)
	if isAlone || cluster.Version < metadataOfKafka31 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	var stale atomic.Bool
	var calls sync.WaitGroup
	for _, b := range s.everyBroker(cluster) {
		calls.Go(func() {
			req := kmsg.NewPtrMetadataRequest()
			req.Topics = []kmsg.MetadataRequestTopic{{TopicID: absentTopicID}}
			resp, err := req.RequestWith(ctx, b)
			if err == nil && len(resp.Topics) == 1 && resp.Topics[0].ErrorCode == kerr.LeaderNotAvailable.Code {
				stale.Store(true)
			}
		})
	}
	calls.Wait()
	if stale.Load() {
		return errStale
	}
	return nil
}

// everyBroker returns the bootstrap addresses, and those that cluster advertises. cluster may be nil.
func (s *Source) everyBroker(cluster *query.Cluster) []*kgo.Broker {
	brokers := slices.Clone(s.client.SeedBrokers())
	if cluster != nil {
		for _, b := range cluster.Brokers {
			brokers = append(brokers, s.client.Broker(int(b.NodeID)))
		}
	}
	return brokers
}

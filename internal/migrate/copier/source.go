package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/backoff"
	"ottla/internal/base/timing"
	"ottla/internal/protocol/migrate"
)

const (
	metadataIntervalMin = 250 * time.Millisecond
	metadataIntervalMax = 5 * time.Second
	startInterval       = 5 * time.Second // between two moves of a log start, each of which costs a commit
	// connectionIdleMax is long, so that a restart of the source shows as a failed request, which causes a comparison.
	connectionIdleMax = 15 * time.Minute
)

var errOtherCluster = errors.New("another cluster is at the source's address, so nothing is copied")

// source is the set of local partitions that are copied from one cluster.
type source struct {
	copier   *Copier
	key      string // of the settings
	settings migrate.Source
	parts    []*part
	share    float64 // of the partitions that all volumes copy from the source
	limiter  limiter
	client   *kgo.Client
	refresh  chan struct{} // requests new metadata

	retentions sync.Map // a retention for each topic that had a gap
}

// route is a partition with its place on the source.
type route struct {
	*part
	leader, epoch int32
	id            [16]byte // of the source's topic; zero if it has none
}

// key identifies a partition in a response, by the name that its topic has here.
type key struct {
	topic string
	index int32
}

func (p *part) key() key { return key{p.log.Topic(), p.log.Index()} }

func (s *source) connect(responseBytes int32, timeout time.Duration) (*kgo.Client, error) {
	return s.copier.opts.Connect(s.settings.Connection,
		kgo.FetchMaxBytes(fetchBytesMax),
		kgo.BrokerMaxReadBytes(responseBytes),
		kgo.RequestTimeoutOverhead(timeout),
		kgo.RequestRetries(2),
		kgo.ConnIdleTimeout(connectionIdleMax))
}

func (s *source) run(ctx context.Context) {
	for {
		var err error
		s.client, err = s.connect(responseBytesMax, requestTimeout)
		if err == nil {
			break
		}
		setProblems(s.parts, err)
		if !timing.Sleep(ctx, retryMax) {
			return
		}
	}
	defer s.client.Close()
	s.refresh = make(chan struct{}, 1)
	var wg sync.WaitGroup
	wg.Go(func() {
		for timing.Sleep(ctx, startInterval) {
			followStarts(ctx, s.parts)
		}
	})
	s.followLeaders(ctx)
	wg.Wait()
}

// followLeaders keeps one fetcher running for each leader.
func (s *source) followLeaders(ctx context.Context) {
	fetchers := jobs[int32, []route]{}
	defer fetchers.stop()
	for failures := 0; ; {
		routes, failed, err := s.locate(ctx)
		if ctx.Err() != nil {
			return
		}
		// One broker's failure to send metadata is no reason to stop reading from the others.
		if err == nil || errors.Is(err, errOtherCluster) {
			fetchers.update(ctx, routes, slices.Equal, s.runFetcher)
		}
		if err != nil && len(fetchers) == 0 {
			setProblems(s.parts, err)
		}
		for p, err := range failed {
			if isReportable(err, failures) {
				p.setProblem(copying, err)
			}
		}
		wait := metadataIntervalMax
		if err != nil || len(failed) > 0 {
			wait = backoff.Doubled(pauseMin, failures, wait)
			failures++
		} else {
			failures = 0
		}
		timing.Sleep(ctx, metadataIntervalMin)
		select {
		case <-time.After(wait - metadataIntervalMin):
		case <-s.refresh:
		case <-ctx.Done():
			return
		}
	}
}

// locate requests metadata, and returns the routes by leader. Each partition has either a route or an error.
func (s *source) locate(ctx context.Context) (map[int32][]route, map[*part]error, error) {
	topics, err := s.metadata(ctx, s.client, s.parts)
	if err != nil {
		return nil, nil, err
	}
	routes := map[int32][]route{}
	failed := map[*part]error{}
	for _, p := range s.parts {
		if r, err := routeOf(p, topics[p.log.Topic()]); err != nil {
			failed[p] = err
		} else {
			routes[r.leader] = append(routes[r.leader], r)
		}
	}
	return routes, failed, nil
}

// metadata returns the topics of the partitions by name, with sorted partitions, if they are from the right cluster.
func (s *source) metadata(
	ctx context.Context, from kmsg.Requestor, parts []*part,
) (map[string]*kmsg.MetadataResponseTopic, error) {
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	topics := map[string]*kmsg.MetadataResponseTopic{}
	for _, p := range parts {
		if name := p.log.Topic(); topics[name] == nil {
			// A topic that the response omits counts as unknown.
			topics[name] = &kmsg.MetadataResponseTopic{ErrorCode: kerr.UnknownTopicOrPartition.Code}
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: new(s.settings.Rename.Remote(name))})
		}
	}
	resp, err := req.RequestWith(ctx, from)
	if err != nil {
		return nil, err
	}
	var id string
	if resp.ClusterID != nil {
		id = *resp.ClusterID
	}
	if id != s.settings.ClusterID {
		return nil, fmt.Errorf("%w: its id is %q, not %q", errOtherCluster, id, s.settings.ClusterID)
	}
	byIndex := func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) }
	for _, t := range resp.Topics {
		if t.Topic != nil {
			t.Partitions = slices.SortedFunc(slices.Values(t.Partitions), byIndex)
			topics[s.settings.Rename.Local(*t.Topic)] = &t
		}
	}
	return topics, nil
}

func routeOf(p *part, t *kmsg.MetadataResponseTopic) (route, error) {
	i := p.log.Index()
	switch {
	case t.ErrorCode != 0:
		return route{}, sourceError(t.ErrorCode)
	case int(i) >= len(t.Partitions) || t.Partitions[i].Partition != i:
		return route{}, sourceError(kerr.UnknownTopicOrPartition.Code)
	case t.Partitions[i].Leader < 0:
		return route{}, sourceError(kerr.LeaderNotAvailable.Code)
	}
	return route{p, t.Partitions[i].Leader, t.Partitions[i].LeaderEpoch, t.TopicID}, nil
}

// sourceError returns the error for a code in a response, or nil.
func sourceError(code int16) error {
	err := kerr.ErrorForCode(code)
	switch code {
	case kerr.UnknownTopicOrPartition.Code, kerr.UnknownTopicID.Code:
		return wrap("the source does not have the partition; its topic may have been deleted", err)
	case kerr.CorruptMessage.Code:
		return wrap(corruptBatch, err)
	}
	return wrap("the source returned an error", err)
}

package collect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/investigate/evidence"
)

// Limits on the number of transactional ids or consumer groups to list. The responses are not paginated, so a broker
// builds the whole list on its heap. listLimits can lower them.
const (
	listOfBrokerMax  = 20_000
	listOfClusterMax = 200_000
	listedNameBytes  = 100 // average size of one name in a response
)

var sourceCoordinators = source{
	name:  evidence.SourceCoordinators,
	twice: true,
	what:  "the number of transactional ids and consumer groups, and its growth; the scan lists them only if the internal topics show that the list is short",
	permissions: "DESCRIBE and READ on __transaction_state and __consumer_offsets, " +
		permissionTransactions + ", " + permissionGroups,
	run: runCoordinators,
	most: func(s *step) (int64, int64) {
		brokers := int64(len(s.scan.Brokers))
		runs := int64(2 * len(stateKinds))
		lists := min(brokers*listOfBrokerMax, listOfClusterMax) * listedNameBytes
		return runs * (3 + brokers*(3+2*stateLogWindows)), runs * (s.o.BytesMax*stateLogShare/100 + lists)
	},
}

// stateKind describes how coordinators store and list either transactional ids or consumer groups.
type stateKind struct {
	kind       evidence.Kind
	topic      string // __transaction_state or __consumer_offsets
	source     string // the --skip value that disables counting these ids
	permission string
	// Each record key starts with a type number. Records with a type below keyTypes create or delete a transactional id
	// or group. Of these, types below offsetKeyTypes are committed offsets. Other types, except shareGroupKey,
	// describe group members.
	keyTypes, offsetKeyTypes uint16
	list                     func(context.Context, kmsg.Requestor) ([]string, error)
	mayDescribe              func(*step, context.Context) error
	creates                  func(keyType int16, value *kbin.Reader) bool
}

var stateKinds = []*stateKind{
	{
		kind: evidence.TransactionalIDs, topic: "__transaction_state", source: evidence.SourceTransactions,
		permission: permissionTransactions, keyTypes: 1, list: listTransactionalIDs, mayDescribe: (*step).mayDescribe,
		creates: createsTransactionalID,
	},
	{
		kind:           evidence.ConsumerGroups,
		topic:          "__consumer_offsets",
		source:         evidence.SourceGroups,
		permission:     permissionGroups,
		keyTypes:       4,
		offsetKeyTypes: 2,
		list:           listGroupIDs,
		mayDescribe:    (*step).mayDescribeGroups,
		creates:        createsGroup,
	},
}

func listTransactionalIDs(ctx context.Context, broker kmsg.Requestor) (ids []string, err error) {
	resp, err := kmsg.NewPtrListTransactionsRequest().RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	for i := range resp.TransactionStates {
		ids = append(ids, resp.TransactionStates[i].TransactionalID)
	}
	return ids, coded(resp.ErrorCode)
}

func listGroupIDs(ctx context.Context, broker kmsg.Requestor) (ids []string, err error) {
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	for i := range resp.Groups {
		ids = append(ids, resp.Groups[i].Group)
	}
	return ids, coded(resp.ErrorCode)
}

// runCoordinators counts the transactional ids and the consumer groups, and replaces scan.Tallies with the results.
func runCoordinators(ctx context.Context, s *step) error {
	var tallies []evidence.Tally
	for _, kind := range stateKinds {
		if slices.Contains(s.o.Skip, kind.source) {
			s.leftOut(fmt.Sprintf("%s were not counted because of --skip %s", kind.kind, kind.source))
			continue
		}
		if s.censuses[kind.kind] == nil {
			s.censuses[kind.kind] = newCensus(kind)
		}
		if t, ok := s.censuses[kind.kind].read(ctx, s); ok {
			tallies = append(tallies, t)
		}
	}
	s.write(func(scan *evidence.Scan) { scan.Tallies = tallies })
	return nil
}

// read samples the cluster's transactional ids or groups once. It returns their count and growth rate, based on all
// samples so far.
func (c *census) read(ctx context.Context, s *step) (evidence.Tally, bool) {
	err := c.locate(ctx, s)
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition) && len(c.shards) == 0:
		return c.withoutLog(s)
	case err != nil:
		s.trouble(fmt.Errorf("%s: %w", c.topic, err), "DESCRIBE on Topic "+c.topic)
		if len(c.shards) == 0 {
			return evidence.Tally{}, false
		}
	}
	c.sampleShards(ctx, s)
	c.listNames(ctx, s)
	return c.tally()
}

// sampleShards reads the offsets and a sample of the records of each partition.
func (c *census) sampleShards(ctx context.Context, s *step) {
	var parts []*evidence.Partition
	for _, sh := range c.shards {
		if sh.part.Leader >= 0 {
			parts = append(parts, sh.part)
		}
	}
	if n := len(c.shards) - len(parts); n > 0 {
		s.leftOut(fmt.Sprintf("%d partitions of %s have no leader", n, c.topic))
	}
	s.askAt(ctx, parts, earliest, func(p *evidence.Partition, offset, _ int64) { p.Start = offset })
	ends := s.ends(ctx, parts)
	for _, sh := range c.shards {
		sh.rounds[s.round].end = ends[sh.part]
	}
	c.readLog(ctx, s)
}

// CountGroups estimates the number of groups that each broker coordinates from a sample of __consumer_offsets, and
// requests no list. It omits the partitions that it could not read, and returns an error if it read none.
func CountGroups(ctx context.Context, o Options) (map[int32]int, error) {
	ctx, s, end, err := begin(ctx, o)
	if err != nil {
		return nil, err
	}
	defer end()
	s.step(&sourceAPIVersions).runRound(ctx, 0)
	isGroups := func(k *stateKind) bool { return k.kind == evidence.ConsumerGroups }
	c := newCensus(stateKinds[slices.IndexFunc(stateKinds, isGroups)])
	step := s.step(&sourceCoordinators)
	if err := c.locate(ctx, step); err != nil {
		return nil, fmt.Errorf("%s: %w", c.topic, err)
	}
	c.sampleShards(ctx, step)
	counts := map[int32]int{}
	for _, sh := range c.shards {
		if n, ok := sh.maxNames(0); ok && sh.rounds[0].read && sh.rounds[0].end.offset > sh.part.Start {
			counts[sh.part.Leader] += int(n)
		}
	}
	if len(counts) == 0 {
		return nil, errors.New("no record of " + c.topic + " was read")
	}
	return counts, nil
}

// withoutLog returns the count for a cluster that lacks __transaction_state or __consumer_offsets. Kafka creates these
// topics on first use, so the count is zero. Other implementations may keep the state elsewhere, so their count is
// unknown.
func (c *census) withoutLog(s *step) (evidence.Tally, bool) {
	v := s.scan.Cluster.Vendor
	if v != evidence.VendorKafka && v != evidence.VendorAutoMQ && v != evidence.VendorOttla {
		s.trouble(errUnsupported{c.topic}, "")
		return evidence.Tally{}, false
	}
	s.ok()
	t := evidence.Tally{
		Kind:   c.kind,
		At:     s.now().UTC(),
		Basis:  evidence.Counted,
		Source: evidence.SourceCoordinators,
		How:    c.topic + " does not exist",
	}
	// A topic that is absent in both rounds proves a rate of 0 in between.
	if s.round == 0 {
		c.absent = t.At
	} else if !c.absent.IsZero() {
		t.Seconds = t.At.Sub(c.absent).Seconds()
		t.RateBasis = evidence.Counted
	}
	return t, true
}

// locate finds the partitions of __transaction_state or __consumer_offsets, and their current leaders. It cannot use
// the scan's list of partitions, which may be limited to other topics.
func (c *census) locate(ctx context.Context, s *step) error {
	listed := slices.ContainsFunc(s.scan.Topics, func(t evidence.Topic) bool { return t.Name == c.topic })
	if !listed && len(c.shards) == 0 {
		if err := s.topicExists(ctx, c.topic); err != nil {
			return err
		}
	}
	resp, err := s.readTopics(ctx, []string{c.topic})
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 {
		return errNothing
	}
	t := &resp.Topics[0]
	if err := coded(t.ErrorCode); err != nil {
		return err
	}
	resized := len(c.shards) > 0 && len(c.shards) != len(t.Partitions) // Names would hash to other shards.
	if len(t.Partitions) == 0 || resized {
		return errNothing
	}
	for i := len(c.shards); i < len(t.Partitions); i++ {
		sh := &shard{
			part:  &evidence.Partition{Topic: c.topic, Index: int32(i), Leader: -1, Start: -1},
			names: map[uint64]*name{},
		}
		if !c.absent.IsZero() { // the topic was created during the scan, so record its first sample as empty
			sh.rounds[0] = shardRound{end: mark{at: c.absent}, read: true, listed: c.absent}
		}
		c.shards = append(c.shards, sh)
	}
	for i := range t.Partitions {
		if p := &t.Partitions[i]; p.Partition >= 0 && int(p.Partition) < len(c.shards) {
			c.shards[p.Partition].part.Leader = p.Leader
		}
	}
	return nil
}

// topicExists returns nil if a topic exists and may be described. It uses ListOffsets, because older versions of Kafka
// create an internal topic when a Metadata request mentions it.
func (s *step) topicExists(ctx context.Context, topic string) error {
	err := errNothing
	for _, broker := range s.answering() {
		s.aside().lookup(ctx, broker, []*evidence.Partition{{Topic: topic}}, latest, func(f found) { err = f.err })
		if errors.Is(err, kerr.NotLeaderForPartition) || errors.Is(err, kerr.LeaderNotAvailable) {
			return nil
		}
		if !errors.Is(err, errNothing) {
			break
		}
	}
	return err
}

// safeToList returns the coordinators that have few enough transactional ids or groups to list them safely, and a high
// estimate of each coordinator's number. After the first round, it adds the obstacles of listLimits to the ledger.
func (c *census) safeToList(ctx context.Context, s *step) (brokers []int32, most map[int32]float64) {
	most = map[int32]float64{}
	unbounded := map[int32]bool{}
	for _, sh := range c.shards {
		n, ok := sh.maxNames(s.round)
		most[sh.part.Leader] += n
		unbounded[sh.part.Leader] = unbounded[sh.part.Leader] || !ok
	}
	limit := float64(min(listOfBrokerMax, listOfClusterMax/len(most)))
	limits := s.listLimits(nameHeapBytes)
	limits.early = s.round == 0 // the histories and the counts of ids and groups are still missing
	for _, broker := range slices.Sorted(maps.Keys(most)) {
		if unbounded[broker] || most[broker] > limit {
			continue
		}
		why := limits.obstacle(ctx, broker, int64(most[broker]))
		if why == "" {
			brokers = append(brokers, broker)
		} else if !limits.early {
			s.leftOut(fmt.Sprintf("the %s of broker %d were not listed, because %s", c.kind, broker, why))
		}
	}
	return brokers, most
}

// listNames requests the list of transactional ids or groups from each coordinator for which that is safe.
func (c *census) listNames(ctx context.Context, s *step) {
	brokers, most := c.safeToList(ctx, s)
	c.few = brokers
	if len(brokers) > 0 && !c.hidden {
		if err := c.mayDescribe(s, ctx); err != nil {
			c.hidden = true
			s.trouble(err, c.permission)
		}
	}
	var mu sync.Mutex
	perBroker(ctx, s, oneEach(brokers), func(ctx context.Context, broker int32, _ struct{}) {
		ids, err := c.list(ctx, s.at(broker, int64(most[broker]+1)*listedNameBytes))
		if err != nil && classify(err) == evidence.Unsupported {
			return // Kafka before 3.0 cannot list transactions, so only the log is used.
		}
		if err != nil {
			s.trouble(err, c.permission)
			return
		}
		s.ok()
		mu.Lock()
		defer mu.Unlock()
		c.keepList(broker, s.round, s.now(), ids)
	})
	for _, sh := range c.shards {
		if r := &sh.rounds[s.round]; !r.read && r.listed.IsZero() {
			s.leftOut(fmt.Sprintf("some %s were neither listed nor read from %s", c.kind, c.topic))
		}
	}
}

// hasFew reports whether a broker is known to coordinate few enough transactional ids or groups to list them safely.
func (c *census) hasFew(broker int32) bool {
	if len(c.shards) == 0 {
		return !c.absent.IsZero()
	}
	ledByBroker := func(sh *shard) bool { return sh.part.Leader == broker }
	return slices.Contains(c.few, broker) || !slices.ContainsFunc(c.shards, ledByBroker)
}

// keepList records the transactional ids or groups that a broker listed, for the partitions that it leads.
func (c *census) keepList(broker int32, round int, at time.Time, ids []string) {
	for _, sh := range c.shards {
		if sh.part.Leader == broker {
			sh.rounds[round].listed = at
		}
	}
	for _, id := range ids {
		if sh := c.shardOf(id); sh.part.Leader == broker {
			c.find(sh, id).listed[round] = true
		}
	}
}

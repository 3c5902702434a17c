package collect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// Limits of DescribeProducers.
const (
	setProducerBytes = 37 // of one producer in an answer; KIP-664
	// setsTotalMax bounds the sum of the bounds of all partitions that are asked, in producers.
	setsTotalMax = 2_000_000
	// setsTogether is how many producers, by their bounds, and setsPartitions how many partitions one request asks for; a
	// partition of more producers is asked alone.
	setsTogether   = 20_000
	setsPartitions = 200
	setsMax        = 2_000 // partitions in all
)

var sourceSets = source{
	name:        evidence.SourceSets,
	what:        "the exact number of producer entries, in partitions with few recent records",
	permissions: permissionRead,
	run:         runSets,
	most: func(s *step) (int64, int64) {
		n := min(int64(len(s.scan.Partitions)), setsMax)
		ends := n/offsetsAtOnce + int64(len(s.scan.Brokers))
		all := int64(len(s.scan.Partitions))
		oldest := all/timesAtOnce + int64(len(s.scan.Brokers))
		loggers := int64(len(s.scan.Brokers))
		return n + ends + oldest + loggers, min(setsTotalMax, n*min(s.o.SetMax, setsTotalMax))*setProducerBytes + 2*n*lookupBytes + all*offsetBytes
	},
}

// runSets asks for one partition's producers at a time, or for a few small ones' together: an answer has no pages, and both
// the broker and this process hold all of it.
func runSets(ctx context.Context, s *step) error {
	s.findOldestEntries(ctx)
	listed := map[string]listedTopic{}
	defer s.addListedHistories(listed, s.now())
	limits := s.listLimits(producerHeapBytes)
	parts := s.stillSmall(ctx, s.setsWanted(ctx, limits))
	unsafe := map[string]int{}
	defer s.reportUnsafe(unsafe)
	for _, work := range s.setRequests(ctx, parts, limits) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		var most int64
		for _, p := range work.parts {
			most += s.mostProducers(p)
		}
		if why := limits.obstacle(ctx, work.broker, most); why != "" { // an earlier list has failed
			unsafe[why] += len(work.parts)
			s.progressed(len(work.parts), 0)
			continue
		}
		again := s.describe(ctx, work, listed)
		s.progressed(len(work.parts)-len(again), 0)
		for _, p := range again { // not a follower any more
			if why := limits.obstacle(ctx, p.Leader, s.mostProducers(p)); why != "" {
				s.leftOut(fmt.Sprintf("%s-%d was skipped, because %s", p.Topic, p.Index, why))
			} else {
				s.describe(ctx, setRequest{p.Leader, []*evidence.Partition{p}, true}, listed)
			}
			s.did()
		}
	}
	return nil
}

// findOldestEntries finds the first offset that may still have an entry, in partitions where that lies before Since.
// Entries outlive deleted records. They also outlive a shortened expiration until the brokers' next check, and the time
// of such a change is unknown.
func (s *step) findOldestEntries(ctx context.Context) {
	life := setup.LifeOf(&s.scan.Cluster, s.scan.Brokers, s.o.Given)
	if life.TrimmingHelps || life.Bounded != "" {
		return
	}
	former := life
	former.Seconds = setup.ReplacedExpirations(s.scan.Brokers, life.StateLife).Longest.Seconds()
	shortened := former.Expiration() > life.Expiration()
	s.oldestEntry = map[*evidence.Partition]int64{}
	var lookUp []*evidence.Partition
	for _, p := range partitionsOf(s.scan, func(p *evidence.Partition) bool { return p.End > 0 && (shortened || p.Trimmed()) }) {
		if s.oldestEntry[p] = 0; !p.Trimmed() {
			lookUp = append(lookUp, p)
		}
	}
	s.aside().lookups(ctx, lookUp, max(0, s.now().Add(-former.Stay()).UnixMilli()), func(f found) {
		s.write(func(*evidence.Scan) {
			switch {
			case f.err != nil:
			case f.offset < 0 || f.offset > f.part.End: // no record is that young
				s.oldestEntry[f.part] = f.part.End
			case f.offset > f.part.Start:
				s.oldestEntry[f.part] = f.offset
			}
		})
	})
}

// mostProducers returns the most producers that a response for the partition can have, or -1 if that is unknown.
func (s *step) mostProducers(p *evidence.Partition) int64 {
	if oldest, has := s.oldestEntry[p]; has {
		return p.End - oldest
	}
	return p.Bound()
}

// setsWanted are the partitions to ask: those of topics under suspicion first, the largest first, none above the cap.
func (s *step) setsWanted(ctx context.Context, limits *listLimits) []*evidence.Partition {
	suspects := past.SuspectTopics(s.scan, judge.SuspectsMax)
	tooLarge, unknown := 0, 0
	parts := partitionsOf(s.scan, func(p *evidence.Partition) bool {
		switch b := s.mostProducers(p); {
		case b < 0:
			unknown++
		case b > s.o.SetMax:
			tooLarge++
		case b > 0:
			return true
		}
		return false
	})
	sortByBound(parts)
	slices.SortStableFunc(parts, func(a, b *evidence.Partition) int {
		return order(slices.Contains(suspects, a.Topic), slices.Contains(suspects, b.Topic))
	})
	var total int64
	var out []*evidence.Partition
	unsafe, surplus := map[string]int{}, 0
	for _, p := range parts {
		if len(out) == setsMax || total+s.mostProducers(p) > setsTotalMax {
			surplus++
			continue
		}
		if _, why := s.replicaToAsk(ctx, p, limits); why != "" {
			unsafe[why]++
			continue
		}
		total += s.mostProducers(p)
		out = append(out, p)
	}
	s.reportUnsafe(unsafe)
	if tooLarge > 0 {
		s.leftOut(fmt.Sprintf("%d partitions may have more than %d producers and were skipped", tooLarge, s.o.SetMax))
	}
	if unknown > 0 {
		s.leftOut(fmt.Sprintf("%d partitions were skipped because their offsets are unknown", unknown))
	}
	if surplus > 0 {
		s.leftOut(fmt.Sprintf("%d partitions were skipped, because a scan lists the producers of at most %d partitions, and at most %d producers in total", surplus, setsMax, setsTotalMax))
	}
	return out
}

// stillSmall asks for the ends of logs once more and leaves out what has grown above the cap since the first sources: a storm makes hundreds of
// thousands of producers in the minutes that tails and clock may take. A partition whose leader does not answer keeps its bound.
func (s *step) stillSmall(ctx context.Context, parts []*evidence.Partition) []*evidence.Partition {
	ends := s.aside().ends(ctx, parts)
	grown := 0
	out := parts[:0]
	s.write(func(*evidence.Scan) {
		for _, p := range parts {
			if end, told := ends[p]; told {
				p.End = max(p.End, end.offset)
			}
			if s.mostProducers(p) > s.o.SetMax {
				grown++
			} else {
				out = append(out, p)
			}
		}
	})
	if grown > 0 {
		s.leftOut(fmt.Sprintf("%d partitions may have grown above %d producers during the scan and were skipped", grown, s.o.SetMax))
	}
	return out
}

// order sorts true before false.
func order(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

type setRequest struct {
	broker int32
	parts  []*evidence.Partition
	last   bool // the leader: there is nobody else to ask
}

// replicaToAsk returns a broker that can afford to list the producers of a partition, or the reason why none can. On
// Kafka every replica tracks the producers, so it prefers a follower, which has less to do.
func (s *step) replicaToAsk(
	ctx context.Context, p *evidence.Partition, limits *listLimits,
) (broker int32, obstacle string) {
	if s.scan.Cluster.Vendor == evidence.VendorKafka {
		for _, r := range p.Replicas {
			if r == p.Leader || s.version(r, kmsg.DescribeProducers) < 0 || !s.mayListProducers(r) {
				continue
			}
			if why := limits.obstacle(ctx, r, s.mostProducers(p)); why == "" {
				return r, ""
			}
		}
	}
	if !s.mayListProducers(p.Leader) { // the request is not sent, and its error gives the reason
		return p.Leader, ""
	}
	return p.Leader, limits.obstacle(ctx, p.Leader, s.mostProducers(p))
}

// mayListProducers reports whether a broker supports DescribeProducers and may still get that request.
func (s *step) mayListProducers(broker int32) bool {
	return s.mayAsk(broker, kmsg.DescribeProducers.Int16()) == nil && !s.listsStopped(broker)
}

// reportUnsafe reports the numbers of partitions that no broker could afford to list, by reason.
func (s *step) reportUnsafe(partitions map[string]int) {
	for _, why := range slices.Sorted(maps.Keys(partitions)) {
		s.leftOut(fmt.Sprintf("%d partitions were skipped, because %s", partitions[why], why))
	}
}

// setRequests assigns the partitions to brokers, and combines small ones as far as each broker can afford.
func (s *step) setRequests(ctx context.Context, parts []*evidence.Partition, limits *listLimits) []setRequest {
	unsafe := map[string]int{} // partitions may have grown since setsWanted
	defer s.reportUnsafe(unsafe)
	open := map[int32]int{} // index of the request of a broker that has room
	var sums []int64
	var out []setRequest
	for _, p := range parts {
		broker, why := s.replicaToAsk(ctx, p, limits)
		if why != "" {
			unsafe[why]++
			continue
		}
		i, fits := open[broker]
		if fits {
			sum := sums[i] + s.mostProducers(p)
			fits = sum <= setsTogether && len(out[i].parts) < setsPartitions && out[i].last == (broker == p.Leader)
			fits = fits && limits.obstacle(ctx, broker, sum) == ""
		}
		if !fits {
			i = len(out)
			open[broker] = i
			out = append(out, setRequest{broker: broker, last: broker == p.Leader})
			sums = append(sums, 0)
		}
		out[i].parts = append(out[i].parts, p)
		sums[i] += s.mostProducers(p)
		s.expect(1)
	}
	return out
}

// describe asks one broker and writes the counts into the scan. again are those that only the leader can answer.
func (s *step) describe(ctx context.Context, work setRequest, listed map[string]listedTopic) (again []*evidence.Partition) {
	req := kmsg.NewPtrDescribeProducersRequest()
	a := ask(work.parts, itself)
	var most int64
	for _, of := range a.topics {
		t := kmsg.NewDescribeProducersRequestTopic()
		t.Topic = of.topic
		for _, p := range of.work {
			t.Partitions = append(t.Partitions, p.Index)
			most += s.mostProducers(p)*setProducerBytes + lookupBytes
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, s.at(work.broker, most))
	if err != nil {
		s.trouble(err, permissionRead)
		return nil
	}
	now := s.now().UTC()
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			answer := &t.Partitions[i]
			p, wanted := a.take(t.Topic, answer.Partition)
			if !wanted {
				continue
			}
			err := coded(answer.ErrorCode)
			if !work.last && (errors.Is(err, kerr.NotLeaderForPartition) || errors.Is(err, kerr.ReplicaNotAvailable) || errors.Is(err, kerr.UnknownTopicOrPartition)) {
				again = append(again, p)
				continue
			}
			set := evidence.ProducerSet{Topic: p.Topic, Partition: p.Index, Broker: work.broker, At: now}
			if err != nil {
				s.trouble(partitionError(p, err), permissionRead)
				set.Error = plain(err)
			} else {
				s.ok()
				countSet(&set, answer.ActiveProducers)
				listed[p.Topic] = listed[p.Topic].add(answer.ActiveProducers)
			}
			s.write(func(scan *evidence.Scan) {
				if len(scan.Sets) < evidence.ProducerSetsMax {
					scan.Sets = append(scan.Sets, set)
				}
			})
		}
	}
	a.unanswered(s)
	return again
}

// countSet counts one partition's producers; At is set.
func countSet(set *evidence.ProducerSet, producers []listedProducer) {
	now := set.At.UnixMilli()
	set.LeastPID, set.MostPID = -1, -1
	for i := range producers {
		p := &producers[i]
		if set.LeastPID < 0 || p.ProducerID < set.LeastPID {
			set.LeastPID = p.ProducerID
		}
		set.MostPID = max(set.MostPID, p.ProducerID)
		set.Producers++
		if p.ProducerEpoch == 0 {
			set.EpochZero++
		}
		if p.LastSequence == 0 {
			set.SequenceZero++
		}
		if p.CurrentTxnStartOffset >= 0 {
			set.OpenTxn++
		}
		last := max(p.LastTimestamp, 0) // -1: its batches have no date
		age := evidence.Between(last, now)
		if -age > evidence.FutureSlack {
			set.Future++
			set.FutureTime = max(set.FutureTime, last)
		}
		canExpire := last > 0 && p.CurrentTxnStartOffset < 0
		if canExpire && (set.OldestTime == 0 || last < set.OldestTime) {
			set.OldestTime = last
		}
		set.Ages[evidence.AgeClass(age)]++
	}
}

package diagnose_test

import (
	"cmp"
	"fmt"
	"slices"

	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// This file scans a modelled cluster as package collect scans a real one, with the same limits.

const (
	interval  = 20.0 // seconds between a scan's two samples of the cluster
	tailBytes = 64 << 10
	setMax    = 250_000
	idsBlock  = 1000
)

// A loss specifies which evidence a simulated scan fails to collect. The zero value means a complete scan.
type loss struct {
	name string
	// missing lists the failed brokers. If down is set, they are fenced and other brokers lead their partitions.
	// Otherwise they are frozen, and still appear in the metadata.
	missing  []int32
	down     bool
	failedAt float64

	sources  []string // the evidence sources that return nothing; the field state gives the reason
	state    evidence.State
	oneRound bool // the scan is interrupted before it samples the cluster a second time
	noHeap   bool // the heap's size is not given
	// The fractions of partitions for which the scan fails to read the newest records (tails) and to list the producers
	// (sets).
	tails, sets float64
	topic       string // a topic whose records and producers cannot be read
}

type scanner struct {
	*cluster
	loss
	scan            *evidence.Scan
	now, firstRound float64
	// partly maps the name of each incomplete evidence source to the reason why it is incomplete.
	partly map[string]string
}

func (c *cluster) scan(at float64, l loss) *evidence.Scan {
	s := &scanner{cluster: c, loss: l, now: at, partly: map[string]string{}, scan: &evidence.Scan{
		Schema: evidence.SchemaVersion, Started: instant(at), Bootstrap: []string{"kafka:9092"}, Interrupted: l.oneRound,
		Cluster: evidence.Cluster{ID: "model", Vendor: evidence.VendorKafka, VersionLeast: "4.3", TransactionVersion: 2},
	}}
	if !l.noHeap {
		s.scan.Given.HeapBytes = int64(c.heap)
	}
	s.run(evidence.SourceAPIVersions, func() {})
	s.run(evidence.SourceMetadata, s.metadata)
	s.run(evidence.SourceConfigs, s.configs)
	s.run(evidence.SourceOffsets, s.offsets)
	s.run(evidence.SourceCounter, s.counter)
	s.run(evidence.SourceTails, s.firstTails)
	s.run(evidence.SourceHistory, s.history)
	s.run(evidence.SourceSets, s.producerSets)
	s.run(evidence.SourceTransactions, s.transactions)
	s.run(evidence.SourceGroups, func() { s.scan.Groups = &evidence.GroupsSeen{} })
	if c.metrics {
		s.run(evidence.SourceMetrics, s.brokerMetrics)
	}
	if l.oneRound {
		s.partly[evidence.SourceCounter] = "the scan ended before its second measurement"
		s.partly[evidence.SourceTails] = "the scan ended before its second measurement"
	} else {
		s.now += interval
		s.run(evidence.SourceCounter, s.counter)
		s.run(evidence.SourceTails, s.secondTails)
	}
	s.run(evidence.SourceCoordinators, func() { s.tallies(at) })
	for i := range s.scan.Sources {
		if line := &s.scan.Sources[i]; line.State == evidence.Seen && s.partly[line.Name] != "" {
			line.State, line.Why = evidence.Partly, s.partly[line.Name]
			if line.Why == "failed" {
				line.Errors = []string{"timeout"}
			}
		}
	}
	s.scan.Ended = instant(s.now)
	return s.scan
}

func (s *scanner) has(source string) bool { return !slices.Contains(s.sources, source) }

func (s *scanner) run(source string, read func()) {
	line := evidence.Source{Name: source, State: s.state, Why: "taken away"}
	if s.has(source) {
		line = evidence.Source{Name: source, State: evidence.Seen}
		read()
		s.now += 0.1
	}
	if s.scan.Source(source) == nil {
		s.scan.Sources = append(s.scan.Sources, line)
	}
}

func (s *scanner) answers(broker int32) bool {
	return broker >= 0 && !slices.Contains(s.missing, broker)
}

func (s *scanner) metadata() {
	for b := range s.brokers {
		switch {
		case s.answers(b):
			s.scan.Brokers = append(s.scan.Brokers, evidence.Broker{ID: b, Answered: true})
		case !s.down:
			s.scan.Brokers = append(s.scan.Brokers, evidence.Broker{ID: b, Error: "no response within 15s"})
			s.partly[evidence.SourceAPIVersions] = "1 failed"
		}
	}
	add := func(name string, internal bool, all [][]int32) {
		s.scan.Topics = append(s.scan.Topics, evidence.Topic{Name: name, Internal: internal})
		for i, replicas := range all {
			p := evidence.Partition{Topic: name, Index: int32(i), Leader: -1, Replicas: replicas, Start: -1, End: -1, Since: -1}
			if j := slices.IndexFunc(replicas, func(b int32) bool { return !s.down || s.answers(b) }); j >= 0 {
				p.Leader = replicas[j]
			} else {
				p.Error, s.partly[evidence.SourceMetadata] = "LEADER_NOT_AVAILABLE", "partitions have no leader"
			}
			s.scan.Partitions = append(s.scan.Partitions, p)
		}
	}
	for _, t := range s.topics {
		add(t.name, false, t.replicas)
	}
	coordinators := place(nil, 60, min(s.brokers, 3), s.brokers, 0)
	add("__consumer_offsets", true, coordinators)
	if len(transactional(s.topics...)) > 0 {
		add("__transaction_state", true, coordinators)
	}
}

func (s *scanner) configs() {
	value := func(n float64) evidence.Value { return evidence.Value{Value: fmt.Sprint(int64(n)), Source: "static"} }
	for i := range s.scan.Brokers {
		if b := &s.scan.Brokers[i]; b.Answered {
			b.Configs = map[string]evidence.Value{
				"producer.id.expiration.ms": value(s.expirationAt(s.now) * 1000), "transactional.id.expiration.ms": value(idsLife * 1000),
				"offsets.retention.minutes": value(idsLife / minute), "log.cleaner.dedupe.buffer.size": value(s.cleanerBuffer),
			}
		}
	}
	for i := range s.scan.Topics {
		s.scan.Topics[i].Configs = map[string]evidence.Value{"cleanup.policy": {Value: "delete"}, "retention.ms": value(-1)}
	}
}

// each calls read for every non-internal partition whose leader responds. The parameter except is the fraction of
// partitions for which it simulates a failure instead.
func (s *scanner) each(source string, except float64, read func(t *topic, p *evidence.Partition, index int64)) {
	for i := range s.scan.Partitions {
		p := &s.scan.Partitions[i]
		j := slices.IndexFunc(s.topics, func(t *topic) bool { return t.name == p.Topic })
		switch {
		case j < 0 || p.Leader < 0:
		case !s.answers(p.Leader), source != evidence.SourceOffsets && p.Topic == s.topic, noise(s.seed+uint64(s.now), int64(i)) < except:
			s.partly[source] = "failed"
		default:
			read(s.topics[j], p, int64(p.Index))
		}
	}
}

func (s *scanner) offsets() {
	since := s.now - setup.LifeOf(&s.scan.Cluster, s.scan.Brokers, s.scan.Given).Stay().Seconds()
	s.each(evidence.SourceOffsets, 0, func(t *topic, p *evidence.Partition, index int64) {
		p.Start, p.End = t.first(index, s.now), t.end(index, s.now)
		p.Since = max(p.Start, t.end(index, since))
		if seen := &s.scan.Topics[slices.Index(s.topics, t)]; seen.FirstTime == 0 && p.End > p.Start {
			seen.FirstTime = millis(t.timeOf(index, p.Start, s.now))
		}
	})
	for i := range s.scan.Partitions {
		if p := &s.scan.Partitions[i]; p.Leader >= 0 && !s.answers(p.Leader) {
			p.Error = "the broker did not respond"
		}
	}
}

// clients returns the number of producers that started before t.
func (s *scanner) clients(t float64) (n int64) {
	for _, topic := range s.topics {
		for _, series := range topic.series {
			n += series.started(t)
		}
	}
	return n
}

// id returns the producer id that a broker hands out at time t, after n producers have started. Each broker allocates
// from its own blocks of ids. Producers contact the live brokers round-robin; if broker is negative, the next one in
// that order is used.
func (s *scanner) id(broker int32, n int64, t float64) int64 {
	var up []int32
	for b := range s.brokers {
		if t < s.failedAt || s.answers(b) {
			up = append(up, b)
		}
	}
	all, live, earlier := int64(s.brokers), int64(len(up)), int64(0)
	if live < all {
		earlier = s.clients(s.failedAt)
	}
	if broker < 0 {
		broker = up[(n-earlier)%live]
	}
	rank := int64(slices.Index(up, broker))
	before := int64(noise(s.seed, int64(broker)+1)*idsBlock) + (earlier+all-1-int64(broker))/all
	used := before + (n-earlier+live-1-rank)/live
	for _, p := range s.scan.Counter {
		if p.Broker == broker && !p.At.After(instant(t)) {
			used++
		}
	}
	block := used/idsBlock*all + int64(broker)
	if last := earlier/all/idsBlock + 1; live < all && used/idsBlock > last {
		block = (last+1)*all + (used/idsBlock-last-1)*live + rank
	}
	return block*idsBlock + used%idsBlock
}

func (s *scanner) pid(b batch) int64 {
	start := b.start(b.client)
	return s.id(-1, s.clients(start-1e-7), start)
}

func (s *scanner) counter() {
	s.scan.Cluster.IDs = evidence.IDsInBlocks
	for b := range s.brokers {
		if s.answers(b) {
			s.scan.Counter = append(s.scan.Counter, evidence.CounterProbe{At: instant(s.now), Broker: b, PID: s.id(b, s.clients(s.now), s.now)})
		}
	}
}

func (s *scanner) tail(t *topic, p *evidence.Partition, round int, from int64) {
	end := t.end(int64(p.Index), s.now)
	tail := evidence.Tail{Topic: t.name, Partition: p.Index, Round: round, At: instant(s.now), From: end, To: end, End: end}
	var batches []batch
	if from < end {
		tail.From, batches = t.read(int64(p.Index), max(from, end-tailBytes/t.batchBytes), end, s.now)
	}
	index := map[batch]int{}
	for _, b := range batches {
		at, client := millis(b.at), batch{series: b.series, client: b.client}
		tail.FirstTime, tail.LastTime = cmp.Or(tail.FirstTime, at), at
		tail.Batches, tail.Idempotent, tail.Records, tail.Bytes = tail.Batches+1, tail.Idempotent+1, tail.Records+1, tail.Bytes+t.batchBytes
		if _, seen := index[client]; !seen {
			index[client] = len(tail.Producers)
			tail.Producers = append(tail.Producers, evidence.Producer{PID: s.pid(b), FirstSequence: int32(b.n), Born: b.n == 0, FirstTime: at})
		}
		producer := &tail.Producers[index[client]]
		producer.Batches, producer.Records, producer.LastTime = producer.Batches+1, producer.Records+1, at
		if b.transactional { // each transaction has a new epoch, and starts at sequence 0
			producer.Transactional, producer.Born, producer.FirstSequence = true, false, 0
			producer.Epoch = max(producer.Epoch, int16(b.n%32767))
			tail.Transactional, tail.Control = tail.Transactional+1, tail.Control+1
		}
	}
	s.scan.Tails = append(s.scan.Tails, tail)
}

func (s *scanner) firstTails() {
	s.firstRound = s.now
	s.each(evidence.SourceTails, s.tails, func(t *topic, p *evidence.Partition, index int64) {
		if p.Bound() != 0 && t.end(index, s.now) > 0 {
			s.tail(t, p, 0, max(p.Start, 0))
		}
	})
}

func (s *scanner) secondTails() {
	suspects := past.SuspectTopics(s.scan, 20)
	s.each(evidence.SourceTails, s.tails, func(t *topic, p *evidence.Partition, index int64) {
		grew := false
		for other := range int64(len(t.replicas)) {
			grew = grew || t.end(other, s.now) > t.end(other, s.firstRound)
		}
		if p.End = t.end(index, s.now); p.Bound() == 0 || !grew && !slices.Contains(suspects, t.name) {
			return
		}
		from := t.end(index, s.firstRound)
		if !slices.ContainsFunc(s.scan.Tails, func(first evidence.Tail) bool { return first.Topic == t.name && first.Partition == p.Index }) {
			s.scan.Tails = append(s.scan.Tails, evidence.Tail{Topic: t.name, Partition: p.Index, At: instant(s.firstRound), From: from, To: from, End: from})
		}
		s.tail(t, p, 1, from)
	})
}

func (s *scanner) producerSets() {
	s.each(evidence.SourceSets, s.sets, func(t *topic, p *evidence.Partition, index int64) {
		most := p.Bound()
		if p.Trimmed() {
			most = p.End
		}
		if most < 0 || most > setMax {
			s.partly[evidence.SourceSets] = "partitions may have too many producers and were skipped"
		}
		if most <= 0 || most > setMax {
			return
		}
		p.End = t.end(index, s.now)
		set := evidence.ProducerSet{Topic: t.name, Partition: p.Index, Broker: p.Leader, At: instant(s.now), MostPID: s.clients(s.now)}
		for _, series := range t.series {
			n, younger := series.holding(index, s.cut(s.now), s.now), int64(0)
			set.Producers, set.EpochZero = set.Producers+n, set.EpochZero+n
			if series.batches == 1 {
				set.SequenceZero += n
			}
			for class, limit := range evidence.AgeLimits {
				within := min(series.holding(index, s.now-limit.Seconds(), s.now), n)
				set.Ages[class], younger = set.Ages[class]+within-younger, within
			}
		}
		s.scan.Sets = append(s.scan.Sets, set)
	})
}

// transactions simulates looking up the transactional ids of the producers in the sampled records.
func (s *scanner) transactions() {
	seen := &evidence.TransactionsSeen{Prefixes: map[string]int64{}, States: map[string]int64{}}
	known := map[int64]bool{}
	for i := range s.scan.Tails {
		for _, p := range s.scan.Tails[i].Producers {
			if p.Born {
				seen.Seen = min(seen.Seen+1, 1000)
			}
			if prefix := fmt.Sprintf("writer%c-", s.scan.Tails[i].Topic[0]); p.Transactional && !known[p.PID] && seen.Listed < 1000 {
				known[p.PID] = true
				seen.Listed++
				seen.Prefixes[prefix]++
				seen.States["CompleteCommit"]++
				seen.Known = append(seen.Known, evidence.Transaction{ID: fmt.Sprint(prefix, "#", p.PID), PID: p.PID, State: "CompleteCommit"})
			}
		}
	}
	if seen.Seen+seen.Listed > 0 {
		s.scan.Transactions = seen
	}
}

// tallies simulates counting the transactional ids and consumer groups on the coordinators that respond.
func (s *scanner) tallies(started float64) {
	for _, kind := range []struct {
		evidence.Kind
		source string
		series []*series
	}{
		{evidence.TransactionalIDs, evidence.SourceTransactions, transactional(s.topics...)},
		{evidence.ConsumerGroups, evidence.SourceGroups, s.groups},
	} {
		if !s.has(kind.source) {
			s.partly[evidence.SourceCoordinators] = "some were not counted"
			continue
		}
		tally := evidence.Tally{Kind: kind.Kind, At: instant(s.now), Count: kept(kind.series, s.now), Basis: evidence.Counted, Source: evidence.SourceCoordinators}
		if kind.Kind == evidence.ConsumerGroups {
			tally.OffsetsEach = 1
		}
		if tally.Count > 20_000*float64(s.brokers) {
			tally.Basis = evidence.Estimated
		}
		if !s.oneRound {
			tally.Seconds, tally.RateBasis = s.now-started, tally.Basis
			for i, series := range kind.series {
				fresh := float64(series.started(s.now) - series.started(started))
				if tally.PerSecond += fresh / tally.Seconds; fresh == 0 {
					tally.Settled += kept(kind.series[i:i+1], s.now)
				}
			}
		}
		if len(s.missing) > 0 && !s.down {
			seen := 1 - float64(len(s.missing))/float64(s.brokers)
			tally.Count, tally.PerSecond, tally.Basis = tally.Count*seen, tally.PerSecond*seen, evidence.AtLeast
			if tally.Seconds > 0 {
				tally.RateBasis = evidence.AtLeast
			}
		}
		s.scan.Tallies = append(s.scan.Tallies, tally)
	}
}

func (s *scanner) brokerMetrics() {
	for b := range s.brokers {
		if !s.answers(b) {
			continue
		}
		values := map[string]float64{evidence.MetricHeapMax: s.heap, evidence.MetricHeapAfterGC: s.used(b, s.now)}
		for _, t := range s.topics {
			n, _ := s.entries(t, b, s.now)
			values[evidence.MetricProducerIDs] += n
		}
		s.scan.Metrics = append(s.scan.Metrics, evidence.BrokerMetrics{Broker: b, At: instant(s.now), Values: values})
	}
}

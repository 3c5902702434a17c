package diagnose

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// idsInBlock is how many producer ids a Kafka broker fetches at once.
const idsInBlock = 1000

// history is a cluster's past, made up: producers come and go, ids are handed out in blocks, batches lie in logs. scan samples
// it as collectors would. All randomness is the seed's.
type history struct {
	rng     *rand.Rand
	now     time.Time
	brokers int
	next    int64           // first id of the next block
	blocks  map[int32]int64 // next id of each broker
	firstID time.Time       // when the first id was handed out
	handed  []handed        // every id from now on, in the order of time
	logs    map[string][][]stored
	topics  []evidence.Topic
	tail    int // batches that one tail holds
	probes  []evidence.CounterProbe
}

type handed struct {
	at  time.Time
	pid int64
}

// stored is one batch.
type stored struct {
	at       time.Time
	pid      int64 // -1: not idempotent
	epoch    int16
	sequence int32
	txn      bool
	records  int32
	future   time.Duration
}

var simulatedNow = time.Date(2026, 11, 7, 12, 0, 0, 0, time.UTC)

func newHistory(seed uint64, brokers int) *history {
	return &history{
		rng: rand.New(rand.NewPCG(seed, 1)), now: simulatedNow, brokers: brokers, blocks: map[int32]int64{}, logs: map[string][][]stored{}, tail: 900,
	}
}

// id asks a random broker for a producer id.
func (h *history) id(at time.Time) int64 { return h.idFrom(at, int32(h.rng.IntN(h.brokers))) }

func (h *history) idFrom(at time.Time, broker int32) int64 {
	next, has := h.blocks[broker]
	if !has || next%idsInBlock == 0 {
		next = h.next
		h.next += idsInBlock
	}
	h.blocks[broker] = next + 1
	if h.firstID.IsZero() {
		h.firstID = at
	}
	if !at.Before(h.now) {
		h.handed = append(h.handed, handed{at, next})
	}
	return next
}

func (h *history) topic(name string, partitions int) {
	h.topics = append(h.topics, evidence.Topic{Name: name, Configs: map[string]evidence.Value{"cleanup.policy": {Value: "delete"}, "retention.ms": {Value: "-1"}}})
	h.logs[name] = make([][]stored, partitions)
}

func (h *history) write(topic string, partition int, b stored) {
	log := &h.logs[topic][partition]
	if len(*log) == cap(*log) { // append alone grows a large slice by only a quarter.
		*log = slices.Grow(*log, 2*len(*log))
	}
	*log = append(*log, b)
}

// byTime sorts items, and keeps the order of those with the same time. It moves each item once, which is far faster
// than a stable sort in place.
func byTime[T any](items []T, at func(*T) time.Time) []T {
	type key struct{ ns, index int64 }
	keys := make([]key, len(items))
	for i := range items {
		keys[i] = key{at(&items[i]).UnixNano(), int64(i)}
	}
	compare := func(a, b key) int {
		if a.ns == b.ns {
			return cmp.Compare(a.index, b.index)
		}
		return cmp.Compare(a.ns, b.ns)
	}
	if slices.IsSortedFunc(keys, compare) {
		return items
	}
	slices.SortFunc(keys, compare)
	sorted := make([]T, len(items))
	for i, k := range keys {
		sorted[i] = items[k.index]
	}
	return sorted
}

// event is something that happens at a time; ids must be asked for in the order of time.
type event struct {
	at time.Time
	do func(at time.Time)
}

func (h *history) run(events []event) {
	events = append(events, h.probing()...)
	for _, e := range byTime(events, func(e *event) time.Time { return e.at }) {
		e.do(e.at)
	}
	for _, parts := range h.logs {
		for p, log := range parts {
			parts[p] = byTime(log, func(b *stored) time.Time { return b.at })
		}
	}
}

// singletons are long-lived producers that write batches every so often, from a time on.
func (h *history) singletons(topic string, n int, from time.Time, every time.Duration, lasting time.Duration) (out []event) {
	for range n {
		start := from.Add(time.Duration(h.rng.Int64N(int64(every))))
		out = append(out, event{start, func(at time.Time) {
			pid, sequence := h.id(at), int32(0)
			part := h.rng.IntN(len(h.logs[topic]))
			for t := at; t.Before(h.now.Add(time.Minute)) && t.Before(at.Add(lasting)); t = t.Add(every) {
				h.write(topic, part, stored{at: t, pid: pid, sequence: sequence, records: 10})
				sequence += 10
			}
		}})
	}
	return out
}

// leak makes single-use producers at a rate, each with some batches, over a random spread of partitions.
func (h *history) leak(topic string, perSecond float64, from time.Time, batches, spread int) (out []event) {
	end := h.now.Add(25 * time.Second)
	produce := func(at time.Time) {
		pid := h.id(at)
		for _, p := range h.rng.Perm(len(h.logs[topic]))[:spread] {
			for i := range batches {
				h.write(topic, p, stored{at: at.Add(time.Duration(i) * 10 * time.Millisecond), pid: pid, sequence: int32(i), records: 1})
			}
		}
	}
	out = make([]event, 0, int(1.1*perSecond*max(end.Sub(from).Seconds(), 0)))
	for t := from; t.Before(end); t = t.Add(time.Duration(h.rng.ExpFloat64() / perSecond * 1e9)) {
		out = append(out, event{t, produce})
	}
	return out
}

const simulatedInterval = 20 * time.Second

// scan samples the history: tails and the counter twice, offsets, past ids and onsets.
func (h *history) scan() *evidence.Scan {
	later := h.now.Add(simulatedInterval)
	s := &evidence.Scan{
		Schema: evidence.SchemaVersion, Tool: "ottla test", Started: h.now, Ended: later, Bootstrap: []string{"localhost:9092"},
		Cluster: evidence.Cluster{ID: "simulated", Controller: 1, Vendor: evidence.VendorKafka, VersionLeast: "3.6", VersionMost: "3.6", IDs: evidence.IDsInBlocks, TransactionVersion: -1},
		Topics:  slices.Clone(h.topics),
	}
	for b := range h.brokers {
		s.Brokers = append(s.Brokers, evidence.Broker{ID: int32(b), Answered: true, Configs: map[string]evidence.Value{
			setup.KeyProducerExpiration:      {Value: "86400000", Source: "default"},
			setup.KeyTransactionalExpiration: {Value: "604800000", Source: "default"},
		}})
	}
	for _, name := range []string{evidence.SourceAPIVersions, evidence.SourceMetadata, evidence.SourceConfigs, evidence.SourceOffsets, evidence.SourceCounter, evidence.SourceTails, evidence.SourceClock} {
		s.Sources = append(s.Sources, evidence.Source{Name: name, State: evidence.Seen})
	}
	for i := range s.Topics {
		name := s.Topics[i].Name
		for p, log := range h.logs[name] {
			h.scanPartition(s, name, p, log, later)
			if n := cut(log, later); n > 0 && (s.Topics[i].FirstTime == 0 || log[0].at.UnixMilli() < s.Topics[i].FirstTime) {
				s.Topics[i].FirstTime = log[0].at.UnixMilli()
			}
		}
	}
	s.Counter = slices.Clone(h.probes)
	h.readClock(s)
	h.findOnsets(s)
	return s
}

// findOnsets gives each suspect a history of one sample, its last run of new producers, as a converted recording has
// it. The tests that use it thus cover the short curve of a leak.
func (h *history) findOnsets(s *evidence.Scan) {
	for _, name := range past.SuspectTopics(s, 5) {
		var births []int64
		for _, log := range h.logs[name] {
			for _, b := range log {
				if b.sequence == 0 && b.epoch == 0 && b.pid >= 0 {
					births = append(births, b.at.UnixMilli())
				}
			}
		}
		slices.Sort(births)
		// Like the real search, ignore stray producers before the leak.
		const neighbours = 5
		if n := len(births); n > 4*neighbours {
			usual := float64(births[3*n/4]-births[n/4]) / float64(n/2)
			for len(births) > neighbours && float64(births[neighbours]-births[0]) > neighbours*max(usual, 1)/curve.StrayShare {
				births = births[1:]
			}
		}
		births = slices.DeleteFunc(births, func(ms int64) bool { return ms > s.Ended.UnixMilli() })
		first := len(births) - 1
		for first > 0 && births[first]-births[first-1] < 10*time.Minute.Milliseconds() {
			first--
		}
		if first >= 0 {
			s.Histories = append(s.Histories, evidence.History{
				Kind: evidence.ProducerEntries, Topic: name, Source: evidence.SourceClock, From: births[first], To: s.Ended.UnixMilli(),
				Complete: true, Unread: 1,
				Samples: []evidence.Sample{{From: births[first], To: births[len(births)-1], New: int64(len(births) - first), Weight: 1, Partition: -1}},
			})
		}
	}
}

// withoutPast removes the past ids and the onsets from a scan.
func withoutPast(s *evidence.Scan) { s.Histories = nil }

func cut(log []stored, at time.Time) int {
	n, _ := slices.BinarySearchFunc(log, at, func(b stored, t time.Time) int { return b.at.Compare(t) })
	return n
}

func (h *history) scanPartition(s *evidence.Scan, name string, p int, log []stored, later time.Time) {
	end := cut(log, later)
	part := evidence.Partition{Topic: name, Index: int32(p), Leader: int32(p % h.brokers), End: int64(end), Since: int64(cut(log, h.now.Add(-calc.Day)))}
	for r := range min(3, h.brokers) {
		part.Replicas = append(part.Replicas, int32((p+r)%h.brokers))
	}
	s.Partitions = append(s.Partitions, part)
	for round, at := range []time.Time{h.now, later} {
		to := cut(log, at)
		if from := max(to-h.tail, 0); to > from {
			s.Tails = append(s.Tails, tailOf(name, p, round, at, int64(from), log[from:to]))
		}
	}
}

func tailOf(name string, p, round int, at time.Time, from int64, batches []stored) evidence.Tail {
	t := evidence.Tail{Topic: name, Partition: int32(p), Round: round, At: at, From: from, To: from + int64(len(batches)), FirstTime: batches[0].at.UnixMilli(), LastTime: batches[len(batches)-1].at.UnixMilli()}
	index := map[int64]int{}
	for _, b := range batches {
		t.Batches++
		t.Records += int64(b.records)
		if b.future > time.Hour {
			t.Future++
			t.FutureTime = max(t.FutureTime, b.at.Add(b.future).UnixMilli())
		}
		if b.txn {
			t.Transactional++
		}
		if b.pid < 0 {
			continue
		}
		t.Idempotent++
		i, has := index[b.pid]
		if !has {
			i = len(t.Producers)
			index[b.pid] = i
			t.Producers = append(t.Producers, evidence.Producer{PID: b.pid, Epoch: b.epoch, Transactional: b.txn, FirstSequence: b.sequence, FirstTime: b.at.Add(b.future).UnixMilli()})
		}
		pr := &t.Producers[i]
		pr.Batches++
		pr.Records += b.records
		pr.LastTime, pr.Epoch = b.at.Add(b.future).UnixMilli(), max(pr.Epoch, b.epoch)
		pr.Born = pr.Born || b.sequence == 0 && b.epoch == 0 && !b.txn
	}
	return t
}

// probing are the events of asking each broker for an id at both rounds.
func (h *history) probing() (out []event) {
	for _, at := range []time.Time{h.now, h.now.Add(simulatedInterval)} {
		for b := range h.brokers {
			out = append(out, event{at, func(at time.Time) {
				h.probes = append(h.probes, evidence.CounterProbe{At: at, Broker: int32(b), PID: h.idFrom(at, int32(b))})
			}})
		}
	}
	return out
}

func (h *history) readClock(s *evidence.Scan) {
	if h.firstID.IsZero() {
		return
	}
	const probes = 48
	from := h.firstID
	spacing := s.Ended.Sub(from) / probes
	var points []evidence.ClockPoint
	readAt := func(t time.Time) {
		best := evidence.ClockPoint{PID: -1}
		for _, topic := range h.topics {
			for p, log := range h.logs[topic.Name] {
				i := cut(log, t)
				for j := i; j < min(i+100, len(log)); j++ {
					if b := log[j]; b.sequence == 0 && b.epoch == 0 && !b.txn && b.pid > best.PID && b.at.Before(s.Ended) && b.at.Before(t.Add(spacing)) {
						best = evidence.ClockPoint{Time: b.at.UnixMilli(), PID: b.pid, Topic: topic.Name, Partition: int32(p)}
					}
				}
			}
		}
		if best.PID >= 0 {
			points = append(points, best)
		}
	}
	for i := range probes {
		readAt(from.Add(spacing * time.Duration(i)))
	}
	for ago := spacing / 2; ago >= 30*time.Second; ago /= 2 {
		readAt(s.Ended.Add(-ago))
	}
	s.AddIDs(points)
}

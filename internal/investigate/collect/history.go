package collect

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/history"
	"ottla/internal/protocol/batch"
)

// Limits of the history.
const (
	// historyShare is the percentage of --max-bytes for the whole source. It never takes more than half of the bytes
	// that are left, since the lists of producers come later.
	historyShare = 30
	// historySideShare is the percentage of those bytes for the bursts, and for each of the coordinators' logs.
	historySideShare = 10
	// historyPlanShare is the percentage of its bytes that a sampler plans for. The rest is for lookups, and for
	// batches that exceed the requested size.
	historyPlanShare = 90
	// historyReadsMax limits the reads of one sampler. Each may cost the broker a seek.
	historyReadsMax = 20_000
	// With fewer than sparseReads, the history of a topic with sparseRecords can miss even a large leak.
	sparseReads   = 8
	sparseRecords = 10_000
	// earlyBatches is the number of batches that an entry remembers.
	earlyBatches = 5
)

var sourceHistory = source{
	name:        evidence.SourceHistory,
	old:         true,
	what:        "batch headers from the last weeks of each topic, to find leaks that pause, and their rhythm and growth",
	permissions: permissionTopic + ", " + permissionRead,
	run:         runHistory,
	most: func(s *step) (int64, int64) {
		const bytesPerRequest = 8 << 10 // if each of the smallest reads needs a separate fetch
		bytes := s.o.BytesMax / 100 * historyShare
		return min(bytes/bytesPerRequest, s.o.RequestsMax), bytes
	},
}

// sourceClock makes no requests. Its name remains valid in --only and --skip.
var sourceClock = source{
	name: evidence.SourceClock,
	what: "nothing, because the history dates each leak",
	run: func(_ context.Context, s *step) error {
		s.skip("the history dates each leak")
		return nil
	},
}

// runHistory samples the old records of the topics. It then reads the bursts, the last segments and the coordinators'
// logs, each only where the evidence so far suggests a leak.
func runHistory(ctx context.Context, s *step) error {
	if s.endsAt.IsZero() {
		s.skip("the offsets of the partitions are unknown")
		return nil
	}
	bytes := min(s.budget.left()/2, s.o.BytesMax/100*historyShare)
	side := bytes / 100 * historySideShare
	censuses := s.crowdedCensuses()
	topics := s.historyTopics()
	o := history.Options{Now: s.endsAt, Life: s.entryStay(), BytesMax: bytes - side*int64(1+len(censuses))}
	o.NextID, o.Matters = past.Stakes(s.scan)
	reads := map[string]int{}
	decode := func(dst []history.Batch, w stretch, records []byte) []history.Batch {
		dst = producerBatches(dst, w, records)
		if len(dst) > 0 {
			reads[w.part.Topic]++
		}
		return dst
	}
	histories := s.sample(ctx, topics, o, 2*s.o.Timeout, decode)
	kept := s.addHistories(histories...)
	s.reportUnread(len(topics), histories[:kept])
	s.reportSparse(topics, reads)
	s.readBursts(ctx, side)
	s.findLastSegments(ctx)
	for _, c := range censuses {
		c.readHistory(ctx, s, side)
	}
	if s.untroubled() {
		s.ok() // Small topics need no reads.
	}
	return nil
}

// historyTopics returns the topics of applications that may have records.
func (s *step) historyTopics() (topics []history.Topic) {
	parts := map[string][]*evidence.Partition{}
	for i := range s.scan.Partitions {
		p := &s.scan.Partitions[i]
		parts[p.Topic] = append(parts[p.Topic], p)
	}
	bytes := map[string]int64{}
	batches := map[string]int64{}
	for i := range s.scan.Tails {
		t := &s.scan.Tails[i]
		bytes[t.Topic] += t.Bytes
		batches[t.Topic] += t.Batches + t.Control + t.OldFormat
	}
	suspects := past.SuspectTopics(s.scan, tailSuspectsMax)
	mayHaveRecords := func(p *evidence.Partition) bool { return p.End < 0 || p.End > p.Start }
	for i := range s.scan.Topics {
		if t := &s.scan.Topics[i]; !t.Internal && slices.ContainsFunc(parts[t.Name], mayHaveRecords) {
			topics = append(topics, history.Topic{
				Kind:       evidence.ProducerEntries,
				Name:       t.Name,
				Partitions: parts[t.Name],
				BatchBytes: bytes[t.Name] / max(batches[t.Name], 1),
				Suspect:    slices.Contains(suspects, t.Name),
			})
		}
	}
	return topics
}

// reportUnread adds to the ledger how many of the topics have no history, or an incomplete one.
func (s *step) reportUnread(topics int, histories []evidence.History) {
	if n := topics - len(histories); n > 0 {
		s.leftOut(fmt.Sprintf("the old records of %s were not read", phrase.Plural(float64(n), "topic", "topics")))
	}
	partial := 0.0
	for i := range histories {
		if histories[i].Unread > 0 {
			partial++
		}
	}
	if partial > 0 {
		s.leftOut(fmt.Sprintf("the old records of %s were read only in part",
			phrase.Plural(partial, "topic", "topics")))
	}
}

// reportSparse adds to the ledger how many large topics got only a few reads, as in a cluster with thousands of them.
func (s *step) reportSparse(topics []history.Topic, reads map[string]int) {
	sparse := 0.0
	for _, t := range topics {
		var records int64
		for _, p := range t.Partitions {
			records += p.End - p.Start
		}
		if n := reads[t.Name]; n > 0 && n < sparseReads && records >= sparseRecords {
			sparse++
		}
	}
	if sparse > 0 {
		s.leftOut(fmt.Sprintf("%s got fewer than %d reads of old records; raise --max-bytes or use --topic to read more",
			phrase.Plural(sparse, "topic", "topics"), sparseReads))
	}
}

// addHistories appends histories to the scan until one exceeds its limits, and returns how many it has appended.
func (s *step) addHistories(histories ...evidence.History) (added int) {
	s.write(func(scan *evidence.Scan) {
		samples := 0
		for i := range scan.Histories {
			samples += len(scan.Histories[i].Samples)
		}
		for _, h := range histories {
			samples += len(h.Samples)
			if samples > evidence.SamplesMax || len(scan.Histories) == evidence.HistoriesMax {
				return
			}
			scan.Histories = append(scan.Histories, h)
			added++
		}
	})
	return added
}

// A batchDecoder appends the batches of a response to dst.
type batchDecoder func(dst []history.Batch, w stretch, records []byte) []history.Batch

// sample runs the sampler within o.BytesMax and a time limit. It sets o.ReadsMax.
func (s *step) sample(
	ctx context.Context, topics []history.Topic, o history.Options, limit time.Duration, decode batchDecoder,
) []evidence.History {
	ctx, cancel := withOldTime(ctx, limit)
	defer cancel()
	log := historyLog{s.newOldReader(o.BytesMax), decode}
	o.BytesMax = o.BytesMax / 100 * historyPlanShare
	o.ReadsMax = min(historyReadsMax, max(log.requestsEnd-s.budget.used().Requests, 0))
	return history.Read(ctx, log, topics, o)
}

// historyLog implements history.Log on a cluster.
type historyLog struct {
	*oldReader
	decode batchDecoder
}

// Offsets implements history.Log.
func (r *oldReader) Offsets(
	ctx context.Context, parts []*evidence.Partition, at int64,
) map[*evidence.Partition]history.Position {
	positions := make(map[*evidence.Partition]history.Position, len(parts))
	attempt := r.aside() // Offsets alone show nothing of the past.
	attempt.lookups(ctx, parts, at, func(f found) {
		r.results.Lock()
		defer r.results.Unlock()
		if f.err == nil {
			positions[f.part] = history.Position{Offset: f.offset, Time: f.time}
		}
	})
	r.adopt(attempt)
	return positions
}

// Fetch implements history.Log.
func (l historyLog) Fetch(ctx context.Context, reads []history.Request, done func(int, []history.Batch)) {
	work := make([]stretch, len(reads))
	for i, r := range reads {
		work[i] = stretch{part: r.Partition, from: r.Offset, most: r.Bytes}
	}
	var batches []history.Batch
	l.read(ctx, work, func(i int, records []byte) bool {
		batches = l.decode(batches[:0], work[i], records)
		if len(batches) > 0 {
			done(i, batches)
		}
		return len(batches) > 0
	})
}

// producerBatches is the batchDecoder for the topics of applications.
func producerBatches(dst []history.Batch, w stretch, records []byte) []history.Batch {
	walk := walkHeaders(records, func(h batch.Header) {
		b := history.Batch{
			Offset: h.BaseOffset,
			Next:   h.LastOffset() + 1,
			Time:   h.MaxTimestamp,
			Bytes:  h.Size(),
			PID:    h.ProducerID,
		}
		if h.HasProducer() && h.ProducerEpoch == 0 && !h.Control() {
			b.Sequence = h.BaseSequence
			b.New = h.BaseSequence == 0
			b.Early = int64(h.BaseSequence) < earlyBatches*(b.Next-b.Offset)
		}
		dst = append(dst, b)
	})
	if walk.batches == 0 && walk.old > 0 { // Messages of the old formats have no producers.
		dst = append(dst, history.Batch{Offset: w.from, Next: walk.last, Time: walk.oldTime})
	}
	return dst
}

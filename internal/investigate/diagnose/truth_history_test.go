package diagnose_test

import (
	"cmp"
	"context"
	"slices"
	"time"

	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/history"
)

// modelLog lets the real sampler read the partitions of a modelled cluster.
type modelLog struct {
	*scanner
	readable map[*evidence.Partition]*topic
}

func modelTime(ms int64) float64 { return time.UnixMilli(ms).Sub(instant(0)).Seconds() }

func (l modelLog) Offsets(_ context.Context, parts []*evidence.Partition, at int64) map[*evidence.Partition]history.Position {
	out := map[*evidence.Partition]history.Position{}
	for _, p := range parts {
		if t := l.readable[p]; t != nil {
			offset := max(t.end(int64(p.Index), modelTime(at)), p.Start)
			out[p] = history.Position{Offset: offset, Time: millis(t.timeOf(int64(p.Index), offset, l.now))}
		}
	}
	return out
}

func (l modelLog) Fetch(_ context.Context, reads []history.Request, done func(int, []history.Batch)) {
	var out []history.Batch
	for i, r := range reads {
		t := l.readable[r.Partition]
		if t == nil {
			continue
		}
		offset, batches := t.read(int64(r.Partition.Index), r.Offset, r.Offset+int64(r.Bytes)/t.batchBytes, l.now)
		out = out[:0]
		for _, b := range batches {
			out = append(out, history.Batch{Offset: offset, Next: offset + b.offsetsEach(), Time: millis(b.at), New: b.n == 0})
			offset += b.offsetsEach()
		}
		done(i, out)
	}
}

func (s *scanner) history() {
	log := modelLog{s, map[*evidence.Partition]*topic{}}
	s.each(evidence.SourceHistory, 0, func(t *topic, p *evidence.Partition, _ int64) { log.readable[p] = t })
	suspects := past.SuspectTopics(s.scan, 20)
	var topics []history.Topic
	for _, t := range s.topics {
		x := history.Topic{Kind: evidence.ProducerEntries, Name: t.name, BatchBytes: t.batchBytes, Suspect: slices.Contains(suspects, t.name)}
		for i := range s.scan.Partitions {
			if p := &s.scan.Partitions[i]; p.Topic == t.name {
				x.Partitions = append(x.Partitions, p)
			}
		}
		topics = append(topics, x)
	}
	// Few reads keep the test fast. Only a complete scan must give exact figures.
	reads := int64(100)
	if s.loss.name == "" {
		reads = 800
	}
	s.scan.Histories = history.Read(context.Background(), log, topics, history.Options{
		Now: instant(s.now), Life: time.Duration(s.expirationAt(s.now)) * time.Second, BytesMax: 64 * mib, ReadsMax: cmp.Or(s.readsMax, reads),
		Seed: uint64(instant(s.now).Unix()),
	})
	for _, name := range past.SuspectTopics(s.scan, 5) {
		if h := s.scan.History(evidence.ProducerEntries, name); h != nil {
			s.burst(h)
		}
	}
}

// burst reads the tails that end with the last sample that has several new producers.
func (s *scanner) burst(h *evidence.History) {
	for _, x := range slices.Backward(h.Samples) {
		if x.New < 3 {
			continue
		}
		now, tails := s.now, s.scan.Tails
		s.now, s.scan.Tails = modelTime(x.To), s.scan.Bursts
		s.each(evidence.SourceHistory, 0, func(t *topic, p *evidence.Partition, _ int64) {
			if t.name == h.Topic {
				s.tail(t, p, 0, max(p.Start, 0))
			}
		})
		s.now, s.scan.Tails, s.scan.Bursts = now, tails, s.scan.Tails
		return
	}
}

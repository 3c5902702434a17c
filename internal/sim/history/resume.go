package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// This file has the consumers and producers of rule 8, which keep their settings and their memory through every
// switch, restore and pause. The cached ids of serializers are in schemas.go.

const (
	// readerGroup is the consumer with the default reset.
	readerGroup = "mailer"
	// retriesMax is how many last batches are repeated at one rest.
	retriesMax = 16
	// defaultOffsetRetention is the default of offsets.retention.minutes.
	defaultOffsetRetention = 7 * world.Day
)

// resumeState is what the applications remember.
type resumeState struct {
	offsetRetention time.Duration
	site            *world.Cluster // the primary at the last rest
	switched        time.Time      // the first rest of that primary; zero for the first one
	copied          time.Time      // the last switch, move or restore, as of the last rest

	reader  *ledger.Reader
	resumed time.Time // when the reader was last checked at a rest

	serializers serializers
}

// drawOffsetRetention leaves the key unset in half of the histories.
func (h *simHistory) drawOffsetRetention(rng *rand.Rand, o *world.Options) {
	retention := oneOf(rng, defaultOffsetRetention, defaultOffsetRetention, 2*world.Day, 3650*world.Day)
	h.resume.offsetRetention = retention
	if retention != defaultOffsetRetention {
		o.Settings = append(o.Settings, fmt.Sprint("offsets.retention.minutes=", int(retention.Minutes())))
	}
}

func (h *simHistory) startResuming() {
	h.OffsetRetention = h.resume.offsetRetention
	h.KeepLastBatches()
	h.resume.site = h.C
	h.resume.reader = ledger.NewReader(readerGroup)
	h.resume.reader.MeetsLosses = h.plan.has("failovers")
}

// resumeApplications runs at each rest, after the audit.
func (h *simHistory) resumeApplications() {
	s := &h.resume
	if s.site != h.C {
		s.site = h.C
		s.switched = h.Now()
	}
	h.Mu.Lock()
	s.copied = slices.MaxFunc([]time.Time{s.switched, h.Rewound}, time.Time.Compare)
	h.Mu.Unlock()
	h.repeatLastBatches()
	h.resumeReader()
}

// repeatLastBatches lets producers of any age retry. It must follow an audit at rest.
func (h *simHistory) repeatLastBatches() {
	k := h.Client()
	defer k.Close()
	k.Patience = auditPatience
	all := h.RecognizedBatches(h.resume.copied)
	order := randomFor(h.plan.seed, fmt.Sprint("retries ", len(h.taken))).Perm(len(all))
	for _, i := range order[:min(len(all), retriesMax)] {
		if h.t.Failed() {
			return
		}
		h.Report("a producer", k.Repeat(all[i]))
		h.tallyRetry(all[i].Record)
	}
}

func (h *simHistory) tallyRetry(r *ledger.Record) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	h.tally.add("retried batches", 1)
	for occasion, applies := range map[string]bool{
		"after an hour":                 time.Since(r.Created) >= time.Hour,
		"after a day":                   time.Since(r.Created) >= world.Day,
		"after a switch or a move":      r.Created.Before(h.resume.switched),
		"after a return to a copy":      r.Created.Before(h.Rewound),
		"after the removal of a record": !r.Gone.IsZero(),
		"in an open transaction":        r.Txn != nil,
	} {
		if applies {
			h.tally.add("retried batches: "+occasion, 1)
		}
	}
}

// resumeReader checks what the consumer would get in each of its partitions. It keeps its backlog. After an event
// that may have changed its offset, it really starts, and commits its position. In half of the histories it is a
// nightly job instead, which remains idle while retention continues.
func (h *simHistory) resumeReader() {
	s := &h.resume
	k := h.Client()
	defer k.Close()
	k.Patience = auditPatience
	isNightly := randomFor(h.plan.seed, "nightly job").IntN(2) == 0
	starts := (s.copied.After(s.resumed) && !isNightly) || s.reader.MeetsLosses
	if s.copied.After(s.resumed) && len(s.reader.Places) > 0 && h.plan.seed%3 > 0 {
		world.Elapse(retentionRound) // The brokers' periodic work comes before the consumer's start.
	}
	s.resumed = h.Now()
	for _, p := range s.reader.Places {
		x := h.resumeAt(k, p)
		if x == nil {
			continue
		}
		if starts {
			h.tally.add("consumers that resume after a switch, a restore or a loss", 1)
		}
		if starts || (x.IsReset && !isNightly) {
			h.processAndCommit(k, x, 0)
		}
	}
}

// resumeAt returns nil if the partition may not exist, or after a failure.
func (h *simHistory) resumeAt(k *ledger.Client, p ledger.Place) *ledger.Resumption {
	if h.t.Failed() || !h.Exists(p.Topic) {
		return nil
	}
	count, err := k.PartitionsOf(p.Topic)
	if p.Index >= count {
		h.Report("the partitions of "+p.Topic.Name, err)
		return nil
	}
	x, err := h.resume.reader.Resume(k, p)
	if err != nil {
		h.Report(fmt.Sprint("the consumer of ", p), err)
		return nil
	}
	return x
}

// processAndCommit returns the committed offset.
func (h *simHistory) processAndCommit(k *ledger.Client, x *ledger.Resumption, count int) int64 {
	offset := h.resume.reader.Process(h.Ledger, x, count)
	h.say("group %s starts at offset %d of %v, and commits %d", readerGroup, x.Position, x.Place, offset)
	h.Report("the commit of "+readerGroup, storeOffset(k, readerGroup, x.Place, offset))
	h.resume.reader.Committed(h.Ledger, x.Place, offset)
	return offset
}

// workBefore keeps the applications busy until the moment of a switch or a backup, as real ones are.
func (h *simHistory) workBefore(feature string) {
	rng := randomFor(h.plan.seed, fmt.Sprint("work before ", len(h.taken)))
	p, found := h.anyPlace(rng)
	if (feature != "switches" && feature != "backups") || !found || h.inDoubt() {
		return
	}
	h.say("a producer writes to %v", p)
	for range 2 {
		h.runApp("the producer", 0, func(k *ledger.Client) error { return h.writeRecords(k, p, rng) })
	}
	h.consumeTopic(rng, p.Topic)
	world.Elapse(world.UpTo(rng, 2*time.Second))
}

func (h *simHistory) consume(rng *rand.Rand) bool {
	p, found := h.anyPlace(rng)
	if !found || h.inDoubt() {
		return false
	}
	h.consumeTopic(rng, p.Topic)
	return true
}

// consumeTopic processes a part of the backlog in each partition. In some histories the application then deletes the
// records that it has processed, as Kafka Streams does.
func (h *simHistory) consumeTopic(rng *rand.Rand, t *ledger.Topic) {
	k := h.Client()
	defer k.Close()
	k.Patience = auditPatience
	purges := (h.plan.has("record deletions") || h.plan.seed%4 == 1) && !t.Compacts
	for index := range t.Partitions {
		p := ledger.Place{Topic: t, Index: index}
		x := h.resumeAt(k, p)
		if x == nil || (x.Backlog() == 0 && !x.IsReset) {
			continue
		}
		offset := h.processAndCommit(k, x, 1+rng.IntN(max(x.Backlog(), 1)))
		if purges && !x.IsReset && !h.t.Failed() {
			h.deleteRecordsBelow(p, offset)
		}
	}
}

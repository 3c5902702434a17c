package forecast

import (
	"cmp"
	"math"
	"slices"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

// Fillable is the share of -Xmx beyond which a broker does nothing but collect garbage.
const Fillable = 0.9

// heapSizes are the rows of the table for heaps of an unknown size, in GiB.
var heapSizes = []float64{1, 4, 6, 8, 16, 31}

// Heap is the memory of one broker: now, on the plateau, and when it is full.
type Heap struct {
	Broker     int32   `json:"broker"`
	EntryBytes float64 `json:"entry_bytes"`
	// EntryBytesBound: producers of some partitions were only counted, and their entries taken for the largest that there are.
	EntryBytesBound bool    `json:"entry_bytes_is_bound,omitempty"`
	Entries         int64   `json:"entries"`                    // now
	EntriesBound    bool    `json:"entries_is_bound,omitempty"` // no longer set; see the basis in Parts
	Bytes           float64 `json:"bytes"`
	PerSecond       float64 `json:"entries_per_second"`
	Plateau         float64 `json:"plateau_bytes"`
	HeapMax         float64 `json:"heap_max_bytes"` // 0: not known, see Sizes
	Share           float64 `json:"plateau_share"`  // of HeapMax; 0 if that is not known
	// JudgedMax is the size that the verdict goes by: HeapMax, else what is on the heap, else a guess.
	JudgedMax float64 `json:"judged_heap_max_bytes"`
	// UntilFull is the time to out-of-memory, in seconds; 0: the heap is full, or may be; -1: never, the plateau fits. It is the soonest that
	// the rest of the heap allows, UntilFullMost the latest.
	UntilFull     float64 `json:"seconds_until_full"`
	UntilFullMost float64 `json:"seconds_until_full_most"`
	// UntilFullWorst is no longer set, because UntilFull is the worst case.
	UntilFullWorst *float64 `json:"seconds_until_full_worst,omitempty"`
	// RestLeast and RestMost are the bytes of what is on the heap beside these entries.
	RestLeast  float64 `json:"rest_bytes_least"`
	RestMost   float64 `json:"rest_bytes_most"`
	RestSource string  `json:"rest_source,omitempty"`
	// Slowed is set where fewer new producers come than before because the heap is nearly full: the rate is the one from before.
	Slowed bool   `json:"slowed_down,omitempty"`
	Source string `json:"source"`
	// Sizes answers for the usual heap sizes where HeapMax is not known.
	Sizes []HeapSize `json:"sizes,omitempty"`
	// BombBytes is what a replay of the longest-retained suspect partition puts on a new replica's heap at once.
	BombBytes float64 `json:"bomb_bytes,omitempty"`
	BombTopic string  `json:"bomb_topic,omitempty"`
	// Parts has all that short-lived clients leave on this heap. Bytes, Plateau and Share cover only the producer
	// entries, but the time until the heap is full covers all parts.
	Parts []HeapPart `json:"parts,omitempty"`
	// Start is the heap that the broker needs to start now. It is missing unless the broker loads producers as Apache
	// Kafka does.
	Start *StartHeap `json:"start,omitempty"`

	Load *curve.Load `json:"-"`
}

// HeapSize is one row of the table for heaps of an unknown size.
type HeapSize struct {
	HeapMax       float64 `json:"heap_max_bytes"`
	Share         float64 `json:"plateau_share"`
	UntilFull     float64 `json:"seconds_until_full"`
	UntilFullMost float64 `json:"seconds_until_full_most"`
}

// HeapPart is the memory that one kind of state takes on one broker's heap.
type HeapPart struct {
	Kind           evidence.Kind  `json:"kind"`
	Basis          evidence.Basis `json:"basis"` // how Count and Bytes were obtained
	Count          float64        `json:"count"`
	Bytes          float64        `json:"bytes"`
	BytesPerSecond float64        `json:"bytes_per_second"`
	Plateau        float64        `json:"plateau_bytes"` // the size in bytes at which expiry balances growth
}

// heaps computes every broker's heap, fullest first: by time until full, then by share or bytes of the plateau.
func (f *Forecast) heaps() []Heap {
	var out []Heap
	for _, id := range f.BrokerIDs() {
		h := f.heapOf(id, curve.LoadAt(f.Loaded, id))
		h.JudgedMax = f.JudgedHeap(h.HeapMax)
		out = append(out, h)
	}
	// The figures of a missing broker are inferred from the others, so it is never the one that the verdict describes.
	slices.SortStableFunc(out, func(a, b Heap) int {
		return cmp.Or(calc.OneIf(f.IsMissing(a.Broker))-calc.OneIf(f.IsMissing(b.Broker)), cmp.Compare(a.Deadline(), b.Deadline()),
			cmp.Compare(b.Peak()/b.JudgedMax, a.Peak()/a.JudgedMax), cmp.Compare(a.Broker, b.Broker))
	})
	return out
}

// Deadline returns the time until a heap of the size JudgedMax is full in the worst case, or curve.Forever.
func (h *Heap) Deadline() time.Duration {
	return h.TimeLeft().Soonest
}

// TimeLeft returns the time until a heap of the size JudgedMax is full. A nil heap never is.
func (h *Heap) TimeLeft() Range {
	if h == nil {
		return Range{curve.Forever, curve.Forever}
	}
	for _, row := range h.Sizes {
		if row.HeapMax == h.JudgedMax {
			return RangeOf(row.UntilFull, row.UntilFullMost)
		}
	}
	return RangeOf(h.UntilFull, h.UntilFullMost)
}

// Peak returns the most bytes that short-lived clients take on the heap, now or later.
func (h *Heap) Peak() (bytes float64) {
	for _, p := range h.Parts {
		bytes += max(p.Bytes, p.Plateau)
	}
	return bytes
}

// Taken returns the bytes that short-lived clients take on the heap now.
func (h *Heap) Taken() float64 { return SumParts(h.Parts, "").Bytes }

// loads adds up what each broker holds: the entries of its replicas, and its part of the transactional ids and groups.
func (f *Forecast) loads() map[int32]*curve.Load {
	out := map[int32]*curve.Load{}
	for _, t := range f.Topics {
		if t.Leak != past.NoLeak || t.Minor {
			for id, l := range t.Loads {
				curve.LoadAt(out, id).Entries.Add(l.Entries, 1)
			}
		}
	}
	for i := range f.Scan.Partitions {
		p := &f.Scan.Partitions[i]
		counted, most := curve.Pile{}, false
		if t, set := f.ByName[p.Topic], f.Sets[past.PartitionKey{Topic: p.Topic, Index: p.Index}]; set != nil && (t == nil || t.Leak == past.NoLeak && !t.Minor) {
			var per float64
			per, most = f.CountedSize(p.Topic, set)
			counted = curve.Pile{Count: float64(set.Producers), Bytes: float64(set.Producers) * per}
		}
		for _, id := range p.Replicas {
			l := curve.LoadAt(out, id)
			l.Partitions++
			l.Entries.Add(counted, 1)
			l.Most = l.Most || most && counted.Count > 0
		}
	}
	f.addHeapGrowth(out)
	for _, l := range f.Leftovers {
		f.Spread(out, l.Kind, l.All)
	}
	return out
}

// heapOf returns one broker's heap. Its size is the given one, else that of the metrics, else unknown.
func (f *Forecast) heapOf(id int32, l *curve.Load) Heap {
	e, per := &l.Entries, f.EntryBytes(1)
	if e.Count > 0 && e.Bytes > 0 {
		per = e.Bytes / e.Count
	} else if e.Rate > 0 {
		per = e.ByteRate / e.Rate
	}
	h := Heap{Broker: id, EntryBytes: calc.Finite(per), EntryBytesBound: l.Most, UntilFull: -1, UntilFullMost: -1, Load: l}
	h.Source = "computed: new entries within (expiration + 10 min) x bytes per entry"
	if l.Most {
		h.Source += "; assumes the largest entry size for topics that do not leak"
	}
	m, basis := f.Metrics[id], f.EntriesBasis(id)
	if m.Counted {
		for i := range e.Terms {
			e.Terms[i].Forecast = past.Corrected(e.Terms[i].Forecast, past.Calibration(m.Entries, e.Count))
		}
		e.Count, e.Bytes, e.Doubt, h.Source = m.Entries, calc.Finite(m.Entries*per), 0, h.Source+"; entries now: "+f.Source.Counts
		if basis = evidence.Counted; f.Remembered.AtLeast {
			basis = evidence.AtLeast
		}
	}
	switch {
	case f.Scan.Given.HeapBytes > 0:
		h.HeapMax, h.Source = float64(f.Scan.Given.HeapBytes), h.Source+"; heap size: given"
	case m.HeapMax > 0:
		h.HeapMax, h.Source = calc.Finite(m.HeapMax), h.Source+"; heap size: "+f.Source.Counts
	}
	h.Entries, h.PerSecond = int64(math.Min(e.Count, 1e18)), calc.Finite(e.Rate)
	if f.Life.Bounded != "" && f.Life.EntriesMax == 0 {
		h.Source = "bounded: " + f.Life.Bounded
		return h
	}
	if h.HeapMax > 0 {
		f.fill(&h, l, m)
	} else {
		future, plateau := ProjectionOf(l), f.plateau(e)
		survived := f.survived(l, future)
		for _, gib := range heapSizes {
			size := gib * (1 << 30)
			left := f.restOf(l, m, size).leaving(survived, size).untilFull(future, size)
			h.Sizes = append(h.Sizes, HeapSize{size, calc.ShareOf(plateau, size), secondsOf(left.Soonest), secondsOf(left.Latest)})
		}
	}
	h.Parts = f.Parts(l, basis)
	h.Bytes, h.PerSecond, h.Plateau = calc.Finite(e.Bytes), calc.Finite(e.Rate), h.Parts[0].Plateau
	h.Share = calc.ShareOf(h.Plateau, h.HeapMax)
	return h
}

// fill sets the time until a heap of a known size is full.
func (f *Forecast) fill(h *Heap, l *curve.Load, m past.BrokerMetric) {
	rest := f.restOf(l, m, h.HeapMax)
	// A broker whose heap is nearly full mostly collects garbage. That it takes few new producers is no sign of time left.
	future := ProjectionOf(l)
	if e := &l.Entries; rest.untilFull(future, h.HeapMax).Soonest == 0 && e.Rate > 0 && e.MeanRate > e.Rate {
		e.Add(f.Tallied(0, e.MeanRate-e.Rate, f.Life.Stay()).PileAt(0, f.Life.Stay(), e.ByteRate/e.Rate), 1)
		future = ProjectionOf(l)
		h.Slowed, h.Source = true, h.Source+"; uses the mean rate since the leak began, because the full heap has lowered the current rate"
	} else {
		rest = rest.leaving(f.survived(l, future), h.HeapMax)
	}
	h.RestLeast, h.RestMost, h.RestSource = calc.Finite(rest.least), calc.Finite(rest.most), rest.source
	h.UntilFull, h.UntilFullMost = rest.untilFull(future, h.HeapMax).Seconds()
}

// Parts splits the heap usage in l by kind of state. Producer entries always come first, followed by transactional ids
// and groups if there are any. basis says how the number of producer entries was obtained, such as counted or
// estimated.
func (f *Forecast) Parts(l *curve.Load, basis evidence.Basis) (out []HeapPart) {
	for _, kind := range curve.Kinds {
		p := l.Of(kind)
		if kind != evidence.ProducerEntries {
			basis = f.Leftover(kind).Basis
			if p.Count <= 0 && p.Rate <= 0 {
				continue
			}
		}
		out = append(out, HeapPart{
			Kind:           kind,
			Basis:          basis,
			Count:          calc.Finite(p.Count),
			Bytes:          calc.Finite(p.Bytes),
			BytesPerSecond: calc.Finite(p.ByteRate),
			Plateau:        f.plateau(p),
		})
	}
	return out
}

// plateau returns the level of a pile, within the number of entries that a broker remembers at most.
func (f *Forecast) plateau(p *curve.Pile) float64 {
	if f.Life.EntriesMax > 0 && p.Rate > 0 {
		return min(p.Plateau(curve.Forever), calc.Finite(float64(f.Life.EntriesMax)*p.ByteRate/p.Rate))
	}
	return p.Plateau(curve.Forever)
}

// SumParts adds up the heap usage of one kind of state, or of all kinds if kind is empty.
func SumParts(parts []HeapPart, kind evidence.Kind) (sum HeapPart) {
	for _, p := range parts {
		if kind == "" || p.Kind == kind {
			sum.Bytes += p.Bytes
			sum.BytesPerSecond += p.BytesPerSecond
			sum.Plateau += p.Plateau
		}
	}
	return sum
}

// addHeapGrowth adds the growth between two counts of a dead broker's producer entries to loads. It does nothing if a
// growth rate is already known from the topics' records.
func (f *Forecast) addHeapGrowth(loads map[int32]*curve.Load) {
	if f.Remembered.Projected() <= 0 || len(f.Scan.Brokers) == 0 {
		return
	}
	id := f.Scan.Brokers[0].ID
	l := curve.LoadAt(loads, id)
	if l.Entries.Rate > 0 {
		return
	}
	l.Entries.Add(f.GrownPile(max(f.Remembered.Entries-l.Entries.Count, 0), f.EntryBytes(1)), 1)
}

// GrownPile returns the pile of count entries of per bytes that continue the growth between two counts.
func (f *Forecast) GrownPile(count, per float64) curve.Pile {
	stay := f.Life.Stay()
	return f.Tallied(count, max(f.Remembered.Growth.PerSecond, 0), stay).PileAt(count, stay, per)
}

// MayHideEntries reports whether a broker may have many more entries than were found.
func (f *Forecast) MayHideEntries() bool {
	return slices.ContainsFunc(f.Heaps, func(h Heap) bool { return len(h.Parts) > 0 && h.Parts[0].Basis == evidence.AtLeast })
}

// Endangered reports whether short-lived clients take more than a quarter of any broker's heap, now or later, or
// whether one is full within a week. A heap of unknown size is judged as 6 GiB.
func (f *Forecast) Endangered() bool {
	for i := range f.Heaps {
		h := &f.Heaps[i]
		part := calc.ShareOf(h.Peak(), h.JudgedMax)
		if (h.HeapMax == 0 || !f.Source.Present && h.PerSecond <= 0) && part < past.ShareAbsent {
			continue // a heap of this size would be, or is, full of something else
		}
		if part > past.ShareFound || h.Deadline() < DangerSoon {
			return true
		}
	}
	return false
}

// FillsWithin reports whether the forecast has a heap of a known size fill up within a time.
func (f *Forecast) FillsWithin(d time.Duration) bool {
	return f.Worst != nil && f.Worst.HeapMax > 0 && f.Worst.PerSecond > 0 && f.Life.Bounded == "" && f.Worst.Deadline() < d
}

// Room returns the bytes that leaked state can take of a heap, if the rest is in the middle of its range.
func (h *Heap) Room() float64 {
	if h.HeapMax == 0 {
		return (Fillable - busyShare) * past.HeapGuess
	}
	return Fillable*h.HeapMax - (h.RestLeast+h.RestMost)/2
}

// FreeHeaps returns the bytes that each broker can still allocate, by a cautious estimate. It omits the brokers whose
// heap size is unknown. The scan may be incomplete: partitions that were not inspected count with the most entries that
// they can have, and each producer id that no visible topic accounts for counts as an entry on every broker.
func FreeHeaps(s *evidence.Scan) map[int32]float64 {
	f := whileRunning(past.Observe(s))
	free := map[int32]float64{}
	for i := range f.Heaps {
		h := &f.Heaps[i]
		if h.HeapMax <= 0 {
			continue
		}
		m := f.Metrics[h.Broker]
		taken := h.Load.Bytes() + h.Load.All().Doubt
		if !m.Counted {
			taken += (f.Omitted + f.Unexplained.IDs) * f.EntryBytes(1)
		}
		// The verdict lowers the rest of the heap to what the broker has survived so far, which is not cautious.
		rest := f.restOf(h.Load, m, h.HeapMax).most
		free[h.Broker] = math.Max(Fillable*h.HeapMax-rest-taken, 0)
	}
	return free
}

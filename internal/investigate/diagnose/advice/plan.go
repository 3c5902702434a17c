package advice

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// This file selects the steps that free memory for the short report. Together they must keep every broker alive until
// the applications are repaired.

// A plan has the time after which each kind of state is removed, once its steps are done. It lacks the other kinds.
type plan map[evidence.Kind]removal

// A removal is the time for which items stay, and the longest wait until that first applies.
type removal struct{ stay, delay time.Duration }

// heaps returns the fullest heap, and for each kind of state the heap that has most of it. The leaks can be on
// different brokers.
func (t *treatment) heaps() []*forecast.Heap {
	if t.Worst == nil {
		return nil
	}
	out := []*forecast.Heap{t.Worst}
	for _, kind := range curve.Kinds {
		share := func(h *forecast.Heap) float64 {
			part := forecast.SumParts(h.Parts, kind)
			return calc.ShareOf(max(part.Bytes, part.Plateau), h.JudgedMax)
		}
		most := t.Worst
		for i := range t.Heaps {
			if h := &t.Heaps[i]; share(h) > share(most) {
				most = h
			}
		}
		if !slices.Contains(out, most) {
			out = append(out, most)
		}
	}
	return out
}

// size returns the most bytes that one kind of state takes on a heap under the plan, at a time.
func (p plan) size(h *forecast.Heap, kind evidence.Kind, after time.Duration) float64 {
	items := h.Load.Of(kind)
	if r, planned := p[kind]; planned && after > r.delay {
		return max(items.Plateau(r.stay), min(items.Younger(r.stay), items.Bytes))
	}
	return items.At(min(after, items.Horizon()))
}

// overflowing returns a heap that has no room for its state at a time, despite the plan. It returns nil if all have.
func (t *treatment) overflowing(p plan, after time.Duration) *forecast.Heap {
	for _, h := range t.heaps() {
		bytes := 0.0
		for _, kind := range curve.Kinds {
			bytes += p.size(h, kind, after)
		}
		if bytes > h.Room() {
			return h
		}
	}
	return nil
}

// include adds the step for an expiry to the plan.
func (t *treatment) include(p plan, x *expiry) {
	r := removal{stay: min(t.target(x), x.now) + x.check, delay: x.check}
	if x.kind == evidence.ConsumerGroups { // They are deleted by hand.
		r = removal{stay: t.deletionInterval()}
	}
	for _, kind := range t.kindsOf(x) {
		p[kind] = r
	}
}

// kindsOf returns the kinds of state that a setting limits.
func (t *treatment) kindsOf(x *expiry) []evidence.Kind {
	if x.kind != evidence.ProducerEntries && t.coversEntries(x) {
		return []evidence.Kind{evidence.ProducerEntries, x.kind}
	}
	return []evidence.Kind{x.kind}
}

// planFor returns the plan of the short report. It starts with the kind of state that will fill the heap, and adds the
// largest of the others until the rest fits.
func (t *treatment) planFor(expiries []expiry) plan {
	p := plan{}
	size := func(x expiry) float64 { return max(x.part.Bytes, x.pile.At(t.untilFull())) }
	for i := range expiries {
		x := &expiries[i]
		largest := !slices.ContainsFunc(expiries, func(other expiry) bool { return size(other) > size(*x) })
		// State that stays small is not worth a restart, or the loss of offsets.
		small := x.part.Plateau > 0 && max(x.part.Bytes, x.part.Plateau) < heapWanted*t.Worst.HeapMax
		fills := largest && (!small || t.coversEntries(x))
		needed := fills || x.versions != "" || (x.dynamic && t.died())
		shrinksSnapshots := x.dynamic && t.Restart.Unsafe() && len(t.Restart.Snapshots) > 0 && !t.Restart.Stale
		if (needed && t.pressing()) || shrinksSnapshots {
			t.include(p, x)
		}
	}
	for t.pressing() {
		h := t.overflowing(p, curve.Forever)
		if h == nil {
			break
		}
		peak := func(x expiry) float64 { return p.size(h, x.kind, curve.Forever) }
		left := slices.DeleteFunc(slices.Clone(expiries), func(x expiry) bool {
			return p.has(x.kind) || peak(x) < past.ShareAbsent*h.Room()
		})
		if len(left) == 0 {
			break
		}
		t.include(p, new(slices.MaxFunc(left, func(a, b expiry) int { return cmp.Compare(peak(a), peak(b)) })))
	}
	return p
}

func (p plan) has(kind evidence.Kind) bool {
	_, planned := p[kind]
	return planned
}

// mustThrottle reports whether the steps that free memory are not enough, or take effect too late.
func (t *treatment) mustThrottle() bool {
	if !t.isKafka() || !t.Source.Present || t.died() {
		return false
	}
	if t.Restart.Unsafe() && !t.Restart.FitsSnapshots(expirationLeast+t.Life.Check()) {
		return true
	}
	p := t.planFor(t.expiries())
	overflows := func(after time.Duration) bool { return t.overflowing(p, after) != nil }
	idCheck, _ := setup.CheckOfNames(t.Scan, evidence.TransactionalIDs)
	return t.pressing() && (overflows(t.Life.Check()) || overflows(idCheck) || overflows(curve.Forever))
}

// deletionInterval returns how often the leaked consumer groups must be deleted to take at most heapWanted.
func (t *treatment) deletionInterval() time.Duration {
	return t.longestStep([]evidence.Kind{evidence.ConsumerGroups}, expirationSteps[0], curve.Forever, 0)
}

// longestStep returns the longest of expirationSteps between least and limit with which some kinds of state take at
// most heapWanted of each heap, or else least. The items stay for the time check longer.
func (t *treatment) longestStep(of []evidence.Kind, least, limit, check time.Duration) time.Duration {
	longest := least
	heaps := t.heaps()
	for _, step := range expirationSteps {
		exceeds := func(h *forecast.Heap) bool {
			var items curve.Pile
			for _, kind := range of {
				items.Add(*h.Load.Of(kind), 1)
			}
			return items.Plateau(step+check) > heapWanted*h.HeapMax
		}
		if step <= least || step >= limit || len(heaps) == 0 || slices.ContainsFunc(heaps, exceeds) {
			continue
		}
		// Producer entries must also fit into snapshots that a start can read.
		if !slices.Contains(of, evidence.ProducerEntries) || t.Restart.FitsSnapshots(step+check) {
			longest = step
		}
	}
	return longest
}

// relief describes a remedy that frees the given number of bytes on the fullest broker. It returns nil if the amount is
// unknown.
func (t *treatment) relief(bytes float64, within time.Duration) *judge.Relief {
	h := t.Worst
	if h == nil || bytes <= 0 {
		return nil
	}
	return &judge.Relief{
		Broker:  h.Broker,
		Bytes:   calc.Finite(bytes),
		Share:   calc.ShareOf(bytes, h.HeapMax),
		Seconds: within.Seconds(),
	}
}

// spares returns a sentence on the growth that a remedy prevents, or "" if that is unknown.
func (t *treatment) spares(bytesPerSecond float64) string {
	if t.Worst == nil || bytesPerSecond <= 0 {
		return ""
	}
	return fmt.Sprintf("This saves %s up to %s of heap an hour.",
		phrase.Broker(t.Worst.Broker), phrase.Bytes(bytesPerSecond*time.Hour.Seconds()))
}

// partOf returns the memory that one kind of state takes on the fullest broker.
func (t *treatment) partOf(kind evidence.Kind) forecast.HeapPart {
	switch h := t.Worst; {
	case h == nil:
		return forecast.HeapPart{}
	case kind == evidence.ProducerEntries:
		return forecast.HeapPart{Bytes: h.Bytes, BytesPerSecond: h.PerSecond * h.EntryBytes, Plateau: h.Plateau}
	default:
		return forecast.SumParts(h.Parts, kind)
	}
}

package history

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"sort"
	"time"

	"ottla/internal/investigate/evidence"
)

// recordsPerReadMin limits the reads of a small window, which would otherwise overlap.
const recordsPerReadMin = 24

// windowReadsMin is the number of reads that each window of a finer pass gets even on a small budget.
const windowReadsMin = 6

// reader holds what is left of the limits in its Options.
type reader struct {
	log Log
	Options
}

// A window is the records of one topic within one span.
type window struct {
	span
	subject  *subject
	from, to int64 // in Unix ms; from is 0 at the start of the log
	ranges   []offsetRange
	records  float64
	located  float64 // the share of the partitions whose offsets are known
	wanted   float64 // reads
	planned  int
	done     int
	skipped  float64 // the share of its records before the oldest read that was done
	pieces   []piece
}

type offsetRange struct {
	part     *evidence.Partition
	from, to int64
	through  float64 // the records of this and the previous ranges
}

func holdsRecords(p *evidence.Partition) bool { return p.Leader >= 0 && p.End > max(p.Start, 0) }

// findOldest sets subject.oldest. Retention deletes whole segments, so partitions start at different times. The part
// that only some of them still have would look like a lower rate.
func (r *reader) findOldest(ctx context.Context, subjects []*subject) {
	var trimmed []*evidence.Partition
	asked := map[*evidence.Partition]bool{}
	for _, s := range subjects {
		var records int64
		for _, p := range s.Partitions {
			records += p.End - p.Start
			if p.Start > 0 {
				// Records were deleted, but their time is not known yet.
				s.oldest = 1
			}
		}
		for _, p := range s.Partitions {
			// A partition with less than half of the mean number of records does not limit the history.
			if p.Start > 0 && holdsRecords(p) && p.End-p.Start >= records/int64(2*len(s.Partitions)) {
				trimmed = append(trimmed, p)
				asked[p] = true
			}
		}
	}
	first := r.offsets(ctx, trimmed, 1)
	for _, s := range subjects {
		missed := false
		for _, p := range s.Partitions {
			position, found := first[p]
			missed = missed || (asked[p] && !found)
			if position.Time < r.Now.UnixMilli() {
				s.oldest = max(s.oldest, position.Time)
			}
		}
		s.undated = missed && s.oldest == 1
	}
}

func (r *reader) offsets(ctx context.Context, parts []*evidence.Partition, at int64) map[*evidence.Partition]Position {
	if len(parts) == 0 || ctx.Err() != nil {
		return nil
	}
	return r.log.Offsets(ctx, parts, at)
}

// locate finds the offsets at which a window starts, unless an earlier pass has.
func (r *reader) locate(ctx context.Context, subjects []*subject, age time.Duration) {
	subjects = slices.DeleteFunc(slices.Clone(subjects), func(s *subject) bool { return s.starts[age] != nil })
	var parts []*evidence.Partition
	for _, s := range subjects {
		for _, p := range s.Partitions {
			if age > 0 && holdsRecords(p) {
				parts = append(parts, p)
			}
		}
	}
	positions := r.offsets(ctx, parts, max(r.Now.Add(-age).UnixMilli(), 1))
	for _, s := range subjects {
		s.starts[age] = map[*evidence.Partition]int64{}
		for _, p := range s.Partitions {
			switch position, found := positions[p]; {
			case found && position.Offset < 0:
				// No record is that new.
				s.starts[age][p] = p.End
			case found:
				s.starts[age][p] = min(position.Offset, p.End)
			case p.Leader >= 0 && p.End >= 0 && (age == 0 || !holdsRecords(p)):
				// These needed no lookup. A partition whose lookup has failed gets no start.
				s.starts[age][p] = max(p.Start, 0)
			}
		}
	}
}

// windows divides a topic by the spans.
func (r *reader) windows(s *subject, spans []span, density float64) (out []*window) {
	if s.bulky() && !spans[0].coarse {
		spans = bulkySpans
	}
	for i, span := range spans {
		w := &window{span: span, subject: s, to: r.Now.UnixMilli(), skipped: 1}
		if span.age > 0 {
			w.from = max(r.Now.Add(-span.age).UnixMilli(), 1)
		}
		for _, p := range s.Partitions {
			from, hasFrom := s.starts[span.age][p]
			to := p.End
			hasTo := true
			if i+1 < len(spans) {
				w.to = r.Now.Add(-spans[i+1].age).UnixMilli()
				to, hasTo = s.starts[spans[i+1].age][p]
			}
			// A partition with an unknown offset is omitted. conclude scales the others up by located.
			if !hasFrom || !hasTo {
				continue
			}
			w.located++
			if to > from {
				w.records += float64(to - from)
				w.ranges = append(w.ranges, offsetRange{part: p, from: from, to: to, through: w.records})
			}
		}
		w.located /= float64(max(len(s.Partitions), 1))
		out = append(out, w)
	}
	allot(out, s.oldest, density)
	return out
}

// allot sets the reads that the windows want. Those of empty windows, and of the time before oldest, go to the others.
// Half of them follow the records, because one record from the future moves all later ones into the newest window.
func allot(windows []*window, oldest int64, density float64) {
	var spare, reads, records float64
	for _, w := range windows {
		if w.coarse {
			w.wanted = min(max(w.records/coarseRecords, coarseReadsMin), w.reads)
			if w.records < coarseRecords {
				w.wanted = min(windowReadsMin, w.records/recordsPerReadMin)
			}
			continue
		}
		all := max(w.reads*density, windowReadsMin)
		if w.records > 0 && w.to > oldest {
			w.wanted = all
			if w.from > 0 && w.from < oldest {
				w.wanted = max(all*float64(w.to-oldest)/float64(w.to-w.from), windowReadsMin)
			}
			reads += w.wanted
			records += w.records
		}
		spare += all - w.wanted
	}
	for _, w := range windows {
		if !w.coarse && w.wanted > 0 {
			w.wanted = min(w.wanted+spare*(w.wanted/reads+w.records/records)/2, w.records/recordsPerReadMin)
		}
	}
}

// pass samples the subjects with a share of the remaining budget, and keeps the results that improve on earlier ones.
func (r *reader) pass(ctx context.Context, subjects []*subject, spans []span, density, budget float64) {
	for _, span := range slices.Backward(spans) {
		r.locate(ctx, subjects, span.age)
	}
	windows, plan := r.schedule(subjects, spans, density, budget)
	if spans[0].coarse {
		// A few reads measure the batches first. If the other reads are too short for those, they are planned again.
		var first []read
		first, plan = pilot(plan)
		r.fetch(ctx, first)
		if slices.ContainsFunc(plan, undersized) {
			r.refund(plan)
			windows, plan = r.schedule(subjects, spans, density, budget)
		}
	}
	r.fetch(ctx, plan)
	for i, s := range subjects {
		r.conclude(s, windows[i])
	}
}

// schedule returns the windows of each subject and the reads of a pass. It takes those from the remaining budget.
func (r *reader) schedule(subjects []*subject, spans []span, density, budget float64) ([][]*window, []read) {
	windows := make([][]*window, len(subjects))
	for i, s := range subjects {
		windows[i] = r.windows(s, spans, density)
	}
	fitBulky(slices.Concat(windows...), budget*float64(r.BytesMax))
	var reads, bytes float64
	for i, s := range subjects {
		for _, w := range windows[i] {
			reads += math.Ceil(w.wanted)
			bytes += math.Ceil(w.wanted) * float64(s.readBytes())
		}
	}
	// The tighter of the two limits scales all windows down alike.
	readsScale := budget * float64(r.ReadsMax) / max(reads, 1)
	bytesScale := budget * float64(r.BytesMax) / max(bytes, 1)
	scale := min(readsScale, bytesScale, 1)
	if isLastPass := density == 1 && !spans[0].coarse; isLastPass {
		r.lengthen(subjects, budget*float64(r.BytesMax)-bytes)
	}
	var plan []read
	random := rand.New(rand.NewPCG(r.Seed, uint64(reads)))
	for i, s := range subjects {
		for _, w := range slices.Backward(windows[i]) {
			if w.wanted > 0 {
				// Rounding at random keeps the expected number of reads, also where a window gets less than one.
				wanted := int64(max(math.Ceil(w.wanted)*scale+random.Float64(), w.readsMin()))
				n := min(wanted, r.ReadsMax, r.BytesMax/s.readBytes())
				r.ReadsMax -= n
				r.BytesMax -= n * s.readBytes()
				plan = append(plan, w.plan(random, int(n), int32(s.readBytes()))...)
			}
		}
	}
	// If time runs out, the reads that were done are still spread over all topics and times.
	random.Shuffle(len(plan), func(i, j int) { plan[i], plan[j] = plan[j], plan[i] })
	slices.SortStableFunc(plan, func(a, b read) int { return cmp.Compare(a.window.turn(), b.window.turn()) })
	return windows, plan
}

// readsMin returns the number of reads below which a tight budget does not scale a window down.
func (w *window) readsMin() float64 {
	if !w.coarse {
		return min(math.Ceil(w.wanted), windowReadsMin)
	}
	if w.optional {
		return 0
	}
	return 1
}

// refund returns the budget of reads that will not be done.
func (r *reader) refund(plan []read) {
	for _, x := range plan {
		r.ReadsMax++
		r.BytesMax += int64(x.Bytes)
	}
}

// fetch does the reads of a plan, and adds their results to their windows.
func (r *reader) fetch(ctx context.Context, plan []read) {
	requests := make([]Request, len(plan))
	for i := range plan {
		requests[i] = plan[i].Request
	}
	if len(plan) > 0 && ctx.Err() == nil {
		r.log.Fetch(ctx, requests, func(i int, batches []Batch) {
			if len(batches) > 0 && batches[0].Bytes > 0 {
				plan[i].window.subject.measure(batches)
				// A broker sends the first batch whole, even if it exceeds the bytes that were planned.
				excess := max(batches[0].Bytes-int64(plan[i].Bytes), 0)
				r.BytesMax = max(r.BytesMax-excess, 0)
			}
			plan[i].evaluate(batches, r.Now.UnixMilli(), r.Life)
		})
	}
}

// lengthen gives the bytes that the last pass does not need to the topics in which a leak is rare among the batches.
func (r *reader) lengthen(subjects []*subject, spare float64) {
	sparse := slices.DeleteFunc(slices.Clone(subjects), func(s *subject) bool {
		if s.history == nil || s.bulky() {
			return true
		}
		return r.Matters == 0 || s.history.Unseen() < r.Matters || s.hits >= batchesHitsMin
	})
	reads := 0.0
	for _, span := range fineSpans {
		reads += span.reads + windowReadsMin
	}
	for _, s := range sparse {
		s.longer = 1 + spare/float64(len(sparse))/reads/float64(s.readBytes())
	}
}

// plan places one read at random in each of n equal parts of the window. Equal distances could coincide with the rhythm
// of a leak. Steps of the golden ratio select the partitions, which spreads each one's reads evenly too.
func (w *window) plan(random *rand.Rand, n int, bytes int32) (reads []read) {
	w.planned = n
	turn := random.Float64()
	for i := range n {
		turn = math.Mod(turn+math.Phi, 1)
		x := &w.ranges[sort.Search(len(w.ranges)-1, func(j int) bool { return w.ranges[j].through > turn*w.records })]
		position := (float64(i) + random.Float64()) / float64(n)
		offset := x.from + int64(position*float64(x.to-x.from))
		reads = append(reads, read{
			Request: Request{Partition: x.part, Offset: offset, Bytes: bytes},
			window:  w,
			within:  x,
			at:      w.from + int64(position*float64(w.to-w.from)),
		})
	}
	return reads
}

// turn orders the reads of a pass: those of optional windows come last.
func (w *window) turn() int {
	if w.optional {
		return 1
	}
	return 0
}

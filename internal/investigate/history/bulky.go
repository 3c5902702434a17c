package history

import (
	"math"
	"slices"
	"time"
)

// This file sizes the reads of topics with large batches. A read nearly always starts within such a batch, since those
// have most of the offsets. It shows the small batches of a leak only if it is longer than that batch, and a broker
// sends the whole batch even for a shorter read. So these topics get few long reads, nearly all in the last pass.

const (
	// A topic is bulky if its large batches have more than bulkyBytes. A usual read then has only a few of them.
	bulkyBytes = readBytesMax / 4
	// bulkySlack is the part of a read that is left for the small batches after a large one, and crowdedSlack that in a
	// topic that has many of them.
	bulkySlack   = 16 << 10
	crowdedSlack = 128 << 10
	// bulkyBytesMax limits the size of a batch for which a read is planned.
	bulkyBytesMax = 4 << 20
	// pilotReads is the number of reads of each topic after which the coarse pass checks the size of its batches.
	pilotReads = 8
	// sizesMax limits the sizes that are kept of a topic.
	sizesMax = 32
)

// bulkySpans replace fineSpans, whose windows are too many for so few reads. They have a subset of those ages.
var bulkySpans = []span{
	{reads: 124},
	{age: 42 * day, reads: 420},
	{age: 14 * day, reads: 580},
	{age: 7 * day, reads: 850},
	{age: day, reads: 210},
	{age: time.Hour, reads: 44},
}

func isLarge(b Batch) bool { return b.Bytes > bulkyBytes }

// measure records the size of the batch in which a read has started, and whether many small ones follow a large one.
func (s *subject) measure(batches []Batch) {
	if len(s.sizes) < sizesMax {
		i, _ := slices.BinarySearch(s.sizes, batches[0].Bytes)
		s.sizes = slices.Insert(s.sizes, i, batches[0].Bytes)
	}
	var small int64
	for _, b := range batches {
		if isLarge(b) {
			small = 0
			continue
		}
		small += b.Bytes
		s.crowded = s.crowded || small > bulkySlack/2
	}
}

// bulkyReadBytes returns the size of a read that has a large batch, and the small ones up to the next.
func (s *subject) bulkyReadBytes() int64 {
	if s.crowded {
		return s.largeBatch() + crowdedSlack
	}
	return s.largeBatch() + bulkySlack
}

// evaluated returns the first of a read's offsets that are evaluated, and their number.
//
// A read that starts within a large batch represents all of that batch, and the small ones after it. Those are at the
// end of the read, where usedShare would drop them. A large batch at the end is dropped, since its small ones are cut.
func (r *read) evaluated(batches []Batch) (from int64, length float64) {
	last := batches[len(batches)-1]
	limit := r.window.records / float64(r.window.planned)
	if isLarge(batches[0]) {
		from = min(batches[0].Offset, r.Offset)
		length = float64(last.Next - from)
		if len(batches) > 1 && isLarge(last) {
			length = float64(last.Offset - from)
		}
		if length > 0 && length <= limit {
			return from, length
		}
	}
	return r.Offset, min(usedShare*float64(last.Next-r.Offset), limit)
}

// largeBatch returns the size that suffices for the batches of seven eighths of the records. The newest batches stand
// in until a read shows that, but their mean is too low if many of them are those of a leak.
func (s *subject) largeBatch() int64 {
	if len(s.sizes) == 0 {
		return min(s.BatchBytes, bulkyBytesMax)
	}
	return min(s.sizes[(len(s.sizes)-1)*7/8], bulkyBytesMax)
}

func (s *subject) bulky() bool { return s.largeBatch() > bulkyBytes }

// pilot splits a plan into the first reads of each topic, and the others.
func pilot(plan []read) (first, rest []read) {
	taken := map[*subject]int{}
	for _, x := range plan {
		if s := x.window.subject; taken[s] < pilotReads && !x.window.optional {
			taken[s]++
			first = append(first, x)
		} else {
			rest = append(rest, x)
		}
	}
	return first, rest
}

// undersized reports whether a read is too short for the batches that its topic has turned out to have.
func undersized(x read) bool {
	s := x.window.subject
	return s.bulky() && int64(x.Bytes) < s.largeBatch()+bulkySlack/2
}

// fitBulky lowers the reads that the windows of bulky topics want, so that they take only the bytes that the other
// topics leave, or else half of all. One scale for all topics would cost the others most of their reads.
func fitBulky(windows []*window, bytes float64) {
	least := func(w *window) float64 { return min(math.Ceil(w.wanted), windowReadsMin) }
	var needed, further, others float64 // in bytes
	for _, w := range windows {
		size := float64(w.subject.readBytes())
		if w.subject.bulky() {
			needed += least(w) * size
			further += (math.Ceil(w.wanted) - least(w)) * size
		} else {
			others += math.Ceil(w.wanted) * size
		}
	}
	spare := max(max(bytes-others, bytes/2)-needed, 0)
	factor := min(spare/max(further, 1), 1)
	for _, w := range windows {
		if !w.subject.bulky() {
			continue
		}
		if w.coarse {
			w.wanted = least(w)
		} else {
			w.wanted = least(w) + math.Floor((math.Ceil(w.wanted)-least(w))*factor)
		}
	}
}

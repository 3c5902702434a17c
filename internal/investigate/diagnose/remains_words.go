package diagnose

import (
	"fmt"
	"math"
	"time"

	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/phrase"
)

// takenWords says how much of a dead broker's heap its entries take, and when that is full at the rate that was seen.
func (f *findings) takenWords(v *Verdict) string {
	w := v.Worst
	if w == nil || !f.remembered.known {
		return "how much of the heap their entries take is not known"
	}
	heapMax, guessed := f.judgedHeap(w)
	of := "the heap of " + phrase.Bytes(heapMax)
	switch {
	case guessed && f.remembered.used > 0:
		of = "what is on the heap"
	case guessed:
		of = fmt.Sprintf("a heap of %s (a guess)", phrase.Bytes(heapMax))
	}
	least := ""
	if f.remembered.atLeast {
		least = "at least "
	}
	part := phrase.Percent(shareOf(w.Bytes, heapMax)) + " of"
	if w.Bytes > heapMax {
		part = "more than"
	}
	s := fmt.Sprintf("%s%s entries take %s, %s %s", least, phrase.Count(f.remembered.entries), phrase.Bytes(w.Bytes), part, of)
	if w.UntilFull >= 0 && !guessed && f.death() == nil {
		s += ", which " + FullWords(w.UntilFull, w.UntilFullMost)
	}
	return s
}

// harmlessWords are for a broker whose producers do no harm: what else fills its heap is named.
func (f *findings) harmlessWords(v *Verdict) string {
	if f.scan.Cluster.Vendor == evidence.VendorOttla {
		words := "no danger: this is a data directory of Ottla; " + f.life.Bounded
		if f.leaks() {
			words += "; an application does leak producers, though"
		}
		return words
	}
	words := "no producer leak: " + f.takenWords(v)
	if other := otherWords(v.OnHeap); other != "" {
		words += "; " + other
	}
	return words
}

// openWords say why remains do not decide.
func (f *findings) openWords(v *Verdict) string {
	h1 := &v.Horsemen[0]
	if f.death() != nil && h1.Status == Absent {
		words := "the broker ran out of memory, and producers do not explain it: " + f.takenWords(v)
		if other := otherWords(v.OnHeap); other != "" {
			words += "; " + other
		}
		return words
	}
	if h1.Why == "" {
		return h1.Sentence
	}
	return h1.Sentence + " (" + h1.Why + ")"
}

// remainsDetails are further sentences on a dead broker: its end, the history of producer ids, the growth of its heap.
func (f *findings) remainsDetails(v *Verdict) (out []string) {
	if !f.scan.Remains {
		return nil
	}
	if d := f.death(); d != nil {
		at := ""
		if !d.At.IsZero() {
			at = " at " + phrase.Clock(d.At)
		}
		out = append(out, fmt.Sprintf("It ran out of memory%s (%s).", at, d.How))
	}
	if g := f.remembered.growth; g != nil && v.Horsemen[0].Sentence == g.words() && f.remembered.projected() == 0 {
		heapMax, _ := f.judgedHeap(v.Worst)
		again, s := 10*time.Minute.Seconds(), ""
		if room := Fillable*heapMax - math.Max(v.Worst.Bytes, f.remembered.used); room > 0 {
			seconds := room / (g.PerSecond * v.Worst.EntryBytes)
			again = math.Min(again, math.Max(seconds/4, time.Minute.Seconds())) // while there is time to do something
			s = fmt.Sprintf("If that goes on, a heap of %s is full in %s. ", phrase.Bytes(heapMax), phrase.SpanInWords(seconds))
		}
		s += fmt.Sprintf("Look again in %s: a start of many applications grows too, and ends.", phrase.SpanInWords(again))
		out = append(out, s)
	}
	switch b := &v.Births; {
	case v.Onset.Known:
		out = append(out, fmt.Sprintf("New producers: %s before %s, %s since.", phrase.RateInWords(v.Onset.Before, ""), phrase.Clock(v.Onset.At), phrase.RateInWords(v.Onset.After, "")))
	case b.Known && b.PerSecond >= birthsPerSecondMin && len(v.Suspects) == 0:
		out = append(out, fmt.Sprintf("New producers: %s (%s).", phrase.RateInWords(b.PerSecond, ""), b.How))
	}
	return out
}

// remainsHeadline returns the first sentence of the verdict on a dead broker.
func (f *findings) remainsHeadline(v *Verdict) string {
	switch v.Level {
	case Healthy:
		return f.harmlessWords(v) + "."
	case Inconclusive:
		return f.openWords(v) + "."
	}
	return sentenceOf(v.Horsemen, "H1") + "; " + f.takenWords(v) + "."
}

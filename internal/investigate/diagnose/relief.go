package diagnose

import (
	"fmt"
	"time"

	"ottla/internal/investigate/evidence"
	"ottla/internal/phrase"
)

// Relief is what a remedy gives back on the fullest broker, of the heap that leaks take now.
type Relief struct {
	Broker  int32   `json:"broker"`
	Bytes   float64 `json:"bytes"`
	Share   float64 `json:"heap_share"` // of the broker's heap; 0 if its size is not known
	Seconds float64 `json:"seconds"`    // from the command until it is free, at the most
}

// relief returns nil if the bytes are unknown.
func (t *treatment) relief(bytes float64, within time.Duration) *Relief {
	h := t.v.Worst
	if h == nil || bytes <= 0 {
		return nil
	}
	return &Relief{Broker: h.Broker, Bytes: finite(bytes), Share: shareOf(bytes, h.HeapMax), Seconds: within.Seconds()}
}

// words returns a sentence, or nothing for nil.
func (r *Relief) words() string {
	if r == nil {
		return ""
	}
	return fmt.Sprintf("This frees %s on %s within %s.", phrase.Bytes(r.Bytes), brokerName(r.Broker), phrase.SpanInWords(r.Seconds))
}

// spares returns a sentence on the growth that a remedy prevents, or nothing if that is unknown.
func (t *treatment) spares(bytesPerSecond float64) string {
	if t.v.Worst == nil || bytesPerSecond <= 0 {
		return ""
	}
	return fmt.Sprintf("This saves %s up to %s of heap an hour.", brokerName(t.v.Worst.Broker), phrase.Bytes(bytesPerSecond*3600))
}

// sumParts adds up the parts of one kind, or of all kinds if kind is empty.
func sumParts(parts []HeapPart, kind evidence.Kind) (sum HeapPart) {
	for _, p := range parts {
		if kind == "" || p.Kind == kind {
			sum.Bytes, sum.BytesPerSecond, sum.Plateau = sum.Bytes+p.Bytes, sum.BytesPerSecond+p.BytesPerSecond, sum.Plateau+p.Plateau
		}
	}
	return sum
}

// onHeap returns what one kind of state takes on the fullest broker.
func (t *treatment) onHeap(kind evidence.Kind) HeapPart {
	switch h := t.v.Worst; {
	case h == nil:
		return HeapPart{}
	case kind == evidence.ProducerEntries:
		return HeapPart{Bytes: h.Bytes, BytesPerSecond: h.PerSecond * h.EntryBytes, Plateau: h.Plateau}
	default:
		return sumParts(h.Parts, kind)
	}
}

package advice

import (
	"fmt"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/evidence"
)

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

package diagnose

import (
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// A leak that was released on a Friday looks repaired during the weekend.
func TestFirstRunHasATimeLeft(t *testing.T) {
	for silence, mayResume := range map[time.Duration]bool{calc.Day: true, 5 * calc.Day: false} {
		h := nightly(evidence.ProducerEntries, 1)
		h.Topic, h.From = "mail", ago(calc.Week).UnixMilli()
		for i := range h.Samples {
			h.Samples[i].From -= silence.Milliseconds()
			h.Samples[i].To -= silence.Milliseconds()
			h.Samples[i].Weight *= 10
		}
		s := calm(0)
		s.Histories, s.Sets, s.Given.HeapBytes = []evidence.History{h}, nil, 1<<30
		for i := range s.Brokers {
			s.Brokers[i].Configs = map[string]evidence.Value{setup.KeyProducerExpiration: {Value: "604800000"}}
		}
		for i := range s.Partitions {
			s.Partitions[i].End += 1_000_000
		}
		for i := range s.Counter {
			s.Counter[i].PID += 1_000_000
		}
		v := Diagnose(s)
		left, warns := v.TimeLeft(), strings.Contains(v.Sentence, "If it returns each day, broker")
		if (left.Soonest < curve.Forever) != mayResume || warns != mayResume || left.Latest != curve.Forever {
			t.Errorf("after %v: %v, %s", silence, left, v.Sentence)
		}
		if v.Level != Armed || !strings.Contains(v.Sentence, "The leak has stopped.") {
			t.Errorf("after %v: %s", silence, v.Sentence)
		}
	}
}

package forecast

import (
	"math"
	"testing"
	"time"

	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

// leaking returns a scan of two brokers with 1 GiB each. For ten days, the partitions of broker 2 have together had so
// many new producers a second.
func leaking(perSecond int64, partitions int32) *evidence.Scan {
	now := time.Date(2026, 11, 12, 0, 0, 0, 0, time.UTC)
	start := now.Add(-10 * calc.Day).UnixMilli()
	h := evidence.History{Kind: evidence.ProducerEntries, Topic: "mails", From: start, To: now.UnixMilli(), Complete: true}
	for at := start; at < h.To; at += 3_600_000 {
		h.Samples = append(h.Samples, evidence.Sample{From: at, To: at + 3_600_000, New: 3600 * perSecond, Weight: 1, Partition: -1})
	}
	s := &evidence.Scan{Started: now, Ended: now, Given: evidence.Given{HeapBytes: 1 << 30, Version: "3.9"}}
	s.Brokers = []evidence.Broker{{ID: 1, Answered: true}, {ID: 2, Answered: true}}
	s.Histories = []evidence.History{h}
	for i := range partitions {
		end := perSecond * 864_000 / int64(partitions)
		s.Partitions = append(s.Partitions, evidence.Partition{Topic: "mails", Index: i, Leader: 2, Replicas: []int32{2}, End: end, Since: end / 2})
	}
	return s
}

func TestLeakLevelsOffAtItsExpiration(t *testing.T) {
	f := Foresee(past.Observe(leaking(2, 1)))
	want := 2 * (calc.Day + 10*time.Minute).Seconds() * 264
	if h := f.Worst; h.Broker != 2 || math.Abs(h.Plateau/want-1) > 0.02 || h.Deadline() <= Horizon || f.Endangered() {
		t.Errorf("got %+v, want a harmless level of %.0f bytes", h, want)
	}
	if f.Heaps[1].Bytes != 0 || f.Weights["mails"] != 1 || f.Restart != nil {
		t.Errorf("the other broker has %+v, the weights are %v, and the risk is %+v", f.Heaps[1], f.Weights, f.Restart)
	}
}

func TestCrashLoadsExpiredProducers(t *testing.T) {
	f := Foresee(past.Observe(leaking(8, 1)))
	if !f.Restart.Unsafe() || !f.Restart.OnlyAfterCrash || f.Restart.Broker != 2 || f.Endangered() {
		t.Errorf("got the risk %+v for the heap %+v", f.Restart, f.Worst)
	}
}

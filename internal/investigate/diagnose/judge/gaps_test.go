package judge

import (
	"testing"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// idle returns a scan of an empty cluster whose id counter is at rest.
func idle() *evidence.Scan {
	now := time.Date(2026, 11, 12, 0, 0, 0, 0, time.UTC)
	configs := map[string]evidence.Value{setup.KeyProducerExpiration: {Value: "86400000"}}
	s := &evidence.Scan{Started: now.Add(-time.Minute), Ended: now, Given: evidence.Given{HeapBytes: 1 << 30, Version: "3.9"}}
	s.Cluster = evidence.Cluster{Vendor: evidence.VendorKafka, IDs: evidence.IDsGlobal}
	s.Brokers = []evidence.Broker{{ID: 1, Answered: true, Configs: configs}}
	s.Counter = []evidence.CounterProbe{{Broker: 1, PID: 5, At: s.Started}, {Broker: 1, PID: 6, At: now}}
	s.Sources = []evidence.Source{{Name: evidence.SourceCoordinators, State: evidence.Seen}}
	for _, kind := range curve.Kinds[1:] {
		s.Tallies = append(s.Tallies, evidence.Tally{Kind: kind, Basis: evidence.Counted, RateBasis: evidence.Counted, Seconds: 60})
	}
	return s
}

func TestGapsDecideLevel(t *testing.T) {
	if f := Judge(forecast.Foresee(past.Observe(idle()))); f.Level != Healthy || f.Gaps != nil {
		t.Fatalf("the level is %s, with the gaps %+v", f.Level, f.Gaps)
	}
	skipGroups := func(s *evidence.Scan) {
		s.Tallies = s.Tallies[:1]
		s.Sources[0].Why = evidence.SwitchedOff
	}
	for kind, c := range map[GapKind]struct {
		change           func(*evidence.Scan)
		level            Level
		partial, canFill bool
	}{
		HeapSize:        {func(s *evidence.Scan) { s.Given.HeapBytes = 0 }, Healthy, false, false},
		AssumedSettings: {func(s *evidence.Scan) { s.Brokers[0].Configs = nil }, Healthy, false, true},
		ExcludedNames:   {skipGroups, Healthy, true, false},
		UncheckedNames:  {func(s *evidence.Scan) { s.Tallies = s.Tallies[:1] }, Inconclusive, true, true},
		BrokersSilent:   {func(s *evidence.Scan) { s.Brokers[0].Answered = false }, Inconclusive, true, true},
		Producers:       {func(s *evidence.Scan) { s.Counter = nil }, Inconclusive, true, false},
		IDsNow:          {func(s *evidence.Scan) { s.Counter[1].PID = 900 }, Armed, true, true},
	} {
		s := idle()
		c.change(s)
		f := Judge(forecast.Foresee(past.Observe(s)))
		if !f.Gaps.Has(kind) || f.Level != c.level || f.Partial() != c.partial || f.GapsCanFill(24*time.Hour) != c.canFill {
			t.Errorf("kind %d: %s, partial %t, can fill %t, with the gaps %+v", kind, f.Level, f.Partial(), f.GapsCanFill(24*time.Hour), f.Gaps)
		}
	}
}

func TestBoundedGapFillsOnlyIfLarge(t *testing.T) {
	f := Judge(forecast.Foresee(past.Observe(idle())))
	for entries, want := range map[float64]bool{1e6: false, 3e6: true} {
		f.Gaps = Gaps{{Kind: MissingHistory, Entries: entries}}
		if f.GapsCanFill(24*time.Hour) != want {
			t.Errorf("%.0f entries: want %t", entries, want)
		}
	}
}

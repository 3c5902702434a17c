package history

import (
	"slices"
	"testing"
	"time"
)

func TestConflictsHaveReasons(t *testing.T) {
	for _, f := range historyFeatures {
		for _, other := range f.conflicts {
			if pair := (featurePair{f.name, featureNamed(other).name}); conflictReasons[pair] == "" {
				t.Errorf("conflictReasons lacks %v", pair)
			}
		}
	}
	for pair := range conflictReasons {
		if !slices.Contains(featureNamed(pair[0]).conflicts, pair[1]) {
			t.Errorf("conflictReasons has %v, but the first does not list the second as a conflict", pair)
		}
	}
}

// TestPairsAreDrawn finds without a search that the seeds hardly ever switch on two features together.
func TestPairsAreDrawn(t *testing.T) {
	const seeds = 1000
	drawn := pairCounts{}
	for seed := range uint64(seeds) {
		drawn.add(drawnFeatures(seed))
	}
	t.Logf("in how many of %d seeds each pair is drawn:\n%v", seeds, drawn)
	for _, pair := range drawn.missing() {
		if seed, found := seedThatDraws([]featurePair{pair}, seeds); found {
			drawn.add(drawnFeatures(seed))
		}
	}
	if err := drawn.check(); err != nil {
		t.Fatal(err)
	}
	missing := featurePair{"cluster", "crashes"}
	delete(drawn, missing)
	if err := drawn.check(); err == nil || err.Error() != missing.String()+" never met" {
		t.Errorf("without %v, the check returns %v", missing, err)
	}
}

func TestSearchOutlastsItsDurationOnlyForMissingPairs(t *testing.T) {
	s := &historySearch{end: time.Now().Add(-time.Hour), extraSeeds: 1, pairs: pairCounts{}}
	s.pairs.add(pairedFeatures())
	if _, more := s.nextJob(); more {
		t.Error("the search continues although all pairs have met")
	}
	delete(s.pairs, featurePair{"cluster", "crashes"})
	if job, more := s.nextJob(); !more || job.count != 1 {
		t.Errorf("the search runs %d seeds for a missing pair, want 1", job.count)
	}
	if _, more := s.nextJob(); more {
		t.Error("the search continues after its last extra seed")
	}
}

func TestSearchAimsAtMissingPairs(t *testing.T) {
	s := &historySearch{aimFrom: time.Now().Add(time.Hour), end: time.Now().Add(time.Hour), pairs: pairCounts{}}
	s.pairs.add(pairedFeatures())
	delete(s.pairs, featurePair{"cluster", "crashes"})
	if job, _ := s.nextJob(); job.first != 0 || job.count != seedsPerWorker {
		t.Errorf("the search starts with %d seeds from %d", job.count, job.first)
	}
	s.aimFrom = time.Now().Add(-time.Hour)
	for range 2 {
		job, _ := s.nextJob()
		plan := planHistory(job.first, job.setting)
		if !plan.has("cluster") || !plan.has("crashes") || s.next != job.first+1 {
			t.Errorf("the search aims at %v, and continues with seed %d", plan, s.next)
		}
	}
}

package history

import (
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"
)

// TestSearch is the long form of the histories. It runs the seeds from SEED, or from a random one, for DURATION.
func TestSearch(t *testing.T) {
	duration := durationFromEnv(t, "DURATION", 0)
	if duration == 0 {
		t.Skip("set DURATION, or run make histories")
	}
	logs, err := filepath.Abs("../../../bin/logs/histories")
	if err != nil {
		t.Fatal(err)
	}
	s := &historySearch{
		setting: settingFromEnv(t), next: numberFromEnv(t, "SEED", rand.Uint64N(1<<32)), end: time.Now().Add(duration),
		patience: workerPatience, shrinkTime: durationFromEnv(t, "SHRINK", searchShrinkTime),
		logs: logs, fail: t.Error, pairs: pairCounts{},
	}
	restricted := !slices.Equal(s.setting.environment(), historySetting{}.environment())
	s.aimFrom = s.end
	if !restricted {
		s.aimFrom, s.extraSeeds = s.end.Add(-duration/4), searchExtraSeedsMax
	}
	first, workers := s.next, runtime.GOMAXPROCS(0)
	t.Logf("searching for %v with %d workers, from SEED=%d", duration, workers, first)
	var running sync.WaitGroup
	for range workers {
		running.Go(func() { s.work(t.Context()) })
	}
	running.Wait()
	t.Logf("how many histories each pair of features met in:\n%v", s.pairs)
	// A restricted search excludes pairs, and one that has given up has not had the time to reach them.
	if restricted || len(s.failures) >= searchFailuresMax {
		t.Log("the pairs are not checked, because the search was restricted or has given up")
	} else if err := s.pairs.check(); err != nil {
		t.Error(err)
	}
	if s.passed == 0 {
		t.Error("no history has passed")
	}
	for _, verdict := range s.failures {
		t.Log(verdict)
	}
	t.Logf("of seeds %d to %d, %d histories passed and %d failed, in %v of processor time and at most %d MiB",
		first, s.next-1, s.passed, len(s.failures), s.processor.Round(time.Second), s.memoryBytes>>20)
}

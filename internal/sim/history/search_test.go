package history

import (
	"flag"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"time"
)

const moduleRoot = "../../.."

// TestSearch is the long form of the histories. It runs the seeds from SEED, or from a random one, for DURATION.
func TestSearch(t *testing.T) {
	duration := durationFromEnv(t, "DURATION", 0)
	if duration == 0 {
		t.Skip("set DURATION, or run make histories")
	}
	logs, err := filepath.Abs(filepath.Join(moduleRoot, "bin", "logs", "histories"))
	if err != nil {
		t.Fatal(err)
	}
	s := &historySearch{
		setting:    settingFromEnv(t),
		next:       numberFromEnv(t, "SEED", rand.Uint64N(1<<32)),
		end:        time.Now().Add(duration),
		patience:   workerPatience,
		shrinkTime: durationFromEnv(t, "SHRINK", searchShrinkTime),
		logs:       logs,
		fail:       t.Error,
		excuses:    excuseUses{},
	}
	if testing.CoverMode() != "" {
		s.coverage = newSearchCoverage(t.TempDir(), flag.Lookup("test.gocoverdir").Value.String())
	}
	first, workers := s.next, runtime.GOMAXPROCS(0)
	t.Logf("searching for %v with %d workers, from SEED=%d", duration, workers, first)
	var running sync.WaitGroup
	for range workers {
		running.Go(func() { s.work(t.Context()) })
	}
	running.Wait()
	t.Logf("uses of each excuse:\n%v", s.excuses)
	if s.coverage == nil {
		t.Log("this binary does not measure coverage; make histories does")
	} else {
		report, err := s.coverage.report(moduleRoot, filepath.Join(logs, "unreached.txt"))
		if err != nil {
			t.Error(err)
		}
		t.Log(report)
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

package history

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"
)

const (
	// seedsPerWorker bounds what a process can accumulate, and how long the search continues after its duration.
	seedsPerWorker = 10
	// searchFailuresMax ends a search. Further failures mostly have the same causes.
	searchFailuresMax = 5
	// searchShrinkTime is how long the search tries to shorten each history that has failed.
	searchShrinkTime = 3 * time.Minute
	// searchExtraSeedsMax is how many histories may follow the duration, for the pairs that have not met. It is a
	// count, so that a busy machine runs as many as an idle one.
	searchExtraSeedsMax = 150
)

// historySearch hands out seeds to workers, and sums up their results.
type historySearch struct {
	setting              historySetting
	end                  time.Time
	aimFrom              time.Time // from then on, seeds are skipped unless they draw a pair that has not met
	patience, shrinkTime time.Duration
	logs                 string // the directory for the output of failures
	fail                 func(...any)

	mu          sync.Mutex
	next        uint64
	extraSeeds  int // how many more may start after the end
	passed      int
	failures    []string // their verdicts
	pairs       pairCounts
	processor   time.Duration // without that of shortening
	memoryBytes uint64
}

// work runs one worker after the other.
func (s *historySearch) work(ctx context.Context) {
	for job, more := s.nextJob(); more; job, more = s.nextJob() {
		if err := s.complete(ctx, job); err != nil {
			s.fail(err)
			return
		}
	}
}

func (s *historySearch) nextJob() (job workerJob, more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.failures) >= searchFailuresMax {
		return workerJob{}, false
	}
	if time.Now().After(s.end) {
		if s.extraSeeds == 0 || len(s.pairs.missing()) == 0 {
			return workerJob{}, false
		}
		s.extraSeeds--
	}
	job = workerJob{setting: s.setting, first: s.next, count: seedsPerWorker, patience: s.patience}
	if time.Now().After(s.aimFrom) {
		if seed, found := seedThatFavours(s.pairs.missing(), s.next); found {
			job.first, job.count = seed, 1
		}
	}
	s.next = job.first + job.count
	return job, true
}

// complete gives the seeds after a failure to a new worker.
func (s *historySearch) complete(ctx context.Context, job workerJob) error {
	for end := job.first + job.count; job.first < end; job.count = end - job.first {
		r, err := job.run(ctx)
		if err != nil {
			return err
		}
		failures := s.add(r)
		if r.failed == nil {
			return nil
		}
		if err := s.report(ctx, r); err != nil || failures >= searchFailuresMax {
			return err
		}
		job.first = r.failed.Seed + 1
	}
	return nil
}

// add returns the number of failures so far.
func (s *historySearch) add(r *workerResult) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, outcome := range r.passed {
		s.pairs.add(outcome.Acted)
	}
	s.passed += len(r.passed)
	if r.failed != nil {
		s.failures = append(s.failures, r.failed.verdict())
	}
	s.processor += r.processor
	s.memoryBytes = max(s.memoryBytes, r.memoryBytes)
	return len(s.failures)
}

// report saves the output of a failure before it spends time on a shorter story.
func (s *historySearch) report(ctx context.Context, r *workerResult) error {
	o := *r.failed
	plan, file := planHistory(o.Seed, s.setting), filepath.Join(s.logs, fmt.Sprintf("seed-%d.log", o.Seed))
	s.fail(fmt.Sprintf("%s\nits output: %s\nto repeat it: %s", o.verdict(), file, plan.command()))
	if err := os.MkdirAll(s.logs, 0o755); err != nil {
		return err
	}
	story := fmt.Sprintf("%v\n%v", plan, o)
	saved := fmt.Sprintf("%s\nto repeat it: %s\n\n%s", story, plan.command(), r.output)
	if err := os.WriteFile(file, []byte(saved), 0o644); err != nil {
		return err
	}
	if s.shrinkTime == 0 || o.Failure == failedHang { // Each attempt to repeat a hang takes the whole patience.
		s.fail(story)
		return nil
	}
	story = shortStory(ctx, plan, o, s.shrinkTime)
	s.fail(story)
	return os.WriteFile(file, []byte(story+"\n\n"+saved), 0o644)
}

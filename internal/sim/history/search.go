package history

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"
)

const (
	// searchFailuresMax ends a search. Further failures mostly have the same causes.
	searchFailuresMax = 5
	// searchShrinkTime is how long the search tries to shorten each history that has failed.
	searchShrinkTime = 3 * time.Minute
)

// historySearch hands out seeds to workers, and sums up their results.
type historySearch struct {
	setting              historySetting
	end                  time.Time
	patience, shrinkTime time.Duration
	logs                 string // the directory for the output of failures
	fail                 func(...any)
	coverage             *searchCoverage // nil if the binary was built without coverage

	mu          sync.Mutex
	next        uint64
	passed      int
	failures    []string // their verdicts
	excuses     excuseUses
	processor   time.Duration // without that of shortening
	memoryBytes uint64
}

// work runs one worker after the other.
func (s *historySearch) work(ctx context.Context) {
	for seed, more := s.nextSeed(); more; seed, more = s.nextSeed() {
		if err := s.try(ctx, seed); err != nil {
			s.fail(err)
			return
		}
	}
}

func (s *historySearch) nextSeed() (seed uint64, more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.failures) >= searchFailuresMax || time.Now().After(s.end) {
		return 0, false
	}
	s.next++
	return s.next - 1, true
}

// try runs one history, and reports its failure. An error means that the search itself has failed.
func (s *historySearch) try(ctx context.Context, seed uint64) error {
	job := workerJob{setting: s.setting, seed: seed, patience: s.patience}
	if s.coverage != nil {
		flags, err := s.coverage.prepare(seed)
		if err != nil {
			return err
		}
		job.flags = flags
	}
	r, err := job.run(ctx)
	if err != nil {
		return err
	}
	s.add(r)
	if r.failed != nil {
		err = s.report(ctx, r)
	}
	if s.coverage != nil {
		err = errors.Join(err, s.coverage.collect(seed, r.passed))
	}
	return err
}

func (s *historySearch) add(r *workerResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.failed == nil {
		s.passed++
	} else {
		s.failures = append(s.failures, r.failed.verdict())
	}
	for name, uses := range r.excuses {
		s.excuses[name] += uses
	}
	s.processor += r.processor
	s.memoryBytes = max(s.memoryBytes, r.memoryBytes)
}

// report saves the output of a failure before it spends time on a shorter story.
func (s *historySearch) report(ctx context.Context, r *workerResult) error {
	o := *r.failed
	plan := planHistory(o.Seed, s.setting)
	file := filepath.Join(s.logs, fmt.Sprintf("seed-%d.log", o.Seed))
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

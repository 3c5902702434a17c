package history

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// shrinkAttempts is how often a shorter history may pass before it is rejected. A seed does not always repeat.
const shrinkAttempts = 3

// shorten removes the features and steps that the setting excludes. The other steps keep their random choices.
func (p *historyPlan) shorten() {
	s := p.setting
	p.features = slices.DeleteFunc(p.features, func(f *historyFeature) bool {
		return slices.ContainsFunc(withNeeds(f.name), func(name string) bool {
			return slices.Contains(s.without, name)
		})
	})
	p.steps = slices.DeleteFunc(p.steps, func(step plannedStep) bool {
		return !p.has(step.feature) || (s.keep != nil && !slices.Contains(s.keep, step.number))
	})
}

// shrinker searches for a shorter plan that fails in the same way.
type shrinker struct {
	plan    *historyPlan // the shortest so far
	outcome historyOutcome
	// run returns nil if the plan passes.
	run      func(*historyPlan) (*historyOutcome, error)
	err      error // of run; it ends the search
	attempts int   // for each candidate
}

// shortStory runs shorter plans in workers for at most the given time, and describes the shortest that has failed.
func shortStory(ctx context.Context, plan *historyPlan, outcome historyOutcome, limit time.Duration) string {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	s := shrinker{
		plan:    plan,
		outcome: outcome,
		run: func(p *historyPlan) (*historyOutcome, error) {
			r, err := workerJob{setting: p.setting, seed: p.seed, patience: workerPatience}.run(ctx)
			if err != nil {
				return nil, err
			}
			return r.failed, nil
		},
	}
	s.shrink()
	title := fmt.Sprintf("shortened from %d to %d steps", len(plan.steps), len(s.plan.steps))
	if s.plan == plan {
		title = "no shorter history has failed in the same way"
	}
	if ctx.Err() != nil {
		title += fmt.Sprintf(" in %v; SHRINK sets this time", limit)
	} else if s.err != nil {
		title += fmt.Sprintf("; then: %v", s.err)
	}
	return fmt.Sprintf("%s\n%v\n%v\nto repeat it: %s", title, s.plan, s.outcome, s.plan.command())
}

// shrink starts with one attempt for each candidate, because most pass, and the first are the longest.
func (s *shrinker) shrink() {
	for s.attempts = 1; s.err == nil; s.attempts = shrinkAttempts {
		before := s.plan
		if len(s.outcome.Taken) > 0 && len(s.outcome.Taken) < len(s.plan.steps) {
			s.tryKeeping(s.outcome.Taken)
		}
		s.dropFeatures()
		s.dropSteps()
		if s.plan == before && s.attempts == shrinkAttempts {
			return
		}
	}
}

// dropFeatures starts with those that come first, such as the cluster, since each takes along all that need it.
func (s *shrinker) dropFeatures() {
	for _, f := range s.plan.features {
		if f.name != baseFeature && s.plan.has(f.name) {
			setting := s.plan.setting
			setting.without = append(slices.Clone(setting.without), f.name)
			s.try(setting)
		}
	}
}

// dropSteps drops halves, then quarters, and at last single steps.
func (s *shrinker) dropSteps() {
	for size := max(1, len(s.plan.steps)/2); size > 0; size /= 2 {
		for from := 0; from < len(s.plan.steps); {
			var keep []int
			for i, step := range s.plan.steps {
				if i < from || i >= from+size {
					keep = append(keep, step.number)
				}
			}
			if !s.tryKeeping(keep) {
				from += size
			}
		}
	}
}

func (s *shrinker) tryKeeping(numbers []int) bool {
	setting := s.plan.setting
	setting.keep = append([]int{}, numbers...) // not nil
	return s.try(setting)
}

// try reports whether the plan of the setting has failed in the same way, and so has become the shortest.
func (s *shrinker) try(setting historySetting) bool {
	plan := planHistory(s.plan.seed, setting)
	for attempt := 0; attempt < s.attempts && s.err == nil; attempt++ {
		var outcome *historyOutcome
		outcome, s.err = s.run(plan)
		if outcome != nil && outcome.Failure == s.outcome.Failure {
			s.plan = plan
			s.outcome = *outcome
			return true
		}
	}
	return false
}

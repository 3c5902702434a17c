package history

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// conflictReasons has the reason for each of historyFeature.conflicts: the feature, and the one that it lists.
var conflictReasons = map[featurePair]string{}

type featurePair [2]string

func (p featurePair) String() string { return fmt.Sprintf("%q and %q", p[0], p[1]) }

// pairedFeatures returns the names of all features that a history can lack.
func pairedFeatures() (names []string) {
	for _, f := range historyFeatures {
		if f.name != baseFeature {
			names = append(names, f.name)
		}
	}
	return names
}

// pairsOf keeps the order of the names, which must be that of historyFeatures.
func pairsOf(names []string) (pairs []featurePair) {
	for i, second := range names {
		for _, first := range names[:i] {
			pairs = append(pairs, featurePair{first, second})
		}
	}
	return pairs
}

// whyImpossible returns the reason of a conflict between the two features or those that they need, or "".
func (p featurePair) whyImpossible() string {
	for _, a := range withNeeds(p[0]) {
		for _, b := range withNeeds(p[1]) {
			if reason := cmp.Or(conflictReasons[featurePair{a, b}], conflictReasons[featurePair{b, a}]); reason != "" {
				return reason
			}
		}
	}
	return ""
}

// pairCounts has the number of histories in which two features met. That they were on is not enough: a step of each
// had an effect, and the history then passed its audit. Only a feature without steps has an effect by being on.
type pairCounts map[featurePair]int

func (c pairCounts) add(acted []string) {
	for _, pair := range pairsOf(acted) {
		c[pair]++
	}
}

// missing returns the possible pairs that have not met.
func (c pairCounts) missing() []featurePair {
	return slices.DeleteFunc(pairsOf(pairedFeatures()), func(p featurePair) bool {
		return c[p] > 0 || p.whyImpossible() != ""
	})
}

// drawnFeatures returns the names of the features that an unrestricted seed switches on.
func drawnFeatures(seed uint64) (names []string) {
	plan := &historyPlan{seed: seed}
	plan.drawFeatures()
	for _, f := range plan.features {
		names = append(names, f.name)
	}
	return names
}

// pairSeedsMax is the number of consecutive seeds within which each possible pair must be drawn.
const pairSeedsMax = 20_000

// seedThatDraws returns the first seed from the given one that draws one of the pairs.
func seedThatDraws(pairs []featurePair, from uint64) (seed uint64, found bool) {
	for seed = from; seed < from+pairSeedsMax && len(pairs) > 0; seed++ {
		on := drawnFeatures(seed)
		for _, p := range pairs {
			if slices.Contains(on, p[0]) && slices.Contains(on, p[1]) {
				return seed, true
			}
		}
	}
	return 0, false
}

// aimCandidates is how many seeds that draw a missing pair the search compares, to run one of them.
const aimCandidates = 40

// seedThatFavours is like seedThatDraws, but prefers a seed whose steps are mostly those of the pairs. A feature that
// is on may have no step at all, and a step may have no effect.
func seedThatFavours(pairs []featurePair, from uint64) (best uint64, found bool) {
	bestScore := -1.0
	for range aimCandidates {
		seed, draws := seedThatDraws(pairs, from)
		if !draws {
			break
		}
		plan, score := planHistory(seed, historySetting{}), 0.0
		for _, p := range pairs {
			score += min(plan.shareOfSteps(p[0]), plan.shareOfSteps(p[1]))
		}
		if score > bestScore {
			best, bestScore, found = seed, score, true
		}
		from = seed + 1
	}
	return best, found
}

// shareOfSteps returns the part of the plan's steps that belong to a feature. It is 1 for one that acts by being on.
func (p *historyPlan) shareOfSteps(feature string) float64 {
	if p.has(feature) && len(featureNamed(feature).steps) == 0 {
		return 1
	}
	count := 0
	for _, s := range p.steps {
		if s.feature == feature {
			count++
		}
	}
	return float64(count) / float64(len(p.steps))
}

// pairsListedMax is how many pairs an error lists. The table shows all.
const pairsListedMax = 10

// check requires that exactly the possible pairs have met.
func (c pairCounts) check() error {
	var errs []error
	for _, pair := range pairsOf(pairedFeatures()) {
		switch reason := pair.whyImpossible(); {
		case c[pair] == 0 && reason == "":
			errs = append(errs, fmt.Errorf("%v never met", pair))
		case c[pair] > 0 && reason != "":
			errs = append(errs, fmt.Errorf("%v met, although they are listed as impossible: %s", pair, reason))
		}
	}
	if more := len(errs) - pairsListedMax; more > 0 {
		errs = append(errs[:pairsListedMax], fmt.Errorf("and %d more pairs", more))
	}
	return errors.Join(errs...)
}

// String returns a triangle, whose columns have the numbers of the rows. A letter is the reason of an impossible pair.
func (c pairCounts) String() string {
	var text strings.Builder
	var reasons []string
	names := pairedFeatures()
	for row, second := range names {
		fmt.Fprintf(&text, "%-17s%2d", second, row+1)
		for _, first := range names[:row] {
			pair := featurePair{first, second}
			reason := pair.whyImpossible()
			switch {
			case reason != "":
				if !slices.Contains(reasons, reason) {
					reasons = append(reasons, reason)
				}
				fmt.Fprintf(&text, "%4c", 'a'+slices.Index(reasons, reason))
			case c[pair] >= 1000:
				fmt.Fprintf(&text, "%3dk", c[pair]/1000)
			default:
				fmt.Fprintf(&text, "%4d", c[pair])
			}
		}
		text.WriteString("\n")
	}
	fmt.Fprintf(&text, "%19s", "")
	for column := 1; column < len(names); column++ {
		fmt.Fprintf(&text, "%4d", column)
	}
	for i, reason := range reasons {
		fmt.Fprintf(&text, "\n%c is impossible: %s", 'a'+i, reason)
	}
	return text.String()
}

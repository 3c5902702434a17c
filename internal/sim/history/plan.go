package history

import (
	"cmp"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"time"

	"ottla/internal/sim/world"
)

// historyFeature is a feature of Ottla, a kind of application, or a family of faults. All functions may be nil.
type historyFeature struct {
	name string
	// share is the part of the histories that draw the feature. 0 selects shareDefault.
	share float64
	// needs are switched on with it. conflicts switch it off; a comment gives the reason for each.
	needs, conflicts []string
	// given, if set, is a feature without which the seed does not draw this one. share then applies to the histories
	// that have it. This keeps the histories with an expensive feature few, and makes them rich.
	given string
	// order sorts the features for the functions below. Those with the same order are sorted by name.
	order int

	// configure changes the options of the primary before it starts.
	configure func(h *simHistory, rng *rand.Rand, o *world.Options)
	// start runs before the first step, without faults.
	start func(h *simHistory, rng *rand.Rand)
	steps []historyStep
	// before runs before each step, and gets the name of its feature.
	before func(h *simHistory, feature string)
	// watch runs after each step, also during faults. It checks what Ottla says at that moment.
	watch func(h *simHistory)

	// The following run in this order when the history comes to rest, each for all features before the next.
	endFaults func(h *simHistory) // must not wait for the brokers
	recover   func(h *simHistory) // the operator follows the runbooks
	quiet     func(h *simHistory) // the applications find out their unknown outcomes
	check     func(h *simHistory) // after the audit of the ledger
	resume    func(h *simHistory) // unless the history has ended

	// leave runs when the primary has gone for good, before another cluster takes its place. It ends the feature's
	// clients without waiting for responses.
	leave func(h *simHistory)

	// finish runs after the last rest. close runs also after a failure, and ends the feature's goroutines.
	finish func(h *simHistory)
	close  func(h *simHistory)
}

// shareDefault is the part of the histories that draw a feature which sets no share.
const shareDefault = 1.0 / 3

// stepKind is the cause of a step.
type stepKind int

const (
	byApplication stepKind = iota
	byOperator
	byMistake
	byFault
)

// historyStep is one event. It must work, or skip itself, after any other steps, because shrinking drops steps.
type historyStep struct {
	name string
	kind stepKind
	// weight is how often the step is drawn, relative to the others and before the emphasis of its feature.
	weight int
	// do takes all its random choices from rng. It reports false if the step does not apply now, and did nothing.
	do func(h *simHistory, rng *rand.Rand) bool
}

// historyFeatures is filled by the init functions of the features' files.
var historyFeatures []*historyFeature

// settingFeatures are on only in the settings that name them. They follow all others, whatever their order.
var settingFeatures []*historyFeature

func addFeature(f historyFeature) {
	historyFeatures = append(historyFeatures, &f)
	slices.SortFunc(historyFeatures, func(a, b *historyFeature) int {
		return cmp.Or(cmp.Compare(a.order, b.order), cmp.Compare(a.name, b.name))
	})
}

func featureNamed(name string) *historyFeature {
	for _, f := range slices.Concat(historyFeatures, settingFeatures) {
		if f.name == name {
			return f
		}
	}
	panic("BUG: the histories have no feature " + name)
}

// historySetting restricts the histories. The zero value draws from all features.
type historySetting struct {
	always []string // features that are on
	only   bool     // no other feature is on, except those that they need
	steps  int      // their mean number; 0 selects it by the features
	// havingSteps makes runSetting skip the seeds that lack a step with one of these names.
	havingSteps []string

	// The following shorten a history after its seed has drawn it.
	without []string // features
	keep    []int    // the numbers of steps; nil keeps all
}

// stepsPerFeature is the mean number of steps for each feature that is on.
const stepsPerFeature = 8

// historyPlan is all that a seed decides.
type historyPlan struct {
	seed     uint64
	setting  historySetting
	features []*historyFeature
	steps    []plannedStep
}

type plannedStep struct {
	historyStep
	feature string
	number  int // from 1
	seed    uint64
	pause   time.Duration // before the step
}

// randomFor returns a generator for one purpose, so that a new feature does not change the choices of the others.
func randomFor(seed uint64, purpose string) *rand.Rand {
	hash := fnv.New64a()
	hash.Write([]byte(purpose))
	return rand.New(rand.NewPCG(seed, hash.Sum64()))
}

func planHistory(seed uint64, setting historySetting) *historyPlan {
	p := &historyPlan{seed: seed, setting: setting}
	p.drawFeatures()
	p.drawSteps()
	p.shorten()
	return p
}

func (p *historyPlan) has(feature string) bool {
	return slices.Contains(p.features, featureNamed(feature))
}

func (p *historyPlan) lacksStep(name string) bool {
	return !slices.ContainsFunc(p.steps, func(s plannedStep) bool { return s.name == name })
}

// drawFeatures leaves most features off. With all at once, deletions and crashes keep the world empty.
func (p *historyPlan) drawFeatures() {
	wanted := slices.Clone(p.setting.always)
	drawn := p.drawCandidates()
	on := map[string]bool{}
	isDependent := func(name string) bool { return featureNamed(name).given != "" }
	independent := slices.DeleteFunc(slices.Clone(drawn), isDependent)
	// The earlier of two features in conflict wins. Dependent features come last, after those that they may be given.
	for _, name := range slices.Concat([]string{baseFeature}, wanted, independent, drawn) {
		if isDependent(name) && !on[featureNamed(name).given] && !slices.Contains(wanted, name) {
			continue
		}
		group := withNeeds(name)
		if !anyConflict(group, on) {
			for _, member := range group {
				on[member] = true
			}
		}
	}
	for _, f := range slices.Concat(historyFeatures, settingFeatures) {
		if on[f.name] {
			p.features = append(p.features, f)
		}
	}
}

// drawCandidates returns the features that the seed draws, regardless of their needs and conflicts. Their order is
// random, because each of two features in conflict must sometimes win.
func (p *historyPlan) drawCandidates() (drawn []string) {
	for _, f := range historyFeatures {
		if !p.setting.only && randomFor(p.seed, "draw "+f.name).Float64() < cmp.Or(f.share, shareDefault) {
			drawn = append(drawn, f.name)
		}
	}
	rank := func(name string) uint64 { return randomFor(p.seed, "rank "+name).Uint64() }
	slices.SortFunc(drawn, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
	return drawn
}

// withNeeds returns a feature and all that it needs, also indirectly.
func withNeeds(name string) []string {
	all := []string{name}
	for _, needed := range featureNamed(name).needs {
		all = append(all, withNeeds(needed)...)
	}
	return all
}

func anyConflict(group []string, on map[string]bool) bool {
	for _, name := range group {
		for other := range on {
			if slices.Contains(featureNamed(name).conflicts, other) ||
				slices.Contains(featureNamed(other).conflicts, name) {
				return true
			}
		}
	}
	return false
}

// drawSteps gives each feature a random emphasis, so that some histories go deep into a few. A fault mostly follows the
// previous step immediately, while the commit of that step is not yet everywhere.
func (p *historyPlan) drawSteps() {
	var choices []plannedStep
	for _, f := range p.features {
		emphasis := []int{1, 1, 2, 4}[randomFor(p.seed, "emphasis "+f.name).IntN(4)]
		for _, s := range f.steps {
			choices = append(choices,
				slices.Repeat([]plannedStep{{historyStep: s, feature: f.name}}, emphasis*s.weight)...)
		}
	}
	rng := randomFor(p.seed, "steps")
	mean := cmp.Or(p.setting.steps, stepsPerFeature*len(p.features))
	for range mean/2 + rng.IntN(mean+1) {
		s := oneOf(rng, choices...)
		s.number = len(p.steps) + 1
		s.seed = rng.Uint64()
		switch {
		case s.kind == byFault && rng.IntN(4) > 0:
			s.pause = oneOf(rng, 0, 0, 3*time.Millisecond, 100*time.Millisecond)
		case rng.IntN(2) == 0:
			s.pause = world.UpTo(rng, 2*time.Second)
		}
		p.steps = append(p.steps, s)
	}
}

// oneOf draws one of the values. Repeating a value makes it more likely.
func oneOf[T any](rng *rand.Rand, all ...T) T { return all[rng.IntN(len(all))] }

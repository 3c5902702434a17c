package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// simHistory is one run of a plan. Only the test's goroutine uses its own fields, except for the story.
type simHistory struct {
	*ledger.Ledger
	t       *testing.T
	plan    *historyPlan
	sites   []*world.Cluster // all clusters that were started; Ledger.C is the primary
	topics  []*ledger.Topic  // of the primary, including deleted ones
	laptop  *disk.Mem        // the disk of the operator's machine
	tally   *eventTally
	cleanUp []func()

	// faulty is set by a step that starts a fault, until the next rest. Requests may fail meanwhile.
	faulty bool
	rested time.Time // when the faults last ended

	storyMu sync.Mutex
	story   []string
	taken   []int // the numbers of the steps that had an effect, and of the current one

	// The state of each feature follows.
	load    historyLoad
	volumes volumeState
	admin   administration
	moves   int
	backups historyBackups
	erasure erasureState
	queue   queueState
	members []*groupMember
	apps    applications
	resume  resumeState

	large    largeRecords
	impolite impoliteClients

	databases databases
	standby   standbySite
}

// say adds a sentence to the story that a failure prints.
func (h *simHistory) say(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	h.C.Note("STEP: %s", text)
	h.storyMu.Lock()
	defer h.storyMu.Unlock()
	h.story = append(h.story, ledger.ClockTime(time.Now())+"  "+text)
	tellParent(workerMessage{Sentence: h.story[len(h.story)-1]})
}

// each calls one function of all features of the plan, and stops after a failure.
func (h *simHistory) each(function func(*historyFeature) func(*simHistory)) {
	for _, f := range h.plan.features {
		if call := function(f); call != nil && !h.t.Failed() {
			call(h)
		}
	}
}

// runHistory adds the events of the history to total, and returns it for its story.
func runHistory(t *testing.T, plan *historyPlan, total *eventTally) *simHistory {
	h := newHistory(plan, total)
	h.play(t)
	return h
}

func newHistory(plan *historyPlan, total *eventTally) *simHistory {
	return &simHistory{plan: plan, laptop: disk.NewMem(), tally: total}
}

// play runs the history. After a failure or a panic it logs the story, below the logs of the brokers.
func (h *simHistory) play(t *testing.T) {
	plan := h.plan
	returned := false
	defer func() {
		if t.Failed() || !returned {
			t.Logf("%v\n%v", plan, h.outcome(true))
		}
	}()
	o := world.Options{Seed: plan.seed}
	for _, f := range plan.features {
		if f.configure != nil {
			f.configure(h, randomFor(plan.seed, "configure "+f.name), &o)
		}
	}
	world.Simulate(t, o, func(t *testing.T, c *world.Cluster) {
		h.t = t
		h.Ledger = &ledger.Ledger{C: c}
		h.addSite(c)
		defer h.close()
		h.run()
	})
	returned = true
}

// run starts the features, takes the planned steps, and ends with a rest.
func (h *simHistory) run() {
	for _, f := range h.plan.features {
		if f.start != nil && !h.t.Failed() {
			f.start(h, randomFor(h.plan.seed, "start "+f.name))
		}
	}
	for _, s := range h.plan.steps {
		if h.t.Failed() {
			return
		}
		tellParent(workerMessage{Step: s.number})
		world.Elapse(s.pause)
		h.take(s)
	}
	h.restWithoutResuming()
	h.each(func(f *historyFeature) func(*simHistory) { return f.finish })
}

// take runs one step, between the hooks before and watch of all features.
func (h *simHistory) take(s plannedStep) {
	for _, f := range h.plan.features {
		if f.before != nil {
			f.before(h, s.feature)
		}
	}
	wasFaulty := h.faulty
	// The step is entered first, so that it is part of the outcome also if it ends the test.
	h.taken = append(h.taken, s.number)
	h.faulty = h.faulty || s.kind == byFault
	applied := s.do(h, rand.New(rand.NewPCG(s.seed, 0)))
	if !applied {
		h.faulty = wasFaulty
		h.taken = h.taken[:len(h.taken)-1]
		return
	}
	h.tally.add("step: "+s.feature+": "+s.name, 1)
	h.each(func(f *historyFeature) func(*simHistory) { return f.watch })
}

// rest ends all faults, follows the runbooks, and compares everything with the ledger. A step may call it, if the
// guide of its procedure starts with a healthy cluster.
func (h *simHistory) rest() {
	h.restWithoutResuming()
	h.each(func(f *historyFeature) func(*simHistory) { return f.resume })
}

// restWithoutResuming is like rest, but omits the hook resume, so the background clients remain stopped.
func (h *simHistory) restWithoutResuming() {
	if h.faulty {
		h.say("all faults end")
	}
	h.each(func(f *historyFeature) func(*simHistory) { return f.endFaults })
	if h.faulty {
		h.rested = time.Now()
	}
	h.each(func(f *historyFeature) func(*simHistory) { return f.recover })
	h.faulty = false
	h.each(func(f *historyFeature) func(*simHistory) { return f.quiet })
	h.auditAll()
	h.each(func(f *historyFeature) func(*simHistory) { return f.check })
}

// auditPatience is how long after the end of all faults a partition, a coordinator or a transaction may take.
const auditPatience = 2 * time.Minute

// auditAll compares all values and records of the primary with the ledger.
func (h *simHistory) auditAll() {
	if h.t.Failed() {
		return
	}
	k := h.Client()
	defer k.Close()
	k.Patience = auditPatience
	for _, t := range h.topics {
		h.Report("the topic "+t.Name, h.AuditAtRest(k, t))
	}
	for _, v := range h.AllValues() {
		_, err := h.AuditValue(k, v, true)
		h.Report("audit", err)
	}
	h.Settle(h.topics)
}

func (h *simHistory) close() {
	for _, f := range slices.Backward(h.plan.features) {
		if f.close != nil {
			f.close(h)
		}
	}
	for _, site := range h.sites[1:] { // world.Simulate closes the first
		site.Close()
	}
	for _, undo := range h.cleanUp {
		undo()
	}
}

func (p *historyPlan) String() string {
	var names []string
	for _, f := range p.features {
		names = append(names, f.name)
	}
	return fmt.Sprintf("seed %d, with %s", p.seed, strings.Join(names, ", "))
}

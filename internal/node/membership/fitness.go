package membership

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/control"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/storage/layout"
)

const (
	// fitnessInterval is how often a broker checks its disk and its failed requests.
	fitnessInterval = time.Second
	// respondsMax is the age of the controller's last ownership check up to which it is known to be alive.
	respondsMax = 6 * time.Second
	// balanceDelayDefault is above the 30 seconds for which Kubernetes lets DNS cache a name.
	balanceDelayDefault = 35 * time.Second
	// startupSeconds is how long a broker may take from its start to its first report to the controller.
	startupSeconds = 15
)

// watchFitness checks the disk, the store and the database until stop is called.
func (p *process) watchFitness() (stop func()) {
	p.checkDisk()
	tasks := []func(context.Context){func(context.Context) { p.checkDisk() }, p.store.RecheckCreates}
	if p.database != nil {
		tasks = append(tasks, p.database.check)
	}
	return inBackground(fitnessInterval, tasks...)
}

// Probe implements member.Host.
func (p *process) Probe(ctx context.Context, stuck string, bytes int64) error {
	if stuck == member.StuckInDatabase {
		return p.database.probe(ctx)
	}
	return objects.Probe(ctx, p.store, stuck, bytes)
}

// inBackground calls each task after each interval, until stop is called.
func inBackground(interval time.Duration, tasks ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, task := range tasks {
		running.Go(func() { timing.Every(ctx, interval, func(time.Time) { task(ctx) }) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

func (p *process) checkDisk() {
	problem := ""
	if free, err := p.options.FS.FreeBytes(p.dir); err != nil {
		problem = fmt.Sprint("the broker cannot read the free space of its disk: ", err)
	} else if needed := p.options.FreeBytesMin; free < needed {
		problem = fmt.Sprintf("its disk has less free space than log.free.disk.min.bytes=%d", needed)
	}
	p.diskProblem.Store(&problem)
}

// fitness returns this broker's assessment of itself. It does not wait.
func (p *process) fitness() member.Fitness {
	if stuck, err := p.store.StuckCreate(); err != nil {
		f := member.Fitness{
			Problem:    "the broker cannot create objects in the store: " + err.Error(),
			TooLarge:   stuck.Dir,
			StuckBytes: stuck.Bytes,
			StuckTotal: stuck.Total,
		}
		if stuck.AnySize {
			f.Stuck = stuck.Dir
			f.TooLarge = ""
		}
		return f
	}
	if err := p.database.blocker(); err != nil {
		return member.Fitness{
			Problem: "the broker cannot use the database: " + err.Error(),
			Stuck:   member.StuckInDatabase,
		}
	}
	if problem := p.diskProblem.Load(); problem != nil {
		return member.Fitness{Problem: *problem}
	}
	return member.Fitness{}
}

// standing is what a broker at level 2 concludes from the layouts that it receives.
type standing struct {
	delay time.Duration // see balanceDelay

	mu     sync.Mutex
	last   *layout.Layout
	known  time.Time               // when clients can be assumed to find this broker; zero until it is in Metadata
	trials map[int32]*member.Trial // for each stuck owner
}

// noteLayout updates the standing, and logs changes of this broker's fitness.
func (c *Cluster) noteLayout() {
	s := &c.standing
	l := c.Follower.Layout()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == l {
		return
	}
	same := func(a, b layout.Broker) bool { return a.ID == b.ID && a.Offline == b.Offline && a.Address == b.Address }
	if !slices.EqualFunc(s.last.Brokers, l.Brokers, same) {
		c.View.Invalidate()
	}
	own, listed := l.Broker(c.ID)
	if listed && !own.Offline && s.known.IsZero() {
		s.known = time.Now()
		if len(c.parts.Catalog.Topics()) > 0 { // an empty store has no clients that could be cut off
			s.known = s.known.Add(s.delay)
		}
	}
	switch before, _ := s.last.Broker(c.ID); {
	case own.Unfit != "" && (before.Unfit == "" || own.Flaw != before.Flaw):
		c.parts.Logger.Warn("this broker is unfit; it serves volumes only if no fit broker can", "reason", own.Unfit)
	case own.Unfit == "" && before.Unfit != "":
		c.parts.Logger.Info("this broker is fit again")
	}
	s.last = l
	c.process.database.noteLayout(l)
	for id, t := range s.trials {
		if b, _ := l.Broker(id); b.StuckIn == "" {
			t.Stop()
			delete(s.trials, id)
		}
	}
}

// probeBesideStuck keeps a trial running for each stuck owner, until ctx is cancelled.
func (c *Cluster) probeBesideStuck(ctx context.Context) {
	s := &c.standing
	trials := member.Trials{Probe: c.process.Probe}
	defer trials.Wait()
	timing.Every(ctx, fitnessInterval, func(time.Time) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, b := range s.last.Brokers {
			if b.ID != c.ID && b.StuckIn != "" {
				stuck := objects.Stuck{Dir: b.StuckIn, Bytes: b.StuckBytes, Total: b.StuckTotal}
				s.trials[b.ID] = trials.Update(ctx, s.trials[b.ID], stuck)
			}
		}
	})
}

// health returns this broker's part of the controller's verdict.
func (c *Cluster) health() *control.Health {
	s := &c.standing
	s.mu.Lock()
	defer s.mu.Unlock()
	h := &control.Health{
		Fitness: c.process.fitness(),
		New:     s.delay > 0 && (s.known.IsZero() || time.Now().Before(s.known)),
		Passed:  map[int32]int64{},
	}
	for id, t := range s.trials {
		if t.Passed() {
			h.Passed[id] = t.Bytes()
		}
	}
	h.Outlasts = slices.Sorted(maps.Keys(h.Passed))
	return h
}

// rank implements member.Host.Rank with the last verdicts of a controller.
func (c *Cluster) rank() (fitter int, unfit bool) {
	l := c.Follower.Layout()
	own, _ := l.Broker(c.ID)
	if own.Flaw == layout.Unreachable && l.Controller == c.ID {
		return 1, true // The others cannot report, so they seem to be offline. Assume that one of them is fitter.
	}
	flaws := map[layout.Flaw]bool{} // equally fit brokers share a turn
	for _, b := range l.Brokers {
		if b.Flaw < own.Flaw && !b.Offline && b.ID != l.Controller {
			flaws[b.Flaw] = true
		}
	}
	if own.Flaw == layout.Stuck {
		return len(flaws), false // It cannot hand over, and keeps its pending changes until a standby fences it.
	}
	hasFitSuccessor := flaws[layout.Flawless] || flaws[layout.New]
	return len(flaws), own.Flaw.Unfit() && hasFitSuccessor
}

// CutOff is the reason in member.Entry.Unfit for a broker that is offline for the controller, but not by its
// heartbeats. A broker that has just been killed has it too, until its heartbeats are overdue.
const CutOff = "the broker writes heartbeats, but is offline for the controller; check the network between their peer ports"

// unfitBrokers returns member.Entry.Unfit. Without the brokers that are cut off, a reader of the store would take them
// for healthy standbys.
func unfitBrokers(l *layout.Layout, others []member.Other) map[int32]string {
	unfit := map[int32]string{}
	for _, o := range others {
		if b, _ := l.Broker(o.ID); b.Offline && !o.Offline && o.Seconds >= startupSeconds {
			unfit[o.ID] = CutOff
		}
	}
	for _, b := range l.Brokers {
		if b.Unfit != "" {
			unfit[b.ID] = b.Unfit
		}
	}
	return unfit
}

package control

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"syscall"
	"time"

	"ottla/internal/base/backoff"
	"ottla/internal/base/timing"
	"ottla/internal/cluster/member"
	"ottla/internal/storage/layout"
)

const (
	// superviseInterval is how often the controller looks for brokers that have stopped following it.
	superviseInterval = 200 * time.Millisecond
	// silenceMax is how long a broker may go without a report before it counts as down.
	silenceMax = 9 * time.Second
	// reachInterval is how often the controller checks that it can call a broker. unreachableAfter is how long such
	// calls must fail before the broker is unfit.
	reachInterval    = 3 * time.Second
	unreachableAfter = 5 * time.Second
	// recoveryTime is how long the brokers have to report their state after an outage of the store.
	recoveryTime = 4 * time.Second
	// restFirst is how long a broker receives no volume for the sake of balance after it has failed to serve one, or
	// was unfit as an owner. The time doubles up to restMax while that keeps happening.
	restFirst = 30 * time.Second
	restMax   = 32 * time.Minute
)

// peer is the controller's record of a broker, which may be the controller itself. It is guarded by Controller.mu.
type peer struct {
	report              // the latest; Sequence is 0 if the broker has not reported to this controller
	heard     time.Time // when that report arrived, or when the controller learned of the broker
	responded time.Time // when its last follow call returned
	polls     int       // its follow calls in progress
	dead      bool      // since the last report, it was found to have exited, or its heartbeats stopped
	storeless bool      // it reports, but writes no heartbeats
	derived   *Profile  // from its heartbeat, if it reports none

	calling     bool      // an announcement is in progress
	called      time.Time // when the last one started
	reached     bool      // one has reached the process
	failing     time.Time // the start of the announcements that have failed since then, or zero
	unreachable error     // the first error after unreachableAfter, or nil

	verdict   verdict
	blamed    bool      // it is unfit, and not because of an outage that affects all brokers
	fitSince  time.Time // see candidate.fitFor; zero while it is not fit
	restarted bool      // see candidate.restarted
	outlasted time.Time // see candidate.outlasted; zero while no broker outlasts it
	returns   returns
	setbacks  backoff.Failures
	rest      time.Duration        // the last result of setbacks
	restUntil time.Time            // see candidate.resting
	failed    map[uint32]time.Time // when it last reported a failure of each volume
}

// expectedPeer returns the record of a broker that has yet to report.
func expectedPeer(b layout.Broker) *peer {
	return &peer{
		report:  report{Status: Status{Broker: b}},
		heard:   time.Now(),
		failed:  map[uint32]time.Time{},
		verdict: verdict{flaw: b.Flaw, reason: b.Unfit},
		blamed:  b.Flaw.Unfit(),
		returns: returns{earlier: b.Returns},
	}
}

// candidate returns the planner's input for a broker that has reported. It forgets the failures that are older than the
// broker's rest.
func (p *peer) candidate(now time.Time) candidate {
	maps.DeleteFunc(p.failed, func(_ uint32, at time.Time) bool { return now.Sub(at) >= p.rest })
	return candidate{
		Status:      &p.Status,
		profile:     cmp.Or(p.Profile, p.derived),
		reached:     p.reached,
		unreachable: p.unreachable,
		failures:    p.failed,
		resting:     now.Before(p.restUntil),
		restarted:   p.restarted,
		fitFor:      now.Sub(cmp.Or(p.fitSince, now)) - p.returns.delay(),
		outlasted:   now.Sub(cmp.Or(p.outlasted, now)),
	}
}

// noteSetback extends the broker's rest. Setbacks within one rest count once.
func (p *peer) noteSetback(now time.Time) {
	if !p.setbacks.Pausing(now) {
		p.rest = p.setbacks.Next(now, restFirst, restMax)
	}
}

// setVerdict records the result of a plan. The rest of an owner that becomes unfit starts when it is fit again. An
// owner that is stuck needs no rest unless another broker has outlasted it, because the store may have failed for all.
func (p *peer) setVerdict(v verdict, now time.Time) {
	blamedBefore := p.blamed
	mayBeOutage := v.flaw == layout.Stuck && p.outlasted.IsZero()
	p.blamed = v.flaw.Unfit() && (blamedBefore || !mayBeOutage)
	if p.blamed {
		unfitAsOwner := !blamedBefore && len(p.Volumes) > 0
		if unfitAsOwner {
			p.noteSetback(now)
		}
		// Each plan postpones the end of the rest, so that all of it is left when the broker is fit again.
		if unfitAsOwner || now.Before(p.restUntil) {
			p.restUntil = now.Add(p.rest)
		}
	}
	p.fitSince = cmp.Or(p.fitSince, now)
	if v.flaw > layout.New || p.Offline || p.Drained {
		p.endFitness()
	} else if now.Sub(p.fitSince) >= returnsKept {
		p.returns = returns{}
	}
	p.verdict = v
	p.restarted = p.restarted && v.flaw > layout.New
}

// setOutlasted records whether another broker outlasts this one.
func (p *peer) setOutlasted(outlasted bool, now time.Time) {
	if !outlasted {
		p.outlasted = time.Time{}
	} else if p.outlasted.IsZero() {
		p.outlasted = now
	}
}

// broker returns the broker's part of the layout.
func (p *peer) broker() layout.Broker {
	b := p.Broker
	b.Returns = p.returns.count()
	b.Offline = p.isOffline()
	b.Flaw = p.verdict.flaw
	b.Unfit = p.verdict.reason
	b.StuckIn = ""
	switch {
	case p.isDown(): // Its last verdict is outdated.
		b.Unfit = ""
	case p.storeless:
		b.Flaw = layout.Stuck
		b.Unfit = "the broker writes no heartbeats to the store"
	case p.Health != nil && len(p.Volumes) > 0:
		b.StuckIn = p.Health.StuckIn()
		b.StuckBytes = p.Health.StuckBytes
		b.StuckTotal = p.Health.StuckTotal
	}
	if b.Offline || p.Drained {
		b.Flaw = layout.Absent
	}
	return b
}

func (p *peer) isDown() bool { return p.dead || p.Leaves || time.Since(p.heard) >= silenceMax }

func (p *peer) isOffline() bool { return p.Offline || p.isDown() }

// acceptLocked records a report and returns its broker. It returns nil if the report is outdated.
func (c *Controller) acceptLocked(r *report) *peer {
	if now := c.now(); r.Stamp.Epoch != now.Epoch || now.Clock-r.Stamp.Clock >= silenceMax {
		return nil
	}
	p := c.mu.peers[r.ID]
	switch {
	case p == nil:
		p = expectedPeer(r.Broker)
		c.mu.peers[r.ID] = p
	case r.Stamp.Clock < p.Stamp.Clock, r.Process == p.Process && r.Sequence < p.Sequence:
		return nil
	}
	unchanged := !p.isDown() && !r.Leaves && p.Sequence > 0 && reflect.DeepEqual(&p.Status, &r.Status)
	if r.Process != p.Process || p.isDown() || p.storeless {
		p.endFitness()
	}
	if p.Sequence == 0 || p.isDown() {
		c.mu.planner.adopt(&r.Status)
	}
	if r.Process != p.Process && (p.Sequence > 0 || p.isDown()) {
		p.noteRestart()
	}
	// The first controller has no verdict of a predecessor on its own process.
	if r.ID == c.options.ID && p.Sequence == 0 && len(c.options.Previous.Brokers) == 0 {
		p.restarted = true
	}
	p.reached = p.reached || r.ID == c.options.ID
	if own := c.mu.peers[c.options.ID]; own != nil && own != p {
		own.noteCall(time.Time{}, nil) // this report has reached the controller
	}
	for _, number := range r.Failed {
		if !slices.Contains(p.Failed, number) {
			p.noteSetback(time.Now())
		}
		p.failed[number] = time.Now()
	}
	// The steps above compare the report with the previous one, so it is stored last.
	p.report = *r
	p.heard = time.Now()
	p.dead = false
	c.mu.reported.raise()
	if !unchanged {
		c.observeLocked(&r.Status)
		c.publishLocked()
	}
	return p
}

// noteRestart forgets the findings about the broker's former process, because a restart may mend or cause a fault.
func (p *peer) noteRestart() {
	p.reached = false
	p.called = time.Time{}
	p.failing = time.Time{}
	p.unreachable = nil
	p.derived = nil
	p.restUntil = time.Time{}
	p.storeless = false
	p.restarted = true
	clear(p.failed)
}

// publishLocked updates the assignments and the layout, and creates a new version if either has changed.
func (c *Controller) publishLocked() {
	changed := c.planLocked()
	next := &layout.Layout{
		Controller:  c.options.ID,
		Slots:       c.slotsLocked(),
		Differences: c.options.Differences(),
		MarksPins:   true,
		Racks:       c.mu.planner.racks,
		Successor:   c.mu.planner.successor,
	}
	for _, id := range slices.Sorted(maps.Keys(c.mu.peers)) {
		// A broker that has stopped remains, so that topics keep their replication factor while it restarts.
		next.Brokers = append(next.Brokers, c.mu.peers[id].broker())
	}
	if changed || !reflect.DeepEqual(next, c.layout.Load()) {
		c.layout.Store(next)
		c.mu.version++
		c.mu.changed.raise()
	}
}

// supervise compares the brokers that report with those that write heartbeats, and calls those that are missing.
func (c *Controller) supervise() {
	c.mu.Lock()
	defer c.mu.Unlock()
	isMember := map[int32]bool{c.options.ID: true}
	for _, m := range c.options.Members() {
		if m.Format != 0 {
			isMember[m.ID] = true
			c.noteHeartbeatLocked(&m)
		}
	}
	for id, p := range c.mu.peers {
		missing := p.polls == 0 && time.Since(p.responded) >= superviseInterval
		needsCall := missing || (id != c.options.ID && time.Since(p.called) >= reachInterval)
		switch {
		case !isMember[id] && time.Since(p.heard) >= silenceMax: // by now, all its reports have expired
			delete(c.mu.peers, id)
		case !p.calling && !p.Leaves && needsCall:
			p.calling = true
			p.called = time.Now()
			before := *p
			c.calls.Go(func() { c.announce(p, &before, missing) })
		}
	}
	now := c.now().Clock
	maps.DeleteFunc(c.mu.forwarded, func(_ uint64, expires time.Duration) bool { return expires <= now })
	c.publishLocked()
}

// noteHeartbeatLocked records the status entry of another broker.
func (c *Controller) noteHeartbeatLocked(m *member.Other) {
	p := c.mu.peers[m.ID]
	if p == nil {
		p = expectedPeer(layout.Broker{
			ID:        m.ID,
			Rack:      m.Rack,
			Address:   m.Address,
			Listeners: m.Listeners,
			Offline:   true,
		})
		p.Leaves = m.State == member.Left
		c.mu.peers[m.ID] = p
	}
	// A broker may have stopped while there was no controller to tell. A probe cannot show that if its address is gone,
	// as that of a pod is.
	stopped := m.State == member.Left && len(m.Volumes) == 0 && m.Address == p.Address
	if (m.Offline || stopped) && p.Sequence == 0 {
		p.dead = true
	}
	p.storeless = m.Offline && m.Process == p.Process
	if p.Profile == nil && m.Process == p.Process {
		p.derived = c.options.ProfileOf(&m.Entry)
	}
}

// announce tells a broker where the controller is, and so finds out whether it is reachable. If the broker is missing,
// it may find that its process has exited. A broker that restarts without its local directory has a new id, but may
// have the old address. before is a copy of the broker's record.
func (c *Controller) announce(p, before *peer, missing bool) {
	responder, err := announceCall.Do(c.ctx, c.options.Transport, before.Address, &c.options.Location)
	exited := err == nil && *responder != before.ID
	if exited {
		err = fmt.Errorf("broker %d responds there", *responder)
	} else if err != nil && missing {
		exited = errors.Is(c.options.Probe(c.ctx, before.Address), syscall.ECONNREFUSED)
	}
	c.mu.Lock()
	// The lock was not held during the call. A report or a restart in that time outdates the result.
	if exited && missing && p.heard.Equal(before.heard) {
		p.dead = true
	}
	sameProcess := p.Address == before.Address && (p.Process == before.Process || before.Sequence == 0)
	if before.ID != c.options.ID && sameProcess {
		p.noteCall(before.called, err)
	}
	c.publishLocked()
	c.mu.Unlock()
	if err == nil && missing && before.ID != c.options.ID {
		c.checkOwnPort(before)
	}
	// While p.calling is set, supervise starts no further announcement.
	timing.Sleep(c.ctx, pollMax)
	c.mu.Lock()
	defer c.mu.Unlock()
	p.calling = false
}

// checkOwnPort asks a broker that responds but does not report whether it can call the controller. A controller that no
// broker can call is unreachable like any other broker.
func (c *Controller) checkOwnPort(witness *peer) {
	started := time.Now()
	problem, err := callBackCall.Do(c.ctx, c.options.Transport, witness.Address, &c.options.Location)
	if err != nil { // for example from an earlier version
		return
	}
	if *problem != "" {
		err = fmt.Errorf("broker %d reports: %s", witness.ID, *problem)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if own := c.mu.peers[c.options.ID]; own != nil {
		own.noteCall(started, err)
	}
}

// noteCall records the result of an announcement that started at the given time.
func (p *peer) noteCall(started time.Time, err error) {
	switch {
	case err == nil:
		p.reached = true
		p.failing = time.Time{}
		p.unreachable = nil
	case p.isDown(): // a broker that returns starts with a clean record
		p.reached = false
		p.failing = time.Time{}
		p.unreachable = nil
	case p.failing.IsZero():
		p.failing = started
	case time.Since(p.failing) >= unreachableAfter:
		p.unreachable = cmp.Or(p.unreachable, err)
	}
}

package control

import (
	"errors"
	"maps"
	"reflect"
	"slices"
	"syscall"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/storage/layout"
)

const (
	// superviseInterval is how often the controller looks for brokers that have stopped following it.
	superviseInterval = 200 * time.Millisecond
	// silenceMax is how long a broker may go without a report before it counts as down.
	silenceMax = 9 * time.Second
)

// peer is the controller's record of a broker, which may be the controller itself. It is guarded by Controller.mu.
type peer struct {
	report                         // the latest; Sequence is 0 if the broker has not reported to this controller
	heard     time.Time            // when that report arrived, or when the controller learned of the broker
	responded time.Time            // when its last follow call returned
	polls     int                  // its follow calls in progress
	dead      bool                 // since the last report, it was found to have exited, or its heartbeats stopped
	storeless bool                 // it reports, but writes no heartbeats
	failed    map[uint32]time.Time // when it last reported a failure of each volume
	calling   bool                 // an announcement is in progress
}

// expectedPeer returns the record of a broker that has yet to report.
func expectedPeer(b layout.Broker) *peer {
	return &peer{report: report{Status: Status{Broker: b}}, heard: time.Now(), failed: map[uint32]time.Time{}}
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
	if p.Sequence == 0 || p.isDown() {
		c.mu.planner.adopt(&r.Status)
	}
	for _, number := range r.Failed {
		p.failed[number] = time.Now()
	}
	p.report, p.heard, p.dead = *r, time.Now(), false
	c.mu.reported.raise()
	if !unchanged {
		c.observeLocked(&r.Status)
		c.publishLocked()
	}
	return p
}

// publishLocked updates the assignments and the layout, and creates a new version if either has changed.
func (c *Controller) publishLocked() {
	next := &layout.Layout{Controller: c.o.ID, Slots: slices.Clone(c.mu.slots)}
	for _, id := range slices.Sorted(maps.Keys(c.mu.peers)) {
		if p := c.mu.peers[id]; !p.Leaves {
			b := p.Broker
			b.Offline = p.isOffline()
			next.Brokers = append(next.Brokers, b)
		}
	}
	if c.planLocked() || !reflect.DeepEqual(next, c.layout.Load()) {
		c.layout.Store(next)
		c.mu.version++
		c.mu.changed.raise()
	}
}

// supervise compares the brokers that report with those that write heartbeats, and calls those that are missing.
func (c *Controller) supervise() {
	c.mu.Lock()
	defer c.mu.Unlock()
	isMember := map[int32]bool{c.o.ID: true}
	for _, m := range c.o.Members() {
		isMember[m.ID] = true
		p := c.mu.peers[m.ID]
		if p == nil {
			p = expectedPeer(layout.Broker{ID: m.ID, Rack: m.Rack, Address: m.Address, Listeners: m.Listeners, Offline: true})
			c.mu.peers[m.ID] = p
		}
		p.dead = p.dead || m.Offline && p.Sequence == 0
		p.storeless = m.Offline && m.Process == p.Process
	}
	for id, p := range c.mu.peers {
		switch {
		case !isMember[id] && time.Since(p.heard) >= silenceMax: // by now, all its reports have expired
			delete(c.mu.peers, id)
		case p.polls == 0 && !p.calling && !p.Leaves && time.Since(p.responded) >= superviseInterval:
			p.calling = true
			address, heard := p.Address, p.heard
			c.calls.Go(func() { c.announce(p, id, address, heard) })
		}
	}
	now := c.now().Clock
	maps.DeleteFunc(c.mu.started, func(_ uint64, expires time.Duration) bool { return expires <= now })
	c.publishLocked()
}

// announce tells a broker where the controller is, or finds that its process has exited. A broker that restarts
// without its local directory has a new id, but may have the old address.
func (c *Controller) announce(p *peer, id int32, address string, heard time.Time) {
	responder, err := announceCall.Do(c.ctx, c.o.Transport, address, &c.o.Location)
	if err == nil && *responder != id || err != nil && errors.Is(c.o.Probe(c.ctx, address), syscall.ECONNREFUSED) {
		c.mu.Lock()
		p.dead = p.dead || p.heard.Equal(heard)
		c.publishLocked()
		c.mu.Unlock()
	}
	timing.Sleep(c.ctx, pollMax)
	c.mu.Lock()
	defer c.mu.Unlock()
	p.calling = false
}

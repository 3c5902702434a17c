package member

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"syscall"
	"time"
)

const (
	// probeInterval is how often a standby probes the owner's port. stopInterval is how often it rereads the status
	// entry of an owner that is not serving, for example one that is shutting down.
	probeInterval = 200 * time.Millisecond
	stopInterval  = 300 * time.Millisecond
	// unnamedMax is how long a standby waits for a new owner to announce itself in its status entry. It allows for one
	// retry, and for stores that accept only one write per second to an object. aloneMax is the shorter wait that
	// applies if no other broker is known.
	unnamedMax = 3 * time.Second
	aloneMax   = time.Second
	// turnTime is how long a standby waits for each fitter broker to take over, for at most turnsMax of them. It covers
	// the differences between the times at which standbys notice that the owner is gone.
	turnTime = 5 * time.Second
	turnsMax = 2
)

// vigil is a standby's knowledge of the owner of the volume.
type vigil struct {
	owner    Entry
	seen     time.Time // the start of the owner's silence
	listened bool      // its port has accepted a connection
	exited   bool      // its port has refused one since then
	due      time.Time // since when there has been a reason to take over, or zero
	trial    *Trial    // nil unless the owner is stuck
	// stuckUntil is the first heartbeat that the owner surely writes after a probe of the trial has succeeded, or 0.
	stuckUntil uint64
}

// awaitTakeover blocks until this broker should take over, and returns the status entry of the owner to replace.
func (m *member) awaitTakeover(ctx context.Context) (Entry, error) {
	ctx, endTrial := context.WithCancel(ctx)
	defer endTrial()
	v := vigil{seen: time.Now()}
	for {
		silent, err := m.readOwner(ctx, &v)
		if err != nil {
			return v.owner, err
		}
		reason, dead := m.takeoverReason(ctx, &v, silent)
		v.setDue(reason != "")
		if reason != "" && m.confirmTakeover(ctx, &v) {
			m.reason = reason
			if dead {
				m.markOffline(v.owner)
			}
			return v.owner, nil
		}
		if err := m.checkUpgraded(ctx, v.owner, silent); err != nil {
			return v.owner, err
		}
		// Startup is complete once this broker knows why it stands by.
		if reason != "" || v.owner.Process != 0 {
			m.started()
		}
		if reason != "" && m.options.Host.Blocked() {
			m.awaitUnblocked(ctx)
		} else {
			m.watch(ctx, &v)
		}
		select {
		case err := <-m.failed:
			return v.owner, err
		default:
		}
	}
}

// readOwner reads the owner's status entry, and returns the time since its last heartbeat. That excludes the time in
// which the store would have delayed or rejected a heartbeat.
func (m *member) readOwner(ctx context.Context, v *vigil) (silent time.Duration, err error) {
	asked := time.Now()
	e, err := m.owner(ctx, v.owner)
	now := time.Now()
	switch {
	case err != nil || ctx.Err() != nil:
		return 0, cmp.Or(ctx.Err(), err)
	case e.changedSince(&v.owner):
		if e.Process != v.owner.Process || e.Epoch != v.owner.Epoch { // The findings were about another owner.
			v.trial.Stop()
			*v = vigil{owner: v.owner}
		}
		if e.Process != v.owner.Process {
			m.logOwner(e)
		}
		v.owner = e
		v.seen = now
	default:
		v.seen = v.seen.Add(now.Sub(asked)) // The time of the read is no silence, because the store may be slow.
		if m.options.Host.OwnerResponds() {
			m.writing.match(&v.owner)
		}
	}
	trial := m.trials.Update(ctx, v.trial, v.owner.Fitness.stuck())
	if trial != v.trial || !trial.isPassing() {
		v.trial = trial
		v.stuckUntil = 0
	}
	m.view.setOwner(v.owner)
	// Silence counts only while this broker's own heartbeats work.
	silent = min(now.Sub(v.seen), now.Sub(m.writing.since()))
	return max(silent, 0), nil
}

// setDue records whether there is a reason to take over.
func (v *vigil) setDue(due bool) {
	if !due {
		v.due = time.Time{}
	} else if v.due.IsZero() {
		v.due = time.Now()
	}
}

// confirmTakeover checks whether this broker may start a takeover that is due.
func (m *member) confirmTakeover(ctx context.Context, v *vigil) bool {
	if !m.hasWaitedForFitter(ctx, v) || m.options.Host.Blocked() {
		return false
	}
	// The marker is read again, because the view may be a heartbeatInterval old.
	drained := m.refreshDrained(ctx)
	return !drained
}

// hasWaitedForFitter reports whether the fitter brokers have had their turns since the takeover became due.
func (m *member) hasWaitedForFitter(ctx context.Context, v *vigil) bool {
	fitter, _ := m.options.Host.Rank()
	fitter += m.options.Host.RackTurns(ctx)
	return time.Since(v.due) >= time.Duration(min(fitter, turnsMax))*turnTime
}

func (m *member) logOwner(e Entry) {
	if e.Process != 0 && e.claimsVolume() && e.Process != m.dir.last.Process && e.Process != m.process {
		m.options.Logger.Info("another broker is serving, so this one stands by", "broker", e.ID, "address", e.Address)
	}
}

// owner returns the status entry of the broker that owns the volume (the cluster's data directory in the object store).
// If that broker is unknown, the result contains only the highest epoch seen so far.
func (m *member) owner(ctx context.Context, last Entry) (Entry, error) {
	// While the last known owner still appears to own the volume, read only its status entry instead of all of them.
	if last.Process != 0 && last.claimsVolume() && last.Epoch >= m.knownEpoch {
		e, err := read(ctx, m.options.Store, entryName(last.ID))
		if err != nil || e.Epoch == last.Epoch {
			return e, err
		}
	}
	all, err := Entries(ctx, m.options.Store)
	best := Entry{Epoch: m.knownEpoch}
	m.alone = !slices.ContainsFunc(all, func(e Entry) bool { return e.ID != m.id && e.State != Left })
	for _, e := range all {
		stale, ok := m.stale[e.ID]
		wasStale := ok && stale.Process == e.Process && stale.Epoch == e.Epoch
		if wasStale && (e.Beat == stale.Beat || !e.claimsVolume()) {
			continue
		}
		if e.Epoch > 0 && e.Epoch >= best.Epoch {
			best = e
		}
	}
	return best, err
}

// takeoverReason returns why the owner should be replaced, or "" if it should not, and whether it seems to be dead.
// silent is the time since its last heartbeat.
func (m *member) takeoverReason(ctx context.Context, v *vigil, silent time.Duration) (reason string, dead bool) {
	e := v.owner
	switch {
	case e.Epoch == 0:
		reason = "no broker has served yet"
	case e.Epoch == m.vacantEpoch:
		reason = "a command has left the volume without an owner"
	case e.State == Left, e.State == StandsBy, e.Process == m.process:
		reason = "the previous owner has stopped serving"
	case e.Process != 0 && (e.Process == m.dir.last.Process || !e.changedSince(&m.predecessor)):
		reason = "this broker was serving before it restarted"
	case v.exited:
		return "the serving broker's process has exited", true
	case e.Process == 0 && (silent >= unnamedMax || (m.alone && silent >= aloneMax)):
		reason = "no broker reports that it is serving"
	case silent >= silenceMax:
		reason = "no heartbeat from the serving broker for " + silenceMax.String()
	}
	if reason != "" {
		return reason, silent >= silenceMax
	}
	// The remaining reasons need requests, so they come last.
	m.updateStuckUntil(ctx, v)
	if v.hasOutlasted() {
		return "the serving broker cannot commit", false
	}
	if !v.listened && e.State == Serves && silent > 2*heartbeatInterval && m.refuses(ctx, e.Address) {
		// The owner died before this broker could probe it, as when the whole cluster was killed.
		return "the serving broker refuses connections and sends no heartbeats", true
	}
	return "", false
}

// updateStuckUntil sets v.stuckUntil once a probe of the trial has succeeded.
func (m *member) updateStuckUntil(ctx context.Context, v *vigil) {
	if v.stuckUntil != 0 || !v.trial.isPassing() {
		return
	}
	// Read the entry again, because the probe may have waited for the end of an outage.
	now, err := read(ctx, m.options.Store, entryName(v.owner.ID))
	if err == nil && now.Process == v.owner.Process {
		v.stuckUntil = now.Beat + 2 // The next heartbeat may already be on its way.
	}
}

// hasOutlasted reports whether the owner is still stuck although this broker has passed its trial.
func (v *vigil) hasOutlasted() bool {
	return v.stuckUntil != 0 && v.owner.Beat >= v.stuckUntil && v.trial.Passed()
}

func (m *member) refuses(ctx context.Context, address string) bool {
	return errors.Is(m.options.Host.Listens(ctx, address), syscall.ECONNREFUSED)
}

// watch probes the owner's port until it is time to reread the owner's status entry. That the owner's process has
// exited shows as a port that used to accept connections and now refuses them.
func (m *member) watch(ctx context.Context, v *vigil) {
	state := v.owner.State
	until := time.After(heartbeatInterval)
	// Poll more often while clients are waiting.
	takeoverIsNear := !v.due.IsZero() || v.stuckUntil != 0
	if state != Serves || (takeoverIsNear && !m.view.Drained()) {
		until = time.After(stopInterval)
	}
	for {
		if (state == Serves || state == TakesOver || state == Stops) && v.owner.Address != "" {
			switch err := m.options.Host.Listens(ctx, v.owner.Address); {
			case err == nil:
				v.listened = true
				v.exited = false
			case v.listened && errors.Is(err, syscall.ECONNREFUSED):
				v.listened = false
				v.exited = true
				return
			}
		}
		select {
		case <-until:
			return
		case <-ctx.Done():
			return
		case <-time.After(probeInterval):
			if m.options.Host.OwnerLeaves() || (v.stuckUntil == 0 && v.trial.isPassing()) {
				return
			}
		}
	}
}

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
	probeInterval, stopInterval = 200 * time.Millisecond, 300 * time.Millisecond
	// unnamedMax is how long a standby waits for a new owner to announce itself in its status entry. It allows for one
	// retry, and for stores that accept only one write per second to an object. aloneMax is the shorter wait that
	// applies if no other broker is known.
	unnamedMax, aloneMax = 3 * time.Second, time.Second
)

// awaitTakeover blocks until this broker should take over, and returns the status entry of the owner to replace.
func (m *member) awaitTakeover(ctx context.Context) (Entry, error) {
	var last Entry
	seen, listened := time.Now(), false
	for {
		asked := time.Now()
		e, err := m.owner(ctx, last)
		now := time.Now()
		switch {
		case err != nil || ctx.Err() != nil:
			return last, cmp.Or(ctx.Err(), err)
		case e.changedSince(&last):
			if e.Process != last.Process {
				m.logOwner(e)
				listened = false
			}
			last, seen = e, now
		default:
			// Extend the heartbeat timeout by the duration of the read, because a slow store also delays heartbeats.
			seen = seen.Add(now.Sub(asked))
		}
		m.view.setOwner(last)
		reason := m.takeoverReason(last, now.Sub(seen))
		if reason != "" && !m.isDrained(ctx) {
			m.reason = reason
			if now.Sub(seen) >= silenceMax {
				m.markOffline(last)
			}
			return last, nil
		}
		if err := m.checkUpgraded(ctx, last, now.Sub(seen)); err != nil {
			return last, err
		}
		if reason != "" || last.Process != 0 {
			m.started()
		}
		if !listened && now.Sub(seen) > 2*heartbeatInterval && errors.Is(m.o.Listens(ctx, last.Address), syscall.ECONNREFUSED) && last.State == Serves && !m.isDrained(ctx) {
			// The owner died before this broker could probe it, as when the whole cluster was killed.
			m.reason = "the serving broker refuses connections and sends no heartbeats"
			return last, nil
		}
		if m.watch(ctx, last, &listened) {
			if now, err := read(ctx, m.o.Store, entryName(last.ID)); err == nil && now.Process == last.Process && now.State != StandsBy && now.State != Left && !m.isDrained(ctx) {
				m.reason = "the serving broker's process has exited"
				m.markOffline(now)
				return last, nil
			}
		}
		select {
		case err := <-m.failed:
			return last, err
		default:
		}
	}
}

func (m *member) logOwner(e Entry) {
	if e.Process != 0 && e.State != Left && e.State != StandsBy && e.Process != m.dir.last.Process && e.Process != m.process {
		m.o.Logger.Info("another broker is serving, so this one stands by", "broker", e.ID, "address", e.Address)
	}
}

// owner returns the status entry of the broker that owns the volume (the cluster's data directory in the object store).
// If that broker is unknown, the result contains only the highest epoch seen so far.
func (m *member) owner(ctx context.Context, last Entry) (Entry, error) {
	// While the last known owner still appears to own the volume, read only its status entry instead of all of them.
	if last.Process != 0 && last.State != StandsBy && last.State != Left && last.Epoch >= m.known {
		e, err := read(ctx, m.o.Store, entryName(last.ID))
		if err != nil || e.Epoch == last.Epoch {
			return e, err
		}
	}
	all, err := Entries(ctx, m.o.Store)
	best := Entry{Epoch: m.known}
	m.alone = !slices.ContainsFunc(all, func(e Entry) bool { return e.ID != m.id && e.State != Left })
	for _, e := range all {
		if stale, ok := m.stale[e.ID]; ok && stale.Process == e.Process && stale.Epoch == e.Epoch && (e.Beat == stale.Beat || e.State == StandsBy || e.State == Left) {
			continue
		}
		if e.Epoch > 0 && e.Epoch >= best.Epoch {
			best = e
		}
	}
	return best, err
}

// takeoverReason returns why the owner e should be replaced, or "" if it should not. silent is the time since its last
// heartbeat.
func (m *member) takeoverReason(e Entry, silent time.Duration) string {
	switch {
	case e.Epoch == 0:
		return "no broker has served yet"
	case e.Epoch == m.vacant:
		return "the store was upgraded"
	case e.State == Left, e.State == StandsBy, e.Process == m.process:
		return "the previous owner has stopped serving"
	case e.Process != 0 && (e.Process == m.dir.last.Process || !e.changedSince(&m.predecessor)):
		return "this broker was serving before it restarted"
	case e.Process == 0 && (silent >= unnamedMax || m.alone && silent >= aloneMax):
		return "no broker reports that it is serving"
	case silent >= silenceMax:
		return "no heartbeat from the serving broker for " + silenceMax.String()
	}
	return ""
}

// watch probes the owner's port until it is time to reread the owner's status entry. It reports whether the owner's
// process has exited, which shows as a port that used to accept connections and now refuses them.
func (m *member) watch(ctx context.Context, owner Entry, listened *bool) (gone bool) {
	until := time.After(heartbeatInterval)
	if owner.State != Serves { // clients are waiting, so poll more often
		until = time.After(stopInterval)
	}
	for {
		if (owner.State == Serves || owner.State == TakesOver || owner.State == Stops) && owner.Address != "" {
			switch err := m.o.Listens(ctx, owner.Address); {
			case err == nil:
				*listened = true
			case *listened && errors.Is(err, syscall.ECONNREFUSED):
				*listened = false
				return true
			}
		}
		select {
		case <-until:
			return false
		case <-ctx.Done():
			return false
		case <-time.After(probeInterval):
			if m.o.OwnerLeaves != nil && m.o.OwnerLeaves() {
				return false
			}
		}
	}
}

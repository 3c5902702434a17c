package member

import (
	"context"
	"sync/atomic"
	"time"
)

// forgottenAfter is how long a broker may go without a heartbeat before its status entry is deleted.
const forgottenAfter = time.Hour

// Other describes another broker of the cluster.
type Other struct {
	Entry
	Offline bool
}

// View is this broker's current knowledge of the other brokers. It is safe for concurrent use.
type View struct {
	owner  atomic.Pointer[Entry]
	others atomic.Pointer[[]Other]
}

// Owner returns the entry of the serving broker, or a zero Entry if it is unknown. It is updated only while this broker
// is a standby.
func (v *View) Owner() Entry {
	if e := v.owner.Load(); e != nil && e.State == Serves {
		return *e
	}
	return Entry{}
}

func (v *View) setOwner(e Entry) { v.owner.Store(&e) }

// Others returns all other brokers. The list is updated only while this broker owns the volume.
func (v *View) Others() []Other {
	if all := v.others.Load(); all != nil {
		return *all
	}
	return nil
}

// lastSeen is a broker's latest entry and the time at which it was first seen.
type lastSeen struct {
	entry Entry
	at    time.Time
}

// markOffline treats a broker as offline until its next heartbeat.
func (m *member) markOffline(e Entry) {
	m.seen.Lock()
	defer m.seen.Unlock()
	m.seen.byID[e.ID] = lastSeen{e, time.Now().Add(-silenceMax)}
}

// refreshView reads the entries of all brokers, updates the view, and deletes expired entries.
func (m *member) refreshView(ctx context.Context) {
	asked := time.Now()
	all, err := Entries(ctx, m.o.Store)
	if err != nil {
		return // keep the current view
	}
	if forgotten := m.updateView(all, time.Since(asked)); len(forgotten) > 0 {
		_ = m.o.Store.Delete(ctx, forgotten) // on failure, the next refresh retries
	}
}

// updateView updates the view from the status entries of all brokers, and returns the names of those to delete. The
// time spent reading them does not count towards the heartbeat timeout, because no broker can write heartbeats while
// the store is unresponsive.
func (m *member) updateView(all []Entry, took time.Duration) (forgotten []string) {
	m.seen.Lock()
	defer m.seen.Unlock()
	now, others := time.Now(), []Other(nil)
	for _, e := range all {
		last, known := m.seen.byID[e.ID]
		if !known || e.changedSince(&last.entry) {
			last = lastSeen{e, now}
			// Treat a former owner as offline from the start. If it were alive, it would have changed its state to
			// StandsBy.
			if !known && e.State != StandsBy {
				last.at = now.Add(-silenceMax)
			}
		} else if now.Sub(last.at)-took < silenceMax {
			last.at = last.at.Add(took)
		}
		m.seen.byID[e.ID] = last
		silent := now.Sub(last.at)
		switch {
		case e.ID == m.id || e.State == Left:
		case silent >= forgottenAfter:
			forgotten = append(forgotten, entryName(e.ID))
		default:
			others = append(others, Other{e, silent >= silenceMax})
		}
	}
	m.view.others.Store(&others)
	return forgotten
}

package member

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"ottla/internal/cluster/objects"
)

const (
	// forgottenAfter is how long a broker may go without a heartbeat before its status entry is deleted.
	forgottenAfter = time.Hour
	// rosterInterval is how often a standby reads all status entries. The owner does so after each heartbeatInterval.
	rosterInterval = 30 * time.Second
	// rosterAgeMax is how long a reading of the status entries remains current.
	rosterAgeMax = time.Minute
)

// lastSeen is a broker's latest entry.
type lastSeen struct {
	entry   Entry
	at      time.Time // the start of the broker's silence
	offline bool
	beating bool      // this broker has seen the entry change
	listed  time.Time // when the store last had the entry
	// unchanged is set if the last reading has found no new heartbeat.
	unchanged bool
}

// markOffline treats a broker as offline until its next heartbeat.
func (m *member) markOffline(e Entry) {
	m.seen.Lock()
	defer m.seen.Unlock()
	if e.Process != 0 {
		m.seen.byID[e.ID] = lastSeen{entry: e, at: time.Now(), offline: true, listed: time.Now()}
	}
}

// refreshRoster reads the status entries if the roster is about to become outdated, or while another broker with
// one of this broker's addresses may still run.
func (m *member) refreshRoster(ctx context.Context) {
	_, current := m.view.Roster()
	if !current || time.Since(m.view.roster.Load().read) >= rosterInterval || m.view.former.isUndecided() {
		m.refreshView(ctx, false)
	}
}

// refreshView reads the entries of all brokers, and updates the view. The owner of the volume also maintains the
// entries of stopped brokers. If one of its requests fails, the next refresh repeats it.
func (m *member) refreshView(ctx context.Context, owner bool) {
	r := &roster{read: time.Now(), changes: m.view.changes.Load()}
	all, err := readEntries(ctx, m.options.Store)
	if err != nil {
		return // keep the current view
	}
	var forgotten []string
	others := m.updateSeen(all, r.read)
	m.view.former.update(others)
	for _, s := range others {
		stopped := s.offline || s.entry.State == Left
		vanished := s.listed.Before(r.read)
		drained := stopped && m.isKnownDrained(ctx, s.entry.ID)
		switch expired := time.Since(s.at) >= forgottenAfter; {
		case !expired && !drained:
			r.others = append(r.others, Other{s.entry, s.offline})
			if owner && !stopped && s.unchanged {
				m.writing.match(&s.entry)
			}
			if owner && vanished && s.entry.Format != 0 && s.entry.Fitness == nil {
				m.restoreEntry(ctx, s.entry)
			}
		case !vanished && s.entry.Format != 0 && (expired || s.entry.State == Left):
			forgotten = append(forgotten, entryName(s.entry.ID))
		}
	}
	m.view.roster.Store(r)
	if owner {
		m.view.owned.Store(r)
		if len(forgotten) > 0 {
			_ = m.options.Store.Delete(ctx, forgotten)
		}
	}
}

// restoreEntry records that a broker has left. Earlier versions delete their entry when they stop, but their settings
// must count as long as those of any stopped broker.
func (m *member) restoreEntry(ctx context.Context, e Entry) {
	e.State = Left
	e.Volumes = nil
	if text, err := json.Marshal(e); err == nil {
		_ = objects.Retrying(m.options.Store).Create(ctx, entryName(e.ID), text) // fails if the broker has returned
	}
}

// updateSeen records the status entries of a reading that started at the given time, and returns the other brokers by
// id. A broker whose entry has vanished remains for rosterAgeMax, so that the owner can restore it.
//
// No broker can write heartbeats while the store fails. Therefore silence does not include the time of the reading, and
// starts anew when this broker's own heartbeats work again.
func (m *member) updateSeen(all []Entry, asked time.Time) (others []lastSeen) {
	now := time.Now()
	writing := m.writing.since()
	m.seen.Lock()
	defer m.seen.Unlock()
	for _, e := range all {
		last, known := m.seen.byID[e.ID]
		switch {
		case !known || e.changedSince(&last.entry):
			last = lastSeen{entry: e, at: now, beating: known}
		case !last.offline:
			last.unchanged = true
			last.at = last.at.Add(now.Sub(asked))
			if writing.After(last.at) {
				last.at = writing
			}
			last.offline = now.Sub(last.at) >= silenceMax
		}
		// A former owner is offline until its next heartbeat. If it were alive, it would be a standby.
		if !last.offline {
			last.offline = !last.beating && e.claimsVolume() && e.Epoch < m.epoch()
		}
		last.listed = now
		m.seen.byID[e.ID] = last
	}
	maps.DeleteFunc(m.seen.byID, func(id int32, s lastSeen) bool {
		return id == m.id || asked.Sub(s.listed) >= rosterAgeMax
	})
	for _, id := range slices.Sorted(maps.Keys(m.seen.byID)) {
		others = append(others, m.seen.byID[id])
	}
	return others
}

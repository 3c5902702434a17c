package broker

import (
	"context"
	"math"
	"slices"
	"sync"

	"ottla/internal/base/iolock"
	"ottla/internal/base/metrics"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/partition"
)

// A share session holds the partitions that one member reads from this broker. Its epoch orders the member's requests.
// It ends with the final epoch, or with the connection that opened it, and the member's records are then released. As
// in Kafka, replacing a session or forgetting a partition releases nothing, because the member may still acknowledge.

const (
	shareEpochOpen  = 0
	shareEpochClose = -1
	// shareSessionPartitionsMax limits the partitions of all share sessions together.
	shareSessionPartitionsMax = 500_000
)

// shareMember identifies a share session.
type shareMember struct{ group, member string }

// shareKey identifies a partition.
type shareKey struct {
	topic [16]byte
	index int32
}

// shareEntry is a partition of a share session.
type shareEntry struct {
	shareKey
	existed  bool // the session has seen the topic
	reported bool // the last response that listed the partition had no error
}

type shareSession struct {
	shareMember
	connection *wire.Session
	// acquiring is held while a fetch checks that it is current and acquires records, and while the records of the
	// closed session are released. So that release misses no record.
	acquiring iolock.Mutex

	// The following fields are guarded by shareSessions.mu, and constant once the session is removed.
	epoch   int32             // of the next request
	entries []shareEntry      // in the order in which they get records
	latest  *partition.Waiter // identifies the latest request; nil once the session is removed
}

// setLatestLocked also ends the long poll of the previous request, so a session has at most one.
func (s *shareSession) setLatestLocked(w *partition.Waiter) {
	if s.latest != nil {
		s.latest.Notify()
	}
	s.latest = w
}

// shareSessions is the table of a broker's share sessions.
type shareSessions struct {
	sessionsMax, partitionsMax int
	metrics                    *metrics.Metrics

	mu           sync.Mutex
	byMember     map[shareMember]*shareSession
	byConnection map[*wire.Session][]*shareSession
	partitions   int
}

func newShareSessions(sessionsMax int, m *metrics.Metrics) *shareSessions {
	return &shareSessions{
		sessionsMax:   sessionsMax,
		partitionsMax: shareSessionPartitionsMax,
		metrics:       m,
		byMember:      map[shareMember]*shareSession{},
		byConnection:  map[*wire.Session][]*shareSession{},
	}
}

// begin checks the epoch of a request, and opens, advances or removes its session. It sets f.session, or returns an
// error code.
func (t *shareSessions) begin(f *shareRequest) int16 {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.byMember[f.shareMember]
	switch {
	case f.epoch == shareEpochOpen:
		if s != nil {
			t.removeLocked(s)
		}
		if len(t.byMember) >= t.sessionsMax {
			return codeShareSessionLimitReached
		}
		s = &shareSession{shareMember: f.shareMember, connection: f.request.Session}
		t.byMember[s.shareMember] = s
		t.byConnection[s.connection] = append(t.byConnection[s.connection], s)
		t.metrics.Share.Sessions.Inc()
	case s == nil:
		return codeShareSessionNotFound
	case f.epoch == shareEpochClose:
		t.removeLocked(s)
		f.session = s
		return codeNone
	case f.epoch != s.epoch:
		return codeInvalidShareSessionEpoch
	}
	if f.fetch != nil {
		if fits := t.updateLocked(s, f); !fits {
			t.removeLocked(s) // The client opens a new session after this error.
			return codeShareSessionLimitReached
		}
	}
	s.epoch = s.epoch%math.MaxInt32 + 1 // It wraps to 1, because 0 opens a session.
	s.setLatestLocked(f.waiter)
	f.session = s
	return codeNone
}

// updateLocked adds and forgets the partitions that a ShareFetch request specifies, and sets f.wanted. It returns false
// if the table has no space for them.
func (t *shareSessions) updateLocked(s *shareSession, f *shareRequest) bool {
	want := func(p *sharePart) {
		if !p.wanted {
			p.wanted = true
			f.wanted = append(f.wanted, p)
		}
	}
	// The session's partitions come before the new ones, because their order determines whose turn it is.
	for _, e := range s.entries {
		p := f.part(e.shareKey)
		p.shareEntry = e
		want(p)
	}
	for _, p := range f.parts {
		want(p)
	}
	for _, topic := range f.fetch.ForgottenTopicsData {
		for _, index := range topic.Partitions {
			if p := f.byKey[shareKey{topic.TopicID, index}]; p != nil && f.epoch != shareEpochOpen {
				p.wanted = false
			}
		}
	}
	f.wanted = slices.DeleteFunc(f.wanted, func(p *sharePart) bool { return !p.wanted })
	if added := len(f.wanted) - len(s.entries); added != 0 {
		if t.partitions+added > t.partitionsMax {
			return false
		}
		t.partitions += added
		s.entries = make([]shareEntry, len(f.wanted))
	}
	s.storeLocked(f.wanted)
	return true
}

// storeLocked replaces the entries. Partitions that have delivered records move to the end, so that all take turns.
func (s *shareSession) storeLocked(parts []*sharePart) {
	s.entries = s.entries[:0]
	for _, delivered := range []bool{false, true} {
		for _, p := range parts {
			if hasRecords := len(p.acquired) > 0; hasRecords == delivered {
				s.entries = append(s.entries, p.shareEntry)
			}
		}
	}
}

// end stores the outcome of a fetch in its session.
func (t *shareSessions) end(f *shareRequest) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if f.session.latest == f.waiter {
		f.session.storeLocked(f.wanted)
	}
}

// isCurrent reports whether f is the latest request of an open session. If not, code is the error of its response.
func (t *shareSessions) isCurrent(f *shareRequest) (current bool, code int16) {
	t.mu.Lock()
	defer t.mu.Unlock()
	latest := f.session.latest
	overtaken := latest != nil && latest != f.waiter // The session is open, and has a later request.
	if overtaken && f.epoch != shareEpochOpen {
		return false, codeInvalidShareSessionEpoch
	}
	return latest == f.waiter, codeNone
}

func (t *shareSessions) removeLocked(s *shareSession) {
	delete(t.byMember, s.shareMember)
	others := slices.DeleteFunc(t.byConnection[s.connection], func(o *shareSession) bool { return o == s })
	t.byConnection[s.connection] = others
	if len(others) == 0 {
		delete(t.byConnection, s.connection)
	}
	t.partitions -= len(s.entries)
	t.metrics.Share.Sessions.Dec()
	s.setLatestLocked(nil)
}

// removeAll removes and returns the sessions that a connection has opened.
func (t *shareSessions) removeAll(connection *wire.Session) []*shareSession {
	t.mu.Lock()
	defer t.mu.Unlock()
	sessions := t.byConnection[connection]
	delete(t.byConnection, connection)
	for _, s := range sessions {
		t.removeLocked(s)
	}
	return sessions
}

// closeShareSessions implements wire.Session.OnClose.
func (b *Broker) closeShareSessions(connection *wire.Session) {
	for _, s := range b.shareSessions.removeAll(connection) {
		b.releaseRecords(s)
	}
}

// releaseRecords releases the records of a removed session. It does not wait for the disk, and ignores errors: a lock
// exists only in the memory of an open home, and expires anyway.
func (b *Broker) releaseRecords(s *shareSession) {
	s.acquiring.Lock()
	defer s.acquiring.Unlock()
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // A partition that is still loading has no locks.
	v := newVisit(ctx, s.connection)
	view := b.view(s.connection)
	defer v.release()
	for _, e := range s.entries {
		t, _ := b.o.Catalog.TopicByID(e.topic)
		if !hasPartition(t, e.index) {
			continue
		}
		h := view.home(t.Number(e.index))
		if h == nil || !v.hold(h) {
			continue
		}
		if q, err := h.Queues.OpenBriefly(ctx, s.group, e.topic, e.index); err == nil {
			_, _ = q.Abandon(s.member)
			q.Close()
		}
	}
}

package node

import (
	"container/list"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/net/netutil"
)

// httpUnusedMin is how long a connection must be unused before it is closed for another. The request of a younger one
// is probably on its way. A longer time would let a backlog of silent connections delay a health check for longer.
const httpUnusedMin = 100 * time.Millisecond

// httpSlots bounds the connections of an HTTP server. Close to the bound, responses end their connections, which no
// client takes for an error. At the bound, it closes the connection that has been unused the longest. It never
// interrupts a request: new clients wait in the listener's backlog, where they take no file.
type httpSlots struct {
	max       int
	unusedMin time.Duration
	// closesNew lets a connection count as unused before its first request has arrived, so that silent connections
	// cannot block a health check.
	closesNew bool

	mu     sync.Mutex
	open   map[net.Conn]*list.Element // the element in unused, or nil during a request
	unused list.List                  // of unusedConn, the oldest first
	timer  *time.Timer                // calls freeSlot when the oldest is old enough
}

type unusedConn struct {
	conn  net.Conn
	since time.Time
}

// apply returns the listener from which s must accept. It wraps the handler and the ConnState hook of s.
func (h *httpSlots) apply(s *http.Server, bound net.Listener) net.Listener {
	h.open = map[net.Conn]*list.Element{}
	handler := s.Handler
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if h.isCrowded() {
			w.Header().Set("Connection", "close")
		}
		handler.ServeHTTP(w, r)
	})
	next := s.ConnState
	s.ConnState = func(c net.Conn, state http.ConnState) {
		h.record(c, state)
		h.freeSlot()
		if next != nil {
			next(c, state)
		}
	}
	return netutil.LimitListener(bound, h.max)
}

func (h *httpSlots) isCrowded() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.open) > h.max*3/4
}

// record tracks a change of state.
func (h *httpSlots) record(c net.Conn, state http.ConnState) {
	h.mu.Lock()
	defer h.mu.Unlock()
	element, tracked := h.open[c]
	if !tracked && state != http.StateNew {
		return // an earlier victim
	}
	if element != nil {
		h.unused.Remove(element)
	}
	h.open[c] = nil
	switch {
	case state == http.StateClosed, state == http.StateHijacked:
		delete(h.open, c)
	case state == http.StateIdle, state == http.StateNew && h.closesNew:
		h.open[c] = h.unused.PushBack(unusedConn{conn: c, since: time.Now()})
	}
}

// freeSlot closes an unused connection if all slots are taken.
func (h *httpSlots) freeSlot() {
	victim := h.takeVictim()
	if victim == nil {
		return
	}
	if secure, is := victim.(*tls.Conn); is {
		victim = secure.NetConn() // a TLS alert could block
	}
	_ = victim.Close() // it has no response to lose
}

// takeVictim returns the connection to close, or nil. If the oldest is still too young, it schedules another attempt.
func (h *httpSlots) takeVictim() net.Conn {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.timer != nil {
		h.timer.Stop()
	}
	if len(h.open) < h.max || h.unused.Len() == 0 {
		return nil
	}
	oldest := h.unused.Front().Value.(unusedConn)
	if wait := h.unusedMin - time.Since(oldest.since); wait > 0 {
		h.timer = time.AfterFunc(wait, h.freeSlot)
		return nil
	}
	h.unused.Remove(h.unused.Front())
	delete(h.open, oldest.conn)
	return oldest.conn
}

package node

import (
	"container/list"
	"crypto/tls"
	"net"
	"net/http"
	"sync"

	"golang.org/x/net/netutil"
)

// httpSlots bounds the connections of an HTTP server. To keep a slot free for the next client, it closes the connection
// that has been unused the longest. It never interrupts a request: while all connections have one, new clients wait in
// the listener's backlog, where they take no file.
type httpSlots struct {
	max int
	// closesNew lets a connection count as unused before its first request has arrived. Silent connections then cannot
	// delay a health check, but a burst of more than max clients may lose some.
	closesNew bool

	mu     sync.Mutex
	open   map[net.Conn]*list.Element // the element in unused, or nil during a request
	unused list.List                  // of net.Conn, the oldest first
}

// apply returns the listener from which s must accept. It keeps the ConnState hook of s.
func (h *httpSlots) apply(s *http.Server, bound net.Listener) net.Listener {
	h.open = map[net.Conn]*list.Element{}
	next := s.ConnState
	s.ConnState = func(c net.Conn, state http.ConnState) {
		if victim := h.record(c, state); victim != nil {
			if secure, is := victim.(*tls.Conn); is {
				victim = secure.NetConn() // a TLS alert could block
			}
			_ = victim.Close() // it has no response to lose
		}
		if next != nil {
			next(c, state)
		}
	}
	return netutil.LimitListener(bound, h.max)
}

// record tracks a change of state, and returns a connection to close, or nil.
func (h *httpSlots) record(c net.Conn, state http.ConnState) (victim net.Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	element, tracked := h.open[c]
	if !tracked && state != http.StateNew {
		return nil // an earlier victim
	}
	if element != nil {
		h.unused.Remove(element)
	}
	h.open[c] = nil
	switch {
	case state == http.StateClosed, state == http.StateHijacked:
		delete(h.open, c)
	case state == http.StateIdle, state == http.StateNew && h.closesNew:
		h.open[c] = h.unused.PushBack(c)
	}
	oldest := h.unused.Front()
	if len(h.open) < h.max || oldest == nil || (state == http.StateNew && oldest == h.open[c]) {
		return nil
	}
	victim = h.unused.Remove(oldest).(net.Conn)
	delete(h.open, victim)
	return victim
}

package server

import (
	"time"

	"ottla/internal/base/metrics"
)

const (
	// watchdogInterval is how often the watchdog checks the connections while any of them is blocked.
	watchdogInterval = 250 * time.Millisecond
	// stuckAfter is how long a client may hold memory that other connections are waiting for without making progress.
	// Progress means sending framePieceBytes of a request or reading writePieceBytes of a response. If no connection is
	// waiting, only transferTimeout applies.
	stuckAfter = 5 * time.Second
)

// watchdog checks the connections periodically while any of them is blocked on memory or on a full queue. A blocked
// reader cannot notice that its client has disconnected, so the watchdog closes its connection. If memory is exhausted,
// it also closes connections whose clients hold memory but have stopped sending a request or reading a response.
func (s *Server) watchdog() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-s.waits:
		case <-s.drainCtx.Done():
			return
		}
		for s.apart.Load() > 0 || s.responses.Short() {
			s.checkConnections()
			timer.Reset(watchdogInterval)
			select {
			case <-timer.C:
			case <-s.drainCtx.Done():
				return
			}
		}
	}
}

// wakeWatchdog is called when a connection starts to wait for memory or for space in its queue.
func (s *Server) wakeWatchdog() {
	select {
	case s.waits <- struct{}{}:
	default: // a wakeup is already pending
	}
}

// checkConnections closes the connections that are blocked although their client has gone, and those whose stalled
// client holds memory that others need.
func (s *Server) checkConnections() {
	s.mu.Lock()
	open := make([]*conn, 0, len(s.mu.connections))
	for c := range s.mu.connections {
		open = append(open, c)
	}
	s.mu.Unlock()
	requestsWait := s.frames.hasWaiters()
	responsesWait := s.responses.Short() || s.decoded.Short()
	for _, c := range open {
		switch {
		case c.apart.Load() && c.input.peerClosed():
			c.end(metrics.CloseByClient)
		case requestsWait && c.stuck(c.reading.Load()):
			c.endStuck(metrics.CloseSlowRequest, "the client stalled while sending a request, and request memory is exhausted")
		case (responsesWait || (requestsWait && c.apart.Load())) && c.stuck(c.writing.Load()):
			// A client that does not read its responses can also tie up request memory, because its next request is
			// blocked until they are sent. In that case c.apart is set, which marks the connection's reader as blocked.
			c.endStuck(metrics.CloseSlowReader, "the client stalled while reading a response, and other connections need its memory")
		}
	}
}

// stuck reports whether a transfer has made no progress for longer than stuckAfter. Its argument is the time of the
// last progress, as returned by c.now, or zero if no transfer is running.
func (c *conn) stuck(since int64) bool { return since > 0 && c.now()-since > int64(stuckAfter) }

func (c *conn) endStuck(reason metrics.CloseReason, why string) {
	if c.end(reason) {
		c.server.stuckClients.warn(c.server.options.Logger, "connection closed: "+why,
			"reason", reason.String(), "from", c.session.RemoteAddr, "listener", c.session.Listener)
	}
}

// now returns the nanoseconds since the server started. The result is never zero.
func (c *conn) now() int64 { return int64(time.Since(c.server.started)) + 1 }

// markBlocked marks the reader as waiting for the server, not for its client, and wakes the watchdog. The returned
// function clears the mark.
func (c *conn) markBlocked() (end func()) {
	c.apart.Store(true)
	c.server.apart.Add(1)
	c.server.wakeWatchdog()
	return func() {
		c.server.apart.Add(-1)
		c.apart.Store(false)
	}
}

package server

import (
	"errors"
	"fmt"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/protocol/wire"
)

// Unauthenticated clients have tight limits, so that they cannot hold shared resources for long. Authentication needs
// only three to ten small requests.
const (
	// loginMax is the time that a client has to authenticate after it connects.
	loginMax = time.Minute
	// loginRequestsMax is the maximum number of requests before authentication completes.
	loginRequestsMax = 100
	// loginFrameTimeMax is the time that an unauthenticated client has to send a frame larger than the read buffer.
	// Other connections may be waiting for the frame's memory.
	loginFrameTimeMax = 5 * time.Second
	// loginFramesBytesMax limits the total memory that unauthenticated connections use for frames larger than the read
	// buffer.
	loginFramesBytesMax = 8 << 20
)

var (
	errBeforeLogin  = errors.New("server: the client has not authenticated")
	errLoginExpired = errors.New("server: the session has expired")
)

// beforeLogin is the state of a connection whose client has not authenticated yet. The reader goroutine owns it.
type beforeLogin struct {
	requests int
	timer    *time.Timer // closes the connection after loginMax, even if it is blocked
}

func (c *conn) awaitLogin() {
	c.login = &beforeLogin{timer: time.AfterFunc(loginMax, func() {
		if c.end(metrics.CloseLogin) {
			c.server.badConnections.warn(c.server.options.Logger, "connection closed",
				"reason", metrics.CloseLogin.String(), "from", c.session.RemoteAddr, "listener", c.session.Listener,
				"error", fmt.Errorf("%w within %s", errBeforeLogin, loginMax))
		}
	})}
}

// loginEnded lifts the limits that apply to unauthenticated clients.
func (c *conn) loginEnded() {
	if c.login != nil {
		c.login.timer.Stop()
		c.login = nil
	}
}

// checkLoginFrame returns an error if a frame is too large for an unauthenticated client.
func (c *conn) checkLoginFrame(size int) error {
	if limit := c.server.options.LoginFrameBytesMax; c.login != nil && size > int(limit) {
		return fmt.Errorf("%w, so a request may have at most %d bytes (sasl.server.max.receive.size), got %d", errBeforeLogin, limit, size)
	}
	return nil
}

// checkLogin returns an error if the session has expired, or if an unauthenticated client exceeds its limits.
func (c *conn) checkLogin(r *wire.Request, decoded int64) error {
	if c.login == nil {
		until := c.session.Expires
		expired := !until.IsZero() && r.Received.After(until)
		if !expired || r.ForLogin() {
			return nil
		}
		renewed := c.reauthenticate()
		if !renewed {
			return errLoginExpired
		}
		return nil
	}
	c.login.requests++
	if c.login.requests > loginRequestsMax {
		return fmt.Errorf("%w within %d requests", errBeforeLogin, loginRequestsMax)
	}
	if decoded >= decodedBytesLarge { // such a request would take memory from the budget that all connections share
		return fmt.Errorf("%w, so a decoded request must take less than %d bytes in memory, got %d",
			errBeforeLogin, decodedBytesLarge, decoded)
	}
	return nil
}

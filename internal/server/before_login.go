package server

import (
	"errors"
	"fmt"
	"time"

	"ottla/internal/metrics"
	"ottla/internal/wire"
)

// Clients that have yet to log in get little of anything, so that those who never do take nothing from the others for long. A login takes
// three to ten small requests.
const (
	// loginMax is the time from the beginning of a connection to the end of its login.
	loginMax = time.Minute
	// loginRequestsMax is how many requests there may be before the end of a login.
	loginRequestsMax = 100
	// loginFrameTimeMax is how long a frame above a read buffer may take to arrive: others wait for its memory.
	loginFrameTimeMax = 5 * time.Second
	// loginFramesBytesMax bounds the frames above a read buffer of all connections before their login.
	loginFramesBytesMax = 8 << 20
)

var (
	errBeforeLogin  = errors.New("server: the client has not logged in")
	errLoginExpired = errors.New("server: the login has expired")
)

// beforeLogin is what a connection has until its client has logged in. It is of the reader.
type beforeLogin struct {
	requests int
	timer    *time.Timer // ends the connection, whatever it waits for
}

func (c *conn) awaitLogin() {
	c.login = &beforeLogin{timer: time.AfterFunc(loginMax, func() {
		if c.end(metrics.CloseLogin) {
			c.server.badConnections.warn(c.server.options.Logger, "connection closed", "reason", metrics.CloseLogin.String(),
				"from", c.session.RemoteAddr, "listener", c.session.Listener, "error", fmt.Errorf("%w within %s", errBeforeLogin, loginMax))
		}
	})}
}

// loginEnded lifts the limits.
func (c *conn) loginEnded() {
	if c.login != nil {
		c.login.timer.Stop()
		c.login = nil
	}
}

// checkLoginFrame limits the size of a frame before a login.
func (c *conn) checkLoginFrame(size int) error {
	if most := c.server.options.LoginFrameBytesMax; c.login != nil && size > int(most) {
		return fmt.Errorf("%w: until then a request holds at most %d bytes (sasl.server.max.receive.size), got %d", errBeforeLogin, most, size)
	}
	return nil
}

// checkLogin says whether a request may be handled as far as its connection's login is concerned.
func (c *conn) checkLogin(r *wire.Request, decoded int64) error {
	if c.login == nil {
		if until := c.session.Expires; !until.IsZero() && r.Received.After(until) && !r.ForLogin() && !c.logInAgain() {
			return errLoginExpired
		}
		return nil
	}
	if c.login.requests++; c.login.requests > loginRequestsMax {
		return fmt.Errorf("%w with %d requests", errBeforeLogin, loginRequestsMax)
	}
	if decoded >= decodedBytesLarge { // so it takes nothing of what all share
		return fmt.Errorf("%w: until then a request holds less than %d bytes in memory, this one %d", errBeforeLogin, decodedBytesLarge, decoded)
	}
	return nil
}

package postgres

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	connectionsMax = 8
	// growPause is the time for which the open connections must suffice after the server has refused another.
	growPause = 2 * time.Second
	// idleMax is how long an unused connection stays open. Other brokers may need its slot.
	idleMax = 30 * time.Second
	// closeMax limits the wait for the server when a connection is closed.
	closeMax = time.Second
)

// pool holds connections, which all lead to one server unless they are retired. A request takes the first that becomes
// free, so it does not wait for a new one while another is returned.
type pool struct {
	ctx   context.Context // done when the pool is closed
	dial  func(context.Context, route) (*conn, error)
	tasks sync.WaitGroup

	mu      sync.Mutex
	all     []*conn
	idle    []*conn // the most recently used is last
	waiters []chan grant
	route   route
	dialing bool
	refused time.Time // when the server last refused an additional connection
}

// grant is what a waiting request receives.
type grant struct {
	conn *conn
	err  error
}

// get returns a connection, which the caller must pass to put. Requests are served in order.
func (p *pool) get(ctx context.Context) (*conn, error) {
	p.mu.Lock()
	if last := len(p.idle) - 1; last >= 0 {
		defer p.mu.Unlock()
		c := p.idle[last]
		p.idle = p.idle[:last]
		return c, nil
	}
	if p.ctx.Err() != nil {
		p.mu.Unlock()
		return nil, errClosed
	}
	waiter := make(chan grant, 1)
	p.waiters = append(p.waiters, waiter)
	p.growLocked()
	p.mu.Unlock()
	select {
	case g := <-waiter:
		return g.conn, g.err
	case <-ctx.Done():
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// A waiter that is no longer listed has received a grant in the meantime, whose connection must not be lost.
	if i := slices.Index(p.waiters, waiter); i >= 0 {
		p.waiters = slices.Delete(p.waiters, i, i+1)
	} else if g := <-waiter; g.conn != nil {
		p.putLocked(g.conn)
	}
	return nil, context.Cause(ctx)
}

// growLocked starts to open a connection if a request waits for one.
func (p *pool) growLocked() {
	r := p.route
	r.only = p.usableLocked()
	full := len(p.all) >= connectionsMax || time.Since(p.refused) < growPause
	if p.dialing || len(p.waiters) == 0 || p.ctx.Err() != nil {
		return
	}
	// Retired connections may hang until a new one has found the next primary, so they cannot prevent the first.
	if r.only && full {
		return
	}
	p.dialing = true
	p.tasks.Go(func() {
		c, err := p.dial(p.ctx, r)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.dialing = false
		switch {
		case err == nil:
			p.addLocked(c, r)
		case r.only:
			p.refused = time.Now()
		default:
			p.failWaitersLocked(err)
		}
		p.growLocked()
	})
}

// testLogin opens another connection to the host that is in use, if there is one. dial reports the result. If the
// host's name now leads to another server, the pool moves there, because its open connections would never do so.
func (p *pool) testLogin() {
	p.mu.Lock()
	r := p.route
	r.only = p.usableLocked()
	if r.only && len(p.all) >= connectionsMax { // Make room, or a busy broker would never test.
		p.retireLocked(p.all[0], nil)
	}
	p.mu.Unlock()
	if !r.only {
		return
	}
	c, err := p.dial(p.ctx, r)
	if err != nil {
		return
	}
	if !c.elsewhere {
		c.close()
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.addLocked(c, r)
}

func (p *pool) usableLocked() bool {
	return slices.ContainsFunc(p.all, func(c *conn) bool { return !c.retired })
}

// addLocked adds a connection that was opened along the given route.
func (p *pool) addLocked(c *conn, r route) {
	c.retired = p.ctx.Err() != nil || (p.route.hung && !r.hung)
	if !c.retired {
		for _, other := range slices.Clone(p.all) {
			if c.elsewhere || other.server.Address != c.server.Address {
				p.retireLocked(other, errReplaced)
			}
		}
		p.route = route{host: c.host, address: c.server.Address, started: c.server.Instance.Started}
	}
	p.all = append(p.all, c)
	p.putLocked(c)
}

func (p *pool) failWaitersLocked(err error) {
	for _, waiter := range p.waiters {
		waiter <- grant{err: err}
	}
	p.waiters = nil
}

// begin registers the function that aborts the request on a connection.
func (p *pool) begin(c *conn, abort context.CancelCauseFunc) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.abort = abort
	if p.ctx.Err() != nil {
		abort(errClosed)
	}
}

func (p *pool) put(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.putLocked(c)
	p.growLocked()
}

func (p *pool) putLocked(c *conn) {
	c.abort = nil
	switch {
	case c.retired || c.pg.IsClosed():
		p.all = slices.DeleteFunc(p.all, func(other *conn) bool { return other == c })
		p.tasks.Go(c.close)
	case len(p.waiters) > 0:
		p.waiters[0] <- grant{conn: c}
		p.waiters = slices.Delete(p.waiters, 0, 1)
	default:
		c.idleSince = time.Now()
		p.idle = append(p.idle, c)
	}
}

// retireLocked closes a connection once it is idle. If cause is not nil, that aborts its request.
func (p *pool) retireLocked(c *conn, cause error) {
	c.retired = true
	if i := slices.Index(p.idle, c); i >= 0 {
		p.idle = slices.Delete(p.idle, i, i+1)
		p.putLocked(c)
	} else if cause != nil && c.abort != nil {
		c.abort(cause)
	}
}

// distrust retires all connections after c has failed, because they probably share its fate. It reports false, and
// does nothing, if the failure is a consequence of an earlier one.
func (p *pool) distrust(c *conn, hung bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.retired {
		return false
	}
	p.route.hung = hung
	for _, other := range slices.Clone(p.all) {
		p.retireLocked(other, nil)
	}
	return true
}

// shrink closes the connections that have been idle for idleMax.
func (p *pool) shrink(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.idle) > 0 && now.Sub(p.idle[0].idleSince) >= idleMax {
		p.retireLocked(p.idle[0], nil)
	}
}

// close aborts all requests. p.ctx must be done, and the caller waits for p.tasks once they have returned.
func (p *pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failWaitersLocked(errClosed)
	for _, c := range slices.Clone(p.all) {
		p.retireLocked(c, errClosed)
	}
}

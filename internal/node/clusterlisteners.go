package node

import (
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"ottla/internal/cluster/control"
	"ottla/internal/storage/layout"
)

// clusterListeners are the listeners of a broker at level 2. The Kafka listeners admit clients only while the broker's
// copy of the catalog is current.
type clusterListeners struct {
	kafka []*gate // in the order of the configuration
	http  *gate   // nil if it is off

	mu    sync.Mutex
	bound bool      // all Kafka listeners are bound
	since time.Time // when they were bound
	// yields is set while another broker on this machine has the same address. Of such brokers, only the controller
	// listens.
	yields bool
}

// bindListeners binds all addresses at startup. Clients wait until the broker has the catalog.
func (c *clusterFront) bindListeners() error {
	x := &c.listeners
	for _, l := range c.config.Listeners() {
		g := newGate(l, c.listenOn)
		x.kafka = append(x.kafka, g)
		c.bound = append(c.bound, g)
	}
	err := c.bindKafka()
	x.yields = errors.Is(err, syscall.EADDRINUSE) && c.process.sharesAddress()
	if x.yields {
		c.logger.Info("this broker's address is in use by another process; it will accept clients only after it takes over", "reason", err)
	} else if err != nil {
		return err
	}
	if l, on := c.config.HTTP(); on {
		x.http = newGate(l, c.listenOn)
		x.http.admit()
		c.httpBound = x.http
		c.process.startup.end()
		c.bindPages()
	}
	return c.bindRegistry()
}

// bindPages binds the HTTP listener if its address is free. Brokers on one machine often share the default address.
func (c *clusterFront) bindPages() {
	if c.listeners.http == nil {
		return
	}
	if err := c.listeners.http.bind(); err != nil {
		c.logger.Warn("cannot serve metrics and the console; choose another address with --http HOST:PORT, or use --http off", "error", err)
	}
}

// bindKafka binds all Kafka listeners, or none.
func (c *clusterFront) bindKafka() error {
	c.listeners.mu.Lock()
	defer c.listeners.mu.Unlock()
	return c.bindKafkaLocked()
}

func (c *clusterFront) bindKafkaLocked() error {
	x := &c.listeners
	for i, g := range x.kafka {
		if err := g.bind(); err != nil {
			x.unbindLocked()
			return listenError(c.config.Listeners()[i], err)
		}
	}
	x.bound = true
	x.since = time.Now()
	x.yields = false
	return nil
}

func (x *clusterListeners) unbindLocked() {
	for _, g := range x.kafka {
		g.unbind()
	}
	x.bound = false
}

// yieldSharedAddress frees the addresses for the next controller, if another broker has one of them too.
func (c *clusterFront) yieldSharedAddress() {
	x := &c.listeners
	x.mu.Lock()
	defer x.mu.Unlock()
	for name, address := range addressesOf(c.advertised) {
		waits := func(b layout.Broker) bool { return b.ID != c.id && b.Offline && b.Listeners[name] == address }
		if slices.ContainsFunc(c.follower.Layout().Brokers, waits) {
			x.unbindLocked()
			x.yields = true
		}
	}
}

// controllerIsElsewhere reports whether the controller has another address than this broker. The broker with the same
// address may then be just an earlier process, such as a pod that had another id.
func (c *clusterFront) controllerIsElsewhere() bool {
	l := c.follower.Layout()
	controller, found := l.Broker(l.Controller)
	for name, address := range addressesOf(c.advertised) {
		found = found && controller.Listeners[name] != address
	}
	return found
}

// isLockedOut reports whether the listeners should be bound, but are not.
func (x *clusterListeners) isLockedOut() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return !x.bound && !x.yields
}

func (x *clusterListeners) isBound() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.bound
}

// applyLease opens or closes the Kafka listeners, depending on the age of the copy of the catalog. The handlers check
// that age for each request, so this only makes clients and load balancers turn to other brokers sooner.
func (c *clusterFront) applyLease() {
	x := &c.listeners
	now := time.Now()
	x.mu.Lock()
	defer x.mu.Unlock()
	switch current := c.follower.Current(now); {
	case x.yields && !c.controllerIsElsewhere():
		return
	case x.yields && c.bindKafkaLocked() != nil: // a third broker with this address was faster
		return
	case !current && x.bound && now.Sub(x.since) >= control.LeaseMax:
		c.logger.Error("this broker has no contact with a controller; it serves no clients until it has", "error", c.follower.Obstacle())
		x.unbindLocked()
		return
	case !current:
		return
	case !x.bound:
		if err := c.bindKafkaLocked(); err != nil {
			c.logger.Error("this broker cannot serve because its address is in use; will retry", "error", err)
			return
		}
		c.logger.Info("this broker has contact with a controller again, and accepts clients")
	}
	for _, g := range x.kafka {
		g.admit()
	}
}

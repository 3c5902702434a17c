package membership

import (
	"errors"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"ottla/internal/cluster/control"
	"ottla/internal/node/config"
	"ottla/internal/node/gate"
	"ottla/internal/storage/layout"
)

// listeners are the listeners of a broker at level 2. The Kafka listeners admit clients only while the broker's
// copy of the catalog is current.
type listeners struct {
	kafka []*gate.Listener // in the order of the configuration
	http  *gate.Listener   // nil if it is off

	mu    sync.Mutex
	bound bool      // all Kafka listeners are bound
	since time.Time // when they were bound
	// yields is set while another broker on this machine has the same address. Of such brokers, only the controller
	// listens.
	yields bool
}

// BindListeners binds the Kafka listeners and the HTTP listener with listen, and returns them for the front to serve
// and close. http is nil if it is off. Kafka clients wait until the broker has the catalog. Front.Open must call it
// once.
func (c *Cluster) BindListeners(
	listen func(config.Listener) (net.Listener, error),
) (kafka []net.Listener, http net.Listener, err error) {
	x := &c.listeners
	for _, l := range c.parts.Config.Listeners() {
		g := gate.New(l, listen)
		x.kafka = append(x.kafka, g)
		kafka = append(kafka, g)
	}
	err = c.bindKafka()
	x.yields = errors.Is(err, syscall.EADDRINUSE) && c.process.sharesAddress()
	if x.yields {
		c.parts.Logger.Info("this broker's address is in use by another process; it will accept clients only after it takes over", "reason", err)
	} else if err != nil {
		return nil, nil, err
	}
	l, on := c.parts.Config.HTTP()
	if !on {
		return kafka, nil, nil
	}
	x.http = gate.New(l, listen)
	x.http.Admit()
	c.process.startup.end() // The health checks of the startup have the same address.
	c.bindPages()
	return kafka, x.http, nil
}

// YieldsAddress reports whether this broker leaves its addresses to another on the same machine until it takes over.
func (c *Cluster) YieldsAddress() bool {
	c.listeners.mu.Lock()
	defer c.listeners.mu.Unlock()
	return c.listeners.yields
}

// bindPages binds the HTTP listener if its address is free. Brokers on one machine often share the default address.
func (c *Cluster) bindPages() {
	if c.listeners.http == nil {
		return
	}
	if err := c.listeners.http.Bind(); err != nil {
		c.parts.Logger.Warn("cannot serve metrics and the console; choose another address with --http HOST:PORT, or use --http off", "error", err)
	}
}

// bindKafka binds all Kafka listeners, or none.
func (c *Cluster) bindKafka() error {
	c.listeners.mu.Lock()
	defer c.listeners.mu.Unlock()
	return c.bindKafkaLocked()
}

func (c *Cluster) bindKafkaLocked() error {
	x := &c.listeners
	for i, g := range x.kafka {
		if err := g.Bind(); err != nil {
			x.unbindLocked()
			return c.parts.Config.Listeners()[i].BindError(err)
		}
	}
	x.bound = true
	x.since = time.Now()
	x.yields = false
	return nil
}

func (x *listeners) unbindLocked() {
	for _, g := range x.kafka {
		g.Unbind()
	}
	x.bound = false
}

// yieldSharedAddress frees the addresses for the next controller, if another broker has one of them too.
func (c *Cluster) yieldSharedAddress() {
	x := &c.listeners
	x.mu.Lock()
	defer x.mu.Unlock()
	for name, address := range addressesOf(c.front.Advertised()) {
		waits := func(b layout.Broker) bool { return b.ID != c.ID && b.Offline && b.Listeners[name] == address }
		if slices.ContainsFunc(c.Follower.Layout().Brokers, waits) {
			x.unbindLocked()
			x.yields = true
		}
	}
}

// controllerIsElsewhere reports whether the controller has another address than this broker. The broker with the same
// address may then be just an earlier process, such as a pod that had another id.
func (c *Cluster) controllerIsElsewhere() bool {
	l := c.Follower.Layout()
	controller, found := l.Broker(l.Controller)
	for name, address := range addressesOf(c.front.Advertised()) {
		if controller.Listeners[name] == address {
			return false
		}
	}
	return found
}

// IsLockedOut reports whether the listeners should be bound, but are not.
func (c *Cluster) IsLockedOut() bool {
	x := &c.listeners
	x.mu.Lock()
	defer x.mu.Unlock()
	return !x.bound && !x.yields
}

func (x *listeners) isBound() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.bound
}

// applyLease opens or closes the Kafka listeners, depending on the age of the copy of the catalog. The handlers check
// that age for each request, so this only makes clients and load balancers turn to other brokers sooner.
func (c *Cluster) applyLease() {
	x := &c.listeners
	now := time.Now()
	x.mu.Lock()
	defer x.mu.Unlock()
	current := c.Follower.Current(now)
	if x.yields {
		if !c.controllerIsElsewhere() {
			return
		}
		if err := c.bindKafkaLocked(); err != nil {
			return // A third broker with this address was faster.
		}
	}
	if !current {
		// Listeners that were just bound get the time of one lease for a contact with the controller.
		if x.bound && now.Sub(x.since) >= control.LeaseMax {
			c.parts.Logger.Error("this broker has no contact with a controller; it serves no clients until it has", "error", c.Follower.Obstacle())
			x.unbindLocked()
		}
		return
	}
	if !x.bound {
		if err := c.bindKafkaLocked(); err != nil {
			c.parts.Logger.Error("this broker cannot serve because its address is in use; will retry", "error", err)
			return
		}
		c.parts.Logger.Info("this broker has contact with a controller again, and accepts clients")
	}
	for _, g := range x.kafka {
		g.Admit()
	}
}

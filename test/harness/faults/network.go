package faults

import (
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"ottla/internal/base/timing"
	"ottla/test/harness"
)

const (
	// proxyHost is a second loopback address. A broker binds its peer port on the host of its first listener, but
	// publishes it with that listener's advertised host, where the proxy listens.
	proxyHost = "127.0.0.2"
	// cutMax exceeds the 9 seconds after which a silent broker loses its volumes, and isolation the 30 seconds after
	// which a broker without a controller closes its listeners.
	cutMax, isolation = 14 * time.Second, 33 * time.Second
)

// link holds the proxies of a broker. Clients connect to it directly.
type link struct {
	peers proxy // from other brokers to this one
	store proxy // from this broker to the store's server, if there is one
}

// route starts the proxies, and changes a broker's options so that they are used.
func (k *link) route(o *harness.Options, store *harness.Store) error {
	var unused string
	if err := harness.FreeAddresses(&o.Address, &unused, &k.peers.target, &k.store.address); err != nil {
		return err
	}
	_, port, _ := strings.Cut(k.peers.target, ":")
	_, unusedPort, _ := strings.Cut(unused, ":")
	k.peers.address = net.JoinHostPort(proxyHost, port)
	o.Listeners = []string{"PEERS://" + unused, "PLAINTEXT://" + o.Address}
	o.Settings = append(o.Settings, "store.peer.port="+port,
		"listener.security.protocol.map=PEERS:PLAINTEXT,PLAINTEXT:PLAINTEXT",
		"advertised.listeners=PEERS://"+net.JoinHostPort(proxyHost, unusedPort))
	o.Settings = append(o.Settings, "store.balance.delay.ms=0") // the default waits for DNS behind any proxy
	if err := k.peers.listen(); err != nil || store.Kind == "dir" {
		return err
	}
	k.store.target = store.Address()
	o.Env = store.EnvThrough(k.store.address)
	return k.store.listen()
}

// exited closes the peer port of a broker that has exited. Other brokers detect the exit by that.
func (s *Servers) exited(broker int) {
	if s.links != nil {
		s.links[broker].peers.refuse()
	}
}

// relaunch starts a broker that has exited.
func (s *Servers) relaunch(broker int) error {
	if err := s.cluster.Relaunch(broker); err != nil || s.links == nil {
		return err
	}
	return s.links[broker].peers.listen()
}

// cut makes a proxy either stall or refuse connections, until repair is called.
func (c *cluster) cut(p *proxy, broker int) (repair func() error) {
	if c.random.IntN(2) == 0 {
		c.note("refused for %s", brokerName(broker))
		p.refuse()
		return p.listen
	}
	c.note("stalled for %s", brokerName(broker))
	resume := p.stall()
	return func() error {
		resume()
		return nil
	}
}

// cutPeers cuts the peer ports of the victim and of a random set of other brokers.
func (c *cluster) cutPeers() (time.Duration, error) {
	var brokers []int
	for b := range c.Brokers {
		if c.random.IntN(3) == 0 || b == c.victim {
			brokers = append(brokers, b)
		}
	}
	return c.cutPeerPorts(brokers, c.upTo(cutMax))
}

// isolate cuts all peer ports for so long that only the controller still serves.
func (c *cluster) isolate() (time.Duration, error) {
	return c.cutPeerPorts(c.random.Perm(len(c.Brokers)), isolation)
}

// cutPeerPorts returns the outage, measured from the repair.
func (c *cluster) cutPeerPorts(brokers []int, d time.Duration) (outage time.Duration, err error) {
	var repairs []func() error
	for _, b := range brokers {
		repairs = append(repairs, c.cut(&c.links[b].peers, b))
	}
	c.note("repaired after %.1f s", d.Seconds())
	timing.Sleep(context.Background(), d)
	for _, repair := range repairs {
		err = errors.Join(err, repair())
	}
	if err != nil {
		return 0, err
	}
	return c.outage(time.Now())
}

// cutStore cuts the victim off from the store. Clients and other brokers still reach it.
func (c *cluster) cutStore() (time.Duration, error) {
	return c.outlast(c.cut(&c.links[c.victim].store, c.victim))
}

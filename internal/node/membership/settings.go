package membership

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/node/config"
)

// This file derives the values of the settings whose defaults depend on the store or on the listeners.

// directoryKeep is the default store.delete.delay.ms for a store in a directory. It is short because such a store
// creates hundreds of objects per second, and no other machine reads them.
const directoryKeep = 10 * time.Minute

// DeleteDelay returns the effective store.delete.delay.ms. A negative result means no delay.
func DeleteDelay(c *config.Config) time.Duration {
	return storeTime(c, "store.delete.delay.ms", volume.KeepDefault, directoryKeep)
}

// CommitInterval returns the effective store.commit.interval.ms for commits to the store. A negative result means no
// wait.
func CommitInterval(c *config.Config) time.Duration {
	return storeTime(c, "store.commit.interval.ms", volume.IntervalDefault, 0)
}

// storeTime reads a setting in milliseconds as a duration for volume.Options. If the setting is unset, it uses
// forBucket or forDirectory, depending on the kind of object store. It converts zero to -1, which means "no wait" in
// volume.Options.
func storeTime(c *config.Config, key string, forBucket, forDirectory time.Duration) time.Duration {
	d := forDirectory
	if c.Text(key) != "" {
		d = c.Millis(key)
	} else if objects.IsBucket(c.Text("store")) {
		d = forBucket
	}
	return cmp.Or(d, -1)
}

// peerHost returns the host at which other brokers reach this one, and the host on which it listens for them. local
// reports whether the store is on this machine.
func peerHost(c *config.Config, advertised map[string]config.Listener, local bool) (host, bind string) {
	listener := outerListener(c, advertised)
	for _, l := range c.Listeners() {
		if !strings.EqualFold(l.Name, c.Text("inter.broker.listener.name")) {
			continue
		}
		// Files that were written for a single Kafka broker often name a loopback listener.
		if local || !advertised[l.Name].Loopback() {
			listener = l
		}
	}
	host = strings.Trim(c.Text("store.peer.host"), "[]")
	if isLocalAddress(host) {
		return host, host
	}
	return cmp.Or(host, advertised[listener.Name].Host), listener.Host
}

// outerListener returns the first listener that advertises a non-loopback address, or the first listener if none does.
func outerListener(c *config.Config, advertised map[string]config.Listener) config.Listener {
	for _, l := range c.Listeners() {
		if !advertised[l.Name].Loopback() {
			return l
		}
	}
	return c.Listeners()[0]
}

// checkReachable returns an error if all listeners advertise loopback addresses, unless the store is on this machine
// too.
func checkReachable(c *config.Config, advertised map[string]config.Listener, local bool) error {
	l := advertised[c.Listeners()[0].Name]
	if local || !advertised[outerListener(c, advertised).Name].Loopback() {
		return nil
	}
	return fmt.Errorf("the advertised address %s is a loopback address, so clients on other machines could not reach this broker after a takeover; add --listen :%d, and also --advertise HOST:%d if clients use another name for this machine", l.Addr(), l.Port, l.Port)
}

// balanceDelay returns the effective store.balance.delay.ms.
func balanceDelay(c *config.Config, advertised map[string]config.Listener) time.Duration {
	if c.Text("store.balance.delay.ms") != "" {
		return c.Millis("store.balance.delay.ms")
	}
	for _, l := range c.Listeners() {
		host := advertised[l.Name].Host
		if strings.EqualFold(host, "localhost") {
			continue
		}
		if _, err := netip.ParseAddr(host); err != nil {
			return balanceDelayDefault
		}
		listensThere := host == l.Host || (l.Wildcard() && isLocalAddress(host))
		if !listensThere {
			return balanceDelayDefault
		}
	}
	return 0
}

// isLocalAddress reports whether host is an IP address of this machine.
func isLocalAddress(host string) bool {
	ip := net.ParseIP(host)
	own, _ := net.InterfaceAddrs() // after an error, only loopback addresses count
	return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(ip)
	})
}

//go:build linux

package main

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"ottla/test/release/deployed/box"
)

const (
	domain      = ".svc.cluster.local"
	dialTimeout = 10 * time.Second // the default of franz-go and of Kafka's Java client
)

// dnsServer caches each response for a fixed time, also the response that a name does not exist.
type dnsServer struct {
	socket net.PacketConn
	ttl    time.Duration
	lookup func(name string) []string // returns the current addresses

	mu    sync.Mutex
	cache map[string]cached
}

type cached struct {
	addresses []string
	expires   time.Time
}

func (d *dnsServer) resolve(name string) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Now().After(d.cache[name].expires) {
		d.cache[name] = cached{d.lookup(name), time.Now().Add(d.ttl)}
	}
	return d.cache[name].addresses
}

// change calls apply, which changes the addresses of name. If the name was ever requested, the cache keeps the former
// addresses for the full time, as if it had been filled at the last moment. That is the worst case.
func (d *dnsServer) change(name string, apply func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, requested := d.cache[name]; requested {
		d.cache[name] = cached{d.lookup(name), time.Now().Add(d.ttl)}
	}
	apply()
}

// serve responds to queries until the socket is closed.
func (d *dnsServer) serve() {
	for packet := make([]byte, 1500); ; {
		n, from, err := d.socket.ReadFrom(packet)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if m.Unpack(packet[:n]) != nil || len(m.Questions) != 1 {
			continue
		}
		q := m.Questions[0]
		addresses := d.resolve(strings.ToLower(strings.TrimSuffix(q.Name.String(), ".")))
		m.Response = true
		m.RecursionAvailable = true
		m.Additionals = nil
		if len(addresses) == 0 {
			m.RCode = dnsmessage.RCodeNameError
		}
		for _, address := range addresses {
			if q.Type == dnsmessage.TypeA {
				m.Answers = append(m.Answers, dnsmessage.Resource{
					Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
					Body:   &dnsmessage.AResource{A: netip.MustParseAddr(address).As4()},
				})
			}
		}
		if response, err := m.Pack(); err == nil {
			_, _ = d.socket.WriteTo(response, from) // The client repeats its query.
		}
	}
}

// searchPath returns the suffixes that a pod in the namespace tries.
func searchPath(namespace string) []string {
	return []string{namespace + domain, domain[1:], "cluster.local"}
}

func (k *cluster) resolvConf(namespace string) string {
	return fmt.Sprintf("nameserver %s\nsearch %s\noptions ndots:5\n",
		k.network.IP, strings.Join(searchPath(namespace), " "))
}

// dialer returns a function that connects from host, with the cluster's DNS and the given search path.
func (k *cluster) dialer(host *box.Host, search []string) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		name, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		found := k.dns.resolve(name)
		for i := 0; len(found) == 0 && i < len(search); i++ {
			found = k.dns.resolve(name + "." + search[i])
		}
		if len(found) == 0 {
			return nil, &net.OpError{
				Op:  "dial",
				Net: network,
				Err: &net.DNSError{Name: name, Err: "no such host", IsNotFound: true},
			}
		}
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		for { // The host has a shorter timeout.
			c, err := host.Dial(ctx, network, net.JoinHostPort(found[0], port))
			if !os.IsTimeout(err) || ctx.Err() != nil {
				return c, err
			}
		}
	}
}

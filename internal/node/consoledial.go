package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"ottla/internal/protocol/server"
	"ottla/internal/storage/layout"
)

// consoleHello identifies the user of another broker's console. That broker has checked the credentials, and the peer
// port has authenticated the broker.
type consoleHello struct {
	Listener  string         `json:"listener"`
	From      netip.AddrPort `json:"from"`
	Principal string         `json:"principal"`
	Lifetime  time.Duration  `json:"lifetime,omitempty"` // of the session; 0 means unlimited
}

// connect returns a Kafka connection for a user of the console, to the broker that advertises address. It is
// in-process for this broker, and uses the peer port for another.
func (n *Node) connect(ctx context.Context, address string, from netip.AddrPort, logIn server.Login) (net.Conn, error) {
	listener := n.config.Listeners()[0].Name
	if n.cluster == nil || address == n.Addr() || address == n.advertised[listener].Addr() {
		return n.server.Connect(ctx, listener, from, logIn)
	}
	brokers := n.cluster.Follower.Layout().Brokers
	at := slices.IndexFunc(brokers, func(b layout.Broker) bool {
		return b.Listeners[listener] == address && !b.Offline
	})
	if at < 0 {
		return nil, fmt.Errorf("the broker at %s is offline", address)
	}
	principal, expires, err := logIn(ctx)
	if err != nil {
		return nil, err
	}
	hello := consoleHello{Listener: listener, From: from, Principal: principal}
	if !expires.IsZero() {
		hello.Lifetime = max(time.Until(expires), 1) // An expired session must not get 0, which means unlimited.
	}
	text, err := json.Marshal(hello)
	if err != nil {
		return nil, err
	}
	return n.cluster.Stream(ctx, brokers[at].Address, text)
}

// acceptConsole serves a connection that connect has opened on another broker.
func (c *clusterFront) acceptConsole(text []byte, nc net.Conn) {
	var hello consoleHello
	err := json.Unmarshal(text, &hello)
	if err != nil || hello.Principal == "" || c.advertised[hello.Listener].Name == "" {
		_ = nc.Close()
		return
	}
	var expires time.Time
	if hello.Lifetime != 0 {
		expires = time.Now().Add(hello.Lifetime)
	}
	c.server.Adopt(nc, hello.Listener, hello.From, hello.Principal, expires)
}

package node

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/console"
	"ottla/internal/protocol/wire"
)

// consoleSampling returns how the console samples values for its charts. It connects like a user of the console.
func (n *Node) consoleSampling() *console.Sampling {
	logIn := func(context.Context) (string, time.Time, error) { return wire.Sampler, time.Time{}, n.outdated() }
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return n.connect(ctx, address, netip.AddrPortFrom(netip.IPv4Unspecified(), 0), logIn)
	}
	topics := func() map[string]int {
		sizes := map[string]int{}
		for _, t := range n.catalog.Topics() {
			sizes[t.Name] = t.PartitionCount()
		}
		return sizes
	}
	return &console.Sampling{Connect: []kgo.Opt{kgo.SeedBrokers(n.Addr()), kgo.Dialer(dial)}, Topics: topics}
}

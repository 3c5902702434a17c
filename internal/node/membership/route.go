package membership

import (
	"context"
	"errors"
	"net"

	"ottla/internal/cluster/peers"
)

// Errors of a call for a partition whose volume is changing owners. The caller should retry.
var (
	ErrNoOwner = errors.New("no broker is known to serve the volume")
	ErrNotHere = errors.New("this broker does not serve the volume") // Other brokers search for this text.
)

// OwnerOf returns the address for calls about the partition with the given internal number. The number 0 always belongs
// to the controller's volume.
func (c *Cluster) OwnerOf(partition uint64) (address string, err error) {
	l := c.Follower.Layout()
	v := l.VolumeOf(partition)
	for h := range c.parts.Homes {
		if h.Share.Has(partition) && h.Catalog.Run() >= v.Run {
			return c.process.address(), nil
		}
	}
	if owner, found := l.Broker(v.Owner); found && !owner.Offline {
		return owner.Address, nil
	}
	return "", ErrNoOwner
}

// Address returns the host and port at which other brokers reach this one.
func (c *Cluster) Address() string { return c.process.address() }

// Mux has the handlers of the calls from other brokers.
func (c *Cluster) Mux() *peers.Mux { return c.process.port.Mux() }

// Stream opens a connection to the broker at address, whose Mux receives it together with hello.
func (c *Cluster) Stream(ctx context.Context, address string, hello []byte) (net.Conn, error) {
	return c.process.port.Stream(ctx, address, hello)
}

// Call implements peers.Transport. A call to this broker itself does not use the network.
func (c *Cluster) Call(
	ctx context.Context, address, name string, request []byte, responseBytesMax int64,
) ([]byte, error) {
	port := c.process.port
	if address == c.process.address() {
		return port.Mux().Call(ctx, address, name, request, responseBytesMax)
	}
	response, err := port.Call(ctx, address, name, request, responseBytesMax)
	if !errors.Is(ctx.Err(), context.Canceled) {
		c.process.requests.Peers.Called(name, err)
	}
	return response, err
}

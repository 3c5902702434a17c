package connect

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
	"ottla/internal/cli/cmdenv"
)

const (
	// probeInterval is how often the cluster is asked about a broker that does not respond on a new connection.
	probeInterval = time.Second
	// probeTimeout is how long a probe waits for one address.
	probeTimeout = 3 * time.Second
	// probedMax is the number of addresses that a probe tries.
	probedMax = 3
)

// clusterProbe uses separate connections to tell a failed broker from a slow one, and from a wrong address.
type clusterProbe struct {
	seeds []string
	dial  cmdenv.DialFunc
	opts  []kgo.Opt // the client id and the login
}

// brokers returns the advertised addresses according to a seed other than except, or nil if none responds.
func (p *clusterProbe) brokers(ctx context.Context, except string) []string {
	for _, seed := range p.seeds[:min(len(p.seeds), probedMax)] {
		if seed == except {
			continue
		}
		if listed := p.brokersAt(ctx, seed); listed != nil {
			return listed
		}
	}
	return nil
}

func (p *clusterProbe) brokersAt(ctx context.Context, seed string) (listed []string) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	opts := []kgo.Opt{
		kgo.SeedBrokers(seed), kgo.Dialer(p.dial), kgo.WithContext(ctx), kgo.RequestRetries(0),
		kgo.DisableClientMetrics(),
	}
	client, err := kgo.NewClient(append(opts, p.opts...)...)
	if err != nil {
		return nil
	}
	defer client.Close()
	cluster, err := kadm.NewClient(client).BrokerMetadata(ctx)
	if err != nil {
		return nil
	}
	for _, b := range cluster.Brokers {
		listed = append(listed, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
	}
	return listed
}

// reachesBroker reports whether a broker accepts connections at its advertised address.
func (p *clusterProbe) reachesBroker(ctx context.Context) bool {
	listed := p.brokers(ctx, "")
	for _, address := range listed[:min(len(listed), probedMax)] {
		if err := p.tryDial(ctx, address); err == nil {
			return true
		}
	}
	return false
}

// tryDial opens a connection to an address, and closes it again.
func (p *clusterProbe) tryDial(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := p.dial(ctx, "tcp", address)
	if err != nil {
		return err
	}
	_ = conn.Close()
	return nil
}

var errUnlisted = errors.New("the broker does not respond, and the cluster does not list it")

// unlessUnlisted returns a context that is cancelled with errUnlisted if the cluster drops address within takeoverMax.
func (p *clusterProbe) unlessUnlisted(ctx context.Context, address string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		// The goroutine ends when ctx is cancelled, or after takeoverMax.
		for started := time.Now(); time.Since(started) < takeoverMax; {
			if !timing.Sleep(ctx, probeInterval) {
				return
			}
			if listed := p.brokers(ctx, address); listed != nil && !slices.Contains(listed, address) {
				cancel(errUnlisted)
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// dialListed dials, and makes a frozen broker look like a dead one: if the cluster drops the broker before its first
// response, the result is a dial error. Only such an error makes kgo look for another controller or coordinator.
// Abandoning the connection is safe, because it has carried only ApiVersions.
func (p *clusterProbe) dialListed(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := p.unlessUnlisted(ctx, address)
	defer cancel()
	conn, err := p.dial(ctx, network, address)
	switch {
	case err == nil:
		return &probedConn{Conn: conn, probe: p, address: address}, nil
	case errors.Is(context.Cause(ctx), errUnlisted):
		return nil, &net.OpError{Op: "dial", Net: network, Err: errUnlisted}
	}
	return nil, err
}

// probedConn is a connection from dialListed. Reads must not be concurrent.
type probedConn struct {
	net.Conn
	probe   *clusterProbe
	address string
	read    bool
}

func (c *probedConn) Read(b []byte) (int, error) {
	if c.read {
		return c.Conn.Read(b)
	}
	c.read = true
	ctx, cancel := c.probe.unlessUnlisted(context.Background(), c.address)
	defer cancel()
	// Closing the connection ends the blocked read.
	keep := context.AfterFunc(ctx, func() { _ = c.Close() })
	n, err := c.Conn.Read(b)
	if !keep() {
		return 0, &net.OpError{Op: "dial", Net: "tcp", Addr: c.RemoteAddr(), Err: errUnlisted}
	}
	return n, err
}

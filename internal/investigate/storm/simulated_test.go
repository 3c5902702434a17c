package storm

import (
	"context"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"ottla/internal/base/disk"
	"ottla/internal/base/iolock"
)

func init() { iolock.Simulate() }

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// simulate runs a test with a broker on a network in memory, and passes it the options of a small storm. The clock
// advances only while all goroutines wait, so a slow machine cannot look like a stall, or use up a storm's time.
func simulate(t *testing.T, test func(t *testing.T, o Options)) {
	synctest.Test(t, func(t *testing.T) {
		var network kfake.VirtualNetwork
		address := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9092}
		startNodeOn(t, disk.NewMem(), func(string, string) (net.Listener, error) {
			l, err := network.Listen("tcp", address.String())
			return tcpListener{l, address}, err
		})
		o := small(address.String())
		o.BrokerPID = os.Getpid() // Otherwise the storm looks for the process that has the real port.
		o.Dial = network.DialContext
		test(t, o)
	})
}

// tcpListener gives a listener in memory the address and the error of a socket.
type tcpListener struct {
	net.Listener
	address *net.TCPAddr
}

func (l tcpListener) Addr() net.Addr { return l.address }

func (l tcpListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, net.ErrClosed
	}
	return conn, nil
}

// withLatency delays each write by 5 ms. Simulated time passes only while all goroutines wait, so without a delay, a
// storm that has no rate would never reach a deadline.
func withLatency(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return slowConn{conn}, nil
	}
}

type slowConn struct{ net.Conn }

func (c slowConn) Write(p []byte) (int, error) {
	<-time.After(5 * time.Millisecond)
	return c.Conn.Write(p)
}

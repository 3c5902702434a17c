package faults

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
)

// Retry calls try until it succeeds, and returns its last error if that takes longer than limit.
func Retry(ctx context.Context, limit time.Duration, try func(context.Context) error) error {
	for deadline := time.Now().Add(limit); ; timing.Sleep(ctx, probeInterval) {
		attempt, cancel := context.WithTimeout(ctx, probeMax)
		err := try(attempt)
		cancel()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil || time.Now().After(deadline) {
			return fmt.Errorf("gave up after %v: %w", limit, err)
		}
	}
}

// Dial connects to a broker, and rejects a TCP self-connection. While a broker on an ephemeral port is down, the kernel
// may give a client that same port as its source. The client would then talk to itself, and keep the broker from
// listening.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := (&net.Dialer{Timeout: 5 * time.Second}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if c.LocalAddr().String() == c.RemoteAddr().String() {
		return nil, errors.Join(fmt.Errorf("no broker listens at %s: %w", address, syscall.ECONNREFUSED), c.Close())
	}
	return c, nil
}

// AwaitBroker waits until a broker responds to the client.
func AwaitBroker(ctx context.Context, client *kgo.Client) error {
	for {
		err := client.Ping(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("the broker does not respond: %w", err)
		}
		timing.Sleep(ctx, 50*time.Millisecond)
	}
}

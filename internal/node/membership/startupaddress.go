package membership

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"ottla/internal/base/timing"
)

const (
	// addressInterval is the pause between two attempts to reach the advertised address.
	addressInterval = time.Second
	// addressAttemptMax limits one attempt.
	addressAttemptMax = 5 * time.Second
	// addressTokenWait is how long a connection may take to send the token. Others wait for it in the backlog.
	addressTokenWait = time.Second
	// addressWarnInterval is how often a broker that still waits logs the cause.
	addressWarnInterval = 30 * time.Second
)

// awaitAddress waits until the advertised address of store.startup.listener leads to this process. It runs before the
// broker joins, because a member is listed in Metadata and may get a volume that has no owner. Clients that look up a
// missing name would also cache that result.
func (p *process) awaitAddress(ctx context.Context) error {
	l, set := p.options.Config.StartupListener()
	if !set {
		return nil
	}
	bound, err := p.host.Listen(l)
	if err != nil {
		return l.BindError(err)
	}
	address := addressesOf(p.host.Advertised())[l.Name]
	p.options.Logger.Info("waiting until the advertised address leads to this broker",
		"listener", l.Name, "address", address)
	p.startup.awaitsAddress.Store(true)
	defer p.startup.awaitsAddress.Store(false)
	started := time.Now()
	patience := p.startupPatience().Failure
	warned := started
	return awaitToken(ctx, bound, address, func(cause error) error {
		if patience > 0 && time.Since(started) >= patience {
			return fmt.Errorf("the advertised address %s of store.startup.listener=%s does not lead to this broker: %w; check its name and its load balancer, or set store.startup.wait=true to wait longer", address, l.Name, cause)
		}
		if time.Since(warned) >= addressWarnInterval {
			warned = time.Now()
			p.options.Logger.Warn("the advertised address does not lead to this broker; it joins the cluster once it does", "address", address, "error", cause)
		}
		return nil
	})
}

// awaitToken sends a random token to address until it arrives at bound, which it closes. A successful connection would
// not be enough, because a load balancer may accept it before it has a target, and a name may lead to another broker.
// awaitToken calls failed after each other attempt, and gives up if that returns an error.
func awaitToken(ctx context.Context, bound net.Listener, address string, failed func(error) error) error {
	token := rand.Text()
	arrived := make(chan struct{})
	var accepting sync.WaitGroup
	defer accepting.Wait()
	defer bound.Close() // This ends receiveToken, so it must run before the wait.
	accepting.Go(func() { receiveToken(bound, token, arrived) })
	for {
		cause := sendToken(ctx, address, token)
		select {
		case <-arrived:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		default:
		}
		if err := failed(cause); err != nil {
			return err
		}
		if !timing.Sleep(ctx, addressInterval) {
			return ctx.Err()
		}
	}
}

// receiveToken closes arrived when a connection has sent the token. It never writes, because a Kafka client would read
// the bytes as the size of a response.
func receiveToken(bound net.Listener, token string, arrived chan<- struct{}) {
	got := make([]byte, len(token))
	for {
		c, err := bound.Accept()
		if err != nil {
			return
		}
		// It fails only on a closed connection, as the read then does.
		_ = c.SetDeadline(time.Now().Add(addressTokenWait))
		if _, err := io.ReadFull(c, got); err == nil && string(got) == token {
			close(arrived) // before the connection, for whose end the sender waits
			_ = c.Close()
			return
		}
		_ = c.Close()
	}
}

// sendToken makes one attempt. Only the receiver knows of a success, so the result is the cause in case of a failure.
func sendToken(ctx context.Context, address, token string) error {
	ctx, cancel := context.WithTimeout(ctx, addressAttemptMax)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer c.Close()
	stopWatching := context.AfterFunc(ctx, func() { _ = c.Close() })
	defer stopWatching()
	if _, err := io.WriteString(c, token); err == nil {
		_, _ = c.Read(make([]byte, 1)) // Any result means that the other side is done with the token.
	}
	return errors.New("the connection was accepted, but not by this broker")
}
